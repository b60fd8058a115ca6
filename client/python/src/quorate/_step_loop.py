"""The loop that takes the steps of `_steps`, for threads and for event loops. The transports do its I/O."""

import math
import time
from collections.abc import Awaitable, Callable

from ._calls import Call
from ._combiner import Combiner
from ._io import Io
from ._nodes import OVERDUE_SECONDS
from ._patience import Patience
from ._queues import SLEEP_MAX, Places, Queues
from ._steps import Event, Failure, Line, Pause, Send, Steps, Turn
from .errors import ClientClosed

LATE_SHARE = 0.15
"""A call that wakes too late by this share of its patience shows that the process or its event loop has stalled."""
STAGGER_SECONDS = 0.0005
"""An outage releases sleeping threads this far apart. A thousand that wake together stall the interpreter."""
STAGGER_SECONDS_MAX = 1.25
"""Less than `KNOWN_BEFORE_TIMEOUT_MS`, so that the release comes before the timeout."""
BUSY = Failure("this client is too busy; make fewer calls at the same time", may_have_arrived=False, is_overload=True)
RELEASED = Failure("no node has decided for several seconds; check the URLs and the nodes", may_have_arrived=False)


async def take_steps[T](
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
    places, patience = Places(queues), Patience(io, call.released_by if call else None)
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
                await (_pause_while_open(io, step.seconds) if step.ends_on_close else pause(step.seconds))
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


async def _pause_while_open(io: Io, seconds: float) -> None:
    await io.closed.wait(seconds)
    if io.closed.is_set():
        raise ClientClosed("the client was closed while this call waited for quota; nothing was charged")


def _send(step: Send, places: Places, combiner: Combiner | None, patience: Patience) -> Awaitable[Event]:
    places.note_node(step.node)
    if combiner is not None and step.is_check and not (step.is_alone or step.is_retry):
        return combiner.send(step, places, patience)
    return patience.send(step, places)


async def _queue(step: Turn | Line, queues: Queues, places: Places, patience: Patience) -> Event:
    woken = patience.io.signal()
    ticket = places.join(step, woken.set)
    if ticket.came_behind:
        stagger = min(ticket.sleepers_ahead * STAGGER_SECONDS, STAGGER_SECONDS_MAX) if patience.io.is_blocking else 0.0
        while not woken.is_set():
            if left := patience.seconds_left():
                await woken.wait(min(left + stagger, SLEEP_MAX))
            if patience.is_over():
                return RELEASED
        woken = patience.io.signal()
        ticket.wake = woken.set
    # The calls before it may be stuck at a node that is not overdue yet. One early wake is enough for that.
    seconds_max = OVERDUE_SECONDS
    late = step.patience * LATE_SHARE
    while seconds := ticket.sleep():
        queues.pass_stuck_calls(ticket)
        if seconds > 3 * late:
            # Another is shortly before the end. A stall then either makes it late, or leaves time to read the answers.
            seconds -= 2 * late
        seconds, seconds_max = min(seconds, seconds_max), math.inf
        wake_at = time.monotonic() + seconds
        await patience.wait(woken, seconds)
        if time.monotonic() - wake_at > late:
            # The nodes are not to blame that the queue stood still, so its calls must not give up and fail open.
            places.note_progress()
        if patience.is_over():
            return RELEASED
    outcome = ticket.outcome()
    return BUSY if outcome is None and isinstance(step, Turn) and patience.has_seen_decisions() else outcome
