"""Locks against real nodes: exclusion, and holders that notice a loss in time."""

import asyncio
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from quorate import AsyncClient, Client, LockLost, NotAcquired, Unavailable

from .cluster import Cluster
from .durations import documented_duration
from .waiting import until


def test_threads_hold_a_lock_one_after_the_other_with_rising_tokens(client: Client, name: str) -> None:
    tokens: list[int] = []
    inside = threading.Lock()

    def work(_: int) -> None:
        with client.lock(name, ttl=10) as lock:
            assert inside.acquire(blocking=False), "two threads hold the lock"
            lock.raise_if_lost()
            tokens.append(lock.token)
            inside.release()

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(work, range(24)))
    assert len(tokens) == 24
    assert tokens == sorted(set(tokens))


@pytest.mark.parametrize("odd", [".", "..", "../a", "%2E"])
def test_name_that_looks_like_a_path_is_a_lock_of_its_own(client: Client, name: str, odd: str) -> None:
    with (
        client.lock(odd, domain=name, wait=0),
        client.lock("...", domain=name, wait=0),
        pytest.raises(NotAcquired),
        client.lock(odd, domain=name, wait=0),
    ):
        pytest.fail("this block must not run")
    with client.lock(odd, domain=name, wait=0) as again:
        assert not again.lost


def test_lock_that_others_hold_is_not_acquired(client: Client, name: str) -> None:
    with client.lock(name, owner="importer at 10.0.0.7") as lock:
        assert 29 < lock.remaining <= 30
        for wait in (0, 0.3):
            started = time.monotonic()
            with pytest.raises(NotAcquired, match=r"importer at 10\.0\.0\.7 holds it"), client.lock(name, wait=wait):
                pytest.fail("this block must not run")
            assert time.monotonic() - started >= wait
    assert lock.lost
    with client.lock(name, wait=0) as next_lock:
        assert next_lock.token > lock.token


def test_lock_is_renewed_while_the_block_runs(client: Client, name: str) -> None:
    with client.lock(name, ttl=2) as lock:
        until = time.monotonic() + 3
        while time.monotonic() < until:
            lock.raise_if_lost()
            time.sleep(0.02)
        with pytest.raises(NotAcquired), client.lock(name, wait=0):
            pytest.fail("this block must not run")


def test_waiting_client_gets_the_lock_for_its_whole_time(client: Client, name: str) -> None:
    with ThreadPoolExecutor(1) as threads:

        def wait() -> float:
            with client.lock(name, ttl=30, wait=10) as lock:
                return lock.remaining

        with client.lock(name):
            waiting = threads.submit(wait)
            time.sleep(0.5)
        assert waiting.result() > 20


def test_semaphore_admits_as_many_as_it_has_permits(client: Client, name: str) -> None:
    permits = threading.Semaphore(3)
    most = threading.Barrier(3, timeout=10)

    def work(number: int) -> None:
        with client.lock(name, permits=3, ttl=10):
            assert permits.acquire(blocking=False), "four threads hold the semaphore"
            if number < 3:
                most.wait()
            permits.release()

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(work, range(20)))


def test_holder_notices_the_loss_before_another_gets_the_lock(own_cluster: Cluster, name: str) -> None:
    with Client(own_cluster.urls, timeout=5) as client, client.lock(name, ttl=3) as lock:
        # The holder can neither renew nor ask, but its own clock says when the lock ends.
        own_cluster.freeze(0, 1, 2)
        time.sleep(3)
        assert lock.lost
        own_cluster.thaw(0, 1, 2)
        # The nodes now receive the renewals that were on their way, and for them the lock lasts longer.
        with client.lock(name, wait=20) as taken:
            assert taken.token > lock.token
            with pytest.raises(LockLost, match=name):
                lock.raise_if_lost()


@pytest.mark.skipif(sys.platform != "linux", reason="the clock has another name elsewhere")
def test_lock_is_lost_after_the_machine_was_suspended(
    client: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    read_clock = time.clock_gettime
    with client.lock(name) as lock:
        assert not lock.lost
        # During a suspension of a minute, only this clock continues.
        monkeypatch.setattr(
            time, "clock_gettime", lambda clock: read_clock(clock) + 60 * (clock == time.CLOCK_BOOTTIME)
        )
        assert lock.lost


def test_released_by_somebody_else_is_noticed_with_the_next_renewal(
    cluster: Cluster, client: Client, name: str
) -> None:
    with client.lock(name, ttl=9) as lock:
        assert httpx.delete(f"{cluster.urls[0]}/v1/owners/{lock.owner}").json() == {"released": 1}
        while not lock.lost:
            time.sleep(0.01)
        assert lock.remaining > 0, "a renewal found out before the lock's time was over"


def test_nodes_unreachable_raise_after_the_wait(name: str) -> None:
    with Client("http://127.0.0.1:1", on_unavailable="allow") as client:
        for wait in (0, 0.5):
            started = time.monotonic()
            with pytest.raises(Unavailable, match="refused"), client.lock(name, wait=wait):
                pytest.fail("this block must not run")
            assert wait <= time.monotonic() - started
            documented_duration(f"a wait of {wait} s without nodes", time.monotonic() - started, wait + 1)


def test_wait_for_unreachable_nodes_warns_once(name: str, caplog: pytest.LogCaptureFixture) -> None:
    async def wait(client: AsyncClient) -> None:
        async with client.lock(name):
            pytest.fail("this block must not run")

    async def main() -> None:
        async with AsyncClient("http://127.0.0.1:1") as client:
            waiting = asyncio.create_task(wait(client))
            await until(lambda: caplog.records)
            # Meanwhile the first one makes several more rounds.
            with pytest.raises(Unavailable):
                async with client.lock("another", wait=0.7):
                    pytest.fail("this block must not run")
            assert not waiting.done()
            waiting.cancel()
            await asyncio.wait([waiting])

    asyncio.run(main())
    [warning] = [record for record in caplog.records if name in record.message]
    assert warning.levelname == "WARNING"
    assert warning.message.startswith(f"lock {name} is not acquired yet, because no node answers: http://127.0.0.1:1/")


def test_leader_killed_while_clients_wait_keeps_the_lock_exclusive(own_cluster: Cluster, name: str) -> None:
    inside = threading.Lock()
    with Client(own_cluster.urls) as client, ThreadPoolExecutor(4) as threads:

        def work(number: int) -> None:
            with client.lock(name, ttl=10) as lock:
                assert inside.acquire(blocking=False), "two threads hold the lock"
                if number == 2:
                    own_cluster.kill(own_cluster.leader())
                lock.raise_if_lost()
                inside.release()

        list(threads.map(work, range(12)))


def test_cancelled_tasks_leave_the_lock_free(cluster: Cluster, name: str) -> None:
    async def hold(client: AsyncClient) -> None:
        async with client.lock(name):
            await asyncio.sleep(60)

    async def main() -> None:
        async with AsyncClient(cluster.urls, timeout=10) as client:
            tasks = [asyncio.create_task(hold(client)) for _ in range(5)]
            await asyncio.wait(tasks, timeout=0.3)
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            async with client.lock(name, wait=5) as lock:
                assert not lock.lost

    asyncio.run(main())
