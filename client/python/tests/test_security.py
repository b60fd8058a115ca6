"""A cluster that needs TLS and tokens."""

import subprocess
from pathlib import Path

import pytest

from quorate import Client, RequestRejected

from .cluster import PROGRAM, Cluster
from .conftest import POLICIES


def test_secured_cluster_needs_its_ca_and_a_lock_its_role(tmp_path: Path, name: str) -> None:
    certs = tmp_path / "certs"
    subprocess.run([PROGRAM, "certs", "--dir", certs], check=True, capture_output=True)
    command = [PROGRAM, "token", "checkout", "decide", "test"]
    created = subprocess.run(command, check=True, capture_output=True, text=True)
    (tmp_path / "tokens").write_text(created.stdout)
    token = max(created.stderr.split(), key=len)
    settings = {"SERVER_TLS_DIR": str(certs / "node"), "TOKENS_FILE": str(tmp_path / "tokens")}
    with Cluster(tmp_path, POLICIES, nodes=1, settings=settings) as cluster:
        with Client(cluster.urls, token=token, ca=certs / "ca.crt") as client:
            assert client.check(name, domain="test").remaining == 999
            with pytest.raises(RequestRejected, match="status 403"), client.lock(name):
                pytest.fail("this block must not run")
        with Client(cluster.urls, token=token) as client:
            assert "CERTIFICATE_VERIFY_FAILED" in client.check(name, domain="test").error
