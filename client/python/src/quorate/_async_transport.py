"""Takes the steps of `_steps` in an event loop."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TypeVar

import anyio
import httpx

from ._connections import Closed, Connections
from ._holding import Holding
from ._http import REQUEST_SENT, Body, Options, arguments, failure
from ._queues import Places, Queues
from ._step_loop import take_steps
from ._steps import NO_ANSWER, Event, Failure, Line, Reply, Send, Steps, Turn

T = TypeVar("T")


class AsyncTransport:
    """What an `AsyncClient` has in one event loop: connections, queues, and what it holds."""

    def __init__(self, options: Options) -> None:
        self._connections = Connections(lambda: httpx.AsyncClient(**options.for_one_connection()))
        self._queues = Queues()
        self._unfinished: set[asyncio.Task[None]] = set()
        self.held: set[Holding] = set()
        """What `aclose` gives back."""

    async def run(self, steps: Steps[T]) -> T:
        """Takes all steps in the calling task."""
        return await take_steps(steps, self._queues, self._send, asyncio.sleep, self._queue)

    async def run_until_closed(self, steps: Steps[None]) -> None:
        """As `run`, for a task in the background, whose error nobody would receive."""
        with suppress(Closed):
            await self.run(steps)

    def finish(self, steps: Steps[None]) -> asyncio.Task[None]:
        """Takes steps in a task that is not cancelled with the caller's. `aclose` waits for it."""
        task = asyncio.create_task(self.run_until_closed(steps))
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        return task

    async def _queue(self, step: Turn | Line, places: Places) -> Event:
        # httpx also runs in Trio, and with anyio so does a check.
        woken = anyio.Event()
        ticket = places.join(step, woken.set)
        while seconds := ticket.sleep():
            with anyio.move_on_after(seconds):
                await woken.wait()
        return ticket.outcome()

    async def _send(self, step: Send, places: Places) -> Reply | Failure:
        async def end_turn_when_sent(event: str, _: object) -> None:
            if event == REQUEST_SENT:
                places.note_progress()
                places.end_turn()

        connection, reply = self._connections.take(), None
        try:
            async with connection.stream(**arguments(step, end_turn_when_sent)) as response:
                body = Body(step)
                async for part in response.aiter_raw():
                    body.add(part)
            reply = body.reply(response)
            if reply.status not in NO_ANSWER:
                places.note_progress()
            return reply
        except httpx.TransportError as error:
            return failure(step, error)
        finally:
            await _close(self._connections.give_back(connection, is_intact=reply is not None))

    async def drain(self) -> None:
        """Leaves nothing open when the loop ends. Blocks that end at the same time can still give back."""
        await _close(self._connections.drain())

    async def aclose(self) -> None:
        """Gives back what is held, and closes all connections."""
        # A generator that was abandoned has not left its block yet.
        for holding in list(self.held):
            self.finish(holding._end())
        if self._unfinished:
            await asyncio.gather(*self._unfinished, return_exceptions=True)
        await _close(self._connections.close())


async def _close(connections: list[httpx.AsyncClient]) -> None:
    for connection in connections:
        await connection.aclose()
