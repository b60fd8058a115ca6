"""The corners of combining, in threads and in tasks. The shared cases in tests/clients cover its answers."""

import asyncio
import contextvars
import logging
import multiprocessing
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any
from unittest.mock import patch

import pytest
from anyio.from_thread import start_blocking_portal

from quorate import AsyncClient, Client, Decision, RequestRejected, Unavailable
from quorate._combiner import Combiner

from .cluster import Cluster
from .gate import ADMITTED, Arrival, Gate
from .waiting import PATIENCE, eventually, until

TIMEOUT = 2 * PATIENCE
"""Longer than a test waits, so that no test mistakes a timeout for the end that it expects."""


def collected(combiner: Combiner | None) -> int:
    assert combiner is not None
    return sum(len(batch.waiting) for batch in list(combiner._collecting.values()))


class Callers:
    """Makes checks in the background, with a `Client` in threads or an `AsyncClient` in tasks."""

    def __init__(self, kind: str, gate: Gate, stack: ExitStack) -> None:
        self._gate = gate
        self.client: Any
        self._start: Callable[..., Future[Decision]]
        if kind == "threads":
            self.client = stack.enter_context(Client(gate.url, timeout=TIMEOUT, on_unavailable="raise"))
            self.combiner = self.client._transport.get()._combiner
            self._start = stack.enter_context(ThreadPoolExecutor(8)).submit
            self.close = self.client.close
        else:
            portal = stack.enter_context(start_blocking_portal())
            self.client = AsyncClient(gate.url, timeout=TIMEOUT, on_unavailable="raise")
            self.combiner = portal.call(self.client._loops.transport)._combiner
            self._start = portal.start_task_soon
            self.close = lambda: portal.call(self.client.aclose)

    def check(self, name: str, **options: Any) -> Future[Decision]:
        return self._start(lambda: self.client.check(name, domain="test", **options))

    def in_flight(self) -> tuple[Future[Decision], Arrival]:
        """Makes a lone check, which waits at the gate."""
        return self.check("lone"), self._gate.next()

    def collect(self, *names: str) -> list[Future[Decision]]:
        """Makes checks while another one is in flight, in this order."""
        checks, count = [], collected(self.combiner)
        for name in names:
            checks.append(self.check(name))
            eventually(lambda: collected(self.combiner) == count + len(checks))
        return checks

    def combined(self, *names: str) -> tuple[list[Future[Decision]], Arrival]:
        """Makes checks that wait at the gate in one request."""
        _, lone = self.in_flight()
        checks = self.collect(*names)
        lone.answer(200, ADMITTED)
        request = self._gate.next()
        assert request.clients == list(names)
        return checks, request


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def gate(cluster: Cluster, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> Iterator[Gate]:
    """It ends before `stack`, so that the callers there are not left waiting."""
    # Only the end of a request sends a batch, however busy the machine is.
    monkeypatch.setattr("quorate._combiner.COLLECT_SECONDS_MAX", 2 * PATIENCE)
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", 2 * PATIENCE)
    with Gate(cluster.urls[0]) as gate:
        yield gate


@pytest.fixture(params=["threads", "tasks"])
def callers(request: pytest.FixtureRequest, gate: Gate, stack: ExitStack) -> Callers:
    return Callers(request.param, gate, stack)


@pytest.fixture
def tasks(gate: Gate, stack: ExitStack) -> Callers:
    return Callers("tasks", gate, stack)


def test_retry_with_a_fixed_nonce_says_so_and_is_not_combined(callers: Callers, gate: Gate) -> None:
    with patch.object(Combiner, "send", autospec=True, side_effect=Combiner.send) as send:
        check = callers.check("a", id="1")
        gate.next().answer(409, {"code": "stale_nonce", "nonce": 7})
        gate.next().answer(500, {})
        gate.next().answer(200, ADMITTED)
        assert check.result(PATIENCE)
    assert [request.headers["quorate-nonce"] for request in gate.arrivals] == ["0", "7", "7;retry"]
    assert send.call_count == 2


def test_stalled_request_holds_nobody_up(callers: Callers, gate: Gate, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._combiner.COLLECT_SECONDS_MAX", 0.005)
    stalled, _ = callers.in_flight()
    check, request = callers.check("a"), gate.next()
    assert request.clients == "a", "one collected check has the single form"
    request.answer(200, ADMITTED)
    assert (check.result().admitted, stalled.done()) == (True, False)


def test_nobody_collects_behind_a_stalled_request(
    callers: Callers, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", 0)
    stalled, _ = callers.in_flight()
    callers.check("a")
    assert (gate.next().clients, stalled.done()) == ("a", False)


def test_nobody_collects_behind_a_request_that_was_overtaken(
    callers: Callers, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    overtaken, _ = callers.in_flight()
    with monkeypatch.context() as briefly:
        briefly.setattr("quorate._combiner.COLLECT_SECONDS_MAX", 0)
        later = callers.check("later")
        gate.next().answer(200, ADMITTED)
        assert later.result()
    callers.check("a")
    assert (gate.next().clients, overtaken.done()) == ("a", False)


def test_shared_request_carries_the_context_of_no_caller(tasks: Callers, monkeypatch: pytest.MonkeyPatch) -> None:
    trace, seen = contextvars.ContextVar("trace", default="nobody"), []
    check = tasks.client.check

    async def traced(name: str, domain: str) -> Any:
        trace.set(name)
        return await check(name, domain=domain)

    # httpx logs each request in the context in which a tracing library would see it.
    monkeypatch.setattr(logging.getLogger("httpx"), "info", lambda *_: seen.append(trace.get()))
    monkeypatch.setattr(tasks.client, "check", traced)
    checks, request = tasks.combined("a", "b")
    request.answer(200, {"responses": [{"status": 200, "body": ADMITTED}] * 2})
    assert all(each.result() for each in checks)
    assert seen == ["lone", "nobody"]


def test_full_batch_is_sent_and_a_huge_check_goes_alone(callers: Callers, gate: Gate) -> None:
    _, lone = callers.in_flight()
    a, b, c, huge = "a" * 100_000, "b" * 100_000, "c" * 100_000, "h" * 300_000
    callers.collect(a, b)
    callers.check(huge)
    assert gate.next().clients == huge
    callers.check(c)
    assert gate.next().clients == [a, b]
    lone.answer(200, ADMITTED)
    assert gate.next().clients == c


def test_check_to_resend_goes_alone_and_holds_nobody_up(callers: Callers, gate: Gate, name: str) -> None:
    (first, second), request = callers.combined("a", name)
    request.answer(200, {"responses": [{"status": 200, "headers": {}, "body": ADMITTED}, {"resend": True}]})
    assert first.result()
    resent = gate.next()
    assert callers.in_flight()[1].clients == "lone"
    resent.forward()
    assert (resent.clients, second.result().remaining) == (name, 999)


@pytest.mark.parametrize("body", [ADMITTED, {"responses": [{"resend": True}]}, {"responses": [7, 7]}, []])
def test_answer_of_another_form_decides_nothing(callers: Callers, body: object) -> None:
    checks, request = callers.combined("a", "b")
    request.answer(200, body)
    for check in checks:
        with pytest.raises(Unavailable, match="not as a node does"):
            check.result()


@pytest.mark.parametrize(("status", "seconds"), [(413, 30), (400, 0)])
def test_combining_continues_after_a_rejection(
    callers: Callers, gate: Gate, monkeypatch: pytest.MonkeyPatch, status: int, seconds: int
) -> None:
    # Only 400 pauses it, and the node may be upgraded by the end of the pause.
    monkeypatch.setattr("quorate._combiner.OLDER_NODE_SECONDS", seconds)
    checks, request = callers.combined("a", "b")
    request.answer(status, {"error": "no"})
    for _ in checks:
        gate.next().answer(200, ADMITTED)
    assert all(check.result() for check in checks)
    callers.combined("c", "d")


def test_check_whose_time_ends_while_it_is_collected_is_never_sent(callers: Callers, gate: Gate) -> None:
    _, lone = callers.in_flight()
    callers.collect("a")
    callers.client._timeout = 0.5
    with pytest.raises(Unavailable, match="before the check was sent") as late:
        callers.check("late").result()
    assert not late.value.may_have_happened
    lone.answer(200, ADMITTED)
    assert gate.next().clients == "a"


def test_deadline_of_one_check_leaves_the_request_to_the_others(callers: Callers, gate: Gate, name: str) -> None:
    _, lone = callers.in_flight()
    (patient,) = callers.collect(name)
    callers.client._timeout = 3
    (hasty,) = callers.collect("hasty")
    lone.answer(200, ADMITTED)
    request = gate.next()
    with pytest.raises(Unavailable, match="may have been charged"):
        hasty.result()
    request.forward()
    assert patient.result().remaining == 999


def test_closed_client_raises_in_collected_checks(callers: Callers) -> None:
    _, lone = callers.in_flight()
    checks = callers.collect("a", "b")
    callers.close()
    lone.answer(200, ADMITTED)
    for check in checks:
        with pytest.raises(RuntimeError, match="client was closed"):
            check.result()


def test_requests_in_flight_bound_the_batches(callers: Callers, gate: Gate, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._combiner.IN_FLIGHT_MAX", 1)
    callers.in_flight()
    callers.check("a")
    assert gate.next().clients == "a"


def test_cancelled_tasks_are_not_sent_and_strand_nobody(tasks: Callers, gate: Gate) -> None:
    lone, _ = tasks.in_flight()
    first, *_ = tasks.collect("cancelled", "b", "c")
    first.cancel()
    eventually(lambda: collected(tasks.combiner) == 2)
    lone.cancel()
    assert gate.next().clients == ["b", "c"]


def test_request_ends_when_its_last_task_is_cancelled(tasks: Callers, name: str) -> None:
    (first, second), request = tasks.combined("a", name)
    first.cancel()
    request.forward()
    assert second.result().remaining == 999

    checks, request = tasks.combined("a", "b")
    for check in checks:
        check.cancel()
    eventually(lambda: request.is_abandoned)


def test_loop_that_ends_with_batches_leaves_nothing(gate: Gate, caplog: pytest.LogCaptureFixture) -> None:
    client = AsyncClient(gate.url, timeout=PATIENCE)

    async def main() -> Combiner | None:
        combiner = (await client._loops.transport())._combiner
        checks = [asyncio.create_task(client.check(name)) for name in "abc"]
        (await asyncio.to_thread(gate.next)).answer(200, ADMITTED)
        assert (await asyncio.to_thread(gate.next)).clients == ["b", "c"]
        checks.append(asyncio.create_task(client.check("d")))
        await until(lambda: collected(combiner) == 1)
        return combiner

    combiner = asyncio.run(main())
    assert combiner is not None
    assert (combiner._in_flight, combiner._collecting, len(gate.arrivals), caplog.text) == ({}, {}, 2, "")


def test_keyboard_interrupt_leaves_the_request_to_the_others(gate: Gate, stack: ExitStack, name: str) -> None:
    callers = Callers("threads", gate, stack)
    _, lone = callers.in_flight()

    def interrupt() -> tuple[Future[Decision], Arrival]:
        eventually(lambda: collected(callers.combiner) == 1)
        (other,) = callers.collect(name)
        lone.answer(200, ADMITTED)
        request = gate.next()
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
        return other, request

    # A shell starts a job in the background with SIGINT ignored.
    stack.callback(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
    interrupting = stack.enter_context(ThreadPoolExecutor(1)).submit(interrupt)
    with pytest.raises(KeyboardInterrupt):
        callers.client.check("interrupted")
    other, request = interrupting.result()
    request.forward()
    assert (request.clients, other.result().remaining) == (["interrupted", name], 999)


def test_check_goes_alone_if_no_thread_can_start(gate: Gate, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise RuntimeError("can't create new thread at interpreter shutdown")

    monkeypatch.setattr("quorate._transport.SyncTransport.start", refuse)
    callers = Callers("threads", gate, stack)
    callers.in_flight()
    check = callers.check("a")
    gate.next().answer(200, ADMITTED)
    assert check.result()


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_child_of_a_fork_does_not_join_the_batch_of_its_parent(gate: Gate, stack: ExitStack) -> None:
    callers = Callers("threads", gate, stack)
    callers.in_flight()
    callers.collect("parent")
    child = multiprocessing.get_context("fork").Process(target=callers.client.check, args=["child"])
    child.start()
    request = gate.next()
    request.answer(200, ADMITTED)
    child.join()
    assert (request.clients, child.exitcode) == ("child", 0)


@pytest.mark.parametrize("key", ["\ud83d\ude00", float("nan")], ids=["two surrogates", "NaN"])
def test_value_that_json_cannot_carry_is_rejected_and_not_sent(key: Any) -> None:
    with Client("http://127.0.0.1:1", on_unavailable="allow") as client, pytest.raises(RequestRejected) as rejected:
        client.check({"client_id": key})
    assert (rejected.value.status, "was not sent" in str(rejected.value)) == (400, True)
