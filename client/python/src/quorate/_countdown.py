"""Timeouts that do not run while the process is paused or its event loop is blocked.

An answer may have arrived meanwhile, or the request may not have left yet. Neither says anything about the nodes, so
the call must not fail open.
"""

import time

TICK_IN_LOOP = 0.1
"""Seconds between two readings of the clock. A loop may be blocked again and again during one request."""
TICK_IN_THREAD = 0.5
"""Threads that wake compete for the interpreter with those that have work."""
TICKS_MIN = 10
"""A short timeout has shorter ticks, so that a stall takes only a small part of it."""


class Countdown:
    """Its owner wakes at every tick. Of a tick that takes more than twice as long, the rest is a stall."""

    def __init__(self, seconds: float, tick: float) -> None:
        self._left = seconds
        self._tick = min(tick, seconds / TICKS_MIN)
        self._ticked_at = time.monotonic()
        self.stalled = 0.0
        """Seconds that have not counted, until the latest tick."""

    @property
    def left(self) -> float:
        """Seconds until the timeout. Other threads may read it."""
        return max(self._left - min(time.monotonic() - self._ticked_at, 2 * self._tick), 0.0)

    def tick(self) -> float:
        """Returns for how many seconds to sleep. 0 if the time is over."""
        left, now = self.left, time.monotonic()
        self.stalled += max(now - self._ticked_at - 2 * self._tick, 0.0)
        self._left, self._ticked_at = left, now
        return min(left, self._tick)

    def restart(self, seconds: float) -> None:
        """Begins another timeout, with the same ticks."""
        self.tick()
        self._left = seconds
