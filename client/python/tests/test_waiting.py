"""The attempts of calls that wait for quota, on a clock that only their steps move."""

import pytest

from quorate import Unavailable
from quorate._nodes import Nodes
from quorate._steps import Event, Failure, Pause, Request, Send, Served
from quorate._waiting import Wait

from .waiting import clock_at


def attempt_times(monkeypatch: pytest.MonkeyPatch, failure: Failure, timeout: float, is_check: bool) -> list[float]:
    """Returns when a call with a long wait sends its requests, if each of them fails."""
    now = 0.0
    for module in ("_steps", "_waiting"):
        monkeypatch.setattr(f"quorate.{module}.time", clock_at(lambda: now))
    monkeypatch.setattr(Nodes, "awaits_addresses", lambda _: False)
    path = "/v1/check" if is_check else "/v1/reservations"
    request = Request("POST", path, {"id": "a", "domain": "test", "descriptors": []}, is_check=is_check)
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


@pytest.mark.parametrize(("timeout", "times"), [(6, [0, 42, 44.001]), (60, [0, 45])])
def test_check_leaves_a_silent_node_while_its_id_is_kept(
    monkeypatch: pytest.MonkeyPatch, timeout: float, times: list[float]
) -> None:
    silence = Failure("silent", may_have_arrived=True, is_timeout=True)
    assert attempt_times(monkeypatch, silence, timeout, is_check=True) == pytest.approx(times)


@pytest.mark.parametrize(("code", "last"), [(None, 5), ("not_ready", 40)])
def test_reservation_gives_up_after_its_timeout_unless_nodes_restart(
    monkeypatch: pytest.MonkeyPatch, code: str | None, last: float
) -> None:
    failure = Failure("refused", may_have_arrived=code is not None, code=code)
    assert attempt_times(monkeypatch, failure, 5, is_check=False)[-1] == pytest.approx(last, abs=0.3)
