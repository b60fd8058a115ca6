"""Callbacks after a delay, in asyncio and in Trio."""

from collections.abc import Callable
from typing import Protocol


class Timer(Protocol):
    """A callback that is due later."""

    def cancel(self) -> None:
        """Prevents the callback, if it has not run yet."""


CallLater = Callable[[float, Callable[[], None]], Timer]
"""As `call_later` of an asyncio loop."""


class TrioTimer:
    """A `Timer` in Trio, which has only tasks. Its task ends with the callback or with `cancel`.

    It is a system task, because a nursery would wrap the caller's errors in groups.
    """

    def __init__(self, seconds: float, callback: Callable[[], None]) -> None:
        # Trio is no dependency of this package.
        import trio

        self._scope = trio.CancelScope()
        due_at = trio.current_time() + seconds

        async def run() -> None:
            with self._scope:
                await trio.sleep_until(due_at)
                if not self._scope.cancel_called:
                    callback()

        trio.lowlevel.spawn_system_task(run, name="quorate-timer")

    def cancel(self) -> None:
        """As `Timer.cancel`."""
        self._scope.cancel()
