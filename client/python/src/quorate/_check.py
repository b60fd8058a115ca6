"""Checks and reports: from what the caller counts to a decision."""

import uuid
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from numbers import Real
from typing import Any, Literal

from ._counts import check_unit, check_used, whole
from ._encoding import duration
from ._mistakes import warn_of_unrecorded_report, warn_of_unused_amounts
from ._nodes import Nodes
from ._slow_checks import SlowChecks
from ._steps import Request, Steps, call, insist, turn
from ._times import rfc_3339
from ._waiting import Wait
from ._warnings import Warnings
from .answers import Decision, read_decision, read_report
from .errors import Overloaded, Unavailable

Descriptors = str | Mapping[str, str] | Sequence[Mapping[str, str]]
"""What a request is counted by: a client id, or keys with values, or several of these."""
OnUnavailable = Literal["deny", "allow", "raise"]
"""What a request gets if no node decides."""

WAIT_MAX = 30 * 86400.0
"""Longer waits, such as `math.inf`, count as this. The timers of some systems take little more."""
REPEAT_MAX = 50.0
"""Seconds for which a report, or a check with an id, is repeated at most. Nodes may forget its id after a minute."""


def decide_alone(error: Unavailable, choice: OnUnavailable, hits: int) -> Decision:
    """Returns the decision that the caller has chosen for the case that no node decides, or raises the error."""
    if check_choice(choice) == "raise":
        raise error
    admitted = choice == "allow" and not isinstance(error, Overloaded)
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


def check_wait(wait: float) -> float:
    """Returns how long to wait for quota, or raises."""
    if not check_seconds("wait", wait) >= 0:
        raise ValueError(f"wait: {wait} is outside the range; use 0 or more seconds")
    return min(wait, WAIT_MAX)


def new_id() -> str:
    """Returns an id that no other request has."""
    return uuid.uuid4().hex


def entries_of(descriptors: Descriptors) -> list[list[dict[str, str]]]:
    """Returns descriptors as the nodes read them."""
    if isinstance(descriptors, str):
        descriptors = {"client_id": descriptors}
    if isinstance(descriptors, Mapping):
        descriptors = [descriptors]
    if not isinstance(descriptors, Iterable):
        raise TypeError(f"descriptors: {descriptors!r} is not a client's id; use a string, such as str(user_id)")
    return [[{"key": key, "value": value} for key, value in each.items()] for each in descriptors]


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
    body: dict[str, Any] = {"domain": domain, "descriptors": entries_of(descriptors), "hits": whole(hits)}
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
    nodes: Nodes, warnings: Warnings, slow: SlowChecks, body: dict[str, Any], choice: OnUnavailable, timeout: float
) -> Steps[Decision]:
    """Counts a request. Without an id it is sent again only if it surely changed nothing."""
    check_choice(choice)
    hits = body["hits"]
    only_reads = hits == 0 and not any(body.get("costs", {}).values())
    is_repeatable = "id" in body or only_reads
    request = Request("POST", "/v1/check", body, is_repeatable, is_check=True, fails_open=choice == "allow")
    try:
        left = yield from turn("check", timeout)
        # The client may have learned this while the check was waiting for its turn.
        if body in slow:
            left = yield from turn("slow", left)
            request = replace(request, is_slow=slow.lacks_quorum())
        reply = yield from call(nodes, request, min(left, REPEAT_MAX) if request.has_short_lived_id else left)
        decision, _ = read_decision(reply, hits)
    except Unavailable as error:
        if error.may_have_happened:
            slow.add(body)
        return decide_alone(error, choice, hits)
    slow.discard(body)
    if decision.is_unavailable:
        slow.note_failed_open()
    warn_of_unused_amounts(warnings, decision, hits)
    return decision


def waiting_check(
    nodes: Nodes, warnings: Warnings, body: dict[str, Any], choice: OnUnavailable, timeout: float, wait: float
) -> Steps[Decision]:
    """Counts a request when it is its turn. It gets an id, so that it can go on at another node."""
    fails_open = check_choice(choice) == "allow"
    request = Request("POST", "/v1/check", {"id": new_id(), **body}, is_check=True, fails_open=fails_open)
    try:
        reply = yield from Wait(nodes, request, timeout).run(check_wait(wait))
        decision, _ = read_decision(reply, body["hits"])
    except Unavailable as error:
        return decide_alone(error, choice, body["hits"])
    warn_of_unused_amounts(warnings, decision, body["hits"])
    return decision


def report(
    nodes: Nodes, warnings: Warnings, body: dict[str, Any], time: datetime | None, timeout: float
) -> Steps[Decision]:
    """Charges what was spent, once. Raises `Unavailable`, because admitting it without a decision would lose it."""
    if time is not None:
        body = {**body, "time": rfc_3339("time", time)}
    request = Request("POST", "/v1/report", {"id": new_id(), **body})
    reply = yield from insist(nodes, request, min(timeout, REPEAT_MAX), "ask")
    decision = read_report(reply, body["hits"])
    warn_of_unused_amounts(warnings, decision, body["hits"])
    warn_of_unrecorded_report(warnings, decision)
    return decision
