"""A token and a CA that are replaced while a client runs."""

import shutil
import ssl
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx
import pytest

from quorate import Client

from .cluster import HTTP, PROGRAM, Cluster
from .conftest import POLICIES
from .either_client import Connect, EitherClient
from .gate import ADMITTED, Gate
from .waiting import PATIENCE, eventually


@pytest.fixture(autouse=True)
def read_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._credentials.READ_EVERY", 0)


def new_token() -> tuple[str, str]:
    """Returns a token, and its line for the nodes."""
    created = subprocess.run([PROGRAM, "token", "shop", "decide"], check=True, capture_output=True, text=True)
    return max(created.stderr.split(), key=len), created.stdout


def new_ca(folder: Path) -> str:
    subprocess.run([PROGRAM, "certs", "--dir", folder], check=True, capture_output=True)
    return (folder / "ca.crt").read_text()


def replace(path: Path, text: str) -> None:
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


@contextmanager
def load(callers: list[EitherClient]) -> Iterator[Counter[int]]:
    """Makes checks until the block ends, and raises if one fails. Yields the number of rounds of each client."""
    rounds, is_over = Counter[int](), threading.Event()

    def ask(number: int) -> None:
        while not is_over.wait(0.02):
            checks = [callers[number].check("a", domain="nobody") for _ in range(3)]
            assert all(check.result() for check in checks)
            rounds[number] += 1

    with ThreadPoolExecutor(len(callers)) as threads:
        asking = [threads.submit(ask, number) for number in range(len(callers))]
        try:
            yield rounds
        finally:
            is_over.set()
            for each in asking:
                each.result()


def test_token_and_ca_are_replaced_under_load_without_a_failed_check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Connections are opened all the time, so that an old CA would be noticed.
    monkeypatch.setattr("quorate._connections.AGE_SECONDS_MAX", 0.3)
    (old_token, old_line), (token, line) = new_token(), new_token()
    old_ca, ca = new_ca(tmp_path / "old"), new_ca(tmp_path / "new")
    token_file, ca_file, tokens, served = (tmp_path / each for each in ("token", "ca.crt", "tokens", "served"))
    token_file.write_text(old_token + "\n")
    ca_file.write_text(old_ca)
    tokens.write_text(old_line + line)
    shutil.copytree(tmp_path / "old/node", served)
    settings = {"SERVER_TLS_DIR": str(served), "TOKENS_FILE": str(tokens)}

    def is_rotated(url: str) -> bool:
        try:
            trusting = ssl.create_default_context(cadata=ca)
            httpx.get(f"{url}/health", verify=trusting, trust_env=False)
        except httpx.TransportError:
            return False
        return HTTP.post(f"{url}/v1/check", headers={"authorization": f"Bearer {old_token}"}).status_code == 401

    with Cluster(tmp_path, POLICIES, nodes=1, settings=settings) as cluster, ExitStack() as stack:
        callers = [
            EitherClient(kind, stack, cluster.urls, token=source, ca=ca_file, on_unavailable="raise")
            for kind, source in [("threads", token_file), ("tasks", token_file.read_text)]
        ]
        with load(callers) as rounds:

            def wait_for_checks() -> None:
                before = rounds.copy()
                eventually(lambda: all(rounds[each] > before[each] + 2 for each in range(len(callers))))

            wait_for_checks()
            replace(token_file, token)
            replace(ca_file, old_ca + ca)
            wait_for_checks()
            replace(tokens, line)
            for name in ("tls.crt", "tls.key", "ca.crt"):
                replace(served / name, (tmp_path / "new/node" / name).read_text())
            eventually(lambda: is_rotated(cluster.urls[0]))
            replace(ca_file, ca)
            wait_for_checks()
        # A file that is read only once a second is read again when a connection fails.
        monkeypatch.setattr("quorate._credentials.READ_EVERY", PATIENCE)
        replace(ca_file, old_ca)
        with Client(cluster.urls, token=token, ca=ca_file, timeout=PATIENCE, on_unavailable="raise") as late:
            replace(ca_file, ca)
            assert late.check("a")


@pytest.mark.parametrize("content", [None, "", "secret\nsecret"])
def test_last_valid_token_outlasts_a_broken_file(
    connect: Connect, tmp_path: Path, content: str | None, caplog: pytest.LogCaptureFixture
) -> None:
    (file := tmp_path / "token").write_text("first\n")
    with Gate("") as gate:
        caller = connect(gate.url, token=file)
        file.unlink()
        if content is not None:
            file.write_text(content)
        check, request = caller.check("a"), gate.next()
        request.answer(200, ADMITTED)
        assert (request.headers["authorization"], check.result().admitted) == ("Bearer first", True)
    assert ("previous one stays in use" in caplog.text, "secret" in caplog.text) == (True, False)


def test_last_valid_ca_outlasts_a_broken_file(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    new_ca(tmp_path)
    trust = Client("https://127.0.0.1:1", ca=tmp_path / "ca.crt")._transport.get()._options.trust
    before = trust.context()
    (tmp_path / "ca.crt").write_text("-----BEGIN CERT")
    assert trust.context() is before
    assert "previous CAs stay in use" in caplog.text
