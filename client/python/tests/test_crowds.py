"""Many more calls at the same time than a client has connections."""

import asyncio
import re
import socket
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager
from types import SimpleNamespace

import pytest

from quorate import AsyncClient, Client, Decision, Denied, NotAcquired, Settled
from quorate._queues import Ticket

from .cluster import HTTP, Cluster, free_port
from .either_client import Connect, also_in_trio
from .fake_node import FakeNode
from .gate import ADMITTED, DENIED, Gate
from .waiting import PATIENCE, eventually, until


@pytest.fixture
def two_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes a crowd of a few calls."""
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 2)


def test_150_reservations_and_locks_at_once_all_begin_and_end(cluster: Cluster, name: str) -> None:
    async def work(client: AsyncClient, number: int) -> Settled | None:
        async with client.reserve(name, 3, domain="test") as budget, client.lock(f"{name}-{number}"):
            budget.used(1)
        return budget.settled

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            assert await asyncio.gather(*(work(client, i) for i in range(150))) == [Settled(1, 2, 0)] * 150

    asyncio.run(main())
    assert HTTP.get(f"{cluster.urls[0]}/v1/locks", params={"prefix": name}).json()["locks"] == []


@pytest.mark.usefixtures("two_turns")
def test_release_does_not_wait_behind_checks(cluster: Cluster, name: str) -> None:
    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            async with client.lock(name):
                checks = [asyncio.create_task(client.check(name, domain="test")) for _ in range(80)]
                await checks[0]
            assert not checks[-3].done()
            assert all(await asyncio.gather(*checks))

    asyncio.run(main())


@pytest.mark.usefixtures("two_turns")
@pytest.mark.parametrize("crowd", ["tasks", "threads"])
def test_crowd_outlasts_the_timeout_while_nodes_answer(monkeypatch: pytest.MonkeyPatch, crowd: str) -> None:
    def admit(connection: socket.socket) -> None:
        # Lets those in the queue look at the clock.
        time.sleep(0.01)
        connection.sendall(b'HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{"admitted":true,"limits":[]}')
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(65536):
            pass

    async def tasks() -> list[Decision]:
        async with AsyncClient(node.url, timeout=60) as client:
            return await asyncio.gather(*(client.check("a") for _ in range(16)))

    def threads() -> list[Decision]:
        with Client(node.url, timeout=60) as client, ThreadPoolExecutor(16) as pool:
            return list(pool.map(client.check, "a" * 16))

    with FakeNode(admit) as node:
        # For the queue, each request takes 10 s.
        monkeypatch.setattr("quorate._queues.time", SimpleNamespace(monotonic=lambda: 10.0 * node.requests))
        monkeypatch.setattr("quorate._queues.SLEEP_MAX", 0.001)
        decisions = asyncio.run(tasks()) if crowd == "tasks" else threads()
    assert [decision.error for decision in decisions] == [""] * 16


@pytest.mark.usefixtures("two_turns")
def test_crowd_without_answers_gives_up_and_has_a_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._queues.WAITING_MAX", 5)
    monkeypatch.setattr("quorate._queues.FRONT_MAX", 2)
    monkeypatch.setattr("quorate._step_loop.LATE_SHARE", PATIENCE)

    async def main(url: str) -> list[str]:
        async with AsyncClient(url, timeout=1) as client:
            return [decision.error for decision in await asyncio.gather(*(client.check("a") for _ in range(10)))]

    # The kernel accepts its connections, and nothing answers.
    with socket.create_server(("127.0.0.1", port := free_port())):
        errors = asyncio.run(main(f"http://127.0.0.1:{port}"))
    assert all(f"127.0.0.1:{port}/v1/check" in error for error in errors[:2])
    assert all("no node has answered the calls before it" in error for error in errors[2:7])
    assert all("5 calls of this client wait already" in error for error in errors[7:])


@also_in_trio
def test_flood_admits_nothing_and_only_its_front_watches_the_clock(
    connect: Connect, cluster: Cluster, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    monkeypatch.setattr("quorate._queues.FRONT_MAX", 2)
    monkeypatch.setattr("quorate._queues.WAITING_MAX", 5)
    watching: set[Ticket] = set()
    sleep = Ticket.sleep

    def note_sleep(ticket: Ticket) -> float:
        if seconds := sleep(ticket):
            watching.add(ticket)
        return seconds

    monkeypatch.setattr(Ticket, "sleep", note_sleep)
    with Gate(cluster.urls[0]) as gate:
        caller = connect(gate.url, on_unavailable="allow")
        checks = [caller.check(name, hits=2000) for _ in range(8)]
        eventually(lambda: sum(check.done() for check in checks) == 2 and len(watching) >= 2)
        assert len(watching) == 2
        for _ in range(6):
            gate.next().forward()
        outcomes = Counter((check.result().admitted, check.result().is_unavailable) for check in checks)
    assert outcomes == {(False, False): 6, (False, True): 2}


def test_blocked_loop_does_not_use_up_the_patience_of_a_queue(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    monkeypatch.setattr("quorate._queues.time", clock)
    monkeypatch.setattr("quorate._step_loop.time", clock)

    async def main(gate: Gate) -> list[Decision]:
        async with AsyncClient(gate.url, timeout=PATIENCE, on_unavailable="allow") as client:
            checks = asyncio.gather(client.check("sent"), client.check("queued"))
            await asyncio.sleep(0)
            clock.monotonic = lambda: 10 * PATIENCE
            first = await asyncio.to_thread(gate.next)
            (queue,) = (await client._loops.transport())._queues._queues.values()
            await until(lambda: queue.moved_at > 0 or not queue.waiting)
            assert queue.waiting
            first.answer(429, DENIED)
            (await asyncio.to_thread(gate.next)).answer(429, DENIED)
            return list(await checks)

    with Gate("") as gate:
        assert not any(asyncio.run(main(gate)))


@pytest.mark.usefixtures("two_turns")
def test_calls_at_a_silent_node_leave_their_turns_to_calls_for_others(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Gate("") as first, Gate("") as second:
        caller = connect([first.url, second.url], timeout=3 * PATIENCE, combine=False)
        silent, other = (first, second) if caller.client._nodes.in_order()[0].url == first.url else (second, first)
        with monkeypatch.context() as slowly:
            slowly.setattr("quorate._nodes.OVERDUE_SECONDS", PATIENCE)
            for _ in range(2):
                caller.check("stuck")
                silent.next()
        check = caller.check("queued")
        other.next().answer(200, ADMITTED)
        assert check.result()


@pytest.mark.usefixtures("two_turns")
def test_cancelled_calls_pass_their_turns_on(cluster: Cluster, name: str) -> None:
    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            checks = [asyncio.create_task(client.check("a", domain="nobody")) for _ in range(20)]
            last = asyncio.create_task(client.check(name, domain="test"))
            await checks[0]
            for check in checks:
                check.cancel()
            assert (await last).remaining == 999

    asyncio.run(main())


@pytest.mark.usefixtures("two_turns")
def test_crowd_at_one_lock_takes_few_connections_and_keeps_its_order(cluster: Cluster, name: str) -> None:
    order: list[int] = []

    async def work(client: AsyncClient, number: int) -> None:
        async with client.lock(name):
            order.append(number)

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            async with client.lock(name, owner="first"):
                tasks = [asyncio.create_task(work(client, number)) for number in range(12)]
                await until(lambda: cluster.waiting_for(name) >= 2)
                # The crowd holds up neither checks nor other locks, and a wait behind it ends with the usual error.
                assert await client.check(name, domain="test")
                async with client.lock(f"{name}-other", wait=10):
                    with pytest.raises(NotAcquired, match="first holds it"):
                        async with client.lock(name, wait=0.2):
                            pytest.fail("this block must not run")
                assert cluster.waiting_for(name) == 2
            await asyncio.gather(*tasks)

    asyncio.run(main())
    assert sorted(order) == list(range(12))
    assert all(number <= position + 1 for position, number in enumerate(order))


@pytest.mark.usefixtures("two_turns")
def test_crowd_at_one_slot_is_served_and_a_short_wait_behind_it_is_denied(cluster: Cluster, name: str) -> None:
    async def work(client: AsyncClient, wait: float) -> bool:
        async with client.reserve(name, domain="slots", wait=wait) as slot:
            return slot.decision.admitted

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            async with client.reserve(name, domain="slots"):
                tasks = [asyncio.create_task(work(client, 60)) for _ in range(8)]
                with pytest.raises(Denied, match="running has 0 of 1 left"):
                    await asyncio.create_task(work(client, 0.2))
            assert await asyncio.gather(*tasks) == [True] * 8

    asyncio.run(main())


@pytest.mark.usefixtures("two_turns")
def test_blocks_cancelled_in_the_queue_send_nothing(
    cluster: Cluster, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def enter(block: AbstractAsyncContextManager[object]) -> None:
        async with block:
            pytest.fail("this block must not run")

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            reports = [asyncio.create_task(client.report(name, hits=1, domain="test")) for _ in range(2)]
            queued = [asyncio.create_task(enter(block)) for block in (client.lock(name), client.reserve(name))]
            await asyncio.sleep(0)
            for task in queued:
                task.cancel()
            await asyncio.wait([*reports, *queued])

    with caplog.at_level("INFO", logger="httpx"):
        asyncio.run(main())
    # Each report is refused once, because a new client has no nonce.
    assert re.findall(r"/v1/\w+", caplog.text) == ["/v1/report"] * 4


@pytest.mark.usefixtures("two_turns")
def test_threads_that_wait_for_locks_leave_turns_for_checks(cluster: Cluster, name: str) -> None:
    def wait(lock: str) -> None:
        with client.lock(lock):
            pass

    with Client(cluster.urls, on_unavailable="raise") as client, ThreadPoolExecutor(2) as threads:
        with client.lock(f"{name}-a"), client.lock(f"{name}-b"):
            waiting = [threads.submit(wait, f"{name}-{each}") for each in "ab"]
            eventually(lambda: all(cluster.waiting_for(f"{name}-{each}") for each in "ab"))
            assert client.check(name, domain="test")
        assert [each.result() for each in waiting] == [None, None]


def test_connections_of_a_crowd_are_closed_when_it_has_gone(
    cluster: Cluster, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10, combine=False) as client:
            await asyncio.gather(*(client.check(name, domain="test") for _ in range(20)))
            connections = (await client._loops.transport())._connections
            before = list(connections._all)
            monkeypatch.setattr("quorate._connections.IDLE_SECONDS_MAX", 0)
            assert await client.check(name, domain="test")
            assert Counter(each.is_closed for each in before) == {True: 19, False: 1}

    asyncio.run(main())
