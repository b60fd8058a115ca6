"""Runs every example of the README and the guides, and compares what they print."""

import asyncio
import re
import signal
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.conf import settings
from fastapi.testclient import TestClient
from werkzeug.test import Client as Browser

from quorate import Client, Settled, hashed_key

from .cluster import HTTP, PROGRAM, REPOSITORY, Cluster
from .released import RELEASES, released_files
from .waiting import eventually

README = REPOSITORY / "client/python/README.md"
GUIDE = REPOSITORY / "docs/guides/python.md"
BILLING = REPOSITORY / "docs/guides/billing-python.md"
SLOTS = REPOSITORY / "docs/guides/concurrency.md"
ELSEWHERE = {
    "make run": "the cluster of these tests takes its place",
    "tests/python.sh": "runs these tests",
    "pip install ./client/python": "tests/python.sh runs it",
}
"""Commands that are not run here, and why."""


def blocks(page: Path) -> Iterator[tuple[str, str, str]]:
    """Yields the text before each code block, its language and its content."""
    end = 0
    text = page.read_text()
    for found in re.finditer(r"^( *)```(\w+)\n(.*?)^\1```$", text, re.MULTILINE | re.DOTALL):
        yield text[end : found.start()], found[2], textwrap.dedent(found[3])
        end = found.end()
    assert end, f"{page} has no examples"


def run(page: Path, cluster: Cluster, folder: Path, output: pytest.CaptureFixture[str]) -> dict[str, Any]:
    """Runs a page from top to bottom, as a reader does. Returns the variables that its code has defined."""
    subprocess.run([PROGRAM, "certs", "--dir", "certs"], cwd=folder, check=True, capture_output=True)
    variables: dict[str, Any] = {"__name__": "__main__"}
    printed = ""
    for before, language, content in blocks(page):
        here = cluster.translate(content)
        if language == "text":
            assert printed == content
            printed = ""
            continue
        assert not printed, f"the page does not show that this is printed: {printed}"
        if language == "python":
            exec(compile(here, f"{page.name}: {content[:40]}", "exec"), variables)
            printed = output.readouterr().out
        elif language == "yaml":
            (folder / re.findall(r"as `(.+?)`", before)[-1]).write_text(content)
        else:
            assert language == "sh"
            if content.strip() not in ELSEWHERE:
                subprocess.run(["bash", "-ec", here], cwd=folder, check=True, capture_output=True)
    assert not printed
    return variables


async def disconnect(app: Any, path: str, query: bytes, pieces: int) -> None:
    """Sends a request as a server does, and disconnects while the application sends this piece of the response."""
    scope = {"type": "http", "method": "GET", "path": path, "query_string": query, "headers": [], "http_version": "1.1"}
    last = asyncio.Event()
    sent = 0

    async def receive() -> dict[str, Any]:
        await last.wait()
        return {"type": "http.disconnect"}

    async def send(message: dict[str, Any]) -> None:
        nonlocal sent
        sent += message["type"] == "http.response.body"
        if sent == pieces:
            last.set()
            await asyncio.sleep(60)

    await app(scope, receive, send)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORATE_TOKEN", "3b1f\n")
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/token").write_text("3b1f\n")
    if not settings.configured:
        settings.configure(ROOT_URLCONF=type("Urls", (), {"urlpatterns": []}), ALLOWED_HOSTS=["localhost"])
    # The guide replaces it.
    handler = signal.getsignal(signal.SIGTERM)
    yield tmp_path
    signal.signal(signal.SIGTERM, handler)


def test_examples_of_the_readme_print_what_it_shows(
    cluster: Cluster, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run(README, cluster, folder, capsys)["client"].close()


def test_examples_of_the_billing_guide_print_what_it_shows(
    cluster: Cluster, client: Client, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    variables = run(BILLING, cluster, folder, capsys)
    variables["client"].close()
    variables["admin"].close()

    def left(team: str) -> int | None:
        return client.check({"team": team}, domain="llm", hits=0).remaining

    with TestClient(variables["app"]) as app:
        answer = app.get("/ask", params={"team": "web", "question": "What is a quorum?"})
        assert (answer.status_code, answer.text) == (200, "You asked: What is a quorum? ")
        assert left("web") == 10000 - 123
        client.check({"team": "web"}, domain="llm", hits=9000)
        denied = app.get("/ask", params={"team": "web", "question": "Why?"})
        assert (denied.status_code, "try again in" in denied.json()["error"]) == (429, True)
        assert int(denied.headers["retry-after"]) > 3000
        assert left("web") == 1000 - 123
        assert app.portal
        app.portal.call(disconnect, variables["app"], "/ask", b"team=mobile&question=What+is+a+quorum", 3)
        app.portal.call(variables["budgets"].aclose)
    assert left("mobile") == 10000 - 3


def test_examples_of_the_guide_print_what_it_shows(
    own_cluster: Cluster, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    # The guide's policy covers the default domain, which other tests use.
    variables = run(GUIDE, own_cluster, folder, capsys)
    assert [part for part, _ in variables["reports"]] == ["sales", "stock"]
    # All three count one key in one quota.
    servers: list[Any] = [
        TestClient(variables["app"]),
        Browser(variables["shop"]),
        Browser(variables["application"]),
    ]
    with variables["client"]:
        statuses = [server.get("/", headers={"x-api-key": "sk-dora"}).status_code for server in servers * 5]
    assert statuses == [404] * 10 + [429] * 5

    def usage() -> str:
        return HTTP.get(own_cluster.translate("http://localhost:20101/v1/usage")).text

    eventually(lambda: hashed_key("sk-dora") in usage())
    assert "sk-dora" not in usage()


@pytest.mark.parametrize("release", RELEASES)
def test_examples_of_the_released_guide_still_print_what_it_shows(
    release: str, own_cluster: Cluster, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    variables = run(released_files(release, "docs/guides/python.md", folder), own_cluster, folder, capsys)
    for name in ("client", "admin"):
        variables[name].close()


def test_example_of_a_slot_charges_one_hit(cluster: Cluster, folder: Path) -> None:
    first: dict[str, str] = {}
    for _, language, content in blocks(SLOTS):
        first.setdefault(language, cluster.translate(content))
    (folder / "reports.yaml").write_text(first["yaml"])
    subprocess.run(["bash", "-ec", first["sh"]], check=True, capture_output=True)
    variables: dict[str, Any] = {}
    exec(first["python"], variables)
    variables["client"].close()
    assert variables["slot"].settled == Settled(charged=1, refunded=0, overdrawn=0)


def test_installation_in_the_guide_is_that_of_the_tests() -> None:
    assert "client/python[test]" in (REPOSITORY / "tests/python.sh").read_text()
