"""What the nodes answer about accounts and their events.

Fields that were added after release 0.4 have defaults and are not compared, so that an object that is written without
them still equals one from a node.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

_SAME_AS_LIMIT = -1


@dataclass(frozen=True, kw_only=True)
class Period:
    """What one client has used of one limit in one period."""

    client: Mapping[str, str] = field(hash=False)
    """The policy's `countBy` keys with their values."""
    name: str
    """The name of the limit."""
    unit: str | None
    """What its numbers count. None for hits."""
    start: datetime
    """In UTC. For a `Balance`, when the account was created."""
    end: datetime | None
    """None for a `Balance`."""
    limit: int
    """Without the grants. After a downgrade it stays above `plan_limit`, to cover what the earlier plan included."""
    granted: int
    used: int
    """What is settled, without `drawn`."""
    reserved: int
    """What reservations have that can still be settled."""
    overage: int
    """What is used beyond `limit + granted`."""
    is_final: bool
    """It has ended, its grace is over and nothing of it can be settled, so it can be invoiced."""
    plan_limit: int = field(default=_SAME_AS_LIMIT, compare=False)
    """The limit of the client's plan. With nodes before 0.5 it is `limit`."""
    keys: Mapping[str, str] | None = field(default=None, compare=False)
    """The keys that chose the plan, such as `plan`. None if the account does not know them."""
    is_soft: bool | None = field(default=None, compare=False)
    """The plan only counts, and denies nothing. None for a period from before release 0.5."""
    is_retired: bool = field(default=False, compare=False)
    """The limit was renamed, replaced or deleted, and decides nothing any more."""
    drawn: int | None = field(default=None, compare=False)
    """Only if the limit overflows: what its balance has paid. `used + drawn` was spent in the period."""
    overdrawn: int | None = field(default=None, compare=False)
    """The part of `drawn` that no credit covers. None without `drawn`, or if the period drew before release 0.6."""

    def __post_init__(self) -> None:
        if self.plan_limit == _SAME_AS_LIMIT:
            object.__setattr__(self, "plan_limit", self.limit)

    @property
    def remaining(self) -> int:
        """`limit + granted - used - reserved`. 0 if the client is overdrawn; `overage` says by how much.

        It does not include a balance to which the limit overflows.
        """
        return max(self.limit + self.granted - self.used - self.reserved, 0)


@dataclass(frozen=True, kw_only=True)
class Figures:
    """The numbers of a `Period` at one moment."""

    limit: int
    plan_limit: int
    granted: int
    used: int
    reserved: int
    drawn: int | None = None


@dataclass(frozen=True, kw_only=True)
class Adjustment:
    """An adjustment that has taken effect. It has `grant` or `used`. With `refund`, `used` is what that left."""

    id: str
    name: str
    """The name of the limit."""
    grant: int | None
    used: int | None
    refund: int | None = field(default=None, compare=False)
    time: datetime
    by: str
    """The name of its sender's token or certificate."""
    note: str | None = field(default=None, compare=False)
    before: Figures | None = field(default=None, compare=False)
    """Its period just before it. None for an adjustment from before release 0.5."""


@dataclass(frozen=True, kw_only=True)
class Account:
    """The current state of one client. Both fields are empty if it was never charged or adjusted."""

    periods: Mapping[str, Period] = field(hash=False)
    """The open period of each `CalendarWindow` and `Balance` limit, by the name of the limit. A retired period is
    included only if no current limit has its name."""
    adjustments: tuple[Adjustment, ...]
    """At most 100, the newest first."""


@dataclass(frozen=True, kw_only=True)
class Adjusted:
    """The result of `adjust`."""

    period: Period | None
    """The open period, or that of `time`, as it is now. None only for a repetition whose account was deleted since."""
    is_repeated: bool
    """The id had already counted. That may have been in this call, if an answer was lost."""
    before: Figures | None = field(default=None, compare=False)
    """The period just before the id counted. None for an adjustment from before release 0.5."""


@dataclass(frozen=True, kw_only=True)
class Event:
    """A client has reached a threshold of its account."""

    id: str
    """The same each time the event is read, so it identifies one that was already handled."""
    time: datetime
    policy: str
    """Namespace and name of the policy."""
    threshold: int
    """A percentage."""
    period: Period
    """Its state at that time."""
    is_denied: bool = field(default=False, compare=False)
    """A denial caused it, so the client is cut off. The threshold is then 100, even if less is used."""
    is_cut_off: bool | None = field(default=None, compare=False)
    """The limit, together with its credit, now denies the client. None for an event from before release 0.6."""


@dataclass(frozen=True, kw_only=True)
class EventBatch:
    """The events that one request has read."""

    events: tuple[Event, ...]
    """The oldest first. Empty if only the cursor has changed."""
    cursor: str
    """Save it when you have handled the events, and give it as `after` when your program restarts."""
