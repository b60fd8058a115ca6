"""Learns which checks fail closed, so that they can wait in a queue of their own.

A node without a quorum keeps such a check waiting for 3 s, and answers one whose policies fail open immediately. The
client does not know the policies, so it goes by the latest check with the same domain and keys.
"""

import math
import time
from collections.abc import Mapping
from typing import Any

KINDS_MAX = 1000
"""With more kinds of checks, the client forgets them all and learns again."""
FAILED_OPEN_SECONDS = 3.0
"""How long a policy that has failed open shows that the nodes lack a quorum."""


class SlowChecks:
    """The kinds of checks whose latest request got no answer. Threads may share it."""

    def __init__(self) -> None:
        self._kinds: set[int] = set()
        self._failed_open_at = -math.inf

    def __contains__(self, body: Mapping[str, Any]) -> bool:
        return bool(self._kinds) and _kind(body) in self._kinds

    def lacks_quorum(self) -> bool:
        """Whether a policy has just failed open. Otherwise a slow kind may only have lost one answer."""
        return time.monotonic() - self._failed_open_at < FAILED_OPEN_SECONDS

    def note_failed_open(self) -> None:
        """Notes that a policy has admitted a check without a decision."""
        self._failed_open_at = time.monotonic()

    def add(self, body: Mapping[str, Any]) -> None:
        """Notes that a check was sent, and was neither admitted nor denied."""
        if len(self._kinds) >= KINDS_MAX:
            self._kinds.clear()
        self._kinds.add(_kind(body))

    def discard(self, body: Mapping[str, Any]) -> None:
        """Notes that a node has admitted or denied a check."""
        if self._kinds:
            self._kinds.discard(_kind(body))


def _kind(body: Mapping[str, Any]) -> int:
    """A hash, because the domain and keys may be long."""
    return hash(repr((body["domain"], [[entry["key"] for entry in entries] for entries in body["descriptors"]])))
