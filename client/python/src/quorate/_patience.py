"""How one call waits: as long as its steps say, or, if it fails open, only until an outage is known."""

import contextvars
import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ._http import NO_ANSWER_IN_OUTAGE
from ._io import Io, Signal
from ._outage import Outage
from ._queues import Places
from ._steps import Failure, Reply, Send


class Patience:
    """Waits and sends for one call."""

    def __init__(self, io: Io, released_by: Outage | None) -> None:
        self.io = io
        self._outage = released_by
        self._began_at = time.monotonic()
        self._is_released = False
        self._has_sent = False

    def is_over(self) -> bool:
        """Whether the call must not wait any more."""
        return self.seconds_left() == 0

    def has_seen_decisions(self) -> bool:
        """Whether the call fails open, and nodes have decided other calls since it began."""
        return self._outage is not None and self._outage.decided_at > self._began_at

    def seconds_left(self) -> float:
        """As `Release.seconds_left`."""
        # A release is final. Another attempt could get the very reservation that `Send.undo` gives back.
        if self._is_released:
            return 0.0
        left = math.inf if self._outage is None else self._outage.seconds_until_known()
        self._is_released = left == 0
        return left

    @contextmanager
    def interrupting(self, interrupt: Callable[[], None]) -> Iterator[None]:
        """As `Release.interrupting`."""

        def release() -> None:
            self._is_released = True
            interrupt()

        blocked = set() if self._outage is None else self._outage.blocked
        try:
            blocked.add(release)
            yield
        finally:
            blocked.discard(release)

    async def wait(self, signal: Signal, seconds: float) -> None:
        """As `Signal.wait`."""
        if self._outage is None:
            await signal.wait(seconds)
            return
        deadline = time.monotonic() + seconds
        while not signal.is_set() and (left := min(deadline - time.monotonic(), self.seconds_left())) > 0:
            await signal.wait(left)

    async def send(self, step: Send, places: Places) -> Reply | Failure:
        """As `Io.send`.

        Nothing can release a thread while it connects. A first attempt has only a third of the timeout for that, which
        ends before an outage is known unless one looms already. Other requests get a thread of their own. So does one
        that may wait at the node, to give back what it is granted late.
        """
        if self._outage is None:
            return await self.io.send(step, places)
        is_first, self._has_sent = not self._has_sent, True
        if self.io.is_blocking and (not is_first or step.is_waiting or self._outage.is_looming()):
            return await self._send_in_thread(step, places)
        return await self.io.send(step, places, self)

    async def _send_in_thread(self, step: Send, places: Places) -> Reply | Failure:
        unanswered = Failure(f"{step.url}: {NO_ANSWER_IN_OUTAGE}", may_have_arrived=True)
        outcome: Reply | Failure | Exception = unanswered
        # The request takes it when it ends, and the caller when it stops waiting. Only the first one succeeds.
        first = threading.Lock()

        async def send() -> None:
            nonlocal outcome
            try:
                outcome = await self.io.send(step, places)
            except Exception as error:
                outcome = error
            # A thread cannot be cancelled, so its request may still wait for quota at the node, and get it.
            if not first.acquire(blocking=False) and step.undo and isinstance(outcome, Reply):
                step.undo(outcome)

        ended = self.io.signal()
        try:
            cancel = self.io.start(send, ended.set, contextvars.copy_context())
        except RuntimeError:
            return await self.io.send(step, places, self)
        try:
            await self.wait(ended, math.inf)
        finally:
            has_left = first.acquire(blocking=False)
            cancel()
        if has_left:
            return unanswered
        if isinstance(outcome, Exception):
            raise outcome
        return outcome
