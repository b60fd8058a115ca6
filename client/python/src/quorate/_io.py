"""What the shared code needs from threads or from an event loop. Each transport provides it."""

from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager
from contextvars import Context
from typing import Protocol

from ._queues import Places
from ._steps import Failure, Reply, Send

Work = Callable[[], Coroutine[None, None, None]]


class Signal(Protocol):
    """An event that is set once, and wakes all who wait for it."""

    def set(self) -> None:
        """Ends all waits, and later ones too."""

    def is_set(self) -> bool:
        """Whether `set` was called."""

    async def wait(self, seconds: float) -> None:
        """Returns when the signal is set, or after this time."""


class Release(Protocol):
    """Ends the wait of a call that fails open, once an outage is known."""

    def seconds_left(self) -> float:
        """Returns for how long the call may wait before it asks again. 0 if it is released."""

    def interrupting(self, interrupt: Callable[[], None]) -> AbstractContextManager[None]:
        """Has another thread call `interrupt` if the call is released during the block."""


class Io(Protocol):
    """In threads, these coroutines block and never suspend."""

    tick: float
    """Seconds for each tick of a `Countdown`."""
    is_blocking: bool
    """Whether `send` blocks the thread, so that a release takes effect only when it has a connection."""
    closed: Signal
    """Set when the client closes this transport."""

    def signal(self) -> Signal:
        """Returns a signal that is not set."""

    async def send(self, step: Send, places: Places | None, release: Release | None = None) -> Reply | Failure:
        """Sends one request. `places` is None if it belongs to no single call."""

    def start(self, work: Work, on_end: Callable[[], None], context: Context) -> Callable[[], object]:
        """Runs `work` where no caller's cancellation reaches it, and then `on_end`, however it has ended.

        Returns a function that cancels it if that is possible. Raises `RuntimeError` if it cannot be started.
        """
