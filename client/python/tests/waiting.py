"""Waits for conditions, so that no test depends on the speed of the machine."""

import asyncio
import time
from collections.abc import Callable
from types import SimpleNamespace

PATIENCE = 60.0
"""Seconds after which a test gives up on something that hangs."""


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.01)


async def until(condition: Callable[[], object]) -> None:
    """As `eventually`, while other tasks run."""
    await asyncio.to_thread(eventually, condition)


def clock_at(seconds: Callable[[], float]) -> SimpleNamespace:
    """Returns a replacement for the module `time`, for tests that skip their waits."""
    return SimpleNamespace(**{**vars(time), "monotonic": seconds, "clock_gettime": lambda _: seconds()})
