"""Everything that a client does, as steps that somebody else takes.

The logic is written once, in generators that do no I/O. They yield what to send or what to wait for, and receive the
answer. `_step_loop` takes the steps: with `_transport` in threads, and with `_async_transport` in an event loop.
"""

import json
import math
import re
import sys
import time
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from ._encoding import duration, encode
from ._nodes import ATTEMPTS_MIN, Node, Nodes
from ._nonce import STALE_NONCE, LatestNonce, nonce_in_refusal
from .errors import Overloaded, Unavailable, Unencodable

RETRY_PAUSE = 0.2
"""Seconds between two rounds through all nodes."""
ID_KEPT = 55.0
"""Nodes remember the id of a check or report for a minute, so a later repetition could be charged again."""
LOST_ID = "this process was paused or busy for so long that a repetition could be charged twice"
WAIT_MIN = 0.001
"""What is sent when a wait has run out. A request without one could start a block, and would pass those that wait."""
NO_ANSWER = frozenset({408, 500, 502, 503, 504})
"""Statuses after which another node may still answer."""
ROLE = "quorate-role"
"""The header in which a node says whether it is the leader. Nodes before 0.4 do not send it."""
CHECK_BYTES_MAX = 1 << 20
"""More than any valid check has. A node may hang up on a body that is too long, which would pass for an outage."""
OTHER_BYTES_MAX = 256 << 10
"""What a node accepts in the body of a report, a reservation or a lock."""
NODE_TIMEOUT = 3.0
"""Seconds after which a node answers a check, unless it is asked to answer earlier."""
RETURN_SECONDS_MAX = 0.05
"""How much of an attempt's time is left for the answer's way back."""
UNDECIDED = re.compile(rb'"unavailable"\s*:\s*true')
"""It cannot match inside a string, where quotes are escaped. So a body need not be parsed twice."""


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
    """A request to any node. Creating one that no node would accept raises `Unencodable`, also in an outage."""

    method: str
    path: str
    """With the query, percent-encoded."""
    body: Mapping[str, Any] | None = None
    is_repeatable: bool = True
    """Whether it has the same effect when it arrives twice."""
    is_check: bool = False
    """Whether it may be combined with other checks."""
    fails_open: bool = False
    """Whether its caller admits it if no node decides."""
    is_slow: bool = False
    """Whether a node will probably keep this check waiting for a quorum."""
    undo: Callable[[Reply], None] | None = None
    """Gives back what a reply grants, if it arrives after the caller has stopped waiting."""
    headers: tuple[tuple[str, str], ...] = ()
    wait: float = 0.0
    """What `with_wait` has set."""
    content: bytes = field(init=False)

    def __post_init__(self) -> None:
        content = encode(self.body)
        bytes_max = CHECK_BYTES_MAX if self.is_check else OTHER_BYTES_MAX
        if len(content) > bytes_max:
            raise Unencodable(f"it has {len(content)} bytes; give at most {bytes_max}, and hash long keys")
        object.__setattr__(self, "content", content)

    @property
    def has_short_lived_id(self) -> bool:
        """Whether it is safe to repeat only within `ID_KEPT`."""
        return self.path in ("/v1/check", "/v1/report") and "id" in (self.body or {})

    @property
    def needs_nonce(self) -> bool:
        """Whether it is a check, report or reservation with an id."""
        return self.body is not None and "id" in self.body and self.path in ("/v1/check", "/v1/report", "/v1/holds")

    def with_wait(self, seconds: float) -> Request:
        """Lets the node keep its answer back. The request must have a body or a query."""
        if self.body is None:
            return replace(self, path=f"{self.path}&wait={duration(seconds)}", wait=seconds)
        return replace(self, body={**self.body, "wait": duration(seconds)}, wait=seconds)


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
    is_alone: bool = False
    """Whether this check needs a request of its own."""
    is_slow: bool = False
    """As `Request.is_slow`."""
    headers: tuple[tuple[str, str], ...] = ()
    undo: Callable[[Reply], None] | None = None
    """As `Request.undo`."""
    at: float = field(default_factory=now)
    wait: float = 0.0
    """How much of `timeout` the node may spend waiting."""
    send_by: float = math.inf
    """As `Attempts.send_by`. It is checked at the write, because the process may be paused at any time before."""
    nonce: int | None = None
    """As `Attempts.nonce`."""
    is_retry: bool = False
    """As `Attempts.is_retry`. Nodes reject that in a combined request."""

    @property
    def announced_timeout(self) -> float | None:
        """Seconds within which the node is asked to answer, so that a policy can fail open while somebody listens."""
        timeout = self.timeout - self.wait
        seconds = timeout - min(RETURN_SECONDS_MAX, timeout / 10)
        return seconds if self.is_check and seconds < NODE_TIMEOUT else None


@dataclass(frozen=True)
class Pause:
    """The step of doing nothing."""

    seconds: float
    ends_on_close: bool = False
    """Whether closing the client interrupts it with `ClientClosed`."""


Purpose = Literal["check", "slow", "ask", "renew", "end"]
"""Each has its own queue, so that a crowd of checks delays no renewal and no release. Nodes without a quorum keep
reports, reservations and the checks that fail closed waiting. `ask` and `slow` keep those from delaying the checks that
fail open."""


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

    @property
    def is_undecided(self) -> bool:
        """Whether the node had no decision, and the policies failed open."""
        return self.status == 200 and UNDECIDED.search(self.body) is not None

    @property
    def is_decision(self) -> bool:
        """Whether the node has admitted or denied the request."""
        return self.status in (200, 429) and not self.is_undecided

    @property
    def has_limits(self) -> bool:
        """Whether it lists limits, as the decision of a node does, and the 429 of a proxy does not."""
        return isinstance(self._field("limits"), list)

    @property
    def took_announced_time(self) -> bool:
        """Whether the node may have answered only because it was asked to."""
        seconds = self.send.announced_timeout
        # The header `Quorate-Timeout` rounds the time down to whole milliseconds.
        return seconds is not None and now() - self.send.at >= seconds - 0.001

    def error_code(self) -> str | None:
        """Returns the `code` in the body of an error, if it has one."""
        return self._text_in("code")

    def error_text(self) -> str:
        """Returns the beginning of what the node, or a proxy in front of it, says about an error."""
        return (self._text_in("error") or self.body[:300].decode(errors="replace"))[:300]

    def _text_in(self, name: str) -> str | None:
        text = self._field(name)
        return text if isinstance(text, str) else None

    def _field(self, name: str) -> object:
        try:
            return json.loads(self.body)[name]
        except KeyError, RecursionError, TypeError, ValueError:
            return None


@dataclass(frozen=True)
class Failure:
    """There was no answer."""

    reason: str
    may_have_arrived: bool
    code: str | None = None
    """Of the error that the node responded with."""
    is_timeout: bool = False
    is_overload: bool = False
    """This client is to blame, and not the nodes."""
    stalled: float = 0.0
    """Seconds of the attempt in which the process was paused, or its event loop was blocked."""


@dataclass(frozen=True)
class HandedBack:
    """No combined request has charged a check, so it needs another request."""

    left: float
    """Seconds of its timeout."""
    is_slow: bool
    """Whether other checks of the request failed open, so that this one must wait for a quorum."""


DENIAL_UNCONFIRMED = "denial_unconfirmed"
"""The cluster has denied the request, but another copy of it may still be charged."""
UNCERTAIN_CODES = frozenset({"deadline_exceeded", "outcome_unknown", "internal", DENIAL_UNCONFIRMED})
"""The codes which say that a request may have taken effect."""
NODE_CODES = frozenset({"not_joined", "not_ready", "removed", "overloaded"})
"""With these, nothing was changed, and another node may decide."""
FULL_CODES = frozenset({"disk_full", "counters_full", "memory_full"})
"""With these, nothing was changed, and every node would say the same."""
TOO_LATE = Failure(
    "the nodes may have forgotten the request's id, so a repetition could be charged twice",
    may_have_arrived=False,
    is_overload=True,
)
"""Ends a call whose fixed nonce was refused. The nodes work, so the call must not fail open."""


@dataclass
class Attempts:
    """What is known about all failed attempts of a call."""

    may_have_arrived: bool = False
    code: str | None = None
    """It holds for all of them. Most codes promise that nothing was changed, but only for their own attempt."""
    may_have_happened: bool = False
    send_by: float = math.inf
    """The time of `now` after which nodes may have forgotten the request's id."""
    nonce: int | None = None
    """Of the latest request. None if the call sends none."""
    is_refund: bool = False
    """Whether the call looks for what an earlier one has reserved. It keeps that call's nonce, even 0."""
    must_not_fail_open: bool = False
    """The cluster has denied the call or refused its fixed nonce, so neither a policy nor the client may admit it."""

    @property
    def has_fixed_nonce(self) -> bool:
        """Whether a later nonce could let the request be charged twice."""
        return self.is_refund or (self.may_have_happened and bool(self.nonce))

    @property
    def is_retry(self) -> bool:
        """Whether a node that denies the request must withdraw it, so that no earlier attempt is charged later."""
        return self.has_fixed_nonce and bool(self.nonce)

    def add(self, may_have_arrived: bool, code: str | None) -> None:
        if not may_have_arrived:
            return
        if not self.may_have_arrived or code in UNCERTAIN_CODES:
            self.code = code
        elif self.code not in UNCERTAIN_CODES and self.code != code:
            self.code = None
        self.may_have_arrived = True
        self.must_not_fail_open |= code == DENIAL_UNCONFIRMED
        self.may_have_happened |= code not in NODE_CODES and code not in FULL_CODES

    def begin(self, request: Request, latest: LatestNonce) -> None:
        """Notes that an attempt begins. `send_by` counts from the first one that may take effect."""
        if request.has_short_lived_id and not self.may_have_happened:
            self.send_by = now() + ID_KEPT
        if request.needs_nonce and not self.has_fixed_nonce:
            self.nonce = latest.fresh(now())

    def may_have_lost_id(self) -> bool:
        """Whether nodes may have charged the request, and forgotten its id since."""
        return self.may_have_happened and now() > self.send_by

    def error(self, reason: str, kind: type[Unavailable] = Unavailable) -> Unavailable:
        if self.must_not_fail_open and kind is not Overloaded:
            reason, kind = f"the cluster has denied an attempt, so the call does not fail open: {reason}", Overloaded
        return kind(reason, may_have_happened=self.may_have_happened, code=self.code)


Event = Reply | Failure | HandedBack | Served | None
type Steps[T] = Generator[Send | Pause | Turn | Line, Event, T]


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
    raise _not_sent(event if isinstance(event, Failure) else Failure(reason, may_have_arrived=False))


def line_up(thing: str, wait: float) -> Steps[float]:
    """Waits until few others of this client wait for a thing, and returns what is left of `wait`.

    Each request that waits at a node takes a connection. Raises `Unavailable` if the line is full.
    """
    if wait <= 0:
        return 0.0
    give_up = time.monotonic() + wait
    event = yield Line(thing, wait)
    if isinstance(event, Failure):
        raise _not_sent(event)
    return max(give_up - time.monotonic(), 0.0)


def _not_sent(failure: Failure) -> Unavailable:
    kind = Overloaded if failure.is_overload else Unavailable
    return kind(f"the request was not sent: {failure.reason}", may_have_happened=False)


def attempt(
    nodes: Nodes,
    node: Node,
    request: Request,
    connect_timeout: float,
    timeout: float,
    is_waiting: bool = False,
    is_alone: bool = False,
    attempts: Attempts | None = None,
    deadline: float = math.inf,
) -> Steps[Reply | Failure]:
    """Sends a request to one node. An answer from which another node's may differ is a failure.

    Raises `Unavailable` if a check that was handed back gets no turn. `deadline` is the end of the whole call in
    `time.monotonic`, which limits the time that a refusal adds.
    """
    url = node.url + request.path
    send = Send(
        node,
        url,
        request.method,
        request.content,
        connect_timeout,
        timeout,
        is_waiting,
        request.is_check,
        is_alone,
        request.is_slow,
        headers=request.headers,
        undo=request.undo,
        wait=request.wait,
        send_by=attempts.send_by if attempts else math.inf,
        nonce=attempts.nonce if attempts else None,
        is_retry=attempts.is_retry if attempts else False,
    )
    while True:
        event = yield send
        if isinstance(event, HandedBack) and event.is_slow and not send.is_slow:
            event = yield from _resend(replace(send, is_slow=True), event.left)
        if isinstance(event, HandedBack):
            event = yield from _resend(replace(send, is_alone=True), event.left)
        if send.nonce is None or attempts is None or not isinstance(event, Reply):
            break
        nodes.nonce.note_headers(event.headers, now())
        if (current := nonce_in_refusal(event.status, event.body)) is None:
            break
        nodes.nonce.note_refusal(current, now())
        following = _after_refusal(request, event, current, attempts, timeout - request.wait, deadline)
        if not isinstance(following, Send):
            return following
        send = following
    if isinstance(event, Failure) and event.is_overload:
        return event
    if not isinstance(event, Reply):
        nodes.avoid(node)
        return event if isinstance(event, Failure) else Failure(f"{url}: nothing was sent", may_have_arrived=False)
    # The cluster decides other checks, so failing open would lift the limit for a whole upgrade.
    refuses_wait = request.is_check and is_waiting and event.error_code() == "older_members"
    if event.status in NO_ANSWER and not refuses_wait:
        nodes.avoid(node, may_fail_open=event.error_code() not in NODE_CODES)
        reason = f"{node.url}: status {event.status}: {event.error_text()}"
        return Failure(reason, may_have_arrived=True, code=event.error_code())
    if event.is_undecided:
        nodes.avoid(node, may_fail_open=True)
    else:
        nodes.note_answer(node, event.headers.get(ROLE))
    needs_decision = attempts is not None and attempts.must_not_fail_open
    if needs_decision and event.status in (200, 429) and (event.is_undecided or not event.has_limits):
        return Failure(f"{node.url}: status {event.status} without a decision", may_have_arrived=True)
    return event


def _after_refusal(
    request: Request, refusal: Reply, current: int, attempts: Attempts, besides_wait: float, deadline: float
) -> Send | Reply | Failure:
    """Returns what to send to the node that has refused a nonce, or how the attempt ends."""
    if attempts.is_refund:
        return refusal
    if attempts.has_fixed_nonce:
        attempts.send_by = -math.inf
        attempts.must_not_fail_open = True
        return TOO_LATE
    attempts.nonce = current
    send, at = refusal.send, now()
    spent = at - send.at
    left = send.timeout - spent
    if left <= 0:
        # A refusal that is read after its timeout shows a stall of this process, which must not use up the call's time.
        reason = f"{send.url}: timed out before the request was sent with a current nonce"
        return Failure(reason, may_have_arrived=False, code=STALE_NONCE, stalled=-left)
    if send.wait > 0:
        request = request.with_wait(max(send.wait - spent, WAIT_MIN))
    # What is left may be less than a round trip, and a check that the cluster denies would then fail open.
    anew = min(request.wait + besides_wait, deadline - time.monotonic())
    # A wait for a turn can outlast the deadline, and must not cost the request its own time.
    left = max(left, anew)
    return replace(
        send,
        content=request.content,
        wait=request.wait,
        connect_timeout=min(send.connect_timeout, left),
        timeout=left,
        at=at,
        nonce=attempts.nonce,
        is_retry=attempts.is_retry,
    )


def _resend(send: Send, left: float) -> Steps[Event]:
    """Sends a check again that no combined request has charged."""
    if left <= 0:
        return Failure(f"{send.url}: timed out before the check was sent", may_have_arrived=False, is_timeout=True)
    left = yield from turn("slow", left)
    return (yield replace(send, connect_timeout=min(send.connect_timeout, left), timeout=left, at=now()))


def call(
    nodes: Nodes, request: Request, timeout: float, wait: float = 0.0, attempts: Attempts | None = None
) -> Steps[Reply]:
    """Sends a request to one node after the other until one answers, as long as that is safe.

    A node may keep its answer back for `wait` seconds. Raises `Unavailable` after one round, or `timeout` s later.
    `attempts` are those of earlier rounds.
    """
    deadline = time.monotonic() + timeout + wait
    order = nodes.in_order()
    reasons: dict[str, None] = {}
    attempts = attempts or Attempts()
    kind = Unavailable
    undecided: Reply | None = None
    # A combined request lasts as long as its most patient check, so it could outlast the next attempt too.
    has_timed_out = False
    for i, node in enumerate(order):
        if attempts.may_have_lost_id():
            # The timeout of such a request is shorter, so this process was paused. That must not fail open.
            reasons[LOST_ID], kind = None, Overloaded
            break
        left = deadline - time.monotonic()
        if left <= 0:
            break
        # A node that began the whole wait again would outlast the call, and so count as unavailable.
        wait_left = min(max(left - timeout, 0.0), wait)
        sent = request.with_wait(wait_left) if wait > 0 else request
        # A node that does not answer leaves time for the others.
        share = max(left - wait_left, timeout / ATTEMPTS_MIN) / min(len(order) - i, ATTEMPTS_MIN)
        patience = min(share + wait_left, left) if request.is_repeatable else left
        attempts.begin(request, nodes.nonce)
        try:
            outcome = yield from attempt(
                nodes, node, sent, share, patience, wait > 0, has_timed_out, attempts, deadline
            )
        except Unavailable as error:
            reasons[str(error)], kind = None, type(error)
            break
        if isinstance(outcome, Reply):
            if not is_worth_repeating(nodes, request, outcome):
                return outcome if undecided is None or outcome.is_decision else undecided
            undecided = outcome
            attempts.add(may_have_arrived=True, code=None)
            continue
        reasons[outcome.reason] = None
        if outcome.is_overload:
            kind = Overloaded
        attempts.add(outcome.may_have_arrived, outcome.code)
        if attempts.must_not_fail_open:
            undecided = None
        has_timed_out |= outcome.is_timeout
        deadline += outcome.stalled
        if attempts.may_have_happened and not request.is_repeatable:
            effect = "taken effect" if request.method == "DELETE" else "been charged"
            reason = f"{outcome.reason}. The request may have {effect}, so it was not repeated"
            # A healthy node hangs up on a client that stalls for long before it has sent its request.
            is_own_fault = outcome.stalled > timeout and not outcome.is_timeout and outcome.code is None
            raise attempts.error(reason, Overloaded if is_own_fault else Unavailable)
        if is_final(nodes, request, outcome):
            break
    if undecided is not None:
        return undecided
    reason = "; ".join(reasons) or f"the timeout of {timeout} s is over"
    raise attempts.error(f"no node answered: {reason}", kind)


def is_final(nodes: Nodes, request: Request, failure: Failure) -> bool:
    """Whether a failure ends the call, although there is time for another attempt."""
    if failure is TOO_LATE:
        return True
    if failure.code in FULL_CODES:
        return request.fails_open or not request.is_repeatable
    return failure.code in NODE_CODES and not request.is_repeatable and not nodes.is_any_healthy()


def is_worth_repeating(nodes: Nodes, request: Request, reply: Reply) -> bool:
    """Whether the policies failed open, but another node, or the end of an election, may still bring a decision."""
    if not (request.is_check and request.is_repeatable and reply.is_undecided):
        return False
    return nodes.is_any_healthy() or reply.took_announced_time


def insist(nodes: Nodes, request: Request, timeout: float, purpose: Purpose = "end") -> Steps[Reply]:
    """Sends a request that must not be lost in rounds until a node answers. Raises `Unavailable` after `timeout` s."""
    left = yield from turn(purpose, timeout)
    deadline = time.monotonic() + left
    attempts = Attempts()
    try:
        while True:
            try:
                return (yield from call(nodes, request, deadline - time.monotonic(), attempts=attempts))
            except Unavailable:
                if deadline - time.monotonic() <= RETRY_PAUSE or attempts.may_have_lost_id():
                    raise
            yield Pause(RETRY_PAUSE)
            yield from turn(purpose, deadline - time.monotonic())
    except Unavailable as error:
        # The wait for a turn does not know of the rounds before it.
        error.may_have_happened, error.code = attempts.may_have_happened, attempts.code
        raise
