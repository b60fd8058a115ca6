"""Checks and reservations that wait for quota: at the leader, and in rounds, as a node waits for a minute at most."""

import math
import time
from collections.abc import Callable

from ._nodes import ATTEMPTS_MIN, Nodes
from ._nonce import STALE_NONCE
from ._steps import (
    ID_KEPT,
    LOST_ID,
    RETRY_PAUSE,
    WAIT_MIN,
    Attempts,
    Pause,
    Reply,
    Request,
    Steps,
    attempt,
    is_final,
    is_worth_repeating,
    line_up,
    turn,
)
from .answers import read_decision
from .errors import Overloaded, Unavailable

ROUND_MAX = 40.0
"""Leaves time to ask a second node within `ID_KEPT` and the nonce's minute. It must exceed `QUEUE_EARLY`."""
ROUND_MIN = 1.0
"""Keeps a denial that comes immediately from causing a busy loop."""
QUEUE_EARLY = 30.0
"""How many seconds before its quota returns a call joins the queue of a node."""
ATTEMPT_MAX = 45.0
"""When a call leaves a silent node. Its nonce may have been 10 s old at the start, and must still be valid."""
UNCERTAIN_PAUSE_MAX = 30.0
"""Clusters below feature level 6 withdraw nothing, so an attempt without an answer may be charged after a denial. The
next round must find its id before the nodes forget it."""
RESOLVER_POLL = 0.005


class Wait:
    """The wait of one request, which has an id."""

    def __init__(
        self, nodes: Nodes, request: Request, timeout: float, on_send: Callable[[Attempts], None] = lambda _: None
    ) -> None:
        self._nodes = nodes
        self._request = request
        self._body = request.body or {}
        self._timeout = timeout
        self._on_send = on_send

    def run(self, seconds: float) -> Steps[Reply]:
        """Returns the reply that ends the wait. Raises `Unavailable`."""
        end = time.monotonic() + seconds
        yield from self._until_resolved(min(end, time.monotonic() + self._timeout / 4))
        yield from line_up(f"quota {self._body['domain']} {self._body['descriptors']}", end - time.monotonic())
        pause_max = math.inf
        attempts = Attempts()
        while True:
            start, attempts = time.monotonic(), Attempts(must_not_fail_open=attempts.must_not_fail_open)
            reply = yield from self._round(min(end, start + ROUND_MAX), attempts)
            if reply.status != 429 or end <= start + ROUND_MAX:
                return reply
            retry_ms = read_decision(reply, 0)[0].retry_after_ms
            if retry_ms is None or retry_ms / 1000 > end - time.monotonic():
                return reply
            if attempts.may_have_happened:
                pause_max = UNCERTAIN_PAUSE_MAX
            pause = max(retry_ms / 1000 - QUEUE_EARLY, start + ROUND_MIN - time.monotonic(), 0.0)
            yield Pause(min(pause, pause_max), ends_on_close=True)

    def _round(self, end: float, attempts: Attempts) -> Steps[Reply]:
        """Unlike `call`, it returns to nodes that have failed, because all of them may restart during one wait."""
        undecided: Reply | None = None
        reason = ""
        kind = Unavailable
        late_attempts = 0
        start = failing_since = time.monotonic()
        while late_attempts < ATTEMPTS_MIN:
            try:
                timeout = yield from turn("ask", self._timeout)
            except Unavailable as error:
                reason, kind = reason or str(error), type(error)
                break
            yield from self._find_leader(end)
            if attempts.may_have_lost_id():
                # Only a suspension lets the id expire before the timers say so, and the nodes are not to blame.
                if time.monotonic() < start + ID_KEPT:
                    reason, kind = LOST_ID, Overloaded
                break
            wait = max(end - time.monotonic(), WAIT_MIN)
            share = timeout / ATTEMPTS_MIN
            node = self._nodes.leader_first()[0]
            sent = self._request.with_wait(wait)
            patience = min(wait + share, ATTEMPT_MAX)
            sent_at = time.monotonic()
            attempts.begin(sent, self._nodes.nonce)
            self._on_send(attempts)
            deadline = end + self._timeout
            outcome = yield from attempt(
                self._nodes,
                node,
                sent,
                share,
                patience,
                is_waiting=True,
                is_alone=True,
                attempts=attempts,
                deadline=deadline,
            )
            late_attempts += time.monotonic() >= end
            if isinstance(outcome, Reply):
                if not is_worth_repeating(self._nodes, sent, outcome):
                    return outcome if undecided is None or outcome.is_decision else undecided
                undecided = outcome
                attempts.add(may_have_arrived=True, code=None)
                continue
            reason = f"no node answered: {outcome.reason}"
            if outcome.is_overload:
                kind = Overloaded
            attempts.add(outcome.may_have_arrived, outcome.code)
            if attempts.must_not_fail_open:
                undecided = None
            has_waited = outcome.may_have_arrived and time.monotonic() - sent_at > share
            if has_waited or outcome.code in ("not_ready", STALE_NONCE):
                failing_since = time.monotonic()
            # Callers of `reserve` rely on learning of a dead cluster long before their wait ends.
            gives_up = not sent.is_check and time.monotonic() - failing_since >= self._timeout
            if gives_up or is_final(self._nodes, sent, outcome):
                break
            if not (late_attempts or self._nodes.is_any_healthy()):
                yield Pause(RETRY_PAUSE)
        if undecided is None:
            raise attempts.error(reason, kind)
        return undecided

    def _until_resolved(self, until: float) -> Steps[None]:
        """A new client does not know yet that a name stands for several nodes."""
        while self._nodes.awaits_addresses() and time.monotonic() < until:
            yield Pause(RESOLVER_POLL)

    def _find_leader(self, until: float) -> Steps[None]:
        """Probes nodes until one answers as the leader. Only calls that wait at the same node are served in order."""
        candidates = self._nodes.leader_candidates()
        if not candidates:
            return
        body = {"domain": self._body["domain"], "descriptors": [[{"key": "quorate-probe", "value": "1"}]], "hits": 0}
        probe = Request("POST", "/v1/check", body, headers=(("quorate-probe", "true"),))
        for node in candidates:
            if time.monotonic() >= until:
                return
            yield from attempt(self._nodes, node, probe, self._timeout / 4, self._timeout / 4)
            if self._nodes.leader == node:
                break
        self._nodes.note_search()
