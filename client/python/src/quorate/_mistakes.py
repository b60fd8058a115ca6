"""Warnings about amounts that were not charged as the caller meant."""

from collections.abc import Collection

from ._decision import Decision
from ._warnings import Warnings


def warn_of_unused_amounts(warnings: Warnings, decision: Decision, hits: int) -> None:
    """For the decision about a request for these hits."""
    warn_of_unused_costs(warnings, decision.unused_costs)
    # One hit is the default, and stands for the request itself.
    if hits > 1:
        warn_of_unused_hits(warnings, decision)


def warn_of_unused_costs(warnings: Warnings, units: Collection[str]) -> None:
    """For the units that a node has not charged."""
    text = "costs in %s were not charged, because no matching limit has such a unit; check the spelling"
    _warn(warnings, text, units)


def warn_of_unused_hits(warnings: Warnings, decision: Decision) -> None:
    """For hits that the caller expects to be charged."""
    units = {limit.unit or "" for limit in decision.limits}
    if "" not in units:
        _warn(warnings, "hits were not charged, because every matching limit has a unit; give costs in %s", units)


def warn_of_unrecorded_report(warnings: Warnings, decision: Decision) -> None:
    """For a report that no limit has taken. An exemption is meant to record nothing."""
    if not decision.is_recorded and decision.reason != "exempt":
        text = "a report was not recorded (%s), so it is not billed; check its domain, keys and units"
        _warn(warnings, text, [decision.reason or "unknown"])


def warn_of_uncounted_units(warnings: Warnings, units: Collection[str]) -> None:
    """For the reserved units that a settlement does not name."""
    text = "reserved costs in %s were not counted, so they stay charged; count each unit, even if it is 0"
    _warn(warnings, text, units)


def warn_of_unmatched_domain(warnings: Warnings, domain: str) -> None:
    """For a check or a reservation that no policy matches."""
    warnings.warn_once(
        "no policy matches a request in the domain %r, so nothing limits it; "
        "check its domain and keys with `ratelimiter explain`",
        domain,
    )


def warn_of_refunded_turn(warnings: Warnings, decision: Decision) -> None:
    """For a reservation that was used like a check. One that only takes slots has nothing to count."""
    limits_on_slots = decision.headers.get("ratelimit-policy", "").count('qu="concurrent-requests"')
    if sum(limit.unit is None for limit in decision.limits) > limits_on_slots:
        warnings.warn_once(
            "a reservation counted nothing, so its hits were refunded and limit no rate; "
            "to wait for a turn, use `check(wait=...)`, or else call `used`, even with 0"
        )


def _warn(warnings: Warnings, text: str, units: Collection[str]) -> None:
    if units:
        warnings.warn(text, ", ".join(sorted(map(repr, units))))
