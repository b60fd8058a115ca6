"""Gives each event loop a transport of its own, because a connection works only in the loop that opened it."""

import asyncio
import os
from collections.abc import AsyncGenerator
from typing import Any
from weakref import WeakSet

from ._async_transport import AsyncTransport
from ._http import Options
from ._process import PerProcess

Loop = asyncio.AbstractEventLoop | None
"""None stands for Trio."""


class Loops:
    """The transports of an `AsyncClient`. Threads may share it, since each uses only the entry of its own loop."""

    def __init__(self, options: Options, combine: bool) -> None:
        self._options = options
        self._combine = combine
        self._transports: PerProcess[dict[Loop, AsyncTransport]] = PerProcess(dict)

    async def transport(self) -> AsyncTransport:
        """Returns the transport of the running loop."""
        transports, loop = self._transports.get(), _running_loop()
        transport = transports.get(loop)
        if transport is None:
            _forget_closed(transports)
            # Combining needs a task that outlives its caller, and Trio has no nursery for that.
            transport = transports[loop] = AsyncTransport(self._options, self._combine and loop is not None, loop)
            await Guard.watch(loop, transport)
        return transport

    def is_in_use(self) -> bool:
        """Whether any loop has a transport."""
        transports = self._transports.get()
        _forget_closed(transports)
        return bool(transports)

    async def aclose(self) -> None:
        """Closes the transport of the running loop. A later call gets a new one."""
        transport = self._transports.get().pop(_running_loop(), None)
        if transport is not None:
            await transport.aclose()


class Guard:
    """Drains the transports of a loop when it ends.

    A loop has no hook for that, but `asyncio.run` closes all generators while the loop still works. The generator
    belongs to no client: dropping it with one would start a task, in a loop that may never run again.
    """

    _of_loops: PerProcess[dict[Loop, Guard]] = PerProcess(dict)

    def __init__(self, loop: Loop) -> None:
        self._transports: WeakSet[AsyncTransport] = WeakSet()
        self._generator = self._drain_at_the_end(loop)

    @classmethod
    async def watch(cls, loop: Loop, transport: AsyncTransport) -> None:
        """Adds a transport of the running loop."""
        guards = cls._of_loops.get()
        if loop not in guards:
            _forget_closed(guards)
            guards[loop] = cls(loop)
            await anext(guards[loop]._generator)
        guards[loop]._transports.add(transport)

    async def _drain_at_the_end(self, loop: Loop) -> AsyncGenerator[None]:
        process = os.getpid()
        try:
            yield
        finally:
            # If the garbage collector ends it, there is no loop in which to close anything.
            if os.getpid() == process and _running_loop() is loop:
                self._of_loops.get().pop(loop, None)
                for transport in list(self._transports):
                    await transport.drain()


def _running_loop() -> Loop:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _forget_closed(by_loop: dict[Loop, Any]) -> None:
    for loop in by_loop.copy():
        if loop is not None and loop.is_closed():
            by_loop.pop(loop, None)
