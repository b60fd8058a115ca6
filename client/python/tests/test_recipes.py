"""Follows each page of docs/recipes as a reader does, and compares what its commands print."""

import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from .cluster import PROGRAM, REPOSITORY, Cluster, free_port
from .conftest import POLICIES
from .test_documentation import blocks
from .waiting import eventually

PAGES = sorted(page for page in (REPOSITORY / "docs/recipes").glob("*.md") if page.stem != "index")
assert PAGES
POLICY_TESTS = sorted((REPOSITORY / "docs/recipes/tests").glob("*.yaml"))
assert POLICY_TESTS


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """All recipes share them, so none may disturb another."""
    with Cluster(tmp_path_factory.mktemp("recipes"), POLICIES) as cluster:
        yield cluster


def file_name(text_before_block: str) -> str:
    return str(re.findall(r"as `(.+?)`", text_before_block)[-1])


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_recipe_prints_what_it_shows(page: Path, nodes: Cluster, tmp_path: Path) -> None:
    (tmp_path / "ratelimiter").symlink_to(PROGRAM)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    env = {**os.environ, "PATH": path, "QUORATE_SERVER": nodes.translate("localhost:20101")}
    port = free_port()
    printed = ""
    compared = 0
    with ExitStack() as servers:
        for before, language, content in blocks(page):
            here = re.sub(r"\b8000\b", str(port), nodes.translate(content))
            if language == "text":
                # An ellipsis stands for what varies.
                assert re.fullmatch(".*".join(map(re.escape, content.split("…"))), printed, re.DOTALL), printed
                compared += 1
            elif language != "sh":
                (tmp_path / file_name(before)).write_text(here)
            elif here.startswith("uvicorn"):
                servers.callback(servers.enter_context(subprocess.Popen(here.split(), cwd=tmp_path, env=env)).kill)
                eventually(lambda: listens(port))
            else:
                printed = subprocess.check_output(["bash", "-ec", here], text=True, timeout=120, cwd=tmp_path, env=env)
    assert compared


@pytest.mark.parametrize("tests", POLICY_TESTS, ids=lambda tests: tests.stem)
def test_policy_of_recipe_passes_its_tests(tests: Path, tmp_path: Path) -> None:
    for before, language, content in blocks(REPOSITORY / f"docs/recipes/{tests.stem}.md"):
        if language == "yaml":
            (tmp_path / file_name(before)).write_text(content)
    (tmp_path / "tests").mkdir()
    subprocess.run([PROGRAM, "test", shutil.copy(tests, tmp_path / "tests")], check=True, timeout=120)
