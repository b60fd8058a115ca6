"""The attempts of calls that wait for quota, on a clock that only their steps move."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate import Unavailable
from quorate._nodes import Nodes
from quorate._steps import Event, Failure, Pause, Request, Send, Served
from quorate._waiting import Wait


def attempt_times(monkeypatch: pytest.MonkeyPatch, failure: Failure, timeout: float, is_check: bool) -> list[float]:
    """Returns when a call with a long wait sends its requests, if each of them fails."""
    now = 0.0
    monkeypatch.setattr("quorate._waiting.time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(Nodes, "awaits_addresses", lambda _: False)
    request = Request("POST", "/", {"domain": "test", "descriptors": []}, is_check=is_check)
    steps = Wait(Nodes("http://127.0.0.1:1"), request, timeout).run(600)
    times: list[float] = []
    event: Event = None
    while True:
        try:
            step = steps.send(event)
        except Unavailable:
            return times
        event = Served(0)
        if isinstance(step, Pause):
            now += step.seconds
        elif isinstance(step, Send):
            times.append(now)
            now += step.timeout if failure.is_timeout else 0
            event = failure


@pytest.mark.parametrize(("timeout", "second"), [(6, 42), (60, 50)])
def test_check_leaves_a_silent_node_while_its_id_is_kept(
    monkeypatch: pytest.MonkeyPatch, timeout: float, second: float
) -> None:
    silence = Failure("silent", may_have_arrived=True, is_timeout=True)
    assert attempt_times(monkeypatch, silence, timeout, is_check=True)[:2] == [0, second]


@pytest.mark.parametrize(("code", "last"), [(None, 5), ("not_ready", 60)])
def test_reservation_gives_up_after_its_timeout_unless_nodes_restart(
    monkeypatch: pytest.MonkeyPatch, code: str | None, last: float
) -> None:
    failure = Failure("refused", may_have_arrived=code is not None, code=code)
    assert attempt_times(monkeypatch, failure, 5, is_check=False)[-1] == pytest.approx(last, abs=0.3)
