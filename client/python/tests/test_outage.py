"""Failing open without a wait, with threads, event loops and forks. The shared cases have real outages."""

import asyncio
import multiprocessing
import os
import socket
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from quorate import AsyncClient, Client, Denied, RequestRejected, Unavailable, _outage, _outage_state
from quorate._combiner import Combiner
from quorate._outage import Outage
from quorate._transport import ThreadSignal

from .cluster import Cluster, free_port
from .either_client import Connect, EitherClient, also_in_trio
from .gate import ADMITTED, DENIED, FAILED_OPEN, Gate
from .waiting import PATIENCE, eventually

NOT_SENT = "the request was not sent: no node has decided"


@pytest.fixture
def gate(monkeypatch: pytest.MonkeyPatch) -> Iterator[Gate]:
    """An outage at this gate is known after 0.2 s, whatever the timeout is. Its probes wait for the test."""
    monkeypatch.setattr(_outage_state, "KNOWN_AFTER_MIN_MS", 200)
    monkeypatch.setattr(_outage_state, "KNOWN_BEFORE_TIMEOUT_MS", 10_000 * PATIENCE)
    monkeypatch.setattr(_outage_state, "PROBE_EVERY_MS", 10)
    monkeypatch.setattr(_outage, "PROBE_EVERY_MS", 10)
    monkeypatch.setattr(_outage, "PROBES_MAX", 1)
    monkeypatch.setattr(_outage_state, "LATENESS_MAX_MS", 1000 * PATIENCE)
    monkeypatch.setattr("quorate._probes.PROBE_TIMEOUT", PATIENCE)
    monkeypatch.setattr("quorate._slow_checks.FAILED_OPEN_SECONDS", PATIENCE)
    # Only the answers of a test raise a suspicion, however slow the machine is.
    monkeypatch.setattr("quorate._nodes.OVERDUE_SECONDS", PATIENCE)
    with Gate("") as gate:
        yield gate


def outage_of(client: Client | AsyncClient) -> Outage:
    return client._calls.outage.get()


def is_known(client: Client | AsyncClient) -> bool:
    return outage_of(client).seconds_until_known() == 0


def fail(caller: EitherClient, gate: Gate, status: int = 503, body: object = None) -> None:
    check = caller.check("first")
    gate.next().answer(status, body)
    assert check.result().is_unavailable


def lose_quorum(caller: EitherClient, gate: Gate) -> None:
    """Shows the client that the domain `test` fails closed, and `other` fails open."""
    fail(caller, gate)
    check = caller.check("a", domain="other")
    gate.next().answer(200, FAILED_OPEN)
    assert check.result()


def in_outage(connect: Connect, gate: Gate) -> EitherClient:
    caller = connect(gate.url, on_unavailable="allow")
    fail(caller, gate)
    eventually(lambda: is_known(caller.client))
    return caller


def test_known_outage_admits_without_a_request_until_a_probe_succeeds(
    connect: Connect, gate: Gate, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", logger="quorate")
    caller = in_outage(connect, gate)
    decision = caller.check("a").result()
    assert (decision.admitted, decision.is_unavailable, NOT_SENT in decision.error) == (True, True, True)
    with caller.reserve("a", 5) as budget:
        assert (budget.granted, NOT_SENT in budget.decision.error) == (5, True)
    with pytest.raises(RequestRejected):
        caller.check("\ud83d").result()

    for status, body in [(503, {}), (408, {}), (200, FAILED_OPEN)]:
        gate.probes.get(timeout=PATIENCE).answer(status, body)
    probe = gate.probes.get(timeout=PATIENCE)
    assert (probe.body["domain"], probe.body["hits"], is_known(caller.client)) == ("test", 0, True)
    probe.answer(200, ADMITTED)
    eventually(lambda: "respond again" in caplog.text)
    check = caller.check("a")
    gate.next().answer(429, DENIED)
    assert not check.result()
    assert caplog.text.count("are admitted immediately") == 1


@pytest.mark.parametrize(("status", "body"), [(401, {}), (503, {"code": "disk_full"})])
def test_probe_that_a_working_cluster_refuses_ends_the_outage(
    connect: Connect, gate: Gate, status: int, body: object
) -> None:
    caller = in_outage(connect, gate)
    gate.probes.get(timeout=PATIENCE).answer(status, body)
    eventually(lambda: not is_known(caller.client))


def test_calls_that_do_not_fail_open_are_sent_and_their_decision_ends_it(connect: Connect, gate: Gate) -> None:
    caller = in_outage(connect, gate)
    check = caller.check("a", on_unavailable="raise")
    gate.next().answer(503, {})
    assert isinstance(check.exception(), Unavailable)
    report = caller.start("report", "a", hits=1)
    gate.next().answer(200, ADMITTED)
    assert (report.result().is_unavailable, is_known(caller.client)) == (False, False)


@pytest.mark.parametrize(
    ("choice", "status", "body", "is_suspected"),
    [
        ("allow", 200, FAILED_OPEN, True),
        ("allow", 503, {"code": "counters_full"}, False),
        ("deny", 503, {}, False),
    ],
)
def test_only_a_missing_decision_for_allow_starts_probes(
    connect: Connect, gate: Gate, choice: str, status: int, body: object, is_suspected: bool
) -> None:
    caller = connect(gate.url, on_unavailable=choice)
    fail(caller, gate, status, body)
    assert outage_of(caller.client)._is_suspected() == is_suspected


def test_calls_that_wait_are_released_when_it_becomes_known(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 2)
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", PATIENCE)
    caller = connect(gate.url, on_unavailable="allow", timeout=2 * PATIENCE)
    outage = outage_of(caller.client)
    is_due = threading.Event()
    monkeypatch.setattr(outage, "seconds_until_known", lambda: 0 if is_due.is_set() else 0.01)
    fail(caller, gate)
    eventually(outage.is_looming)
    lone, _ = caller.check("lone"), gate.next()
    combined, _ = caller.check("combined"), gate.next()
    queued = caller.check("queued")
    is_due.set()
    assert all("may have been charged" in check.result(PATIENCE / 2).error for check in (lone, combined))
    assert NOT_SENT in queued.result(PATIENCE / 2).error


@also_in_trio
def test_check_that_was_sent_before_any_suspicion_is_released(connect: Connect, gate: Gate) -> None:
    caller = connect(gate.url, on_unavailable="allow", timeout=6 * PATIENCE)
    check, request = caller.check("a"), gate.next()
    outage_of(caller.client).suspect()
    decision = check.result(PATIENCE / 2)
    assert (decision.admitted, "no answer arrived. The request may have been charged" in decision.error) == (True, True)
    eventually(lambda: request.is_abandoned)
    assert caller.client._nodes._silent_since, "hanging up is no response of the node"


@also_in_trio
def test_check_on_a_connection_that_another_call_opened_is_released(
    connect: Connect, own_node: Cluster, gate: Gate
) -> None:
    caller = connect(own_node.urls, on_unavailable="allow", timeout=6 * PATIENCE)
    assert caller.check("a", on_unavailable="raise").result()
    own_node.freeze(0)
    # A node stops some time after the signal was sent.
    os.waitpid(own_node._processes[0].pid, os.WUNTRACED)
    check = caller.check("a")
    eventually(lambda: caller.client._nodes._silent_since)
    outage_of(caller.client).suspect()
    assert check.result(PATIENCE / 2).is_unavailable


@also_in_trio
def test_later_attempt_is_released_during_its_handshake(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Outage, "is_looming", lambda _: False)
    is_due = threading.Event()
    monkeypatch.setattr(Outage, "seconds_until_known", lambda _: 0 if is_due.is_set() else 0.01)
    monkeypatch.setattr(Outage, "_probe", lambda *_: None)
    with socket.create_server(("127.0.0.1", port := free_port())) as listener:
        listener.settimeout(PATIENCE)
        caller = connect(f"https://127.0.0.1:{port}", verify=False, on_unavailable="allow", timeout=6 * PATIENCE)
        check = caller.check("a")
        listener.accept()[0].close()
        with listener.accept()[0]:
            is_due.set()
            assert check.result(PATIENCE / 2).admitted


@also_in_trio
def test_check_that_fails_closed_is_not_released(connect: Connect, gate: Gate) -> None:
    caller = connect(gate.url, on_unavailable="allow", timeout=6 * PATIENCE, combine=False)
    closed, request = caller.check("closed", on_unavailable="deny"), gate.next()
    released, _ = caller.check("open"), gate.next()
    outage_of(caller.client).suspect()
    assert released.result(PATIENCE / 2)
    request.answer(200, ADMITTED)
    assert not closed.result().is_unavailable


@also_in_trio
def test_check_at_the_back_of_a_queue_is_released(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    monkeypatch.setattr("quorate._queues.FRONT_MAX", 0)
    caller = connect(gate.url, on_unavailable="allow", timeout=6 * PATIENCE)
    closed, request = caller.check("closed", on_unavailable="deny"), gate.next()
    queued = caller.check("queued")
    outage_of(caller.client).suspect()
    assert NOT_SENT in queued.result(PATIENCE / 2).error
    request.answer(429, DENIED)
    assert not closed.result()


def test_threads_at_the_back_of_a_queue_are_released_one_by_one(gate: Gate, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    monkeypatch.setattr("quorate._queues.FRONT_MAX", 0)
    monkeypatch.setattr("quorate._step_loop.STAGGER_SECONDS", 0.5)
    sleeping: set[ThreadSignal] = set()
    wait = ThreadSignal.wait

    async def note_wait(signal: ThreadSignal, seconds: float) -> None:
        sleeping.add(signal)
        await wait(signal, seconds)

    with Client(gate.url, on_unavailable="allow", timeout=6 * PATIENCE) as client, ThreadPoolExecutor(4) as threads:
        threads.submit(client.check, "closed", on_unavailable="deny")
        request = gate.next()
        monkeypatch.setattr(ThreadSignal, "wait", note_wait)
        began = time.monotonic()
        queued = [threads.submit(client.check, "queued") for _ in range(3)]
        eventually(lambda: len(sleeping) == 3)
        outage_of(client).suspect()
        errors = [check.result(PATIENCE).error for check in queued]
        waited = time.monotonic() - began
        request.answer(429, DENIED)
    assert all(NOT_SENT in error for error in errors)
    assert waited >= 2 * 0.5


def test_checks_in_a_known_outage_do_not_queue_at_its_mutex(connect: Connect, gate: Gate) -> None:
    caller = in_outage(connect, gate)
    with outage_of(caller.client)._mutex:
        assert NOT_SENT in caller.check("a").result(PATIENCE / 2).error


def test_paused_process_starts_its_suspicion_again(connect: Connect, gate: Gate) -> None:
    outage = outage_of(in_outage(connect, gate).client)
    # Holding the mutex stops the timer, as a pause does.
    with outage._mutex:
        before = outage._state.since
        outage._state.tick_at -= 2000 * PATIENCE
        assert outage.seconds_until_known() > 0
    eventually(lambda: outage._is_suspected() and outage._state.since != before)


@pytest.mark.parametrize("end", ["close", "idle"])
def test_probes_stop(connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch, end: str) -> None:
    caller = in_outage(connect, gate)
    outage = outage_of(caller.client)
    if end == "idle":
        monkeypatch.setattr(_outage_state, "IDLE_MAX_MS", 0)
    else:
        caller.start("close" if isinstance(caller.client, Client) else "aclose").result()
    eventually(lambda: not outage._has_timer)
    assert not is_known(caller.client)


def test_call_that_has_waited_for_a_minute_finds_an_outage(connect: Connect, gate: Gate) -> None:
    caller = connect(gate.url, on_unavailable="allow")
    check = caller.check("a", wait=600)
    request = gate.next()
    outage_of(caller.client)._state.called_at -= _outage_state.IDLE_MAX_MS
    request.answer(503, {})
    eventually(lambda: is_known(caller.client))
    assert check.result().admitted


def test_outage_outlasts_loops_whose_callers_cancel(gate: Gate) -> None:
    client = AsyncClient(gate.url, timeout=PATIENCE, on_unavailable="allow")

    async def give_up() -> None:
        check = asyncio.create_task(client.check("a"))
        await asyncio.to_thread(gate.next)
        check.cancel()
        with pytest.raises(asyncio.CancelledError):
            await check

    async def check_next_to_another_task() -> None:
        has_run = asyncio.Event()
        asyncio.get_running_loop().call_soon(has_run.set)
        assert NOT_SENT in (await client.check("a")).error
        assert has_run.is_set(), "a loop of checks must not starve other tasks"

    asyncio.run(give_up())
    eventually(lambda: is_known(client))
    asyncio.run(check_next_to_another_task())
    asyncio.run(client.aclose())


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
@pytest.mark.parametrize("connect", ["threads"], indirect=True)
def test_child_of_a_fork_asks_the_nodes_itself(connect: Connect, gate: Gate) -> None:
    client = in_outage(connect, gate).client
    gate.probes.get(timeout=PATIENCE)
    child = multiprocessing.get_context("fork").Process(target=lambda: sys.exit(client.check("child").admitted))
    child.start()
    gate.next().answer(429, DENIED)
    child.join()
    assert child.exitcode == 0


@pytest.mark.parametrize("connect", ["threads"], indirect=True)
def test_grant_to_a_thread_that_still_waits_for_quota_is_refunded(connect: Connect, gate: Gate) -> None:
    caller = connect(gate.url, on_unavailable="allow")

    def work() -> bool:
        with caller.reserve("a", 5, costs={"tokens": 4000}, wait=60) as budget:
            return budget.decision.is_unavailable

    with ThreadPoolExecutor(1) as pool:
        reservation, request = pool.submit(work), gate.next()
        fail(caller, gate)
        assert reservation.result(PATIENCE / 2)
    gate.next().answer(429, DENIED)
    request.answer(200, {**ADMITTED, "hold": {"id": "late", "expiresInSeconds": 60}})
    refund = gate.next()
    assert (refund.path, refund.body) == ("/v1/holds/late/settle", {"hits": 0, "costs": {"tokens": 0}})
    refund.answer(200, {})


def test_released_call_makes_no_attempt_after_the_outage(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    caller = connect(gate.url, on_unavailable="allow")
    # The outage is known for one moment, while the reservation's request is in flight.
    moments: list[float] = []
    monkeypatch.setattr(outage_of(caller.client), "seconds_until_known", lambda: moments.pop() if moments else 0.01)

    def work() -> bool:
        with caller.reserve("a", wait=60) as budget:
            return budget.decision.is_unavailable

    with ThreadPoolExecutor(1) as pool:
        reservation, _ = pool.submit(work), gate.next()
        moments.append(0)
        assert reservation.result(PATIENCE / 2)
    # The refund has a wait of 1 ms.
    assert sum(arrival.body.get("wait") not in (None, "0h0m0s1ms") for arrival in gate.arrivals) == 1


def test_only_call_of_a_worker_finds_the_outage_while_it_waits(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_outage, "WATCH_SECONDS", PATIENCE)
    caller = connect(gate.url, on_unavailable="allow", timeout=2 * PATIENCE)
    caller.check("a")
    request = gate.next()
    monkeypatch.setattr("quorate._nodes.OVERDUE_SECONDS", 0)
    eventually(lambda: is_known(caller.client))
    request.answer(429, DENIED)


def test_timer_ends_after_a_call_without_trouble(connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_outage, "WATCH_SECONDS", 0)
    caller = connect(gate.url, on_unavailable="allow")
    check = caller.check("a")
    gate.next().answer(200, ADMITTED)
    assert check.result()
    eventually(lambda: not outage_of(caller.client)._has_timer)
    assert gate.probes.empty()


def test_flood_that_fills_the_queue_does_not_fail_open(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._queues.WAITING_MAX", 0)
    caller = connect(gate.url, on_unavailable="allow")
    decision = caller.check("a").result()
    assert (decision.admitted, decision.is_unavailable, "wait already" in decision.error) == (False, True, True)
    with pytest.raises(Denied, match="wait already"), caller.reserve("a", wait=1):
        pass


@pytest.mark.parametrize("combine", [True, False])
def test_checks_that_fail_closed_leave_the_turns_to_those_that_fail_open(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch, combine: bool
) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    caller = connect(gate.url, combine=combine)
    fail(caller, gate)
    closed, waiting = caller.check("closed"), gate.next()
    check, request = caller.check("open", domain="other"), gate.next()
    assert (request.clients, waiting.is_abandoned) == ("open", False)
    request.answer(200, FAILED_OPEN)
    assert check.result()
    waiting.answer(429, DENIED)
    assert not closed.result()
    assert not caller.client._slow_checks._kinds


def test_checks_that_fail_closed_are_combined_only_with_each_other(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", PATIENCE)
    monkeypatch.setattr("quorate._combiner.COLLECT_SECONDS_MAX", PATIENCE)
    joined: list[object] = []
    join = Combiner._join
    caller = connect(gate.url)
    lose_quorum(caller, gate)
    monkeypatch.setattr(Combiner, "_join", lambda *arguments: joined.append(join(*arguments)))
    checks, lone = [caller.check("lone")], gate.next()
    checks += [caller.check("a"), caller.check("b"), caller.check("open", domain="other")]
    eventually(lambda: len(joined) == 4)
    request = gate.next()
    assert request.clients == "open"
    request.answer(200, FAILED_OPEN)
    lone.answer(503, {})
    combined = gate.next()
    assert sorted(combined.clients) == ["a", "b"]
    combined.answer(503, {})
    assert [check.result().admitted for check in checks] == [False, False, False, True]


def test_checks_that_are_handed_back_in_an_outage_share_a_request_once(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", PATIENCE)
    monkeypatch.setattr("quorate._combiner.COLLECT_SECONDS_MAX", PATIENCE)
    joined: list[object] = []
    join = Combiner._join
    monkeypatch.setattr(Combiner, "_join", lambda *arguments: joined.append(join(*arguments)))
    caller = connect(gate.url)
    checks, lone = [caller.check("lone")], gate.next()
    checks += [caller.check(name) for name in "abcd"]
    eventually(lambda: len(joined) == 5)
    lone.answer(200, FAILED_OPEN)
    failed_open, resend = {"status": 200, "body": FAILED_OPEN}, {"resend": True}
    gate.next().answer(200, {"responses": [failed_open, resend, resend, resend]})
    eventually(lambda: len(joined) == 8)
    gate.next().answer(503, {})
    gate.next().answer(200, {"responses": [failed_open, resend]})
    gate.next().answer(503, {})
    assert (sum(check.result().admitted for check in checks), len(joined)) == (3, 8)


def test_slow_checks_in_flight_do_not_stop_the_combining_of_others(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", PATIENCE)
    monkeypatch.setattr("quorate._combiner.IN_FLIGHT_MAX", 2)
    opened: list[object] = []
    open_batch = Combiner._open

    def note_open(*arguments: Any) -> object:
        opened.append(batch := open_batch(*arguments))
        return batch

    monkeypatch.setattr(Combiner, "_open", note_open)
    caller = connect(gate.url)
    lose_quorum(caller, gate)
    calls = [(caller.check("a", domain=domain), gate.next()) for domain in ("test", "other", "other")]
    for check, request in calls:
        request.answer(429, DENIED)
        assert not check.result()
    assert [batch is not None for batch in opened] == [True]


def test_reports_that_wait_at_a_node_leave_the_turns_of_checks(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    caller = connect(gate.url)
    report, waiting = caller.start("report", "a", hits=1), gate.next()
    check, request = caller.check("b"), gate.next()
    assert (request.clients, waiting.is_abandoned) == ("b", False)
    request.answer(200, FAILED_OPEN)
    waiting.answer(200, ADMITTED)
    assert (check.result().admitted, report.result().admitted) == (True, True)
