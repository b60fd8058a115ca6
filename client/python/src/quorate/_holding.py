"""What locks and reservations have in common: they begin, are kept while a block runs, and end."""

import os
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from ._check import check_seconds
from ._nodes import Nodes
from ._steps import Reply, Steps, now
from .answers import Decision, read_seconds

TTL_MIN = 1.0
"""The fewest seconds for which nodes grant a lock or a reservation."""


class Holding(ABC):
    """Something that a node keeps for this client until its time ends. It belongs to the process that created it."""

    def __init__(self, nodes: Nodes, timeout: float, ttl: float) -> None:
        if not TTL_MIN <= check_seconds("ttl", ttl) <= 86400:
            raise ValueError(f"ttl: {ttl} is outside the range; use 1 to 86400 seconds")
        self._nodes = nodes
        self._timeout = timeout
        self._ttl = ttl
        self._until = 0.0
        self._is_over = False
        self._was_sent = False
        """Whether a node may know of it."""
        self._process = os.getpid()

    @property
    def remaining(self) -> float:
        """Seconds until it ends unless it is renewed; 0 if it has ended.

        They count from the moment at which the request was sent, on a clock that continues while the machine is
        suspended. So it does not end before.
        """
        return max(self._until - now(), 0.0)

    @property
    def _is_inherited(self) -> bool:
        """Whether this is the copy in a child of a fork, which must leave the original alone."""
        return self._process != os.getpid()

    def _extend(self, reply: Reply, body: Mapping[str, Any]) -> None:
        """Notes the new end. The answer to a renewal may arrive after the block has ended."""
        if not self._is_over:
            self._until = reply.send.at + read_seconds(reply, body)

    @abstractmethod
    def _begin(self) -> Steps[Decision | None]:
        """Acquires it, or raises. Can be repeated after an interruption."""

    @abstractmethod
    def _keep(self) -> Steps[None]:
        """Renews it until it is lost. Whoever takes these steps stops when the block ends."""

    @abstractmethod
    def _end(self) -> Steps[None]:
        """Gives it back, the first time. Logs a failure, because the work in the block is done."""

    @abstractmethod
    def _abandon(self) -> Steps[None]:
        """Gives back what an interrupted `_begin` may have acquired."""
