"""Takes the steps of `_steps` in threads."""

import threading
import time
from collections.abc import Callable, Coroutine
from contextlib import nullcontext
from contextvars import Context

from ._blocking_connection import BlockingConnection
from ._calls import Call
from ._combiner import Combiner
from ._connections import Connections
from ._countdown import TICK_IN_THREAD
from ._holding import Holding
from ._http import BODY_BEGUN, REQUEST_SENT, Exchange, Options
from ._io import Release, Signal, Work
from ._probes import ask_skipped_nodes
from ._process import start_thread
from ._queues import Places, Queues
from ._step_loop import take_steps
from ._steps import NO_ANSWER, Failure, Reply, Send, Steps


class ThreadSignal:
    """A `Signal` that blocks the thread."""

    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        """As `Signal.set`."""
        self._event.set()

    def is_set(self) -> bool:
        """As `Signal.is_set`."""
        return self._event.is_set()

    async def wait(self, seconds: float) -> None:
        """As `Signal.wait`."""
        self._event.wait(seconds)


class SyncTransport:
    """What a `Client` has in one process: connections, queues, and what it holds. Threads may share it."""

    tick = TICK_IN_THREAD
    is_blocking = True

    def __init__(self, options: Options, combine: bool) -> None:
        self._options = options
        self._connections = Connections(BlockingConnection)
        self._queues = Queues(options.nodes)
        self._combiner = Combiner() if combine else None
        self.closed = self.signal()
        self.held: set[Holding] = set()
        """What `close` gives back."""

    def run[T](self, steps: Steps[T], call: Call | None = None, pause: Callable[[float], None] = time.sleep) -> T:
        """Takes all steps in the calling thread."""

        async def block(seconds: float) -> None:
            pause(seconds)

        return _complete(take_steps(steps, call, self._queues, self._combiner, self, block))

    def signal(self) -> Signal:
        """As `Io.signal`."""
        return ThreadSignal()

    def start(self, work: Work, on_end: Callable[[], None], context: Context) -> Callable[[], object]:
        """As `Io.start`. A thread cannot be cancelled, so its request ends with its answer or its timeout."""

        def run() -> None:
            try:
                _complete(work())
            finally:
                on_end()

        start_thread("quorate-checks", run, context)
        return lambda: None

    async def send(self, step: Send, places: Places | None, release: Release | None = None) -> Reply | Failure:
        """As `Io.send`."""

        def trace(event: str, details: object) -> None:
            connection.follow(event, details)
            if event == BODY_BEGUN:
                exchange.check_age()
            elif event == REQUEST_SENT and step.is_waiting and places:
                places.note_progress()
                places.end_turn()

        ask_skipped_nodes(self._options, step.node)
        exchange = Exchange(self._options, step)
        connection, outcome = self._connections.take(step.node, self._options.trust.context()), None
        try:
            with release.interrupting(connection.interrupt) if release else nullcontext():
                outcome = exchange.run(connection, trace, lambda: connection.is_interrupted)
            if places and isinstance(outcome, Reply) and outcome.status not in NO_ANSWER:
                places.note_progress()
            return outcome
        finally:
            for surplus in self._connections.give_back(connection, is_intact=isinstance(outcome, Reply)):
                surplus.close()

    def close(self) -> None:
        """Gives back what is held, and closes all connections."""
        self.closed.set()
        for holding in list(self.held):
            self.run(holding._end())
        for connection in self._connections.close():
            connection.close()


def _complete[T](coroutine: Coroutine[None, None, T]) -> T:
    """Runs a coroutine that blocks the thread and never suspends, so that the first `send` runs all of it."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a step was suspended without an event loop, which is a bug in this package")
