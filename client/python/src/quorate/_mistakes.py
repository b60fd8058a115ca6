"""Warnings about amounts that were not charged as the caller meant.

Such a mistake repeats with each request, so a process logs each kind at most once a minute.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection

from ._decision import Decision

log = logging.getLogger("quorate")
WARN_EVERY = 60.0
_warned_at: dict[str, float] = {}
"""By the text of the warning, without its units."""


def warn_of_unused_costs(units: Collection[str]) -> None:
    """For the units that a node has not charged."""
    _warn("costs in %s were not charged, because no matching limit has such a unit; check the spelling", units)


def warn_of_unused_hits(decision: Decision) -> None:
    """For hits that the caller expects to be charged."""
    units = {limit.unit or "" for limit in decision.limits}
    if "" not in units:
        _warn("hits were not charged, because every matching limit has a unit; give costs in %s", units)


def warn_of_unrecorded_report(decision: Decision) -> None:
    """For a report that no limit has taken. An exemption is meant to record nothing."""
    if not decision.is_recorded and decision.reason != "exempt":
        text = "a report was not recorded (%s), so it is not billed; check its domain, keys and units"
        _warn(text, [decision.reason or "unknown"])


def warn_of_uncounted_units(units: Collection[str]) -> None:
    """For the reserved units that a settlement does not name."""
    _warn("reserved costs in %s were not counted, so they stay charged; count each unit, even if it is 0", units)


def _warn(text: str, units: Collection[str]) -> None:
    if units and time.monotonic() - _warned_at.get(text, float("-inf")) >= WARN_EVERY:
        _warned_at[text] = time.monotonic()
        log.warning(text, ", ".join(sorted(map(repr, units))))
