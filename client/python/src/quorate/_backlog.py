"""Settlements and refunds that no node has confirmed, and that are repeated so that no estimate stays charged.

Threads repeat them, also for an `AsyncClient`, because its event loop may last for only one request.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

from ._http import Options
from ._process import start_thread
from ._steps import RETRY_PAUSE, Steps
from ._transport import SyncTransport
from ._warnings import Warnings
from .errors import RequestRejected, Unavailable

JOBS_MAX = 10_000
"""Jobs that wait for a thread. Further ones are given up."""
THREADS_MAX = 4
SETTLE_GRACE = 60.0
"""Seconds after its end for which a reservation can still be settled."""


class Job(NamedTuple):
    """What remains to do for one reservation."""

    steps: Callable[[], Steps[None]]
    """They raise `Unavailable` if they need to be repeated."""
    give_up_at: float


class Backlog:
    """The jobs of one client in one process. Threads may share it. Its own threads end when no job is left."""

    def __init__(self, options: Options, warnings: Warnings) -> None:
        self._options = options
        self._warnings = warnings
        # The garbage collector or a signal may end a `with` block in a thread that is in here.
        self._mutex = threading.RLock()
        self._jobs: deque[Job] = deque()
        self._threads = 0
        self._is_closed = False

    @property
    def is_busy(self) -> bool:
        """Whether a job is waiting or running."""
        return self._threads > 0

    def add(self, steps: Callable[[], Steps[None]], ttl: float) -> None:
        """Repeats the steps for as long as a reservation with this TTL can be settled."""
        with self._mutex:
            if len(self._jobs) >= JOBS_MAX:
                self._give_up(f"{JOBS_MAX} others are waiting for the nodes")
                return
            self._jobs.append(Job(steps, time.monotonic() + ttl + SETTLE_GRACE))
            if self._threads < THREADS_MAX:
                try:
                    start_thread("quorate-backlog", self._work)
                    self._threads += 1
                except RuntimeError as error:
                    if not self._threads:
                        self._jobs.clear()
                        self._give_up(error)

    def close(self) -> None:
        """Gives up all jobs."""
        self._is_closed = True
        if self.is_busy:
            self._give_up("the client was closed before a node answered")

    def _work(self) -> None:
        with closing(SyncTransport(self._options, combine=False)) as transport:
            while job := self._next():
                self._try(job, transport)

    def _try(self, job: Job, transport: SyncTransport) -> None:
        try:
            transport.run(job.steps())
        except RequestRejected as error:
            self._give_up(error)
        except Unavailable as error:
            if time.monotonic() >= job.give_up_at:
                self._give_up(error)
                return
            self._jobs.append(job)
            time.sleep(RETRY_PAUSE)

    def _next(self) -> Job | None:
        """Returns None if the thread must end."""
        with self._mutex:
            if self._jobs and not self._is_closed:
                return self._jobs.popleft()
            self._threads -= 1
            return None

    def _give_up(self, reason: object) -> None:
        self._warnings.warn("a reservation was not settled or refunded, so its estimate may stay charged: %s", reason)
