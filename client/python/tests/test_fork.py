"""Processes that fork while they use a client."""

import multiprocessing
import os
import socket
import subprocess
import sys
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from quorate import Client, NotAcquired
from quorate._nodes import Nodes
from quorate._steps import now

from .cluster import Cluster
from .waiting import PATIENCE, eventually

# Python warns of every fork next to threads, and the client must work after one.
pytestmark = pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")

FORK = multiprocessing.get_context("fork")
PRELUDE = """
import asyncio, os, sys, quorate
name, *urls = sys.argv[1:]

def is_free():
    try:
        with quorate.Client(urls) as other, other.lock(name, wait=0):
            return True
    except quorate.NotAcquired:
        return False
"""


def run(program: str, cluster: Cluster, name: str) -> tuple[str, str]:
    """Runs a program of its own, whose children can exit as children do: through all `with` blocks."""
    command = [sys.executable, "-Wignore::DeprecationWarning", "-uc", PRELUDE + textwrap.dedent(program)]
    done = subprocess.run([*command, name, *cluster.urls], capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, done.stderr
    return done.stdout, done.stderr


def test_child_that_exits_leaves_lock_and_reservation_to_its_parent(cluster: Cluster, name: str) -> None:
    program = """
        with quorate.Client(urls) as client:
            with client.lock(name) as lock, client.reserve(name, 50, domain="test") as budget:
                if os.fork() == 0:
                    sys.exit()
                print(os.wait()[1], is_free(), lock.lost)
                budget.used(7)
            print(is_free(), budget.settled)
    """
    printed = "0 False False\nTrue Settled(charged=7, refunded=43, overdrawn=0)\n"
    assert run(program, cluster, name) == (printed, "")


def test_child_of_a_coroutine_leaves_the_lock_and_has_a_client_of_its_own(cluster: Cluster, name: str) -> None:
    program = """
        client = quorate.AsyncClient(urls)

        async def count():
            async with client:
                print((await client.check(name, domain="test")).remaining)

        async def main():
            block = client.lock(name)
            lock = await block.__aenter__()
            if os.fork() == 0:
                # The loop of the parent does not run here, so leaving the block must not need it.
                await block.__aexit__(None, None, None)
                import threading
                thread = threading.Thread(target=asyncio.run, args=[count()])
                thread.start()
                thread.join()
                os._exit(0)
            print(os.wait()[1], is_free(), lock.lost)
            await block.__aexit__(None, None, None)
            print(is_free())
            await count()

        asyncio.run(main())
    """
    assert run(program, cluster, name) == ("999\n0 False False\nTrue\n998\n", "")


def test_count_in_a_child_warns_that_it_is_not_charged(cluster: Cluster, name: str) -> None:
    program = """
        with quorate.Client(urls) as client, client.reserve(name, 50, domain="test") as budget:
            if os.fork() == 0:
                budget.used(5)
                budget.used(5)
                sys.exit()
            os.wait()
        print(budget.settled.charged)
    """
    printed, warned = run(program, cluster, name)
    assert (printed, warned.count("hits that a child process counts are not charged")) == ("0\n", 1)


def test_child_sees_renewals_and_the_release_of_its_parents_lock(client: Client, name: str) -> None:
    ours, theirs = FORK.Pipe()

    def watch() -> None:
        for _ in range(2):
            theirs.recv()
            theirs.send((lock.lost, lock.remaining + now()))

    def ask() -> Any:
        ours.send(None)
        assert ours.poll(PATIENCE)
        return ours.recv()

    with client.lock(name, ttl=3) as lock:
        first_end = lock._until
        child = FORK.Process(target=watch, daemon=True)
        child.start()
        eventually(lambda: lock._until > first_end)
        while_held = ask()
    assert ask()[0], "somebody else may hold the lock now"
    assert while_held[0] is False
    assert while_held[1] > first_end + 0.5, "the first renewal adds a second"
    child.join()


def test_block_made_before_a_fork_is_another_holder_in_each_process(client: Client, name: str) -> None:
    block = client.lock(name, wait=0)
    is_held = FORK.Event()

    def enter() -> None:
        is_held.wait(PATIENCE)
        with pytest.raises(NotAcquired), block:
            pytest.fail("two processes hold the lock")

    child = FORK.Process(target=enter)
    child.start()
    with block:
        is_held.set()
        child.join()
    assert child.exitcode == 0


def test_lock_as_a_decorator_is_another_holder_in_each_call(client: Client, name: str) -> None:
    block: Any = client.lock(name, wait=0)

    def work(is_outer: bool) -> str:
        assert is_outer, "two threads hold the lock"
        with ThreadPoolExecutor(1) as threads, pytest.raises(NotAcquired):
            threads.submit(locked, False).result()
        return "done"

    locked = block(work)
    assert [locked(True), locked(True)] == ["done", "done"]


def test_fork_waits_until_no_name_is_being_resolved(monkeypatch: pytest.MonkeyPatch) -> None:
    # It stands for the locks in the C library and in `import`, which a child inherits without the thread that has them.
    inside, is_forking = threading.Lock(), threading.Event()

    def resolve(*_: object, **__: object) -> list[Any]:
        with inside:
            is_forking.wait(PATIENCE)
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr("quorate._nodes.FORK_DELAY_MAX", PATIENCE, raising=False)
    with Client("http://quorate.test"):
        eventually(inside.locked)
        child = FORK.Process(target=lambda: sys.exit(inside.locked()))
        # Hooks run in the reverse order of their registration, so this one runs before that of the client.
        os.register_at_fork(before=is_forking.set)
        child.start()
        child.join()
    assert child.exitcode == 0


def test_children_do_not_all_begin_at_the_node_of_their_parent() -> None:
    nodes = Nodes([f"http://127.0.0.1:{port}" for port in range(1, 101)])
    nodes.in_order()
    firsts = FORK.SimpleQueue()
    children = [FORK.Process(target=lambda: firsts.put(nodes.in_order()[0])) for _ in range(6)]
    for child in children:
        child.start()
        child.join()
    assert len({firsts.get() for _ in children}) > 1
