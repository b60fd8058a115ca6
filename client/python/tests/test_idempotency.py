"""A check or report is repeated only while nodes remember its id. The tests have a clock of their own."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from quorate import Decision, Unavailable
from quorate._check import check, report, waiting_check
from quorate._combined import combine
from quorate._http import Exchange
from quorate._nodes import Nodes
from quorate._slow_checks import SlowChecks
from quorate._steps import Event, Failure, HandedBack, Pause, Reply, Send, Served, Steps, Turn
from quorate._warnings import Warnings
from quorate.errors import Overloaded

from .either_client import Connect, also_in_trio
from .gate import Gate
from .waiting import PATIENCE, clock_at

URLS = [f"http://127.0.0.1:{port}" for port in (1, 2, 3)]
BODY = {"domain": "test", "descriptors": [], "hits": 1, "id": "a"}


@dataclass
class Run:
    now: float = 0.0
    slow_queue_seconds: float = 0.0
    sent_at: list[float] = field(default_factory=list)

    def take(self, steps: Steps[Decision], answer: Callable[[Send], Event]) -> None:
        event: Event = None
        while True:
            step = steps.send(event)
            event = Served(0)
            if isinstance(step, Send):
                self.sent_at.append(self.now)
                event = answer(step)
            elif isinstance(step, Pause):
                self.now += step.seconds
            elif isinstance(step, Turn) and step.queue == "slow":
                self.now += self.slow_queue_seconds

    def stay_silent(self, send: Send) -> Event:
        self.now += send.timeout
        return Failure("silent", may_have_arrived=True, is_timeout=True)

    def hang_up_during_a_pause(self, _: Send) -> Event:
        self.now += 70
        return Failure("closed", may_have_arrived=True, stalled=70)


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Run:
    run = Run()
    monkeypatch.setattr("quorate._steps.time", clock_at(lambda: run.now))
    return run


def check_steps(timeout: float) -> Steps[Decision]:
    return check(Nodes(URLS), Warnings(), SlowChecks(), BODY, "raise", timeout)


def report_steps(timeout: float) -> Steps[Decision]:
    return report(Nodes(URLS), Warnings(), BODY, None, timeout)


@pytest.mark.parametrize("steps", [check_steps, report_steps])
def test_long_timeout_reaches_each_node_within_50_seconds(run: Run, steps: Callable[[float], Steps[Decision]]) -> None:
    with pytest.raises(Unavailable):
        run.take(steps(300), run.stay_silent)
    assert len(run.sent_at) == len(URLS)
    assert run.now == pytest.approx(50)


@pytest.mark.parametrize("steps", [check_steps, report_steps])
def test_paused_process_does_not_repeat_a_request_and_blames_no_node(
    run: Run, steps: Callable[[float], Steps[Decision]]
) -> None:
    with pytest.raises(Overloaded) as raised:
        run.take(steps(5), run.hang_up_during_a_pause)
    assert run.sent_at == [0]
    assert raised.value.may_have_happened


def test_report_is_not_repeated_after_a_suspension_that_stops_the_timers(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._steps.time.monotonic", lambda: run.now % 70)
    with pytest.raises(Overloaded):
        run.take(report_steps(5), run.hang_up_during_a_pause)
    assert run.sent_at == [0]


def test_waiting_check_is_neither_repeated_nor_admitted_after_a_suspension(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Nodes, "awaits_addresses", lambda _: False)
    steps = waiting_check(Nodes(URLS[0]), Warnings(), BODY, "allow", timeout=60, wait=40)
    monkeypatch.setattr("quorate._waiting.time", clock_at(lambda: 0))
    with pytest.raises(StopIteration) as ended:
        run.take(steps, run.hang_up_during_a_pause)
    assert not ended.value.value.admitted
    assert run.sent_at == [0]


def test_admission_by_a_policy_is_the_answer_if_a_pause_ends_the_repetitions(run: Run) -> None:
    def fail_open(send: Send) -> Event:
        if len(run.sent_at) > 1:
            return run.hang_up_during_a_pause(send)
        return Reply(send, 200, {}, b'{"admitted":true,"limits":[],"unavailable":true}')

    with pytest.raises(StopIteration) as ended:
        run.take(check_steps(5), fail_open)
    assert ended.value.value.is_unavailable
    assert run.sent_at == [0, 0]


def test_check_that_was_handed_back_keeps_the_time_of_its_first_attempt(run: Run) -> None:
    run.slow_queue_seconds = 10
    lost = Failure("closed", may_have_arrived=True)
    events: list[Event] = [lost, HandedBack(left=1, is_slow=False), lost, lost]
    send_by = []

    def answer(send: Send) -> Event:
        send_by.append(send.send_by)
        return events.pop(0)

    with pytest.raises(Unavailable):
        run.take(check_steps(30), answer)
    assert run.sent_at == [0, 0, 10, 10]
    assert send_by == [55] * 4


def test_combined_request_must_be_sent_in_time_for_each_check() -> None:
    send = Send(Nodes(URLS).in_order()[0], URLS[0], "POST", b"{}", 1, 1)
    assert combine([send, replace(send, send_by=55), replace(send, send_by=56)], 1).send_by == 55


@also_in_trio
@pytest.mark.parametrize("wait", [0, 10])
def test_repetition_that_outlasts_its_id_is_neither_sent_nor_admitted(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, wait: int
) -> None:
    attempts: list[Exchange] = []
    begin = Exchange.begin

    def note_and_begin(exchange: Exchange, trace: Any) -> dict[str, Any]:
        if b'"id":"1"' in exchange._step.content:
            attempts.append(exchange)
        return begin(exchange, trace)

    # The process is paused when the second attempt has begun, and before it has a connection.
    monkeypatch.setattr("quorate._steps.time", clock_at(lambda: time.monotonic() + 60 * (len(attempts) > 1)))
    monkeypatch.setattr(Exchange, "begin", note_and_begin)
    with Gate("") as gate:
        checking = connect(gate.url, on_unavailable="allow").check("a", id="1", wait=wait)
        gate.next().answer(500, {})
        decision = checking.result(PATIENCE)
    assert not decision.admitted
    assert "charged twice" in decision.error
    assert sum(b'"id":"1"' in arrival._content for arrival in gate.arrivals) == 1
