"""What the nodes answer, and the parsing of it."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from ._decision import Decision as Decision
from ._decision import Limit as Limit
from ._steps import Reply
from .errors import RequestRejected, Unavailable

FORWARDED_HEADERS = ("ratelimit-policy", "ratelimit", "retry-after")
"""What a service passes on to its own clients."""


@dataclass(frozen=True)
class Settled:
    """What a reservation cost in the end, in hits or in one unit."""

    charged: int
    refunded: int
    overdrawn: int
    """What was charged beyond the limits, because more was used than reserved."""


def read(reply: Reply, *statuses: int) -> dict[str, Any]:
    """Returns the body of an answer with one of these statuses.

    Raises `RequestRejected` for other statuses, and `Unavailable` if the answer is not from a node.
    """
    try:
        body = json.loads(reply.body)
    except ValueError, RecursionError:
        body = None
    if reply.status not in statuses:
        error = body.get("error") if isinstance(body, dict) else None
        raise RequestRejected(reply.status, str(error or f"{reply.send.url} gave no reason"), code=reply.error_code())
    if not isinstance(body, dict):
        raise not_from_a_node(reply)
    return body


def not_from_a_node(reply: Reply) -> Unavailable:
    """The error for an answer that does not have the form of the API."""
    return Unavailable(f"{reply.send.url} answered with status {reply.status}, but not as a node does; check the URL")


def read_decision(reply: Reply, hits: int) -> tuple[Decision, dict[str, Any]]:
    """Returns the decision about a request for these hits, and the whole body."""
    body = read(reply, 200, 429)
    try:
        admitted = body["admitted"] is True
        limits = tuple(
            Limit(
                policy=str(limit["policy"]),
                name=str(limit["name"]),
                limit=int(limit["limit"]),
                remaining=int(limit["remaining"]),
                reset_seconds=int(limit["resetSeconds"]),
                reset_at=None if limit.get("resetAt") is None else read_date(limit["resetAt"]),
                used=None if limit.get("used") is None else int(limit["used"]),
                unit=limit.get("unit"),
                is_soft=limit.get("soft") is True,
                is_skipped=limit.get("skipped") is True,
                overflow_to=limit.get("overflowTo"),
                blocked_seconds=None if limit.get("blockedSeconds") is None else int(limit["blockedSeconds"]),
            )
            for limit in body["limits"]
        )
        after = reply.headers.get("retry-after")
        denied_by = body.get("deniedBy")
        decision = Decision(
            admitted=admitted,
            limits=limits,
            granted=int(body.get("granted", hits if admitted else 0)),
            retry_after=None if after is None else int(after),
            is_unavailable=body.get("unavailable") is True,
            headers={name: reply.headers[name] for name in FORWARDED_HEADERS if name in reply.headers},
            denied_by=None if denied_by is None else f"{denied_by['policy']}/{denied_by['name']}",
            unused_costs=tuple(body.get("unusedCosts", ())),
            retry_after_ms=None if after is None else int(body.get("retryAfterMs", int(after) * 1000)),
            blocked_seconds=max((limit.blocked_seconds for limit in limits if limit.blocked_seconds), default=None),
            is_unmatched=body.get("unmatched") is True,
        )
    except KeyError, TypeError, ValueError:
        raise not_from_a_node(reply) from None
    return decision, body


def read_report(reply: Reply, hits: int) -> Decision:
    """Returns the decision about a report of these hits."""
    # No node denies a report, so a 429 is from a proxy.
    body = read(reply, 200)
    return replace(
        read_decision(reply, hits)[0],
        is_recorded=body.get("recorded") is not False,
        reason=body.get("reason"),
        is_repeated=body.get("repeated") is True,
        is_late=body.get("late") is True,
    )


def read_settled(body: Mapping[str, Any]) -> Settled:
    """Returns what became of the hits or of one cost."""
    return Settled(int(body["charged"]), int(body["refunded"]), int(body["overdrawn"]))


def read_date(text: object) -> datetime:
    """Reads RFC 3339."""
    return datetime.fromisoformat(str(text))


def read_seconds(reply: Reply, body: Mapping[str, Any]) -> float:
    """Returns for how long a lock or reservation lasts, from the moment at which the request was sent."""
    try:
        return float(body["expiresInSeconds"])
    except KeyError, TypeError, ValueError:
        raise not_from_a_node(reply) from None
