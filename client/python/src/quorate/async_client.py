"""The client for asyncio."""

from __future__ import annotations

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from types import TracebackType
from typing import TypeVar

from ._check import Descriptors, OnUnavailable, Undecided, check, check_body, check_seconds, new_id
from ._holding import Holding
from ._lock import Lock
from ._nodes import Nodes
from ._reservation import Reservation
from ._steps import Steps
from ._transport import AsyncTransport, Options
from .answers import Decision
from .errors import QuorateError

H = TypeVar("H", bound=Holding)


class AsyncClient:
    """As `Client`, for one event loop.

    Close it, or use it in `async with`: then reservations and locks of cancelled tasks are given back before the loop
    ends.
    """

    def __init__(
        self,
        urls: str | Iterable[str],
        *,
        token: str | None = None,
        verify: bool | ssl.SSLContext = True,
        ca: str | os.PathLike[str] | None = None,
        timeout: float = 5.0,
        on_unavailable: OnUnavailable = "deny",
    ) -> None:
        self._nodes = Nodes(urls)
        self._undecided = Undecided(on_unavailable)
        self._timeout = check_seconds("timeout", timeout)
        self._transport = AsyncTransport(Options.of(self._nodes, token, verify, ca))
        self._held_now: set[Holding] = set()
        self._unfinished: set[asyncio.Task[None]] = set()

    async def check(
        self,
        descriptors: Descriptors,
        *,
        hits: int = 1,
        domain: str = "default",
        partial: bool = False,
        id: str | None = None,
        exactly_once: bool = False,
        limit: tuple[int, float] | None = None,
        on_unavailable: OnUnavailable | None = None,
    ) -> Decision:
        """As `Client.check`."""
        if exactly_once and id is None:
            id = new_id()
        body = check_body(descriptors, hits, domain, partial, id, limit)
        return await self._transport.run(check(self._nodes, self._undecided, body, on_unavailable, self._timeout))

    def reserve(
        self,
        descriptors: Descriptors,
        hits: int = 1,
        *,
        ttl: float = 60.0,
        domain: str = "default",
        partial: bool = False,
        limit: tuple[int, float] | None = None,
        slots: int = 1,
        wait: float = 0.0,
        on_unavailable: OnUnavailable | None = None,
    ) -> AbstractAsyncContextManager[Reservation]:
        """As `Client.reserve`, for `async with`."""
        body = check_body(descriptors, hits, domain, partial, new_id(), limit)
        return self._held(
            Reservation(self._nodes, self._undecided, body, ttl, slots, wait, on_unavailable, self._timeout)
        )

    def lock(
        self,
        name: str,
        *,
        ttl: float = 30.0,
        wait: float | None = None,
        permits: int = 1,
        owner: str | None = None,
        domain: str = "default",
        lock_delay: float = 0.0,
    ) -> AbstractAsyncContextManager[Lock]:
        """As `Client.lock`, for `async with`."""
        return self._held(Lock(self._nodes, self._timeout, name, ttl, wait, permits, owner, domain, lock_delay))

    @asynccontextmanager
    async def _held(self, holding: H) -> AsyncIterator[H]:
        try:
            await self._transport.run(holding._begin())
        except QuorateError:
            raise
        except BaseException:
            self._finish(holding._abandon())
            raise
        renewal = asyncio.create_task(self._transport.run(holding._keep()), name="quorate-renewal")
        self._held_now.add(holding)
        try:
            yield holding
        finally:
            renewal.cancel()
            self._held_now.discard(holding)
            # A web framework may cancel this task at every `await`, for example after its client has disconnected.
            await asyncio.shield(self._finish(holding._end()))

    def _finish(self, steps: Steps[None]) -> asyncio.Task[None]:
        """Takes steps in a task that is not cancelled with the caller's."""
        task = asyncio.create_task(self._transport.run(steps))
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        return task

    async def aclose(self) -> None:
        """Gives back what is still reserved or locked, and closes all connections."""
        # A generator that was abandoned has not left its block yet.
        for holding in list(self._held_now):
            self._finish(holding._end())
        await asyncio.gather(*self._unfinished, return_exceptions=True)
        await self._transport.aclose()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        await self.aclose()
