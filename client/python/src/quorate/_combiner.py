"""Combines concurrent checks to one node into one request, for threads and for event loops.

It replaces only the sending of one check to one node. Failover and repetition stay with each caller, in `_steps`.

A lone check is sent by its caller. A batch is sent by a thread or task of its own, because the caller that sent it
could be cancelled or interrupted, and the others would lose their answers.
"""

import threading
import time
from collections.abc import Callable
from contextvars import Context
from dataclasses import replace
from typing import NamedTuple

from ._combined import Outcome, combine, is_from_older_node, split
from ._countdown import Countdown
from ._io import Io
from ._nodes import Node
from ._patience import Patience
from ._queues import Places
from ._steps import NO_ANSWER, Failure, HandedBack, Reply, Send

COLLECT_SECONDS_MAX = 0.005
"""How long a batch waits for a request in flight, so that a stalled one delays nobody."""
STALLED_SECONDS = 0.1
"""A request is stalled after this time, or when a later one has ended. No batch waits for it then."""
BATCH_BYTES_MAX = 256 << 10
"""The size of a batch's checks. Each check has a turn, so `TURNS_MAX` bounds their number."""
IN_FLIGHT_MAX = 100
"""With this many requests in flight, no batch is opened. Those of slow checks count separately. A thread cannot be
cancelled, so a batch whose callers were all interrupted outlives their turns."""
OLDER_NODE_SECONDS = 30.0
"""How long a node gets single checks after it has rejected a combined request."""


class Lane(NamedTuple):
    """What the checks of a batch have in common."""

    node: Node
    is_slow: bool
    """Next to a check that fails open, a node would hand these back, and each would need a request of its own."""


class Check:
    """One caller's attempt at one node."""

    def __init__(self, step: Send, io: Io) -> None:
        self.step = step
        self.countdown = Countdown(step.timeout, io.tick)
        self.batch: Batch | None = None
        self.outcome: Outcome | Exception = None
        """What the caller gets if it stops waiting now."""


class Batch:
    """Checks that share a request. It lives until its thread or task has ended."""

    def __init__(self, lane: Lane, io: Io) -> None:
        self.lane = lane
        self.waiting: list[Check] = []
        self.bytes = 0
        self.collect_until = time.monotonic() + COLLECT_SECONDS_MAX
        self.is_sent = False
        self.has_failed_open = False
        self.due = io.signal()
        self.ended = io.signal()
        self.cancel: Callable[[], object] = lambda: None


class Combiner:
    """The checks of one transport. Threads may share it."""

    def __init__(self) -> None:
        # A signal handler may make a check in a thread that is in here.
        self._mutex = threading.RLock()
        self._in_flight: dict[Check | Batch, tuple[Lane, float]] = {}
        """With the time from which they are stalled."""
        self._collecting: dict[Lane, Batch] = {}
        self._older_until: dict[Node, float] = {}

    async def send(self, step: Send, places: Places, patience: Patience) -> Reply | Failure | HandedBack:
        """Returns what `Io.send` would return for this check, unless it still needs a request of its own."""
        check = Check(step, patience.io)
        try:
            self._join(check, patience.io)
            if check.batch is None:
                return await patience.send(step, places)
            while (seconds := check.countdown.tick()) and not (check.batch.ended.is_set() or patience.is_over()):
                await patience.wait(check.batch.ended, seconds)
        finally:
            self._leave(check)

        outcome = check.outcome
        if isinstance(outcome, Exception):
            raise outcome
        if outcome is None:
            return HandedBack(check.countdown.left, check.batch.has_failed_open)
        if isinstance(outcome, Failure):
            return replace(outcome, stalled=check.countdown.stalled)
        if outcome.status not in NO_ANSWER:
            places.note_progress()
        return outcome

    def _join(self, check: Check, io: Io) -> None:
        """Puts a check into a batch, unless its caller is to send it."""
        node, size = check.step.node, len(check.step.content)
        lane = Lane(node, check.step.is_slow)
        with self._mutex:
            if size > BATCH_BYTES_MAX or (self._older_until and time.monotonic() < self._older_until.get(node, 0.0)):
                return
            now = time.monotonic()
            is_lone = not any(other == lane and now < until for other, until in self._in_flight.values())
            if is_lone:
                self._in_flight[check] = lane, now + STALLED_SECONDS
                return
            batch = self._collecting.get(lane)
            if batch is not None and batch.bytes + size > BATCH_BYTES_MAX:
                self._close(batch)
            batch = self._collecting.get(lane) or self._open(lane, io)
            if batch is not None:
                check.batch = batch
                batch.bytes += size
                batch.waiting.append(check)

    def _leave(self, check: Check) -> None:
        """Ends a caller's attempt. If its check is not sent yet, it never will be."""
        batch = check.batch
        with self._mutex:
            if batch is None:
                self._end_flight(check)
            elif check in batch.waiting:
                batch.waiting.remove(check)
                if batch.is_sent and not batch.waiting:
                    batch.cancel()

    def _open(self, lane: Lane, io: Io) -> Batch | None:
        if sum(other.is_slow == lane.is_slow for other, _ in self._in_flight.values()) >= IN_FLIGHT_MAX:
            return None
        batch = Batch(lane, io)
        # It starts before others can join, so that a `KeyboardInterrupt` here leaves no check without a sender.
        # Its context is empty, because the request must not carry one caller's trace and baggage for the others.
        try:
            batch.cancel = io.start(lambda: self._send_batch(batch, io), lambda: self._end_batch(batch), Context())
        except RuntimeError:
            # The interpreter is exiting, or the process may have no more threads.
            return None
        self._collecting[lane] = batch
        return batch

    def _close(self, batch: Batch) -> None:
        """Lets a batch be sent, with the checks that it has now."""
        if self._collecting.get(batch.lane) is batch:
            self._in_flight[batch] = batch.lane, time.monotonic() + STALLED_SECONDS
            del self._collecting[batch.lane]
            batch.due.set()

    def _end_flight(self, request: Check | Batch) -> None:
        if (flight := self._in_flight.pop(request, None)) is None:
            return
        lane, stalls_at = flight
        for other, (other_lane, other_stalls_at) in list(self._in_flight.items()):
            if other_lane == lane and other_stalls_at < stalls_at:
                self._in_flight[other] = lane, 0.0
        if lane in self._collecting:
            self._close(self._collecting[lane])

    async def _send_batch(self, batch: Batch, io: Io) -> None:
        await batch.due.wait(batch.collect_until - time.monotonic())
        with self._mutex:
            self._close(batch)
            checks = [check for check in batch.waiting if check.countdown.left > 0]
            if not checks:
                return
            timeout = max(check.countdown.left for check in checks)
            batch.is_sent = True
            is_single = len(checks) == 1
            unanswered = Failure(
                f"{checks[0].step.url}: no answer arrived in time", may_have_arrived=True, is_timeout=True
            )
            for check in checks:
                check.outcome = unanswered

        steps = [check.step for check in checks]
        try:
            answer = await io.send(replace(steps[0], timeout=timeout) if is_single else combine(steps, timeout), None)
        except Exception as error:
            # A single request would have raised it in its caller, for example because the client was closed.
            for check in checks:
                check.outcome = error
            return
        if is_single:
            checks[0].outcome = replace(answer, send=steps[0]) if isinstance(answer, Reply) else answer
            return
        if is_from_older_node(answer):
            self._note_older(batch.lane.node)
        batch.has_failed_open = isinstance(answer, Reply) and answer.is_undecided
        for check, outcome in zip(checks, split(steps, answer), strict=True):
            check.outcome = outcome

    def _end_batch(self, batch: Batch) -> None:
        with self._mutex:
            # Its task may have been cancelled while it was collecting.
            self._close(batch)
            self._end_flight(batch)
        batch.ended.set()

    def _note_older(self, node: Node) -> None:
        now = time.monotonic()
        with self._mutex:
            # The addresses of a name change, so entries must not stay forever.
            self._older_until = {other: until for other, until in self._older_until.items() if until > now}
            self._older_until[node] = now + OLDER_NODE_SECONDS
