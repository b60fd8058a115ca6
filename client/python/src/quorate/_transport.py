"""Takes the steps of `_steps` in threads."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Coroutine
from typing import TypeVar

import httpx

from ._combiner import Combiner
from ._connections import Connections
from ._holding import Holding
from ._http import REQUEST_SENT, Body, Options, arguments, failure
from ._io import Signal, Work
from ._queues import Places, Queues
from ._step_loop import take_steps
from ._steps import NO_ANSWER, Failure, Reply, Send, Steps

T = TypeVar("T")


class ThreadSignal:
    """A `Signal` that blocks the thread."""

    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        """As `Signal.set`."""
        self._event.set()

    async def wait(self, seconds: float) -> None:
        """As `Signal.wait`."""
        self._event.wait(seconds)


class SyncTransport:
    """What a `Client` has in one process: connections, queues, and what it holds. Threads may share it."""

    def __init__(self, options: Options, combine: bool) -> None:
        self._connections = Connections(lambda: httpx.Client(**options.for_one_connection()))
        self._queues = Queues()
        self._combiner = Combiner() if combine else None
        self.held: set[Holding] = set()
        """What `close` gives back."""

    def run(self, steps: Steps[T], pause: Callable[[float], None] = time.sleep) -> T:
        """Takes all steps in the calling thread."""

        async def block(seconds: float) -> None:
            pause(seconds)

        return _complete(take_steps(steps, self._queues, self._combiner, self, block))

    def signal(self) -> Signal:
        """As `Io.signal`."""
        return ThreadSignal()

    def start(self, work: Work, on_end: Callable[[], None]) -> Callable[[], object]:
        """As `Io.start`. A thread cannot be cancelled, so its request ends with its answer or its timeout."""

        def run() -> None:
            try:
                _complete(work())
            finally:
                on_end()

        threading.Thread(target=run, name="quorate-checks", daemon=True).start()
        return lambda: None

    async def send(self, step: Send, places: Places | None) -> Reply | Failure:
        """As `Io.send`."""

        def end_turn_when_sent(event: str, _: object) -> None:
            if places and event == REQUEST_SENT:
                places.note_progress()
                places.end_turn()

        connection, reply = self._connections.take(step.node), None
        try:
            with connection.stream(**arguments(step, end_turn_when_sent)) as response:
                body = Body(step)
                for part in response.iter_raw():
                    body.add(part)
            reply = body.reply(response)
            if places and reply.status not in NO_ANSWER:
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


def _complete(coroutine: Coroutine[None, None, T]) -> T:
    """Runs a coroutine that blocks the thread and never suspends, so that the first `send` runs all of it."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a step was suspended without an event loop, which is a bug in this package")
