"""A check or report is repeated only while nodes remember its id. The tests take its steps, on a clock of their own."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

import pytest

from quorate import Decision, Unavailable
from quorate._check import check, report, waiting_check
from quorate._nodes import Nodes
from quorate._slow_checks import SlowChecks
from quorate._steps import Event, Failure, HandedBack, Pause, Reply, Send, Served, Steps, Turn
from quorate._warnings import Warnings
from quorate.errors import Overloaded

from .waiting import clock_at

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


def test_admission_by_a_policy_is_the_answer_if_a_pause_ends_the_repetitions(run: Run) -> None:
    def fail_open(send: Send) -> Event:
        if len(run.sent_at) > 1:
            return run.hang_up_during_a_pause(send)
        return Reply(send, 200, {}, b'{"admitted":true,"limits":[],"unavailable":true}')

    with pytest.raises(StopIteration) as ended:
        run.take(check_steps(5), fail_open)
    assert ended.value.value.is_unavailable
    assert run.sent_at == [0, 0]


@pytest.mark.parametrize(("queue_seconds", "sent_at"), [(10, [0, 0, 10, 10]), (70, [0, 0])])
def test_check_that_was_handed_back_is_not_repeated_after_a_long_queue(
    run: Run, queue_seconds: float, sent_at: list[float]
) -> None:
    run.slow_queue_seconds = queue_seconds
    lost = Failure("closed", may_have_arrived=True)
    events: list[Event] = [lost, HandedBack(left=1, is_slow=False), lost, lost]
    with pytest.raises(Unavailable) as raised:
        run.take(check_steps(30), lambda _: events.pop(0))
    assert run.sent_at == sent_at
    assert raised.value.may_have_happened


def test_repetition_of_a_waiting_check_connects_only_while_its_id_is_kept(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._waiting.time", clock_at(lambda: run.now))
    monkeypatch.setattr(Nodes, "awaits_addresses", lambda _: False)
    connected_by = []

    def stay_silent(send: Send) -> Event:
        connected_by.append(run.now + send.connect_timeout)
        return run.stay_silent(send)

    with pytest.raises(Unavailable):
        run.take(waiting_check(Nodes(URLS[0]), Warnings(), BODY, "raise", timeout=60, wait=40), stay_silent)
    assert connected_by == [20, 55]
