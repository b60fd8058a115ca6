"""How one call waits: as long as its steps say, or, if it fails open, only until an outage is known."""

from __future__ import annotations

import contextvars
import math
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

    def is_over(self) -> bool:
        """Whether the call must not wait any more."""
        return self._outage is not None and self._outage.seconds_until_known() == 0

    async def wait(self, signal: Signal, seconds: float) -> None:
        """As `Signal.wait`."""
        if self._outage is None:
            await signal.wait(seconds)
            return
        deadline = time.monotonic() + seconds
        while (
            not signal.is_set() and (left := min(deadline - time.monotonic(), self._outage.seconds_until_known())) > 0
        ):
            await signal.wait(left)

    async def send(self, step: Send, places: Places) -> Reply | Failure:
        """As `Io.send`.

        Nothing can release a thread that reads from a socket, so another thread does that while an outage looms. At
        other times it would slow down each check.
        """
        if self._outage is None or not self._outage.is_looming():
            return await self.io.send(step, places)
        outcome: Reply | Failure | Exception = Failure(f"{step.url}: no answer arrived", may_have_arrived=True)

        async def send() -> None:
            nonlocal outcome
            try:
                outcome = await self.io.send(step, places)
            except Exception as error:
                outcome = error

        ended = self.io.signal()
        try:
            cancel = self.io.start(send, ended.set, contextvars.copy_context())
        except RuntimeError:
            return await self.io.send(step, places)
        try:
            await self.wait(ended, math.inf)
        finally:
            cancel()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome
