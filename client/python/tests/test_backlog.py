"""Refunds and settlements that are repeated in the background. The shared cases have real outages."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from quorate import AsyncClient, Client

from .cluster import Cluster
from .either_client import Connect, EitherClient
from .gate import ADMITTED, Arrival, Gate
from .waiting import PATIENCE, eventually

GRANTED = {**ADMITTED, "hold": {"id": "h", "expiresInSeconds": 600}}
GIVEN_UP = "its estimate may stay charged"


@pytest.fixture
def gate(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Gate]:
    """A call makes one attempt in each round."""
    monkeypatch.setattr("quorate._nodes.ATTEMPTS_MIN", 1)
    monkeypatch.setattr("quorate._waiting.ATTEMPTS_MIN", 1)
    with Gate(cluster.urls[0]) as gate:
        yield gate


def reserve_in_vain(caller: EitherClient, gate: Gate, code: str = "outcome_unknown") -> Arrival:
    def work() -> bool:
        # A call goes on until its wait is over.
        with caller.reserve("a", 5, costs={"tokens": 400}, wait=1e-6, on_unavailable="allow") as budget:
            return budget.decision.is_unavailable

    with ThreadPoolExecutor(1) as pool:
        reservation, request = pool.submit(work), gate.next()
        request.answer(503, {"code": code})
        assert reservation.result()
    return request


def test_refund_is_repeated_with_least_wait_and_shutdown_waits_for_it(connect: Connect, gate: Gate) -> None:
    caller = connect(gate.url)
    first = reserve_in_vain(caller, gate)
    shutdown = caller.start("shutdown")
    gate.next().answer(503, {"code": "disk_full"})
    again = gate.next()
    assert again.body == {**first.body, "wait": "0h0m0s1ms"}
    again.answer(200, GRANTED)
    refund = gate.next()
    assert (refund.path, refund.body) == ("/v1/holds/h/settle", {"hits": 0, "costs": {"tokens": 0}})
    assert not shutdown.done()
    refund.answer(200, {})
    shutdown.result(PATIENCE / 2)


@pytest.mark.parametrize("code", ["overloaded", "memory_full"])
def test_reservation_that_changed_nothing_leaves_no_refund(connect: Connect, gate: Gate, code: str) -> None:
    caller = connect(gate.url)
    reserve_in_vain(caller, gate, code)
    assert not caller.client._backlog.get().is_busy


@pytest.mark.parametrize("cause", ["too late", "too many", "refused", "closed"])
def test_giving_up_logs_a_warning(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, cause: str
) -> None:
    if cause == "too late":
        monkeypatch.setattr("quorate._backlog.SETTLE_GRACE", -60)
    elif cause == "too many":
        monkeypatch.setattr("quorate._backlog.JOBS_MAX", 0)
    caller = connect(gate.url)
    backlog = caller.client._backlog.get()
    reserve_in_vain(caller, gate)
    if cause != "too many":
        repetition = gate.next()
        assert GIVEN_UP not in caplog.text
        if cause == "closed":
            caller.start("close" if isinstance(caller.client, Client) else "aclose").result()
        repetition.answer(403 if cause == "refused" else 503, {})
    eventually(lambda: not backlog.is_busy)
    assert GIVEN_UP in caplog.text


def test_refund_of_a_cancelled_task_outlasts_its_loop(gate: Gate, client: Client, name: str) -> None:
    budgets = AsyncClient(gate.url, timeout=PATIENCE)

    async def give_up() -> None:
        task = asyncio.create_task(budgets.reserve(name, 400, domain="test").__aenter__())
        request = await asyncio.to_thread(gate.next)
        task.cancel()
        await asyncio.wait([task])
        request.forward()

    with pytest.MonkeyPatch.context() as hasty:
        hasty.setattr("quorate._reservation.ABANDON_SECONDS", 0)
        asyncio.run(give_up())
    assert client.check(name, domain="test", hits=0).remaining == 600
    for _ in ("repetition", "refund"):
        gate.next().forward()
    assert client.check(name, domain="test", hits=0).remaining == 1000
    asyncio.run(budgets.shutdown())
