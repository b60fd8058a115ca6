"""Reservations against real nodes: what is charged in the end."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import anyio
import pytest

from quorate import AsyncClient, Client, Denied, Reservation, Settled
from quorate._steps import Failure, Pause, Send, Served, now

from .cluster import Cluster
from .conftest import POLICIES
from .gate import Gate

LIMIT = 1000


def left(client: Client, name: str) -> int | None:
    return client.check(name, domain="test", hits=0).remaining


def test_counts_add_up_until_the_block_ends(client: Client, name: str) -> None:
    with client.reserve(name, 400, domain="test") as budget:
        budget.used(10)
        budget.used(20)
    assert budget.settled == Settled(charged=30, refunded=370, overdrawn=0)
    with pytest.raises(RuntimeError, match="settled already"):
        budget.used(1)


def test_exception_in_the_block_charges_what_was_counted_before(client: Client, name: str) -> None:
    def work(budget: Reservation) -> None:
        budget.used(7)
        raise KeyError(name)

    with pytest.raises(KeyError), client.reserve(name, 400, domain="test") as budget:
        work(budget)
    assert left(client, name) == LIMIT - 7


def test_exact_total_replaces_the_estimate(client: Client, name: str) -> None:
    with client.reserve(name, 10, domain="test") as budget:
        budget.used(8)
        budget.used_in_total(25)
        assert budget.total == 25
    assert budget.settled == Settled(charged=25, refunded=0, overdrawn=0)


def test_denial_says_what_is_left_and_when_to_retry(client: Client, name: str) -> None:
    with client.reserve(name, 900, domain="test"):
        left_over = r"limit default/clients/hour has 100 of 1000 left; try again in \d+ s"
        with pytest.raises(Denied, match=left_over) as denied, client.reserve(name, 200, domain="test"):
            pytest.fail("this block must not run")
        assert denied.value.retry_after is not None


def test_stream_that_is_abandoned_is_charged_what_was_read(client: Client, name: str) -> None:
    def stream() -> Iterator[str]:
        with client.reserve(name, 400, domain="test") as budget:
            for word in ["a"] * 300:
                budget.used(1)
                yield word

    words = stream()
    assert [next(words) for _ in range(5)] == ["a"] * 5
    del words
    assert left(client, name) == LIMIT - 5


def test_block_longer_than_the_ttl_is_renewed(client: Client, name: str) -> None:
    with client.reserve(name, 400, domain="test", ttl=2) as budget:
        until = time.monotonic() + 3
        while time.monotonic() < until:
            assert budget.remaining > 0
            time.sleep(0.05)
        budget.used(1)
    assert budget.settled == Settled(1, 399, 0)


def test_choice_of_a_reservation_replaces_that_of_its_client(name: str) -> None:
    with Client("http://127.0.0.1:1", timeout=1) as client:
        with pytest.raises(Denied, match="no node decided"), client.reserve(name, 5):
            pytest.fail("this block must not run")
        with client.reserve(name, 5, on_unavailable="allow") as budget:
            budget.used(3)
        assert (budget.granted, budget.settled) == (5, None)


def test_nodes_gone_for_a_moment_settle_the_block_when_they_are_back(tmp_path: Path, name: str) -> None:
    with Cluster(tmp_path, POLICIES, nodes=1) as cluster, Client(cluster.urls, timeout=20) as client:
        with client.reserve(name, 400, domain="test") as budget:
            budget.used(3)
            cluster.kill(0)
            restart = threading.Timer(0.5, cluster.restart, [0])
            restart.start()
        restart.join()
        assert budget.settled == Settled(3, 397, 0)


def test_async_blocks_are_charged_what_they_counted(cluster: Cluster, client: Client, name: str) -> None:
    async def call(budgets: AsyncClient, tokens: int) -> None:
        async with budgets.reserve(name, 50, domain="test") as budget:
            await asyncio.sleep(0)
            budget.used(tokens)
            if tokens % 2:
                raise KeyError(tokens)

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as budgets:
            outcomes = await asyncio.gather(*(call(budgets, i) for i in range(10)), return_exceptions=True)
            assert [isinstance(outcome, KeyError) for outcome in outcomes] == [False, True] * 5

    asyncio.run(main())
    assert left(client, name) == LIMIT - sum(range(10))


@pytest.mark.parametrize("is_reading", [True, False])
def test_cancelled_async_stream_is_charged_what_was_read(
    cluster: Cluster, client: Client, name: str, is_reading: bool
) -> None:
    async def stream(budgets: AsyncClient, scope: anyio.CancelScope) -> AsyncIterator[str]:
        async with budgets.reserve(name, 400, domain="test") as budget:
            for i in range(400):
                if is_reading and i == 5:
                    scope.cancel()
                    await asyncio.sleep(60)
                budget.used(1)
                yield "a"

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as budgets:
            # As Starlette does when the client disconnects: every further `await` is cancelled too.
            with anyio.CancelScope() as scope:
                words = 0
                async for _ in stream(budgets, scope):
                    words += 1
                    if words == 5 and not is_reading:
                        scope.cancel()
                        await asyncio.sleep(60)

    asyncio.run(main())
    assert left(client, name) == LIMIT - 5


def test_task_cancelled_while_it_reserves_gives_everything_back(cluster: Cluster, client: Client, name: str) -> None:
    async def reserve(budgets: AsyncClient) -> None:
        async with budgets.reserve(name, 100, domain="test"):
            pytest.fail("this block must not run")

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as budgets:
            task = asyncio.create_task(reserve(budgets))
            # This blocks the loop, so the task cannot read the answer before it is cancelled.
            for _ in range(1000):
                await asyncio.sleep(0)
                if left(client, name) != LIMIT:
                    break
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task

    asyncio.run(main())
    assert left(client, name) == LIMIT


def test_slot_is_kept_for_as_long_as_the_block_runs_and_then_goes_to_who_waits(client: Client, name: str) -> None:
    order = []

    def second() -> None:
        with client.reserve(name, domain="slots", wait=20):
            order.append("second")

    with client.reserve(name, domain="slots"):
        waiting = threading.Thread(target=second)
        waiting.start()
        # Longer than the policy lets anybody keep a slot without renewing it.
        time.sleep(2.5)
        taken = "limit default/slots/running has 0 of 1 left; try again in 1 s"
        with pytest.raises(Denied, match=taken) as denied, client.reserve(name, domain="slots"):
            pytest.fail("this block must not run")
        assert denied.value.decision.denied_by == "default/slots/running"
        order.append("first")
    waiting.join()
    assert order == ["first", "second"]


def test_wait_for_quota_is_not_restarted_after_a_failure(cluster: Cluster) -> None:
    # A node that still waits when the time is up would count as unavailable, and "allow" would admit.
    with ThreadPoolExecutor() as pool, Gate(cluster.urls[0]) as gate, Client(gate.url, timeout=30) as client:
        reserving = pool.submit(client.reserve("a", wait=60, on_unavailable="allow").__enter__)
        first = gate.next()
        # Only time that passes can shorten the wait.
        time.sleep(1)
        first.answer(503, {})
        again = gate.next()
        again.answer(429, {"admitted": False, "limits": []})
        assert isinstance(reserving.exception(), Denied)
    assert {**again.body, "wait": first.body["wait"]} == first.body
    assert again.body["wait"] != "0h0m0s0ms"
    assert not again.body["wait"].startswith(("0h1m", "0h0m59s"))


def test_renewal_leaves_a_frozen_node_in_time_for_the_granted_ttl(client: Client) -> None:
    reservation = Reservation(
        client._nodes, client._warnings, client._backlog, {"hits": 1}, 3600, 1, 0, "deny", timeout=60
    )
    # A policy's `holdTimeout` can shorten the TTL.
    reservation._path, reservation._until = "/v1/holds/h", now() + 2
    steps = reservation._keep()
    pause = next(steps)
    next(steps)
    step = steps.send(Served(stalled=0))
    assert isinstance(pause, Pause)
    assert isinstance(step, Send)
    assert pause.seconds + step.timeout < 1.5, "there is time for another node"
    while isinstance(step, Send):
        step = steps.send(Failure("refused", may_have_arrived=False))
    assert isinstance(step, Pause)
    assert step.seconds <= 0.2, "there is time for another round"
