"""Fake clients for the tests of a service. They need no node and know no policies: the test chooses the decisions."""

import inspect
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Literal, NoReturn

from ._backlog import Backlog
from ._check import Descriptors, check_body, check_wait
from ._nodes import Nodes
from ._process import PerProcess
from ._reservation import Reservation
from ._reset import Reset, reset_body
from ._warnings import Warnings
from .answers import Decision, Settled
from .async_client import AsyncClient
from .client import Client
from .errors import Denied

__all__ = ["AsyncFakeClient", "FakeCall", "FakeClient"]

CALLS_MAX = 10_000
"""So that a load test does not run out of memory."""
UNUSED_URL = "http://127.0.0.1:0"

Operation = Literal["check", "reserve", "report", "reset"]


@dataclass(kw_only=True)
class FakeCall:
    """A call that a fake has received."""

    operation: Operation
    domain: str
    descriptors: list[dict[str, str]]
    hits: int = 0
    costs: dict[str, int] = field(default_factory=dict)
    wait: float = 0.0
    """A fake answers immediately."""
    policy: str | None = None
    """Only for a reset, as `namespace/name`."""
    time: datetime | None = None
    """Only for a report that has one."""
    settled_hits: int | None = None
    """What a reservation cost in the end. None until its block has ended."""
    settled_costs: dict[str, int] = field(default_factory=dict)


Decide = Callable[[FakeCall], bool | Decision]


class _Fake:
    """What both fakes do. It comes before the real client among their bases."""

    calls: list[FakeCall]
    """The last 10,000 calls, the oldest first."""
    decide: Decide
    """A test can replace it at any time."""
    _nodes: Nodes
    _warnings: Warnings
    _backlog: PerProcess[Backlog]

    def _record(self, operation: Operation, body: Mapping[str, Any], given: Mapping[str, Any]) -> FakeCall:
        call = FakeCall(
            operation=operation,
            domain=body["domain"],
            descriptors=[{entry["key"]: entry["value"] for entry in entries} for entries in body["descriptors"]],
            hits=body.get("hits", 0),
            costs=body.get("costs", {}),
            wait=check_wait(given.get("wait", 0.0)),
            policy=body.get("policy"),
            time=given.get("time"),
        )
        self.calls.append(call)
        del self.calls[:-CALLS_MAX]
        return call

    def _decide(self, call: FakeCall) -> Decision:
        decision = self.decide(call)
        if not isinstance(decision, Decision):
            decision = Decision(bool(decision))
        if decision and not decision.granted:
            decision = replace(decision, granted=max(call.hits, 0))
        if decision.retry_after is not None:
            decision = replace(decision, headers={"retry-after": str(decision.retry_after), **decision.headers})
        return decision

    def _check(self, given: Mapping[str, Any]) -> Decision:
        return self._decide(self._record("check", _body(given), given))

    def _report(self, given: Mapping[str, Any]) -> Decision:
        call = self._record("report", _body(given), given)
        # No node denies a report.
        return Decision(True, granted=call.hits, is_recorded=True, is_late=self._decide(call).is_late)

    def _reset(self, descriptors: Descriptors, policy: str, domain: str) -> Reset:
        self.decide(self._record("reset", reset_body(descriptors, policy, domain), {}))
        return Reset()

    @contextmanager
    def _reserve(self, given: Mapping[str, Any]) -> Iterator[Reservation]:
        body = _body(given)
        reservation = Reservation(
            self._nodes, self._warnings, self._backlog, body, given["ttl"], given["slots"], given["wait"], "deny", 0
        )
        call = self._record("reserve", body, given)
        reservation._decision = self._decide(call)
        if not reservation.decision:
            raise Denied(reservation.decision)
        try:
            yield reservation
        finally:
            reservation._is_over = True
            if not reservation.decision.is_unavailable:
                _settle(reservation, call)

    def _run(self, *args: Any, **options: Any) -> NoReturn:
        raise NotImplementedError("a fake has no locks, accounts or events; test them with `ratelimiter dev`")

    _held = _run


def _given(method: Callable[..., object], *args: Any, **options: Any) -> Mapping[str, Any]:
    """Returns the arguments with the defaults of the real method, and raises for those that it lacks."""
    bound = inspect.signature(method).bind(None, *args, **options)
    bound.apply_defaults()
    return bound.arguments


def _body(given: Mapping[str, Any]) -> dict[str, Any]:
    return check_body(given["descriptors"], given["hits"], given["domain"], False, None, given["limit"], given["costs"])


def _settle(reservation: Reservation, call: FakeCall) -> None:
    def settled(reserved: int, used: int) -> Settled:
        return Settled(charged=used, refunded=max(reserved - used, 0), overdrawn=0)

    usage = reservation._usage()
    call.settled_hits = hits = usage.get("hits", reservation.granted)
    call.settled_costs = {**call.costs, **usage.get("costs", {})}
    reservation._settled = settled(reservation.granted, hits)
    reservation._settled_costs = {
        unit: settled(call.costs.get(unit, 0), cost) for unit, cost in call.settled_costs.items()
    }


class FakeClient(_Fake, Client):
    """A `Client` that records its checks, reservations, reports and resets in `calls`, and sends nothing.

    Args:
        decide: gets each `FakeCall`, and returns whether to admit it, or a `Decision`. What it raises reaches the
            caller. It cannot deny a report or a reset. By default, everything is admitted.
    """

    def __init__(self, decide: Decide = lambda _: True) -> None:
        super().__init__(UNUSED_URL)
        self.calls = []
        self.decide = decide

    def check(self, descriptors: Descriptors, **options: Any) -> Decision:
        """As `Client.check`."""
        return self._check(_given(Client.check, descriptors, **options))

    @contextmanager
    def reserve(self, descriptors: Descriptors, hits: int = 1, **options: Any) -> Iterator[Reservation]:
        """As `Client.reserve`."""
        with self._reserve(_given(Client.reserve, descriptors, hits, **options)) as reservation:
            yield reservation

    def report(self, descriptors: Descriptors, **options: Any) -> Decision:
        """As `Client.report`."""
        return self._report(_given(Client.report, descriptors, **options))

    def reset(self, descriptors: Descriptors, *, policy: str, domain: str = "default") -> Reset:
        """As `Client.reset`."""
        return self._reset(descriptors, policy, domain)


class AsyncFakeClient(_Fake, AsyncClient):
    """As `FakeClient`, in the place of an `AsyncClient`. `decide` is a plain function here too."""

    def __init__(self, decide: Decide = lambda _: True) -> None:
        super().__init__(UNUSED_URL)
        self.calls = []
        self.decide = decide

    async def check(self, descriptors: Descriptors, **options: Any) -> Decision:
        """As `Client.check`."""
        return self._check(_given(Client.check, descriptors, **options))

    @asynccontextmanager
    async def reserve(self, descriptors: Descriptors, hits: int = 1, **options: Any) -> AsyncIterator[Reservation]:
        """As `Client.reserve`."""
        with self._reserve(_given(Client.reserve, descriptors, hits, **options)) as reservation:
            yield reservation

    async def report(self, descriptors: Descriptors, **options: Any) -> Decision:
        """As `Client.report`."""
        return self._report(_given(Client.report, descriptors, **options))

    async def reset(self, descriptors: Descriptors, *, policy: str, domain: str = "default") -> Reset:
        """As `Client.reset`."""
        return self._reset(descriptors, policy, domain)
