"""Everything that a client does, as steps that somebody else takes.

The logic is written once, in generators that do no I/O. They yield what to send or what to wait for, and receive the
answer. `_step_loop` takes the steps: with `_transport` in threads, and with `_async_transport` in an event loop.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Generator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal, TypeVar

from ._nodes import ATTEMPTS_MIN, Node, Nodes
from .errors import Unavailable, Unencodable

T = TypeVar("T")

RETRY_PAUSE = 0.2
"""Seconds between two rounds through all nodes."""
NO_ANSWER = frozenset({408, 500, 502, 503, 504})
"""Statuses after which another node may still answer."""
ROLE = "quorate-role"
"""The header in which a node says whether it is the leader. Nodes before 0.4 do not send it."""
CHECK_BYTES_MAX = 1 << 20
"""More than any valid check has. A node may hang up on a body that is too long, which would pass for an outage."""
OTHER_BYTES_MAX = 256 << 10
"""What a node accepts in the body of a report, a reservation or a lock."""
# With ASCII escapes, two lone surrogates in a row would become one valid character, and so another client's key.
ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def now() -> float:
    """Seconds on a clock that continues while the machine is suspended, as the nodes' time does."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        # There `time.monotonic` stops during sleep, and this clock does not.
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic()


@dataclass(frozen=True)
class Request:
    """A request to any node."""

    method: str
    path: str
    """With the query, percent-encoded."""
    body: Mapping[str, Any] | None = None
    is_repeatable: bool = True
    """Whether it has the same effect when it arrives twice."""
    is_check: bool = False
    """Whether it may be combined with other checks."""

    def with_wait(self, seconds: float) -> Request:
        """Lets the node keep its answer back. The request must have a body or a query."""
        if self.body is None:
            return replace(self, path=f"{self.path}&wait={duration(seconds)}")
        return replace(self, body={**self.body, "wait": duration(seconds)})


@dataclass(frozen=True)
class Send:
    """The step of sending a request to one node."""

    node: Node
    url: str
    method: str
    content: bytes
    connect_timeout: float
    timeout: float
    """Seconds for the answer."""
    is_waiting: bool = False
    """Whether the node may keep the answer back, so that the connection is not available to others for long."""
    is_check: bool = False
    at: float = field(default_factory=now)


@dataclass(frozen=True)
class Pause:
    """The step of doing nothing."""

    seconds: float


Purpose = Literal["ask", "renew", "end"]
"""Each has its own queue, so that a crowd of checks delays no renewal and no release."""


@dataclass(frozen=True)
class Turn:
    """The step of waiting until the call may send.

    The turn lasts until the next step that is not `Send`, or until a request is sent that waits at the node.
    """

    queue: Purpose
    patience: float
    """Seconds for which the queue may stand still."""


@dataclass(frozen=True)
class Line:
    """The step of waiting until the call may wait at a node, behind the calls that wait for the same thing."""

    queue: str
    patience: float


@dataclass(frozen=True)
class Served:
    """The wait in a queue is over."""

    stalled: float
    """Seconds that the call has waited since a node last answered a call of its queue."""


@dataclass(frozen=True)
class Reply:
    """The answer of a node."""

    send: Send
    status: int
    headers: Mapping[str, str]
    """Their names are in lower case."""
    body: bytes

    def error_code(self) -> str | None:
        """Returns the `code` in the body of an error, if it has one."""
        try:
            code = json.loads(self.body)["code"]
        except (KeyError, RecursionError, TypeError, ValueError):
            return None
        return code if isinstance(code, str) else None


@dataclass(frozen=True)
class Failure:
    """There was no answer."""

    reason: str
    may_have_arrived: bool
    code: str | None = None
    """Of the error that the node responded with."""


UNCERTAIN_CODES = frozenset({"deadline_exceeded", "outcome_unknown", "internal"})
"""The codes which say that a request may have taken effect."""


@dataclass
class Attempts:
    """What is known about all failed attempts of a call."""

    may_have_arrived: bool = False
    code: str | None = None
    """It holds for all of them. Most codes promise that nothing was changed, but only for their own attempt."""

    def add(self, may_have_arrived: bool, code: str | None) -> None:
        if not may_have_arrived:
            return
        if not self.may_have_arrived or code in UNCERTAIN_CODES:
            self.code = code
        elif self.code not in UNCERTAIN_CODES and self.code != code:
            self.code = None
        self.may_have_arrived = True


Event = Reply | Failure | Served | None
Steps = Generator[Send | Pause | Turn | Line, Event, T]


def turn(purpose: Purpose, timeout: float) -> Steps[float]:
    """Waits until the call may send, and returns what is left of its timeout. Raises `Unavailable`.

    The wait does not count while nodes answer the calls before it: a busy client is no outage.
    """
    # An attempt without enough time would blame a healthy node.
    least = timeout / ATTEMPTS_MIN
    event = yield Turn(purpose, timeout - least)
    if isinstance(event, Served):
        return max(timeout - event.stalled, least)
    reason = f"no node has answered the calls before it for {timeout - least:.1f} s; check the URLs and the nodes"
    raise _not_sent(event.reason if isinstance(event, Failure) else reason)


def line_up(thing: str, wait: float) -> Steps[float]:
    """Waits until few others of this client wait for a thing, and returns what is left of `wait`.

    Each request that waits at a node takes a connection. Raises `Unavailable` if the line is full.
    """
    if wait <= 0:
        return 0.0
    give_up = time.monotonic() + wait
    event = yield Line(thing, wait)
    if isinstance(event, Failure):
        raise _not_sent(event.reason)
    return max(give_up - time.monotonic(), 0.0)


def _not_sent(reason: str) -> Unavailable:
    return Unavailable(f"the request was not sent: {reason}", may_have_happened=False)


def encode(body: Mapping[str, Any] | None) -> bytes:
    """Returns a body as JSON. Raises `Unencodable`, because invalid JSON would fail a combined request as a whole."""
    try:
        return b"" if body is None else ENCODER.encode(body).encode()
    except UnicodeEncodeError:
        raise Unencodable("a text in it is not valid Unicode; for arbitrary bytes, use quorate.hashed_key") from None
    except ValueError as error:
        raise Unencodable(f"it cannot be written as JSON ({error}); use strings and whole numbers") from None


def attempt(
    nodes: Nodes, node: Node, request: Request, connect_timeout: float, timeout: float, is_waiting: bool = False
) -> Steps[Reply | Failure]:
    """Sends a request to one node. An answer from which another node's may differ is a failure."""
    url, content = node.url, encode(request.body)
    bytes_max = CHECK_BYTES_MAX if request.is_check else OTHER_BYTES_MAX
    if len(content) > bytes_max:
        raise Unencodable(f"it has {len(content)} bytes; give at most {bytes_max}, and hash long keys")
    try:
        event = yield Send(
            node, url + request.path, request.method, content, connect_timeout, timeout, is_waiting, request.is_check
        )
    except GeneratorExit:
        nodes.note_cancelled(node)
        raise
    if isinstance(event, Reply):
        if event.status not in NO_ANSWER:
            nodes.note_role(node, event.headers.get(ROLE))
            return event
        nodes.avoid(node)
        text = event.body[:300].decode(errors="replace")
        return Failure(f"{url}: status {event.status}: {text}", may_have_arrived=True, code=event.error_code())
    nodes.avoid(node)
    return event if isinstance(event, Failure) else Failure(f"{url}: nothing was sent", may_have_arrived=False)


def call(nodes: Nodes, request: Request, timeout: float, wait: float = 0.0) -> Steps[Reply]:
    """Sends a request to one node after the other until one answers, as long as that is safe.

    A node may keep its answer back for `wait` seconds. Raises `Unavailable` after one round, or `timeout` s later.
    """
    deadline = time.monotonic() + timeout + wait
    order = nodes.in_order()
    reasons: dict[str, None] = {}
    attempts = Attempts()
    for i, node in enumerate(order):
        left = deadline - time.monotonic()
        if left <= 0:
            break
        # A node that began the whole wait again would outlast the call, and so count as unavailable.
        wait_left = min(max(left - timeout, 0.0), wait)
        sent = request.with_wait(wait_left) if wait > 0 else request
        # A node that does not answer leaves time for the others.
        share = max(left - wait_left, timeout / ATTEMPTS_MIN) / min(len(order) - i, ATTEMPTS_MIN)
        patience = min(share + wait_left, left) if request.is_repeatable else left
        outcome = yield from attempt(nodes, node, sent, share, patience, is_waiting=wait > 0)
        if isinstance(outcome, Reply):
            return outcome
        reasons[outcome.reason] = None
        attempts.add(outcome.may_have_arrived, outcome.code)
        if attempts.may_have_arrived and not request.is_repeatable:
            effect = "taken effect" if request.method == "DELETE" else "been charged"
            reason = f"{outcome.reason}. The request may have {effect}, so it was not repeated"
            raise Unavailable(reason, code=attempts.code)
    reason = "; ".join(reasons) or f"the timeout of {timeout} s is over"
    raise Unavailable(f"no node answered: {reason}", may_have_happened=attempts.may_have_arrived, code=attempts.code)


def insist(nodes: Nodes, request: Request, timeout: float, purpose: Purpose = "end") -> Steps[Reply]:
    """Sends a request that must not be lost in rounds until a node answers. Raises `Unavailable` after `timeout` s."""
    left = yield from turn(purpose, timeout)
    deadline = time.monotonic() + left
    attempts = Attempts()
    try:
        while True:
            try:
                return (yield from call(nodes, request, deadline - time.monotonic()))
            except Unavailable as error:
                attempts.add(error.may_have_happened, error.code)
                if deadline - time.monotonic() <= RETRY_PAUSE:
                    raise
            yield Pause(RETRY_PAUSE)
            yield from turn(purpose, deadline - time.monotonic())
    except Unavailable as error:
        # The last round does not know of the earlier ones.
        error.may_have_happened, error.code = attempts.may_have_arrived, attempts.code
        raise


def duration(seconds: float) -> str:
    """Returns a duration as the nodes read it, such as 1h0m30s500ms. Each number may have five digits."""
    minutes, millis = divmod(round(seconds * 1000), 60_000)
    return f"{minutes // 60}h{minutes % 60}m{millis // 1000}s{millis % 1000}ms"
