"""One `AsyncClient` in several event loops. A connection that is left open fails these tests with a warning."""

import asyncio
import gc
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack

import pytest
import trio
from fastapi import FastAPI
from fastapi.testclient import TestClient

from quorate import AsyncClient, Client, RateLimitMiddleware

from .cluster import Cluster
from .waiting import PATIENCE, until


@pytest.fixture(autouse=True)
def find_open_connections() -> Iterator[None]:
    yield
    gc.collect()


@pytest.fixture
def shared(cluster: Cluster) -> AsyncClient:
    return AsyncClient(cluster.urls, timeout=10, on_unavailable="raise")


def test_loops_one_after_the_other_share_a_client(shared: AsyncClient, name: str) -> None:
    assert [asyncio.run(shared.check(name, domain="test")).remaining for _ in range(3)] == [999, 998, 997]
    assert len(shared._loops._transports.get()) == 1, "loops that have ended are forgotten"


def test_loops_in_threads_share_a_client(shared: AsyncClient, name: str) -> None:
    together = threading.Barrier(4, timeout=PATIENCE)

    async def count() -> list[int | None]:
        left = []
        for _ in range(10):
            together.wait()
            left.append((await shared.check(name, domain="test")).remaining)
        return left

    with ThreadPoolExecutor(4) as threads:
        answers = list(threads.map(lambda _: asyncio.run(count()), range(4)))
    assert {left for each in answers for left in each} == set(range(960, 1000))


def test_closing_in_one_loop_leaves_the_lock_of_another(shared: AsyncClient, name: str) -> None:
    async def hold() -> None:
        async with shared.lock(name) as lock:
            await asyncio.to_thread(asyncio.run, shared.aclose())
            assert not lock.lost
            await shared.aclose()
            assert lock.lost

    asyncio.run(hold())


@pytest.mark.parametrize("has_lifespan", [False, True])
def test_middleware_answers_every_request_of_a_test_client(shared: AsyncClient, name: str, has_lifespan: bool) -> None:
    app = FastAPI()
    app.add_middleware(RateLimitMiddleware, client=shared, count_by=lambda _: name)
    app.get("/")(lambda: "welcome")

    def get() -> int:
        if not has_lifespan:
            return int(TestClient(app).get("/").status_code)
        with TestClient(app) as server:
            return int(server.get("/").status_code)

    assert [get() for _ in range(11)] == [200] * 10 + [429]


def test_loop_that_ends_gives_back_what_a_cancelled_task_reserved(
    shared: AsyncClient, client: Client, name: str
) -> None:
    def left() -> int | None:
        return client.check(name, domain="test", hits=0).remaining

    async def reserve() -> None:
        async with shared.reserve(name, 100, domain="test"):
            pytest.fail("this block must not run")

    async def main() -> None:
        await shared.check(name, domain="test", hits=0)
        task = asyncio.create_task(reserve())
        # Asking blocks the loop, so it ends before the task has read the answer.
        while left() == 1000 and not task.done():  # noqa: ASYNC110
            await asyncio.sleep(0)

    asyncio.run(main())
    assert left() == 1000


def test_checks_work_in_trio(shared: AsyncClient, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 2)
    left: set[int | None] = set()

    async def count() -> None:
        left.add((await shared.check(name, domain="test")).remaining)

    async def main() -> None:
        async with shared, trio.open_nursery() as tasks:
            for _ in range(5):
                tasks.start_soon(count)

    trio.run(main)
    assert left == set(range(995, 1000))


def test_closing_ends_a_wait_and_later_calls_connect_again(
    cluster: Cluster, client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def wait(shared: AsyncClient) -> None:
        async with shared.lock(name):
            pytest.fail("this block must not run")

    async def main() -> None:
        shared = AsyncClient(cluster.urls)
        task = asyncio.create_task(wait(shared))
        await until(lambda: cluster.waiting_for(name) == 1)
        await shared.aclose()
        with pytest.raises(RuntimeError, match="closed"):
            await task
        async with shared:
            assert (await shared.check(name, domain="test")).remaining == 999

    with client.lock(name):
        asyncio.run(main())
    gc.collect()
    assert caplog.text == ""


def test_abandoned_generator_closes_its_client_while_the_loop_ends(
    shared: AsyncClient, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    closed = []

    async def stream() -> AsyncIterator[None]:
        async with AsyncExitStack() as stack:
            stack.push_async_callback(close)
            await shared.check(name, domain="test")
            yield

    async def close() -> None:
        # The loop closes its generators in any order, and this one is to be the last.
        await asyncio.sleep(0)
        await shared.aclose()
        closed.append(True)

    async def main() -> AsyncIterator[None]:
        abandoned = stream()
        await anext(abandoned)
        await asyncio.gather(*(shared.check(name, domain="test") for _ in range(5)))
        return abandoned

    asyncio.run(main())
    assert (closed, caplog.text) == ([True], "")


def test_client_that_is_dropped_leaves_no_task_in_its_loop(cluster: Cluster, name: str) -> None:
    program = f"""if True:
        import asyncio, quorate
        async def main():
            print((await quorate.AsyncClient({cluster.urls}).check("{name}", domain="test")).remaining)
        loop = asyncio.new_event_loop()
        loop.run_until_complete(main())
        loop.close()
    """
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=PATIENCE)
    assert (done.stdout, done.stderr) == ("999\n", "")
