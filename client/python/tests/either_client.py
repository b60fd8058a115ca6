"""Lets one test use a `Client` from threads, or an `AsyncClient` from tasks of asyncio or Trio."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from typing import Any

import pytest
from anyio.from_thread import start_blocking_portal

from quorate import AsyncClient, Client, Decision, Reservation

from .waiting import PATIENCE


class EitherClient:
    """Its calls run in the background. `stack` closes it."""

    def __init__(self, kind: str, stack: ExitStack, urls: str | list[str], **options: Any) -> None:
        options = {"timeout": PATIENCE, **options}
        self.client: Any
        self._start: Callable[..., Future[Any]]
        self._wrap: Callable[[Any], Any]
        if kind == "threads":
            self._start, self._wrap = stack.enter_context(ThreadPoolExecutor(8)).submit, lambda block: block
            self.client = stack.enter_context(Client(urls, **options))
        else:
            portal = stack.enter_context(start_blocking_portal("trio" if kind == "trio" else "asyncio"))
            self._start, self._wrap = portal.start_task_soon, portal.wrap_async_context_manager
            self.client = stack.enter_context(self._wrap(AsyncClient(urls, **options)))

    def start(self, method: str, *arguments: Any, **options: Any) -> Future[Any]:
        return self._start(partial(getattr(self.client, method), *arguments, **options))

    def check(self, name: str, **options: Any) -> Future[Decision]:
        return self.start("check", name, **{"domain": "test", **options})

    def reserve(self, name: str, hits: int = 1, **options: Any) -> AbstractContextManager[Reservation]:
        block: AbstractContextManager[Reservation] = self._wrap(
            self.client.reserve(name, hits, domain="test", **options)
        )
        return block


Connect = Callable[..., EitherClient]
also_in_trio = pytest.mark.parametrize("connect", ["threads", "tasks", "trio"], indirect=True)
