"""Takes the steps of `_steps` in threads."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import TypeVar

import httpx

from ._connections import Connections
from ._holding import Holding
from ._http import REQUEST_SENT, Body, Options, arguments, failure
from ._queues import Places, Queues
from ._step_loop import take_steps
from ._steps import NO_ANSWER, Event, Failure, Line, Reply, Send, Steps, Turn

T = TypeVar("T")


class SyncTransport:
    """What a `Client` has in one process: connections, queues, and what it holds. Threads may share it."""

    def __init__(self, options: Options) -> None:
        self._connections = Connections(lambda: httpx.Client(**options.for_one_connection()))
        self._queues = Queues()
        self.held: set[Holding] = set()
        """What `close` gives back."""

    def run(self, steps: Steps[T], pause: Callable[[float], None] = time.sleep) -> T:
        """Takes all steps in the calling thread."""

        async def block(seconds: float) -> None:
            pause(seconds)

        # These coroutines block the thread and never suspend, so the first `send` runs all steps.
        try:
            take_steps(steps, self._queues, self._send, block, self._queue).send(None)
        except StopIteration as end:
            result: T = end.value
            return result
        raise AssertionError("a step was suspended without an event loop, which is a bug in this package")

    async def _queue(self, step: Turn | Line, places: Places) -> Event:
        woken = threading.Event()
        ticket = places.join(step, woken.set)
        while seconds := ticket.sleep():
            woken.wait(seconds)
        return ticket.outcome()

    async def _send(self, step: Send, places: Places) -> Reply | Failure:
        def end_turn_when_sent(event: str, _: object) -> None:
            if event == REQUEST_SENT:
                places.note_progress()
                places.end_turn()

        connection, reply = self._connections.take(), None
        try:
            with connection.stream(**arguments(step, end_turn_when_sent)) as response:
                body = Body(step)
                for part in response.iter_raw():
                    body.add(part)
            reply = body.reply(response)
            if reply.status not in NO_ANSWER:
                places.note_progress()
            return reply
        except httpx.TransportError as error:
            return failure(step, error)
        finally:
            for surplus in self._connections.give_back(connection, is_intact=reply is not None):
                surplus.close()

    def close(self) -> None:
        """Gives back what is held, and closes all connections."""
        for holding in list(self.held):
            self.run(holding._end())
        for connection in self._connections.close():
            connection.close()
