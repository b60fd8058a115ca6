"""Requests about accounts and events, and the parsing of their answers. None of them fails open."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from typing import Any
from urllib.parse import quote, urlencode

from ._counts import whole
from ._nodes import Nodes
from ._period_lists import Page
from ._steps import Reply, Request, Steps, call, insist, turn
from ._times import rfc_3339
from .accounts import Account, Adjusted, Adjustment, Event, EventBatch, Figures, Period
from .answers import not_from_a_node, read, read_date
from .errors import MissedEvents, Unavailable

Keys = str | Mapping[str, str]
"""Whose account it is: a client id, or the policy's `countBy` keys with their values."""
Query = dict[str, str]

EVENT_WAIT = 30.0
"""Seconds for which a node waits for an event."""
THRESHOLD_REACHED = "dev.quorate.threshold.reached"


def period_query(
    client: Keys | None,
    name: str | None,
    ended_after: datetime | None,
    ended_by: datetime | None,
    page_size: int,
    complete: bool,
) -> Query:
    """Returns the parameters that all pages of a list have."""
    query = {"limit": str(whole(page_size)), **({} if client is None else _key_query(client))}
    if name is not None:
        query["name"] = name
    if ended_after is not None:
        query["endedAfter"] = rfc_3339("ended_after", ended_after)
    if ended_by is not None:
        query["endedBy"] = rfc_3339("ended_by", ended_by)
    if complete:
        if ended_by is None:
            raise ValueError("complete: a span without an end is never complete; give ended_by")
        query["complete"] = "true"
    return query


class AccountCalls:
    """The steps that both clients take."""

    def __init__(self, nodes: Nodes, timeout: float) -> None:
        self._nodes = nodes
        self._timeout = timeout

    def account(self, policy: str, client: Keys) -> Steps[Account]:
        """Reads the open periods and the adjustments of one client."""
        query = _key_query(client)
        reply = yield from self._insist(Request("GET", f"{_path(policy)}?{urlencode(query)}"))
        with _body(reply) as body:
            # The first page has all periods of this client. Retired ones with further keys belong to others.
            periods = [period for period in map(_period, body["periods"]) if len(period.client) <= len(query)]
            if "adjustments" in body:
                return Account(periods=_by_name(periods), adjustments=tuple(map(_adjustment, body["adjustments"])))
        raise ValueError(f"client: {client!r} does not name one client; give each countBy key of the policy")

    def page(self, policy: str, query: Query, after: str | None) -> Steps[Page]:
        """Reads the page after a cursor, or the first one."""
        if after is not None:
            query = {**query, "after": after}
        reply = yield from self._insist(Request("GET", f"{_path(policy)}?{urlencode(query)}"))
        with _body(reply) as body:
            return Page(
                periods=list(map(_period, body["periods"])),
                next=body["next"],
                is_complete=body.get("complete"),
                pending=tuple(map(str, body.get("pending", ()))),
                lost=tuple(map(str, body.get("lost", ()))),
            )

    def adjust(
        self,
        policy: str,
        client: Keys,
        name: str,
        id: str,
        grant: int | None,
        used: int | None,
        refund: int | None,
        time: datetime | None,
        note: str | None,
    ) -> Steps[Adjusted]:
        """Corrects an account, once for each id."""
        amounts = {"grant": grant, "used": used, "refund": refund}
        change = {kind: whole(amount) for kind, amount in amounts.items() if amount is not None}
        if len(change) != 1:
            raise ValueError("grant, used, refund: give exactly one of them")
        adjustment = {"id": id, "client": _keys(client), "name": name, **change}
        if time is not None:
            adjustment["time"] = rfc_3339("time", time)
        if note is not None:
            adjustment["note"] = note
        reply = yield from self._insist(Request("POST", f"{_path(policy)}:adjust", adjustment))
        with _body(reply) as body:
            period = _period(body) if "name" in body else None
            return Adjusted(period=period, is_repeated=body["repeated"] is True, before=_before(body))

    def delete(self, policy: str, client: Keys) -> Steps[bool]:
        """Deletes an account. It is not repeated, because the client may have a new one by then."""
        request = Request("DELETE", f"{_path(policy)}?{urlencode(_key_query(client))}", is_repeatable=False)
        left = yield from turn("ask", self._timeout)
        reply = yield from call(self._nodes, request, left)
        with _body(reply) as body:
            return body["deleted"] is True

    def events(self, namespace: str, after: str | None, follow: bool) -> Steps[EventBatch]:
        """Reads the next events, and with `follow` waits for them."""
        if not namespace or "/" in namespace:
            remedy = "give only a namespace, whose events are those of all its policies"
            raise ValueError(f"namespace: {namespace!r} is not a valid namespace; {remedy}")
        path = f"/v1/events/{quote(namespace, safe='')}?{urlencode({'after': after or ''})}"
        reply = (yield from self._wait(path)) if follow else None
        if reply is None:
            reply = yield from self._insist(Request("GET", path))
        with _body(reply, 410) as body:
            if reply.status == 410:
                raise MissedEvents(str(body["next"]), code=reply.error_code())
            # A type of newer nodes must not stop the reader.
            events = tuple(_event(event) for event in body["events"] if event["type"] == THRESHOLD_REACHED)
            return EventBatch(events=events, cursor=str(body["next"]))

    def _wait(self, path: str) -> Steps[Reply | None]:
        request = Request("GET", path)
        try:
            left = yield from turn("ask", self._timeout)
            return (yield from call(self._nodes, request, left, EVENT_WAIT))
        except Unavailable:
            # `call` makes only one round. The caller then reads without a wait, for as many rounds as it takes.
            return None

    def _insist(self, request: Request) -> Steps[Reply]:
        return insist(self._nodes, request, self._timeout, "ask")


def _path(policy: str) -> str:
    namespace, name = policy.split("/", 1) if "/" in policy else ("default", policy)
    return f"/v1/accounts/{quote(namespace, safe='')}/{quote(name, safe='')}"


def _keys(client: Keys) -> dict[str, str]:
    keys = {"client_id": client} if isinstance(client, str) else client
    # A query would take any value as text, and so name another client.
    if not isinstance(keys, Mapping) or not all(isinstance(value, str) for value in keys.values()):
        raise TypeError(f"client: {client!r} does not name a client; use strings, such as {{'team': str(team_id)}}")
    return dict(keys)


def _key_query(client: Keys) -> Query:
    return {f"key.{key}": value for key, value in _keys(client).items()}


@contextmanager
def _body(reply: Reply, *other_statuses: int) -> Iterator[dict[str, Any]]:
    """Raises `Unavailable` if the block finds that the body does not have the form of the API."""
    body = read(reply, 200, *other_statuses)
    try:
        yield body
    except KeyError, TypeError, ValueError:
        raise not_from_a_node(reply) from None


def _period(body: Mapping[str, Any]) -> Period:
    return Period(
        client=dict(body["client"]),
        name=str(body["name"]),
        unit=body["unit"],
        start=read_date(body["start"]),
        end=None if body["end"] is None else read_date(body["end"]),
        limit=int(body["limit"]),
        granted=int(body["granted"]),
        used=int(body["used"]),
        reserved=int(body["reserved"]),
        overage=int(body["overage"]),
        is_final=body["final"] is True,
        plan_limit=int(body.get("planLimit", body["limit"])),
        keys=None if body.get("keys") is None else dict(body["keys"]),
        is_soft=body.get("soft"),
        is_retired=body.get("retired") is True,
        drawn=body.get("drawn"),
        overdrawn=body.get("overdrawn"),
    )


def _by_name(periods: list[Period]) -> dict[str, Period]:
    current_names = {period.name for period in periods if not period.is_retired}
    return {period.name: period for period in periods if not (period.is_retired and period.name in current_names)}


def _before(body: Mapping[str, Any]) -> Figures | None:
    if (before := body.get("before")) is None:
        return None
    return Figures(
        limit=int(before["limit"]),
        plan_limit=int(before["planLimit"]),
        granted=int(before["granted"]),
        used=int(before["used"]),
        reserved=int(before["reserved"]),
        drawn=before.get("drawn"),
    )


def _adjustment(body: Mapping[str, Any]) -> Adjustment:
    return Adjustment(
        id=str(body["id"]),
        name=str(body["name"]),
        grant=body.get("grant"),
        used=body.get("used"),
        refund=body.get("refund"),
        time=read_date(body["time"]),
        by=str(body["by"]),
        note=body.get("note"),
        before=_before(body),
    )


def _event(body: Mapping[str, Any]) -> Event:
    data = body["data"]
    return Event(
        id=str(body["id"]),
        time=read_date(body["time"]),
        policy=str(data["policy"]),
        threshold=int(data["threshold"]),
        period=_period(data),
        is_denied=data.get("denied") is True,
        is_cut_off=data.get("cutOff"),
    )
