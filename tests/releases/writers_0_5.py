"""Writes the kinds of state that release 0.5.0 added."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from release_node import YEAR, Node, Request
from script import Script, calendar_limit, check, check_entries, policy, put
from writers_0_4 import CREDIT, TIME_ZONES, account, adjust, binding, delete, put_binding, reserve


def timestamp(date: datetime) -> str:
    """A date in UTC as the API takes it."""
    return f"{date:%Y-%m-%dT%H:%M:%SZ}"


def report(domain: str, hits: int, client: str, **more: Any) -> Request:
    """Charges hits that were spent already."""
    return check(domain, hits, client, "/v1/report", **more)


def write_previous_periods(node: Node, place: str, script: Script) -> None:
    """Starts the node on the day before. Leaves a period in its grace, and two that become final."""
    node = replace(node, date=node.date - timedelta(minutes=80))
    limits = [calendar_limit("Day", timeZone=TIME_ZONES[place])]
    span = f"&endedAfter={timestamp(node.date)}&endedBy={timestamp(node.date + timedelta(minutes=30))}"
    with node.running():
        node.wait_for_leadership()
        node.wait_for_date()
        for name, accounts in (("late", {"grace": "12h"}), ("final", {}), ("lost", {})):
            node.call(put(policy(place, name, limits=limits, accounts=accounts)))
            node.call(check(f"{place}.{name}", 21))
            script.dated_reads += [
                account(f"{place}.{name}", "alice", "day", span + more) for more in ("", "&complete=true")
            ]


def write_late_usage(node: Node, place: str, script: Script) -> None:
    """Continues `write_previous_periods`: changes the ended period, shortens the grace, and deletes an account."""
    domain, time = f"{place}.late", timestamp(node.date - timedelta(minutes=70))
    late = report(domain, 7, "alice", id="late", time=time)
    node.call(late)
    node.call(adjust(domain, "alice", "day", id="late-refund", refund=2, time=time, note="charged twice"))
    limits = [calendar_limit("Day", timeZone=TIME_ZONES[place])]
    node.call(put(policy(place, "late", limits=limits, accounts={"grace": "10m"})))
    node.call(Request("DELETE", f"/v1/accounts/{place}/lost?key.client_id=alice", port="admin"))
    script.retries.append(late)
    script.writes += [report(domain, 8, "alice", id=name, time=time) for name in ("late", "later")]
    script.writes_after_restore.append(late)


def write_plans(node: Node, place: str, script: Script) -> None:
    """Writes accounts that remember their plans: after a downgrade, an edit, a soft plan and a denial."""
    domain = f"{place}.plans"

    def price_list(pro: int) -> Request:
        overrides = [
            {"match": [{"key": "plan", "exact": plan}], "limits": [{"name": "month"} | terms]}
            for plan, terms in (("pro", {"limit": pro}), ("metered", {"limit": 10, "soft": True}))
        ]
        spec = {"countBy": ["client_id"], "overrides": overrides, "accounts": {"thresholds": [100]}}
        return put(policy(place, "plans", limits=[calendar_limit("Month")], **spec))

    node.call(price_list(1000))
    for client, plan, hits in (("pro", "pro", 300), ("downgraded", "pro", 500), ("metered", "metered", 25)):
        node.call(check_entries(domain, hits, client_id=client, plan=plan))
        script.reads.append(account(domain, client, "month"))
    node.send(check_entries(domain, 1, client_id="downgraded", plan="free"))
    node.send(check_entries(domain, 701, client_id="pro", plan="pro"))
    node.call(price_list(2000))
    script.writes += [price_list(3000), check_entries(domain, 5, client_id="metered", plan="pro")]


def write_overflows(node: Node, place: str, script: Script) -> None:
    """Writes a period that has drawn on a balance, with a reservation of both, a refund, a note and a long id."""
    domain = f"{place}.packs"
    limits = [calendar_limit("Month", unit="usd", overflowTo="credit"), CREDIT]
    node.call(put(policy(place, "packs", limits=limits, accounts={})))
    node.call(check(domain, 0, costs={"usd": 160}))
    hold = reserve(node, domain, 0, "holder", costs={"usd": 130})
    for change in (
        adjust(domain, "alice", "month", id="refund", refund=15),
        adjust(domain, "alice", "credit", id="long" * 20, grant=200, note="order 17"),
    ):
        node.call(change)
        script.retries.append(change)
    script.reads += [account(domain, client, name) for client in ("alice", "holder") for name in ("month", "credit")]
    script.writes += [
        Request("POST", f"{hold}/settle", {"costs": {"usd": 110}}),
        adjust(domain, "alice", "month", id="second-refund", refund=50),
    ]


def write_retired_limits(node: Node, place: str, script: Script) -> None:
    """Deletes a policy with an open period and a balance, whose books record when `keepUseFor` ends."""
    domain = f"{place}.retired"
    node.call(put(policy(place, "retired", limits=[calendar_limit("Year"), CREDIT], accounts={}, keepUseFor="7d")))
    node.call(check(domain, 13, costs={"usd": 170}))
    node.call(delete("policies", place, "retired"))
    script.dated_reads += [account(domain, "alice", name) for name in ("year", "credit")]


def write_binding_sources(node: Node, place: str, script: Script) -> None:
    """Writes bindings with the usage of models, a pointer into claims, a digest and a constant cost."""
    weights = [{"model": "small-", "input": 0.25, "cached": 0.025, "output": 2}, {"input": 5, "output": 25}]
    costs = [
        {"unit": "tokens", "reserve": 1000, "from": "ModelUsage", "name": "output"},
        {"unit": "usd", "reserve": 200, "from": "ModelUsage", "weights": weights},
    ]
    keys = [{"key": "team", "from": "Claim", "name": "/kubernetes.io/namespace"}]
    node.call(put_binding(binding(place, "model", keys=keys, costs=costs)))

    limits = [{"name": "only", "algorithm": "FixedWindow", "limit": 12, "window": YEAR, "unit": "credits"}]
    node.call(put(policy(place, "digests", limits=limits)))
    keys = [{"key": "client_id", "from": "HeaderDigest", "name": "X-Api-Id"}]
    costs = [{"unit": "credits", "from": "Constant", "value": 5}]
    node.call(put_binding(binding(place, "digest", domain=f"{place}.digests", keys=keys, costs=costs)))
    authorize = Request("GET", f"/v1/bindings/{place}/digest/authorize", headers={"X-Api-Id": "alice"})
    node.call(authorize)
    script.writes += [authorize, authorize]
