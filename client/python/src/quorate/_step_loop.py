"""The loop that takes the steps of `_steps`, for threads and for event loops. The transports do its I/O."""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._calls import Call
from ._combiner import Combiner
from ._io import Io
from ._nodes import OVERDUE_SECONDS
from ._patience import Patience
from ._queues import Places, Queues
from ._steps import LATE_SECONDS, Event, Failure, Line, Pause, Send, Steps, Turn

T = TypeVar("T")

RELEASED = Failure("no node has decided for several seconds; check the URLs and the nodes", may_have_arrived=False)


async def take_steps(
    steps: Steps[T],
    call: Call | None,
    queues: Queues,
    combiner: Combiner | None,
    io: Io,
    pause: Callable[[float], Awaitable[None]],
) -> T:
    """Takes all steps, and leaves the queues however they end. Renewals and releases have no `call`.

    It must await nothing but its arguments, because `SyncTransport` runs it without an event loop.
    """

    def take_other_steps(others: Steps[None]) -> Awaitable[None]:
        return take_steps(others, None, queues, combiner, io, pause)

    places, patience = Places(queues), Patience(io, call.released_by if call else None, take_other_steps)
    event: Event = None
    try:
        while True:
            try:
                step = steps.send(event)
            except StopIteration as end:
                result: T = end.value
                return result
            event = None
            if call and isinstance(step, Turn):
                call.note_turn()
            if isinstance(step, Pause):
                places.end_turn()
                await pause(step.seconds)
            elif patience.is_over():
                event = RELEASED
                # A task that checks in a loop would otherwise never let the other tasks run.
                await pause(0)
            elif isinstance(step, Send):
                try:
                    event = await _send(step, places, combiner, patience)
                finally:
                    if call:
                        call.note_attempt(event)
            else:
                event = await _queue(step, queues, places, patience)
    finally:
        places.leave()
        # Steps that were cancelled learn it now, and not when the garbage collector finds them.
        steps.close()


def _send(step: Send, places: Places, combiner: Combiner | None, patience: Patience) -> Awaitable[Event]:
    places.note_node(step.node)
    if combiner is not None and step.is_check and not step.is_alone:
        return combiner.send(step, places, patience)
    return patience.send(step, places)


async def _queue(step: Turn | Line, queues: Queues, places: Places, patience: Patience) -> Event:
    woken = patience.io.signal()
    ticket = places.join(step, woken.set)
    # The calls before it may be stuck at a node that is not overdue yet. One early wake is enough for that.
    seconds_max = OVERDUE_SECONDS
    while seconds := ticket.sleep():
        queues.pass_stuck_calls(ticket)
        seconds, seconds_max = min(seconds, seconds_max), math.inf
        wake_at = time.monotonic() + seconds
        await patience.wait(woken, seconds)
        if time.monotonic() - wake_at > LATE_SECONDS:
            # The nodes are not to blame that the queue stood still, so its calls must not give up and fail open.
            places.note_progress()
        if patience.is_over():
            return RELEASED
    return ticket.outcome()
