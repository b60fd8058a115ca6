"""The client for asyncio."""

import asyncio
import os
import ssl
import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from contextvars import Context
from datetime import datetime
from types import TracebackType
from typing import Self, TypeVar

import anyio

from ._account_calls import AccountCalls, Keys, period_query
from ._backlog import Backlog
from ._calls import SHUTDOWN_POLL, Call, Calls, Observer
from ._check import Descriptors, OnUnavailable, check, check_body, check_seconds, new_id, report, waiting_check
from ._credentials import Token, TokenSource, Trust
from ._holding import Holding
from ._http import Options
from ._lock import Lock
from ._loops import Loops
from ._nodes import Nodes
from ._period_lists import AsyncPeriods, Page
from ._process import PerProcess
from ._reservation import Reservation
from ._reset import Reset, reset, reset_body
from ._slow_checks import SlowChecks
from ._steps import Steps
from ._warnings import Warnings
from .accounts import Account, Adjusted, EventBatch
from .answers import Decision
from .errors import QuorateError

# As type parameters they would vanish from this public module, where programs can import them.
H = TypeVar("H", bound=Holding)
T = TypeVar("T")


class AsyncClient:
    """As `Client`, for asyncio. Several event loops may share it, at the same time or one after the other.

    Each loop has its own connections, which are closed when `asyncio.run` ends. If you end a loop in another way, close
    the client in it, or use `async with`: then reservations and locks of cancelled tasks are given back.
    """

    def __init__(
        self,
        urls: str | Iterable[str],
        *,
        token: TokenSource | None = None,
        verify: bool | ssl.SSLContext = True,
        ca: str | os.PathLike[str] | None = None,
        timeout: float = 5.0,
        on_unavailable: OnUnavailable = "deny",
        combine: bool = True,
        prefer_leader: bool = False,
        observer: Observer | None = None,
    ) -> None:
        self._nodes = Nodes(urls, prefer_leader)
        self._warnings = Warnings()
        self._slow_checks = SlowChecks()
        self._timeout = check_seconds("timeout", timeout)
        self._accounts = AccountCalls(self._nodes, self._timeout)
        trust = Trust(self._nodes.use_tls, verify, ca, self._warnings)
        options = Options(self._nodes, None if token is None else Token(token, self._warnings), trust)
        self._calls = Calls(options, self._timeout, on_unavailable, observer, self._warnings)
        self._backlog = PerProcess(lambda: Backlog(options, self._warnings))
        self._loops = Loops(options, combine)

    async def check(
        self,
        descriptors: Descriptors,
        *,
        hits: int = 1,
        costs: Mapping[str, int] | None = None,
        domain: str = "default",
        partial: bool = False,
        id: str | None = None,
        exactly_once: bool = False,
        wait: float = 0.0,
        limit: tuple[int, float] | None = None,
        on_unavailable: OnUnavailable | None = None,
    ) -> Decision:
        """As `Client.check`."""
        if exactly_once and id is None:
            id = new_id()
        body = check_body(descriptors, hits, domain, partial, id, limit, costs)
        choice = self._calls.choice if on_unavailable is None else on_unavailable
        if wait == 0:
            steps = check(self._nodes, self._warnings, self._slow_checks, body, choice, self._timeout)
        else:
            steps = waiting_check(self._nodes, self._warnings, body, choice, self._timeout, wait)
        return await self._run(steps, Call(self._calls, "check", domain, choice))

    async def reset(self, descriptors: Descriptors, *, policy: str, domain: str = "default") -> Reset:
        """As `Client.reset`."""
        return await self._run(reset(self._nodes, reset_body(descriptors, policy, domain), self._timeout))

    def reserve(
        self,
        descriptors: Descriptors,
        hits: int = 1,
        *,
        costs: Mapping[str, int] | None = None,
        ttl: float = 60.0,
        domain: str = "default",
        partial: bool = False,
        limit: tuple[int, float] | None = None,
        slots: int = 1,
        wait: float = 0.0,
        on_unavailable: OnUnavailable | None = None,
    ) -> AbstractAsyncContextManager[Reservation]:
        """As `Client.reserve`, for `async with`."""
        body = check_body(descriptors, hits, domain, partial, None, limit, costs)
        choice = self._calls.choice if on_unavailable is None else on_unavailable
        return self._held(
            lambda: Reservation(
                self._nodes, self._warnings, self._backlog, body, ttl, slots, wait, choice, self._timeout
            ),
            lambda: Call(self._calls, "reserve", domain, choice),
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
        return self._held(
            lambda: Lock(self._nodes, self._timeout, name, ttl, wait, permits, owner, domain, lock_delay),
            lambda: Call(self._calls),
        )

    async def report(
        self,
        descriptors: Descriptors,
        *,
        costs: Mapping[str, int] | None = None,
        hits: int = 0,
        domain: str = "default",
        id: str | None = None,
        limit: tuple[int, float] | None = None,
        time: datetime | None = None,
    ) -> Decision:
        """As `Client.report`."""
        body = check_body(descriptors, hits, domain, False, id, limit, costs)
        return await self._run(
            report(self._nodes, self._warnings, body, time, self._timeout), Call(self._calls, "report", domain)
        )

    async def account(self, policy: str, client: Keys) -> Account:
        """As `Client.account`."""
        return await self._run(self._accounts.account(policy, client))

    def periods(
        self,
        policy: str,
        *,
        client: Keys | None = None,
        name: str | None = None,
        ended_after: datetime | None = None,
        ended_by: datetime | None = None,
        page_size: int = 1000,
        complete: bool = False,
    ) -> AsyncPeriods:
        """As `Client.periods`, for `async for`."""

        async def read_page(after: str | None) -> Page:
            query = period_query(client, name, ended_after, ended_by, page_size, complete)
            return await self._run(self._accounts.page(policy, query, after))

        return AsyncPeriods(read_page)

    async def adjust(
        self,
        policy: str,
        client: Keys,
        name: str,
        *,
        id: str,
        grant: int | None = None,
        used: int | None = None,
        refund: int | None = None,
        time: datetime | None = None,
        note: str | None = None,
    ) -> Adjusted:
        """As `Client.adjust`."""
        return await self._run(self._accounts.adjust(policy, client, name, id, grant, used, refund, time, note))

    async def delete_account(self, policy: str, client: Keys) -> bool:
        """As `Client.delete_account`."""
        return await self._run(self._accounts.delete(policy, client))

    async def events(
        self, namespace: str = "default", *, after: str | None = None, follow: bool = True
    ) -> AsyncIterator[EventBatch]:
        """As `Client.events`, for `async for`."""
        while True:
            batch = await self._run(self._accounts.events(namespace, after, follow))
            if batch.cursor != after:
                after = batch.cursor
                yield batch
            elif not follow:
                return

    async def _run(self, steps: Steps[T], call: Call | None = None) -> T:
        with call or Call(self._calls) as call:
            transport = await self._loops.transport()
            return call.end(await transport.run(steps, call))

    def _held(self, create: Callable[[], H], new_call: Callable[[], Call]) -> AbstractAsyncContextManager[H]:
        # Wrong arguments raise here. Each entry into the block creates its own: two with one id would be one holder.
        create()
        return self._block(create, new_call)

    @asynccontextmanager
    async def _block(self, create: Callable[[], H], new_call: Callable[[], Call]) -> AsyncIterator[H]:
        with new_call() as call:
            holding, transport = create(), await self._loops.transport()
            try:
                call.end(await transport.run(holding._begin(), call))
            except QuorateError:
                raise
            except BaseException as error:
                if not holding._is_inherited:
                    giving_back = transport.finish(holding._abandon())
                    # `asyncio.run` waits for the tasks that it cancels, but not for those that they start.
                    if isinstance(error, asyncio.CancelledError):
                        await asyncio.wait([giving_back])
                raise
            # In an empty context, renewals carry no trace of the caller.
            renewal = Context().run(
                asyncio.create_task, transport.run_until_closed(holding._keep()), name="quorate-renewal"
            )
            transport.held.add(holding)
            try:
                yield holding
            finally:
                if not holding._is_inherited:
                    renewal.cancel()
                    transport.held.discard(holding)
                    # A web framework may cancel this task at every `await`, for example after a disconnect.
                    await asyncio.shield(transport.finish(holding._end()))

    async def aclose(self) -> None:
        """Gives back what this loop has reserved or locked, and closes its connections. A later call opens one."""
        await self._loops.aclose()
        if self._calls.is_shut_down or not self._loops.is_in_use():
            self._calls.stop_probes()
            if (backlog := self._backlog.take()) is not None:
                backlog.close()

    async def shutdown(self, timeout: float | None = None) -> None:
        """As `Client.shutdown`. It waits for the calls of all loops, and then closes as `aclose` does."""
        deadline = time.monotonic() + (self._timeout if timeout is None else check_seconds("timeout", timeout))
        self._calls.is_shut_down = True
        try:
            while self._is_busy() and time.monotonic() < deadline:  # noqa: ASYNC110
                await anyio.sleep(SHUTDOWN_POLL)
        finally:
            await self.aclose()

    def _is_busy(self) -> bool:
        return bool(self._calls.in_flight.get()) or self._backlog.get().is_busy

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        await self.aclose()
