"""The timeouts of one request in an event loop.

Those of httpx go by the clock. After the loop was blocked, they would discard an answer that arrived long ago.
"""

import math
from collections.abc import Iterator
from contextlib import contextmanager

import anyio
import httpx

from ._countdown import TICK_IN_LOOP, Countdown
from ._http import NO_ANSWER_IN_OUTAGE
from ._io import Release
from ._steps import Send
from ._timers import CallLater, Timer


class RequestTimeout:
    """Counts down the time to connect, and then that for the answer. A release ends both early."""

    def __init__(self, call_later: CallLater, step: Send, release: Release | None) -> None:
        self._call_later = call_later
        self._release = release
        self._reason = ""
        self._step = step
        self._scope = anyio.CancelScope()
        self._countdown = Countdown(step.connect_timeout, TICK_IN_LOOP)
        self._is_connected = False
        self._timer: Timer | None = None

    @property
    def stalled(self) -> float:
        """As `Failure.stalled`."""
        return self._countdown.stalled

    @contextmanager
    def running(self) -> Iterator[None]:
        """Cancels its block when the time is over, and raises as httpx would."""
        self._tick()
        try:
            with self._scope:
                yield
                return
        finally:
            if self._timer is not None:
                self._timer.cancel()
                self._countdown.tick()
        raise httpx.ReadTimeout(self._reason) if self._is_connected else httpx.ConnectTimeout(self._reason)

    def note_connected(self) -> None:
        """Notes that the request may arrive from now on."""
        self._is_connected = True
        self._countdown.restart(self._step.timeout)

    def _tick(self) -> None:
        release_in = math.inf if self._release is None else self._release.seconds_left()
        if seconds := min(self._countdown.tick(), release_in):
            self._timer = self._call_later(seconds, self._tick)
        else:
            self._reason = "" if release_in else NO_ANSWER_IN_OUTAGE
            self._scope.cancel()
