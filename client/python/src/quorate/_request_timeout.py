"""The timeouts of one request in an event loop.

Those of httpx go by the clock. After the loop was blocked, they would discard an answer that arrived long ago.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

import anyio
import httpx

from ._countdown import TICK_IN_LOOP, Countdown
from ._steps import Send


class RequestTimeout:
    """Counts down the time to connect, and then that for the answer. It does nothing without a loop, as in Trio."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None, step: Send) -> None:
        self._loop = loop
        self._step = step
        self._scope = anyio.CancelScope()
        self._countdown = Countdown(step.connect_timeout, TICK_IN_LOOP)
        self._is_connected = False
        self._timer: asyncio.TimerHandle | None = None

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
        raise httpx.ReadTimeout("") if self._is_connected else httpx.ConnectTimeout("")

    def note_connected(self) -> None:
        """Notes that the request may arrive from now on."""
        self._is_connected = True
        self._countdown.restart(self._step.timeout)

    def _tick(self) -> None:
        if self._loop is None:
            return
        if seconds := self._countdown.tick():
            self._timer = self._loop.call_later(seconds, self._tick)
        else:
            self._scope.cancel()
