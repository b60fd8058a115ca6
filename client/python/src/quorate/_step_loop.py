"""The loop that takes the steps of `_steps`, for threads and for event loops. The transports do its I/O."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._combiner import Combiner
from ._io import Io
from ._queues import Places, Queues
from ._steps import Event, Line, Pause, Send, Steps, Turn

T = TypeVar("T")


async def take_steps(
    steps: Steps[T], queues: Queues, combiner: Combiner | None, io: Io, pause: Callable[[float], Awaitable[None]]
) -> T:
    """Takes all steps, and leaves the queues however they end.

    It must await nothing but its arguments, because `SyncTransport` runs it without an event loop.
    """
    places = Places(queues)
    event: Event = None
    try:
        while True:
            try:
                step = steps.send(event)
            except StopIteration as end:
                result: T = end.value
                return result
            if isinstance(step, Send):
                if step.is_check and combiner is not None:
                    event = await combiner.send(step, places, io)
                else:
                    event = await io.send(step, places)
            elif isinstance(step, Pause):
                event = None
                places.end_turn()
                await pause(step.seconds)
            else:
                event = await _queue(step, places, io)
    finally:
        places.leave()
        # Steps that were cancelled learn it now, and not when the garbage collector finds them.
        steps.close()


async def _queue(step: Turn | Line, places: Places, io: Io) -> Event:
    woken = io.signal()
    ticket = places.join(step, woken.set)
    while seconds := ticket.sleep():
        await woken.wait(seconds)
    return ticket.outcome()
