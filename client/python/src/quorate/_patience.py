"""How one call waits: as long as its steps say, or, if it fails open, only until an outage is known."""

from __future__ import annotations

import contextvars
import math
import threading
import time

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

    def is_over(self) -> bool:
        """Whether the call must not wait any more."""
        return self._seconds_left() == 0

    def has_seen_decisions(self) -> bool:
        """Whether the call fails open, and nodes have decided other calls since it began."""
        return self._outage is not None and self._outage.decided_at > self._began_at

    def _seconds_left(self) -> float:
        # A release is final. Another attempt could get the very reservation that `Send.undo` gives back.
        if self._is_released:
            return 0.0
        left = math.inf if self._outage is None else self._outage.seconds_until_known()
        self._is_released = left == 0
        return left

    async def wait(self, signal: Signal, seconds: float) -> None:
        """As `Signal.wait`."""
        if self._outage is None:
            await signal.wait(seconds)
            return
        deadline = time.monotonic() + seconds
        while not signal.is_set() and (left := min(deadline - time.monotonic(), self._seconds_left())) > 0:
            await signal.wait(left)

    async def send(self, step: Send, places: Places) -> Reply | Failure:
        """As `Io.send`.

        Nothing can release a thread that reads from a socket, so another thread does that while an outage looms, and
        for a request that may wait at the node. For the others it would slow down each check, and their timeout ends
        soon after an outage is known.
        """
        if self._outage is None or not (step.is_waiting or self._outage.is_looming()):
            return await self.io.send(step, places)
        unanswered = Failure(f"{step.url}: no answer arrived", may_have_arrived=True)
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
            return await self.io.send(step, places)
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
