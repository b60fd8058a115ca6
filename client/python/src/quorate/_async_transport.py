"""Takes the steps of `_steps` in an event loop."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from typing import Any

import anyio
import httpx

from ._calls import Call
from ._combiner import Combiner
from ._connections import Connections
from ._countdown import TICK_IN_LOOP
from ._holding import Holding
from ._http import BODY_BEGUN, REQUEST_BEGUN, REQUEST_SENT, TCP_CONNECTED, Exchange, Options, for_one_connection
from ._io import Release, Signal, Work
from ._probes import ask_skipped_nodes
from ._queues import Places, Queues
from ._request_timeout import RequestTimeout
from ._step_loop import take_steps
from ._steps import NO_ANSWER, Failure, Reply, Send, Steps
from ._timers import CallLater, TrioTimer
from .errors import ClientClosed


class AsyncioSignal:
    """A `Signal` that suspends the task. Every waiting call uses one, so it avoids the cost of a cancel scope."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._is_set = False
        self._waiters: dict[asyncio.Future[None], None] = {}

    def set(self) -> None:
        """As `Signal.set`."""
        self._is_set = True
        for waiter in self._waiters:
            _wake(waiter)

    def is_set(self) -> bool:
        """As `Signal.is_set`."""
        return self._is_set

    async def wait(self, seconds: float) -> None:
        """As `Signal.wait`."""
        if self._is_set:
            return
        waiter = self._loop.create_future()
        timer = self._loop.call_later(seconds, _wake, waiter)
        self._waiters[waiter] = None
        try:
            await waiter
        finally:
            timer.cancel()
            del self._waiters[waiter]


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


class TrioSignal:
    """A `Signal` that suspends the task. httpx also runs in Trio, and with anyio so does a check."""

    def __init__(self) -> None:
        self._event = anyio.Event()

    def set(self) -> None:
        """As `Signal.set`."""
        self._event.set()

    def is_set(self) -> bool:
        """As `Signal.is_set`."""
        return self._event.is_set()

    async def wait(self, seconds: float) -> None:
        """As `Signal.wait`."""
        with anyio.move_on_after(seconds):
            await self._event.wait()


class AsyncTransport:
    """What an `AsyncClient` has in one event loop: connections, queues, and what it holds."""

    tick = TICK_IN_LOOP
    is_blocking = False

    def __init__(self, options: Options, combine: bool, loop: asyncio.AbstractEventLoop | None) -> None:
        self._loop = loop
        """None in Trio."""
        self._call_later: CallLater = TrioTimer if loop is None else loop.call_later
        self._options = options
        self._connections = Connections(lambda tls: httpx.AsyncClient(**for_one_connection(tls)))
        self._queues = Queues(options.nodes)
        self._combiner = Combiner() if combine else None
        self._started: dict[asyncio.Task[None], anyio.CancelScope] = {}
        """The tasks of `start`, which `aclose` cancels."""
        self._unfinished: set[asyncio.Task[None]] = set()
        self.closed = self.signal()
        self.held: set[Holding] = set()
        """What `aclose` gives back."""

    async def run[T](self, steps: Steps[T], call: Call | None = None) -> T:
        """Takes all steps in the calling task."""
        return await take_steps(steps, call, self._queues, self._combiner, self, anyio.sleep)

    async def run_until_closed(self, steps: Steps[None]) -> None:
        """As `run`, for a task in the background, whose error nobody would receive."""
        with suppress(ClientClosed):
            await self.run(steps)

    def finish(self, steps: Steps[None]) -> asyncio.Task[None]:
        """Takes steps in a task that is not cancelled with the caller's. `aclose` waits for it."""
        task = asyncio.create_task(self.run_until_closed(steps))
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        return task

    def signal(self) -> Signal:
        """As `Io.signal`."""
        return TrioSignal() if self._loop is None else AsyncioSignal(self._loop)

    def start(self, work: Work, on_end: Callable[[], None], context: Context) -> Callable[[], object]:
        """As `Io.start`. It raises in Trio."""
        loop = asyncio.get_running_loop()
        # Unlike `Task.cancel`, a scope does not interrupt httpx while it closes a connection.
        scope = anyio.CancelScope()

        async def run() -> None:
            with scope:
                await work()

        task = context.run(loop.create_task, run(), name="quorate-checks")
        self._started[task] = scope
        task.add_done_callback(self._started.pop)
        # A task that is cancelled before its first step runs no `finally`.
        task.add_done_callback(lambda _: on_end())
        return scope.cancel

    async def send(self, step: Send, places: Places | None, release: Release | None = None) -> Reply | Failure:
        """As `Io.send`."""
        ask_skipped_nodes(self._options, step.node)
        exchange = Exchange(self._options, step, has_own_timeout=True)
        connection, reply = self._connections.take(step.node, self._options.trust.context()), None
        timeout = RequestTimeout(self._call_later, step, release)
        # httpx does not close a stream whose TLS handshake is cancelled.
        unused_streams: list[Any] = []

        async def trace(event: str, details: Any) -> None:
            if event == TCP_CONNECTED:
                unused_streams.append(details["return_value"])
            elif event == REQUEST_BEGUN:
                unused_streams.clear()
                timeout.note_connected()
            elif event == BODY_BEGUN:
                exchange.check_age()
            elif event == REQUEST_SENT and step.is_waiting and places:
                places.note_progress()
                places.end_turn()

        try:
            with timeout.running():
                async with connection.stream(**exchange.begin(trace)) as response:
                    async for part in response.aiter_raw():
                        exchange.add(part)
            reply = exchange.reply(response)
            if places and reply.status not in NO_ANSWER:
                places.note_progress()
            return reply
        except httpx.TransportError as error:
            return replace(exchange.failure(error), stalled=timeout.stalled)
        finally:
            for stream in unused_streams:
                with anyio.CancelScope(shield=True):
                    await stream.aclose()
            await _close(self._connections.give_back(connection, is_intact=reply is not None))

    async def drain(self) -> None:
        """Leaves nothing open when the loop ends. Blocks that end at the same time can still give back."""
        await _close(self._connections.drain())

    async def aclose(self) -> None:
        """Gives back what is held, and closes all connections."""
        self.closed.set()
        # A generator that was abandoned has not left its block yet.
        for holding in list(self.held):
            self.finish(holding._end())
        if self._unfinished:
            await asyncio.gather(*self._unfinished, return_exceptions=True)
        connections = self._connections.close()
        for scope in self._started.values():
            scope.cancel()
        if self._started:
            await asyncio.wait(list(self._started))
        await _close(connections)


async def _close(connections: list[httpx.AsyncClient]) -> None:
    for connection in connections:
        await connection.aclose()
