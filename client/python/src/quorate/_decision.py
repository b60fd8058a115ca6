"""The decision about a request. It imports nothing of this package, so both `errors` and `answers` can use it."""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime


@dataclass(frozen=True)
class Limit:
    """The state of one limit after a request."""

    policy: str
    """Namespace and name of the policy."""
    name: str
    limit: int
    """Hits in each window, or costs if it has a `unit`. The capacity of a token bucket. It includes grants."""
    remaining: int
    reset_seconds: int
    """Seconds until the whole limit is available again, rounded up."""
    reset_at: datetime | None = None
    """When the window of a calendar limit ends, in UTC. None for other limits."""
    # Not compared, so that a `Limit` that is written without it still equals the state of a calendar limit.
    used: int | None = field(default=None, compare=False)
    """What is used or reserved, also beyond the limit. Only a `CalendarWindow` and a `Balance` have it."""
    unit: str | None = None
    """What its numbers count. None for hits."""
    is_soft: bool = False
    """It only counts, and denies nothing."""
    is_skipped: bool = False
    """The request's negative hits or own limit had no effect here, because only `adjust` corrects an account."""
    overflow_to: str | None = field(default=None, compare=False)
    """The name of the balance in its policy that pays when nothing is left. A request can take what both have left."""
    blocked_seconds: int | None = field(default=None, compare=False)
    """How long its `blockFor` still blocks the client, rounded up."""


def quotas(limits: Sequence[Limit]) -> Iterator[Limit]:
    """Yields the limits as a request experiences them: one that overflows includes its balance, which is left out."""
    # Each descriptor has its own states, so the nth state of a limit belongs to the nth of its balance.
    balances: dict[tuple[str, str], deque[Limit]] = {
        (limit.policy, limit.overflow_to): deque() for limit in limits if limit.overflow_to
    }
    others: list[Limit] = []
    for limit in limits:
        balances.get((limit.policy, limit.name), others).append(limit)
    for limit in others:
        if limit.overflow_to and (states := balances[limit.policy, limit.overflow_to]):
            balance = states.popleft()
            credit = balance.remaining
            yield replace(
                limit, limit=limit.limit + credit, remaining=limit.remaining + credit, is_soft=balance.is_soft
            )
        else:
            yield limit


@dataclass(frozen=True)
class Decision:
    """Whether a request is admitted. It is true in a condition if so: `if client.check("alice"): ...`."""

    admitted: bool
    limits: tuple[Limit, ...] = ()
    """All limits that apply. Empty if no policy matches, or if the client is exempt."""
    granted: int = 0
    """The hits that were charged. Fewer than requested only with `partial`."""
    retry_after: int | None = None
    """Seconds until the same request would be admitted. None if it never would, or was not denied."""
    is_unavailable: bool = False
    """No node decided, so `admitted` follows the policies' `onUnavailable` or the client's `on_unavailable`."""
    error: str = ""
    """Why this client got no decision."""
    headers: Mapping[str, str] = field(default_factory=dict)
    """`RateLimit-Policy`, `RateLimit` and `Retry-After`, in lower case, to pass on to your own clients."""
    denied_by: str | None = None
    """The limit that denies the request for the longest time, as `namespace/policy/limit`."""
    unused_costs: tuple[str, ...] = ()
    """The units of the request that no matching limit has, such as misspelled ones. Their costs were not charged."""
    # These are not compared, so that a `Decision` that is written without them still equals one that has them.
    error_code: str | None = field(default=None, compare=False)
    """The `code` of the `Unavailable` that `error` describes."""
    is_recorded: bool = field(default=False, compare=False)
    """Only for a report: a limit took it. Nodes before 0.5 do not say, which counts as true."""
    reason: str | None = field(default=None, compare=False)
    """Why a report was not recorded: `no_policy`, `exempt` or `no_limit`. Newer nodes may send other reasons."""
    is_repeated: bool = field(default=False, compare=False)
    """Only for a report: its id had already counted. That may have been in this call, if an answer was lost."""
    is_late: bool = field(default=False, compare=False)
    """Only for a report: the period of its `time` was final, so the open one was charged. False in a repetition."""
    retry_after_ms: int | None = field(default=None, compare=False)
    """As `retry_after` in milliseconds, while that is rounded up to a second like its header."""
    blocked_seconds: int | None = field(default=None, compare=False)
    """How long the client stays blocked by limits with `blockFor`. None if it is not blocked."""
    is_unmatched: bool = field(default=False, compare=False)
    """No policy matches, so nothing limits the request. Nodes before 0.6 do not say."""

    def __bool__(self) -> bool:
        return self.admitted

    @property
    def remaining(self) -> int | None:
        """The fewest hits left under any limit that is not soft and has no unit. None if no such limit applies.

        A limit that overflows and its balance count as their sum.
        """
        return self.remaining_in(None)

    def remaining_in(self, unit: str | None) -> int | None:
        """As `remaining`, for the limits with this unit."""
        left = (quota.remaining for quota in quotas(self.limits) if quota.unit == unit and not quota.is_soft)
        return min(left, default=None)
