"""Checks and reports: from what the caller counts to a decision."""

from __future__ import annotations

import logging
import time
import uuid
from collections.abc import Iterable, Mapping, Sequence
from numbers import Real
from typing import Any, Literal

from ._counts import check_unit, check_used, whole
from ._nodes import Nodes
from ._steps import Request, Steps, call, duration, insist, turn
from .answers import Decision, read_decision, read_report
from .errors import Unavailable

Descriptors = str | Mapping[str, str] | Sequence[Mapping[str, str]]
"""What a request is counted by: a client id, or keys with values, or several of these."""
OnUnavailable = Literal["deny", "allow", "raise"]
"""What a request gets if no node decides."""

log = logging.getLogger("quorate")
REPORT_EVERY = 60.0
"""Seconds between two warnings about requests without a decision."""
REPEAT_MAX = 50.0
"""Seconds for which a report is repeated at most. Without an account, nodes forget its id after a minute."""


class Undecided:
    """Decides requests for which no node could. Threads may share it."""

    def __init__(self, default: OnUnavailable) -> None:
        self._default = check_choice(default)
        self._reported_at = float("-inf")

    def decide(self, error: Unavailable, choice: OnUnavailable | None, hits: int) -> Decision:
        """Returns the decision that the caller has chosen for this case, or raises the error."""
        choice = self._default if choice is None else check_choice(choice)
        if choice == "raise":
            raise error
        if time.monotonic() - self._reported_at >= REPORT_EVERY:
            self._reported_at = time.monotonic()
            log.warning("requests are %s without a decision: %s", "admitted" if choice == "allow" else "denied", error)
        admitted = choice == "allow"
        granted = hits if admitted else 0
        return Decision(admitted, granted=granted, is_unavailable=True, error=str(error), error_code=error.code)


def check_choice(choice: OnUnavailable) -> OnUnavailable:
    """Returns the choice, or raises `ValueError`. A misspelled one would otherwise show only in an outage."""
    if choice not in ("deny", "allow", "raise"):
        raise ValueError(f"on_unavailable: {choice!r} is not a choice; use deny, allow or raise")
    return choice


def check_seconds(name: str, value: float) -> float:
    """Returns the value of an argument, or raises `TypeError` if it is not a number, but a text such as `30s`."""
    if not isinstance(value, Real):
        raise TypeError(f"{name}: {value!r} is not a number; use seconds, such as 30")
    return value


def new_id() -> str:
    """Returns an id that no other request has."""
    return uuid.uuid4().hex


def check_body(
    descriptors: Descriptors,
    hits: int,
    domain: str,
    partial: bool,
    id: str | None,
    limit: tuple[int, float] | None,
    costs: Mapping[str, int] | None,
) -> dict[str, Any]:
    """Returns the body that checks, reservations and reports share."""
    if isinstance(descriptors, str):
        descriptors = {"client_id": descriptors}
    if isinstance(descriptors, Mapping):
        descriptors = [descriptors]
    if not isinstance(descriptors, Iterable):
        raise TypeError(f"descriptors: {descriptors!r} is not a client's id; use a string, such as str(user_id)")
    entries = [[{"key": key, "value": value} for key, value in each.items()] for each in descriptors]
    body: dict[str, Any] = {"domain": domain, "descriptors": entries, "hits": whole(hits)}
    if costs is not None and not isinstance(costs, Mapping):
        raise TypeError(f"costs: {costs!r} is not a mapping; give a cost for each unit, such as {{'tokens': 4000}}")
    if costs:
        body["costs"] = {check_unit(unit): check_used(cost, unit) for unit, cost in costs.items()}
    if partial:
        body["partial"] = True
    if id is not None:
        body["id"] = id
    if limit is not None:
        body["limit"] = {"hits": whole(limit[0]), "window": duration(check_seconds("limit", limit[1]))}
    return body


def check(
    nodes: Nodes, undecided: Undecided, body: dict[str, Any], choice: OnUnavailable | None, timeout: float
) -> Steps[Decision]:
    """Counts a request. Without an id it is sent again only if it surely did not arrive."""
    if choice is not None:
        check_choice(choice)
    hits = body["hits"]
    only_reads = hits == 0 and not any(body.get("costs", {}).values())
    request = Request("POST", "/v1/check", body, is_repeatable="id" in body or only_reads, is_check=True)
    try:
        left = yield from turn("ask", timeout)
        reply = yield from call(nodes, request, left)
        return read_decision(reply, hits)[0]
    except Unavailable as error:
        return undecided.decide(error, choice, hits)


def report(nodes: Nodes, body: dict[str, Any], timeout: float) -> Steps[Decision]:
    """Charges what was spent, once. Raises `Unavailable`, because admitting it without a decision would lose it."""
    request = Request("POST", "/v1/report", {"id": new_id(), **body})
    reply = yield from insist(nodes, request, min(timeout, REPEAT_MAX), "ask")
    return read_report(reply, body["hits"])
