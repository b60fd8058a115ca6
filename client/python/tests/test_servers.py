"""The applications in `apps`, each in two workers of a real server."""

import os
import signal
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx
import pytest

from .cluster import Cluster, free_port
from .waiting import PATIENCE, eventually

GUNICORN = "gunicorn --workers 2 --bind fd://{fd} --no-control-socket"
SERVERS = {
    "flask-gunicorn-threads": f"{GUNICORN} --threads 4 tests.apps.with_flask:app",
    "django-gunicorn-preload": f"{GUNICORN} --preload tests.apps.with_django:app",
    "starlette-gunicorn-preload": f"{GUNICORN} --preload -k uvicorn_worker.UvicornWorker tests.apps.with_starlette:app",
    "starlette-uvicorn": "uvicorn --workers 2 --timeout-worker-healthcheck 60 --fd {fd} tests.apps.with_starlette:app",
}
LIMIT = 12


@contextmanager
def serve(command: str, cluster: Cluster, log: Path) -> Iterator[str]:
    """Runs a server until the block ends, and stops it as an administrator does. Yields its URL."""
    with socket.create_server(("127.0.0.1", port := free_port())) as listener, log.open("wb") as output:
        server = subprocess.Popen(
            [sys.executable, "-m", *command.format(fd=listener.fileno()).split()],
            cwd=Path(__file__).parents[1],
            env={**os.environ, "QUORATE_URLS": ",".join(cluster.urls)},
            pass_fds=[listener.fileno()],
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        yield f"http://127.0.0.1:{port}"
        server.terminate()
        server.wait(PATIENCE)
    finally:
        if server.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(server.pid, signal.SIGKILL)
            server.wait()
        print(log.read_text())


@pytest.mark.parametrize("server", SERVERS)
def test_workers_share_one_quota_and_one_lock(cluster: Cluster, name: str, tmp_path: Path, server: str) -> None:
    # Each request has its own connection, so that any worker can take it.
    http = httpx.Client(timeout=PATIENCE, verify=False, trust_env=False, headers={"connection": "close"})
    with serve(SERVERS[server], cluster, tmp_path / "log") as url, http, ThreadPoolExecutor(6) as threads:
        rounds: list[list[str]] = []

        def ask(key: str) -> httpx.Response:
            return http.get(f"{url}/{name}", headers={"x-api-key": key})

        def have_both_workers_served_one_key() -> bool:
            answers = list(threads.map(ask, [f"{name}-{len(rounds)}"] * (LIMIT + 4)))
            assert Counter(answer.status_code for answer in answers) == {200: LIMIT, 429: 4}
            admitted = [answer for answer in answers if answer.is_success]
            assert {answer.headers["ratelimit"].split(";")[1] for answer in admitted} == {
                f"r={i}" for i in range(LIMIT)
            }
            workers, tokens = zip(*(answer.text.split() for answer in admitted), strict=True)
            rounds.append(list(tokens))
            assert len(set(tokens)) == LIMIT
            return len(set(workers)) == 2

        # A worker may still be starting while the other one answers.
        eventually(have_both_workers_served_one_key)
    log = (tmp_path / "log").read_text()
    assert [word for word in ("Traceback", "was not released", "never retrieved") if word in log] == []
