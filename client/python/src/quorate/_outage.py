"""Finds out that no node decides, so that calls which fail open need not wait, and finds out when that ends.

It gives an `OutageState` its clock, timer and probes.
"""

import math
import threading
import time
import uuid
from collections.abc import Callable
from functools import partial

from ._http import Options
from ._nodes import Node
from ._outage_state import PROBE_EVERY_MS, OutageEvent, OutageState
from ._probes import probe
from ._process import start_thread
from ._steps import FULL_CODES, Event, Reply, Request
from ._warnings import log

PROBES_MAX = 16
WATCH_SECONDS = 1.0
"""How long after a call began the timer watches for an overdue node. A worker that serves one request at a time has no
other call that would find it."""
RESOLVE_EVERY = 1.0
"""The nodes may come back at other addresses."""
STILL_DECIDING = FULL_CODES | {"older_members"}
"""With these errors the cluster still denies other requests, so failing open for all of them would be wrong."""


def is_decision(event: Event) -> bool:
    """Whether a node has decided a check, reservation or report."""
    return isinstance(event, Reply) and event.is_decision


def is_still_deciding(event: Event) -> bool:
    """Whether it is an error of a cluster that works."""
    return isinstance(event, Reply) and event.error_code() in STILL_DECIDING


def is_answer(event: Event) -> bool:
    """Whether a node has decided or rejected a request. A wrong token is no outage."""
    return isinstance(event, Reply) and event.status < 500 and event.status != 408 and not event.is_undecided


def _now_ms() -> float:
    return time.monotonic() * 1000


class Outage:
    """What one process knows about an outage. Threads may share it.

    Its timer thread ends when there is neither a suspicion nor a recent call. Callers compute from the clock when the
    outage is known, so no thread has to wake them in their event loops. The timer wakes only threads that are blocked
    on a socket.
    """

    def __init__(self, options: Options, timeout: float) -> None:
        self._options = options
        self._state = OutageState(timeout * 1000, _now_ms())
        # A signal handler may make a check in a thread that is in here.
        self._mutex = threading.RLock()
        self._has_timer = False
        self._called_in = "default"
        """The domain of the latest call."""
        self._domain: str | None = None
        """A domain for which the token is valid, if one is known."""
        self._probe_id = uuid.uuid4().hex
        self._probes = threading.BoundedSemaphore(PROBES_MAX)
        self._turn = 0
        self.decided_at = -math.inf
        """When a node last decided a call."""
        self.blocked: set[Callable[[], None]] = set()
        """What releases each call that is blocked on a socket. The timer calls these while the outage is known."""

    def note_call(self, domain: str) -> None:
        """Notes that a call which fails open begins."""
        self._called_in = domain
        # This event only stores a time, so calls need not queue at the mutex.
        self._state.step("call", _now_ms())
        self._suspect_if_overdue()
        if not self._has_timer:
            self._start_timer()

    def note_decision(self, domain: str) -> None:
        """Notes that a node has decided a call."""
        self._domain, self.decided_at = domain, time.monotonic()
        if self._is_suspected():
            self.end()

    def suspect(self) -> None:
        """Begins a suspicion, unless there is one."""
        # A `KeyboardInterrupt` may have left a suspicion without a tick.
        if self._state.phase == "normal" or self._state.tick_at == math.inf:
            # The call may have waited for quota for so long that the client would count as idle.
            self._state.step("call", _now_ms())
            self._handle("failure")

    def end(self) -> None:
        """Notes that the nodes work."""
        self._handle("answer")

    def close(self) -> None:
        """Stops the probes for good."""
        self._handle("close")

    def is_looming(self) -> bool:
        """Whether the suspicion has lasted for a while. With one silent node, each call has a short one."""
        return self._is_suspected() and _now_ms() - self._state.since >= PROBE_EVERY_MS

    def seconds_until_known(self) -> float:
        """Returns for how long a call may sleep before it asks again. 0 if the outage is known."""
        state = self._state
        # Without the mutex: hundreds of threads ask at once, and the timer would queue behind them for seconds.
        while self._is_suspected():
            now = _now_ms()
            # This comes first, because a tick withdraws the phase "known" before it ends a suspension.
            if state.was_suspended(now):
                break
            if state.admits(now):
                return 0.0
            left_ms = max(state.since + state.known_after_ms, state.tick_at) - now
            if left_ms > 0:
                # A suspicion that is just beginning has no tick yet.
                return min(left_ms, state.known_after_ms) / 1000
            # The deciding tick is due, and the timer's thread may be waiting for the interpreter.
            self._handle("tick")
        return state.known_after_ms / 1000

    def _is_suspected(self) -> bool:
        return self._state.phase in ("suspicious", "known")

    def _suspect_if_overdue(self) -> None:
        if self._state.phase == "normal" and self._options.nodes.overdue():
            self._handle("failure")

    def _handle(self, event: OutageEvent) -> None:
        with self._mutex:
            actions = self._state.step(event, _now_ms())
            if "setTimer" in actions:
                self._start_timer()
        if "logBegan" in actions:
            text = "no node has decided for %.1f s, so calls that fail open are admitted immediately; check the nodes"
            log.warning(text, self._state.known_after_ms / 1000)
        if "logEnded" in actions:
            log.info("the nodes respond again, so checks and reservations are sent to them again")
        if "probe" in actions:
            self._start_probe()

    def _start_timer(self) -> None:
        with self._mutex:
            if self._has_timer or self._state.phase == "closed":
                return
            try:
                start_thread("quorate-outage", self._run_timer)
                self._has_timer = True
            except RuntimeError:
                self._handle("timerLost")

    def _run_timer(self) -> None:
        state = self._state
        while True:
            time.sleep(min(max(state.tick_at - _now_ms(), 0.0), PROBE_EVERY_MS) / 1000)
            self._handle("tick")
            # The copy comes first, so that it has no call that began after the outage.
            if (blocked := self.blocked.copy()) and self.seconds_until_known() == 0:
                for release in blocked:
                    release()
            with self._mutex:
                if state.phase != "closed" and _now_ms() - state.called_at <= WATCH_SECONDS * 1000:
                    self._suspect_if_overdue()
                elif state.tick_at == math.inf:
                    self._has_timer = False
                    return

    def _start_probe(self) -> None:
        nodes = self._options.nodes
        nodes.resolve_if_older_than(RESOLVE_EVERY)
        if self._probes.acquire(blocking=False):
            self._turn += 1
            domain = self._domain or self._called_in
            try:
                start_thread("quorate-probe", partial(self._probe, nodes.at(self._turn), domain))
            except RuntimeError:
                self._probes.release()
                self._handle("timerLost")

    def _probe(self, node: Node, domain: str) -> None:
        # Nodes before 0.5 ignore the header. The id makes them write to their log, which needs a quorum.
        descriptors = [[{"key": "quorate-probe", "value": "1"}]]
        body = {"domain": domain, "descriptors": descriptors, "hits": 0, "id": self._probe_id}
        try:
            outcome = probe(self._options, node, Request("POST", "/v1/check", body), ("quorate-probe", "true"))
        finally:
            self._probes.release()
        if is_answer(outcome) or is_still_deciding(outcome):
            self._options.nodes.note_answer(node, role=None)
            self.end()
        else:
            self._options.nodes.avoid(node)
