"""The connections of a transport that are open, and which of them to use next. It does no I/O.

Each connection is a client of httpx. A shared pool of httpx looks at all of its connections for each of its connections
and requests, whenever a request begins or ends. With some hundred calls, that takes longer than their timeout.
"""

import random
import ssl
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from ._nodes import Node
from .errors import ClientClosed

IDLE_MAX = 100
"""Connections that stay open for later calls."""
IDLE_SECONDS_MAX = 5.0
"""After this time httpx does not use a connection again."""
AGE_SECONDS_MAX = 60.0
"""An older connection is closed after its request, so that a load balancer can spread the clients over new nodes."""


class Terms(NamedTuple):
    """What a connection is for."""

    node: Node
    """httpx would connect again for every change of the node."""
    tls: ssl.SSLContext
    """httpx connects again by itself, and would still trust the CAs of that time."""
    retire_at: float


class Connections[C]:
    """Lends each connection to one request at a time. Its owner closes those that it returns. Threads may share it."""

    def __init__(self, create: Callable[[ssl.SSLContext], C]) -> None:
        self._create = create
        # The garbage collector or a signal may end a `with` block in a thread that is in here.
        self._mutex = threading.RLock()
        self._all: dict[C, Terms] = {}
        self._idle: dict[C, float] = {}
        """With the time since which they are idle, the oldest first."""
        self._keeps_idle = True
        self._is_closed = False

    def take(self, node: Node, tls: ssl.SSLContext) -> C:
        """Returns the node's connection that was used last, so that those that a crowd has left behind grow old."""
        with self._mutex:
            if self._is_closed:
                raise ClientClosed("the client was closed during this call; close it when its calls have ended")
            for connection in reversed(list(self._idle)):
                terms = self._all.get(connection)
                if terms and terms.node == node and terms.tls is tls and self._idle.pop(connection, None) is not None:
                    return connection
            connection = self._create(tls)
            # Connections that were opened together are not replaced together.
            self._all[connection] = Terms(node, tls, time.monotonic() + AGE_SECONDS_MAX * random.uniform(0.8, 1.2))
            return connection

    def give_back(self, connection: C, is_intact: bool) -> list[C]:
        """Ends the use of a connection. Returns those to close."""
        now = time.monotonic()
        with self._mutex:
            surplus = []
            while self._idle:
                oldest, since = next(iter(self._idle.items()))
                if len(self._idle) < IDLE_MAX and now - since <= IDLE_SECONDS_MAX:
                    break
                self._idle.pop(oldest, None)
                surplus.append(oldest)
            if is_intact and self._keeps_idle and now < self._all[connection].retire_at:
                self._idle[connection] = now
            else:
                surplus.append(connection)
            return self._forget(surplus)

    def drain(self) -> list[C]:
        """Keeps no connection after its request from now on. Returns those to close."""
        with self._mutex:
            self._keeps_idle = False
            idle = list(self._idle)
            self._idle.clear()
            return self._forget(idle)

    def close(self) -> list[C]:
        """Lends no connection from now on. Returns all of them, to close."""
        with self._mutex:
            self._is_closed = True
            return [*self.drain(), *self._all]

    def _forget(self, connections: list[C]) -> list[C]:
        for connection in connections:
            self._all.pop(connection, None)
        return connections
