"""A paused process, a blocked event loop or a full queue never makes a call fail open."""

import asyncio
import time
from collections.abc import Iterator
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from quorate import AsyncClient, Decision
from quorate._countdown import Countdown

from .cluster import Cluster
from .either_client import Connect
from .gate import DENIED, Gate
from .waiting import PATIENCE, eventually


class Clock:
    """The time of the client's timeouts, which jumps as it does for a process that was paused."""

    def __init__(self) -> None:
        self.ahead = 0.0

    def monotonic(self) -> float:
        return time.monotonic() + self.ahead

    def jump(self) -> None:
        self.ahead += 10 * PATIENCE


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    for module in ("_countdown", "_http", "_steps"):
        monkeypatch.setattr(f"quorate.{module}.time", SimpleNamespace(**{**vars(time), "monotonic": clock.monotonic}))
    return clock


@pytest.fixture
def gate(monkeypatch: pytest.MonkeyPatch) -> Iterator[Gate]:
    monkeypatch.setattr("quorate._combiner.STALLED_SECONDS", PATIENCE)
    with Gate("") as gate:
        yield gate


def is_denial(decision: Decision) -> bool:
    return not (decision.admitted or decision.is_unavailable)


@pytest.mark.parametrize("combine", [True, False])
def test_loop_that_is_blocked_at_every_step_gets_its_decisions(
    cluster: Cluster, name: str, clock: Clock, monkeypatch: pytest.MonkeyPatch, combine: bool
) -> None:
    async def main() -> list[Decision]:
        monkeypatch.setattr(asyncio.get_running_loop(), "time", clock.monotonic)
        async with AsyncClient(cluster.urls, timeout=PATIENCE, on_unavailable="allow", combine=combine) as client:
            checks = asyncio.gather(*(client.check(name, domain="test", hits=2000) for _ in range(3)))
            for _ in range(60):
                await asyncio.sleep(0)
                clock.jump()
            return await checks

    assert all(map(is_denial, asyncio.run(main())))


def test_trio_that_is_blocked_at_every_step_gets_its_decision(cluster: Cluster, name: str, clock: Clock) -> None:
    trio_clock = trio.testing.MockClock(rate=1)

    async def block() -> None:
        for _ in range(60):
            await trio.lowlevel.checkpoint()
            clock.jump()
            trio_clock.jump(10 * PATIENCE)

    async def main() -> None:
        client = AsyncClient(cluster.urls, timeout=PATIENCE, on_unavailable="allow")
        async with client, trio.open_nursery() as tasks:
            tasks.start_soon(block)
            assert is_denial(await client.check(name, domain="test", hits=2000))

    trio.run(main, clock=trio_clock)


@pytest.mark.parametrize("connect", ["trio"], indirect=True)
def test_request_in_trio_times_out(connect: Connect, gate: Gate) -> None:
    assert "Timeout" in connect(gate.url, timeout=0.05).check("a").result(PATIENCE / 2).error


@pytest.mark.parametrize("is_handed_back", [False, True])
def test_checks_in_flight_outlast_a_pause(
    connect: Connect, gate: Gate, clock: Clock, monkeypatch: pytest.MonkeyPatch, is_handed_back: bool
) -> None:
    monkeypatch.setattr("quorate._combiner.COLLECT_SECONDS_MAX", PATIENCE)
    caller = connect(gate.url, on_unavailable="allow")
    checks, lone = [caller.check("lone")], gate.next()
    checks += [caller.check("a"), caller.check("b")]
    ticking: set[Countdown] = set()
    tick = Countdown.tick

    def note_tick(countdown: Countdown) -> float:
        seconds = tick(countdown)
        ticking.add(countdown)
        return seconds

    monkeypatch.setattr(Countdown, "tick", note_tick)
    # In an event loop, the lone request counts down too.
    eventually(lambda: len(ticking) == 2 + isinstance(caller.client, AsyncClient))
    clock.jump()
    eventually(lambda: all(countdown.stalled > PATIENCE for countdown in ticking))
    lone.answer(429, DENIED)
    response = {"resend": True} if is_handed_back else {"status": 429, "body": DENIED}
    gate.next().answer(200, {"responses": [response] * 2})
    for _ in range(2 * is_handed_back):
        gate.next().answer(429, DENIED)
    assert all(is_denial(check.result()) for check in checks)


@pytest.mark.parametrize("connect", ["tasks", "trio"], indirect=True)
@pytest.mark.parametrize("exactly_once", [False, True])
def test_node_that_hangs_up_on_a_blocked_loop_admits_nothing(
    connect: Connect, gate: Gate, clock: Clock, exactly_once: bool
) -> None:
    check, request = connect(gate.url, on_unavailable="allow").check("a", exactly_once=exactly_once), gate.next()
    clock.jump()
    request.response.set_result(None)
    if exactly_once:
        gate.next().answer(429, DENIED)
    assert (check.result().admitted, check.result().is_unavailable) == (False, not exactly_once)


@pytest.mark.parametrize("is_deciding", [True, False])
def test_call_that_gives_up_in_a_queue_is_denied_if_others_got_decisions(
    connect: Connect, gate: Gate, monkeypatch: pytest.MonkeyPatch, is_deciding: bool
) -> None:
    queues = Clock()
    monkeypatch.setattr("quorate._queues.time", queues)
    monkeypatch.setattr("quorate._queues.TURNS_MAX", 1)
    has_queued: list[object] = []
    monkeypatch.setattr("quorate._queues.SLEEP_MAX", 0.01)
    monkeypatch.setattr("quorate._queues.Queues.pass_stuck_calls", lambda _, ticket: has_queued.append(ticket))
    caller = connect(gate.url, on_unavailable="allow")
    first, request = caller.check("first"), gate.next()
    queued = caller.check("queued")
    eventually(lambda: has_queued)
    if is_deciding:
        report = caller.start("report", "a", hits=1)
        gate.next().answer(200, DENIED)
        report.result()
    queues.jump()
    assert (queued.result().admitted, queued.result().is_unavailable) == (not is_deciding, True)
    request.answer(429, DENIED)
    assert is_denial(first.result())
