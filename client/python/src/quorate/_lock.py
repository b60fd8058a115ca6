"""Locks with fencing tokens, and semaphores."""

import math
import os
import socket
import threading
import time
from typing import Any
from urllib.parse import quote, urlencode

from ._check import check_seconds, new_id
from ._counts import whole
from ._encoding import duration
from ._holding import Holding
from ._nodes import ATTEMPTS_MIN, Nodes
from ._process import SharedTime
from ._steps import (
    RETRY_PAUSE,
    Attempts,
    Failure,
    Pause,
    Reply,
    Request,
    Steps,
    attempt,
    call,
    insist,
    line_up,
    now,
    turn,
)
from ._warnings import WARN_EVERY, log
from .answers import not_from_a_node, read
from .errors import LockLost, NotAcquired, QuorateError, RequestRejected, Unavailable

WAIT_ONCE = 10.0
"""Seconds that one request waits in the queue. The next one keeps the place."""


class Lock(Holding):
    """A lock that is held while a `with` block of either client runs."""

    def __init__(
        self,
        nodes: Nodes,
        timeout: float,
        name: str,
        ttl: float,
        wait: float | None,
        permits: int,
        owner: str | None,
        domain: str,
        lock_delay: float,
    ) -> None:
        super().__init__(nodes, timeout, ttl)
        self.name = name
        id = new_id()
        self.owner = owner or f"{socket.gethostname()[:200]}:{os.getpid()}:{id[:8]}"
        """Who holds the lock, as others see it."""
        self._wait = math.inf if wait is None else check_seconds("wait", wait)
        self._domain = domain
        # httpx would resolve these two as a relative path.
        segment = "%2E" * len(name) if name in (".", "..") else quote(name, safe="")
        self._path = f"/v1/locks/{segment}"
        # The id distinguishes the locks of one owner, so several threads may use the same name.
        self._body: dict[str, Any] = {"owner": self.owner, "id": id, "domain": domain, "ttl": duration(ttl)}
        self._body.update(permits=whole(permits), lockDelay=duration(check_seconds("lock_delay", lock_delay)))
        self._token: int | None = None
        self._is_lost = False
        self._for_children: SharedTime | None = None
        """While it is held: its end, for children of a fork. They would otherwise miss renewals and the release."""
        self._mutex = threading.RLock()
        """Keeps a late renewal from telling the children after the release has."""

    @property
    def token(self) -> int:
        """The fencing token: higher than that of every holder before. Let your storage refuse lower ones."""
        if self._token is None:
            raise RuntimeError(f"lock {self.name} is not acquired; use it in a `with` block")
        return self._token

    @property
    def remaining(self) -> float:
        """Seconds for which the lock is certainly held, also in a child of a fork; 0 if it has ended."""
        if self._is_inherited and self._for_children is not None:
            return max(self._for_children.get() - now(), 0.0)
        return super().remaining

    @property
    def lost(self) -> bool:
        """Whether the lock has ended, so that somebody else may hold it. Needs no request."""
        # A loss is final: the answer to a renewal may arrive after the caller has stopped its work.
        if self.remaining <= 0:
            self._is_lost = True
        return self._is_lost

    def raise_if_lost(self) -> None:
        """Raises `LockLost` if the lock has ended. Call it before each step of the work that the lock protects."""
        if self.lost:
            raise LockLost(self.name)

    def _begin(self) -> Steps[None]:
        give_up = time.monotonic() + self._wait
        yield from line_up(f"lock {self._domain} {self._path}", self._wait)
        failures, is_granted, reported_at = 0, False, -math.inf
        attempts = Attempts()
        while True:
            outcome, wait = yield from self._ask(give_up, is_granted)
            if isinstance(outcome, Failure):
                failures += 1
                attempts.add(outcome.may_have_arrived, outcome.code)
                if failures >= len(self._nodes.in_order()):
                    if time.monotonic() >= give_up:
                        raise Unavailable(f"lock {self.name} was not acquired: {outcome.reason}", code=attempts.code)
                    if time.monotonic() - reported_at >= WARN_EVERY:
                        reported_at = time.monotonic()
                        log.warning(
                            "lock %s is not acquired yet, because no node answers: %s; check the URLs and the nodes",
                            self.name,
                            outcome.reason,
                        )
                    yield Pause(RETRY_PAUSE)
                continue
            failures = 0
            is_granted = self._read_acquired(outcome)
            # After a wait the lock lasts only a few seconds. The same request again extends it.
            if is_granted and self.remaining > (self._ttl / 2 if wait else 0):
                self._for_children = SharedTime(self._until)
                return
            if not is_granted and time.monotonic() >= give_up:
                owner = read(outcome, 409).get("owner")
                raise NotAcquired(self.name, None if owner is None else str(owner))

    def _ask(self, give_up: float, is_granted: bool) -> Steps[tuple[Reply | Failure, float]]:
        """Asks one node. Returns the outcome, and how long the node was allowed to wait."""
        timeout, wait = self._timeout, 0.0
        # A lock that was granted would end while its confirmation waits for a turn.
        if not is_granted:
            try:
                timeout = yield from turn("ask", timeout)
            except Unavailable as error:
                if time.monotonic() >= give_up:
                    raise Unavailable(f"lock {self.name} was not acquired: {error}") from None
                return Failure(str(error), may_have_arrived=False), wait
            wait = max(min(give_up - time.monotonic(), WAIT_ONCE), 0.0)
        request = Request("POST", self._path, {**self._body, "wait": duration(wait)})
        node, share = self._nodes.in_order()[0], timeout / ATTEMPTS_MIN
        self._was_sent = True
        return (yield from attempt(self._nodes, node, request, share, wait + share, is_waiting=wait > 0)), wait

    def _read_acquired(self, reply: Reply) -> bool:
        """Notes token and end of the lock if the reply grants it."""
        body = read(reply, 200, 409)
        if reply.status == 409:
            return False
        try:
            self._token = int(body["token"])
        except KeyError, TypeError, ValueError:
            raise not_from_a_node(reply) from None
        self._extend(reply, body)
        return True

    def _keep(self) -> Steps[None]:
        pause = self._ttl / 3
        fields = {"owner": self.owner, "token": self.token, "domain": self._domain, "ttl": duration(self._ttl)}
        request = Request("PUT", self._path, fields)
        while not self.lost:
            yield Pause(pause)
            try:
                left = yield from turn("renew", min(self._timeout, self._ttl / 3))
                reply = yield from call(self._nodes, request, left)
                self._extend(reply, read(reply, 200))
                self._tell_children()
                pause = self._ttl / 3
            except (Unavailable, RequestRejected) as error:
                if self._is_over:
                    return
                if isinstance(error, RequestRejected) and error.status == 409:
                    self._is_lost = True
                    self._tell_children()
                log.warning("lock %s was not renewed and ends in %.1f s: %s", self.name, self.remaining, error)
                pause = min(1.0, self._ttl / 10)

    def _tell_children(self) -> None:
        with self._mutex:
            if self._for_children is not None:
                self._for_children.set(0.0 if self.lost else self._until)

    def _end(self) -> Steps[None]:
        if self._is_over:
            return
        self._is_over = True
        query = urlencode({"owner": self.owner, "token": self.token, "domain": self._domain})
        request = Request("DELETE", f"{self._path}?{query}")
        # For the nodes, a lock that is lost here may last a little longer, and others wait for it.
        timeout = min(self._timeout, max(self.remaining, 1.0))
        # The next holder may begin before the answer arrives.
        self._until, self._is_lost = 0.0, True
        self._tell_children()
        self._for_children = None
        try:
            # 409: it has ended, or an earlier attempt has released it.
            read((yield from insist(self._nodes, request, timeout)), 200, 409)
        except QuorateError as error:
            log.warning("lock %s was not released, and ends by itself: %s", self.name, error)

    def _abandon(self) -> Steps[None]:
        if not self._was_sent:
            return
        # The same owner and id find the lock that the request got.
        request = Request("POST", self._path, {**self._body, "ttl": "1s"})
        try:
            left = yield from turn("end", min(self._timeout, 1.0))
            is_granted = self._read_acquired((yield from call(self._nodes, request, left)))
        except QuorateError:
            return
        if is_granted:
            yield from self._end()
