"""Writes the kinds of state that release 0.4.0 added."""

import shutil
from dataclasses import replace
from datetime import timedelta
from typing import Any

from release_node import DATE, YEAR, Node, Request
from script import DAY, PLACES, Script, batch, calendar_limit, check, check_entries, override, policy, put, redis

# The date at which each place is written. In its time zone, a day has ended an hour before.
DATES = {"snapshot": DATE - timedelta(hours=2), "log": DATE}
TIME_ZONES = {"snapshot": "America/Phoenix", "log": "Pacific/Gambier"}
CREDIT = {"name": "credit", "algorithm": "Balance", "limit": 1000, "unit": "usd"}


def delete(kind: str, namespace: str, name: str) -> Request:
    """Deletes a policy or a binding."""
    return Request("DELETE", f"/v1/{kind}/{namespace}/{name}", port="admin")


def reserve(node: Node, domain: str, hits: int, client: str, ttl: str = DAY, **more: Any) -> str:
    """Returns the path of a new reservation."""
    return f"/v1/holds/{node.call(check(domain, hits, client, '/v1/holds', ttl=ttl, **more))['hold']['id']}"


def account(domain: str, client: str, name: str, query: str = "") -> Request:
    """Reads a client's period of one limit, because a list of several has no order."""
    path = f"/v1/accounts/{domain.replace('.', '/')}?key.client_id={client}&name={name}{query}"
    return Request("GET", path, port="admin")


def adjust(domain: str, client: str, name: str, **change: Any) -> Request:
    """Grants quota or corrects usage."""
    body = {"client": {"client_id": client}, "name": name} | change
    return Request("POST", f"/v1/accounts/{domain.replace('.', '/')}:adjust", body, "admin")


def binding(namespace: str, name: str, **spec: Any) -> dict[str, Any]:
    """A QuotaBinding that charges the client with its name to the policy `bound`."""
    keys = [{"key": "client_id", "from": "Constant", "value": name}]
    return {
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaBinding",
        "metadata": {"namespace": namespace, "name": name},
        "spec": {"domain": f"{namespace}.bound", "keys": keys} | spec,
    }


def put_binding(document: dict[str, Any]) -> Request:
    """Creates or replaces a binding of the owner `api`."""
    return Request("PUT", "/v1/bindings/{namespace}/{name}".format(**document["metadata"]), document, "admin")


def write_future_account(origin: Node, script: Script) -> None:
    """Writes an account and an event in a cluster whose clock is years ahead."""
    origin.call(put(policy("origin", "plan", limits=[calendar_limit("Month")], accounts={"thresholds": [50]})))
    origin.call(check("origin.plan", 61))
    script.reads.append(Request("GET", "/v1/events/origin", port="admin"))
    script.dated_reads.append(account("origin.plan", "alice", "month"))
    script.writes += [check("origin.plan", 40), check("origin.plan", 39)]


def write_restored_holders(node: Node, script: Script) -> None:
    """Restores the cluster again, with a lock and a slot. A renewal of their owner then does not extend them."""
    node, file = replace(node, date=DATE - timedelta(hours=4)), node.directory.with_name("holders.backup")
    lock = {"domain": "origin.slots", "owner": "ann", "ttl": DAY}
    with node.running():
        node.wait_for_leadership()
        node.wait_for_date()
        token = node.call(Request("POST", "/v1/locks/kept", lock | {"ttl": "12h"}))["token"]
        node.call(put(policy("origin", "slots", "Concurrency")))
        hold = reserve(node, "origin.slots", 1, "alice", "12h", owner="ann", slots=2)
        node.back_up(file)
    shutil.rmtree(node.directory)
    node.restore(file, "--lock-pause", "0s")
    script.reads += [Request("GET", "/v1/locks?domain=origin.slots"), Request("GET", hold), check("origin.slots", 0)]
    script.writes += [
        Request("POST", "/v1/owners/ann/renew", {"domain": "origin.slots", "ttl": DAY}),
        Request("PUT", "/v1/locks/kept", lock | {"token": token}),
    ]


def write_variants(node: Node, place: str, script: Script) -> None:
    """Writes counters of a client that uses the terms of the policy, of an inline override and of a QuotaOverride."""
    for algorithm in ("FixedWindow", "SlidingWindow", "TokenBucket"):
        name = f"variants-{algorithm.lower()}"
        inline = [{"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": "only", "window": "4000h"}]}]
        node.call(put(policy(place, name, algorithm, countBy=["client_id"], overrides=inline)))
        team = {"match": [{"key": "plan", "exact": "team"}], "limits": [{"name": "only", "limit": 200}]}
        node.call(batch(put=[override(place, name, name, **team)]))
        for hits, plan in ((3, "free"), (5, "pro"), (9, "team")):
            node.call(check_entries(f"{place}.{name}", hits, client_id="alice", plan=plan))
            script.reads.append(check_entries(f"{place}.{name}", 0, client_id="alice", plan=plan))
        script.writes.append(check_entries(f"{place}.{name}", -4, client_id="alice", plan="pro"))


def write_edits(node: Node, place: str, script: Script) -> None:
    """Edits a token bucket twice while a reservation is open, which keeps its refund."""
    domain = f"{place}.edited"
    node.call(put(policy(place, "edited", "TokenBucket")))
    node.call(check(domain, 30))
    hold = reserve(node, domain, 20, "alice")
    for limit in (3, 2):
        limits = [{"name": "only", "algorithm": "TokenBucket", "limit": limit, "window": YEAR, "burst": 100 * limit}]
        node.call(put(policy(place, "edited", limits=limits)))
    script.reads.append(check(domain, 0))
    script.writes.append(Request("POST", f"{hold}/settle", {"hits": 6}))


def write_kept_use(node: Node, place: str, script: Script) -> None:
    """Deletes two policies with `keepUseFor`. One comes back, and the other when the test writes."""
    kept, returned = (put(policy(place, name, keepUseFor="30d")) for name in ("kept", "returned"))
    for name, create in (("kept", kept), ("returned", returned)):
        for request in (create, check(f"{place}.{name}", 37), delete("policies", place, name)):
            node.call(request)
        script.reads.append(check(f"{place}.{name}", 0))
    node.call(returned)
    script.writes.append(kept)


def write_priorities(node: Node, place: str, script: Script) -> None:
    """Writes overrides of both kinds with `priority` and `soft`, and one that is indexed by its second list."""
    domain = f"{place}.priorities"
    gold = {"match": [{"key": "plan", "exact": "gold"}], "limits": [{"name": "year", "limit": 700}], "priority": 2}
    node.call(
        put(policy(place, "priorities", limits=[calendar_limit("Year")], countBy=["client_id"], overrides=[gold]))
    )
    regions = {"key": "region", "in": ["eu", "us"]}
    lists = [regions, {"key": "client_id", "in": [f"listed-{number}" for number in range(5)]}]
    overrides = [
        override(place, "low", "priorities", limits=[{"name": "year", "limit": 300}], priority=1),
        override(place, "high", "priorities", limits=[{"name": "year", "limit": 5, "soft": True}], priority=3),
        *(
            override(place, f"lists-{index}", "priorities", limits=[{"name": "year", "limit": 400}], match=match)
            for index, match in enumerate((lists, lists[::-1]))
        ),
    ]
    node.call(batch(put=overrides))
    for entries in ({"client_id": "low", "plan": "gold"}, {"client_id": "high", "plan": "gold"}):
        node.call(check_entries(domain, 50, **entries))
        script.reads.append(check_entries(domain, 0, **entries))
    script.reads += [check_entries(domain, 0, client_id="listed-3", region=region) for region in ("us", "asia")]


def write_address_forms(node: Node, place: str, script: Script) -> None:
    """Counts an address with a port and a translated one, and a client of `/rate` in a domain."""
    domain = f"{place}.forms"
    node.call(put(policy(place, "forms", countBy=["client_id"], addresses=[{"key": "client_id"}])))
    for hits, address in ((3, "192.0.2.1:8080"), (5, "64:ff9b::c000:201")):
        node.call(check(domain, hits, address))
    node.call(Request("POST", f"/rate/increment?client_id=192.0.2.1&domain={domain}"))
    script.reads.append(check(domain, 0, "192.0.2.1"))


def write_databases(node: Node, place: str, script: Script) -> None:
    """Writes keys in another database. One expires before LATER_DATE, and one after it."""
    database = 1 + PLACES.index(place)
    soon, late = (int((DATE + timedelta(days=days)).timestamp()) for days in (5, 15))
    for command in (f"SET soon 3 EXAT {soon}", "INCRBY late 4", f"EXPIREAT late {late}", f"INCRBY {place}:plain 5"):
        node.call(redis(command, database))
    reads = ("GET soon", "EXPIRETIME soon", "GET late", "EXPIRETIME late", f"GET {place}:plain")
    script.dated_reads += [redis(command, database) for command in reads]
    script.writes.append(redis("INCR late", database))


def write_bindings(node: Node, place: str, script: Script) -> None:
    """Writes bindings with each source of keys and costs, a removed route, a deleted binding, and a long path."""
    limits = [{"name": "only", "algorithm": "FixedWindow", "limit": 2, "window": YEAR}]
    node.call(put(policy(place, "bound", limits=limits)))
    keys = [{"key": source.lower(), "from": source} for source in ("Address", "Path", "Method", "Host", "Route")]
    keys += [{"key": "org", "from": "Claim", "name": "org.id"}, {"key": "user", "from": "Header", "name": "X-User"}]
    costs = [
        {"unit": "tokens", "reserve": 4000, "from": "ResponseJson", "name": "/usage/total_tokens"},
        {"unit": "usd", "reserve": 7, "from": "ResponseHeader", "name": "X-Cost"},
    ]
    routes = [{"name": "kept"}, {"name": "removed"}]
    for document in (
        binding(place, "full", keys=keys, costs=costs, timeout="1s", targetRefs=routes),
        binding(place, "full", keys=keys, costs=costs, timeout="1s", targetRefs=routes[:1]),
        binding(place, "alice"),
        binding(place, "path", keys=[{"key": "client_id", "from": "Path"}]),
        binding(place, "deleted", targetRefs=[{"name": "of-deleted"}]),
    ):
        node.call(put_binding(document))
    node.call(delete("bindings", place, "deleted"))
    for path in ("alice/authorize", f"path/authorize/{'long' * 100}"):
        authorize = Request("GET", f"/v1/bindings/{place}/{path}")
        node.call(authorize)
        script.writes += [authorize, authorize]
    script.reads += [Request("GET", f"/v1/bindings/{place}/{name}/authorize") for name in ("deleted", "unknown")]
    script.reads.append(check(f"{place}.bound", 0))
    script.writes += [put_binding(binding(place, "rival", targetRefs=[route])) for route in routes]
    if place == "log":
        script.reads.append(Request("GET", "/v1/bindings"))


def write_sets(node: Node, place: str, script: Script) -> None:
    """Applies a set whose policy, override and binding take effect together."""
    documents = {
        "policies": [policy(place, "set")],
        "overrides": [override(place, "of-set", "set", limits=[{"name": "only", "limit": 300}])],
        "bindings": [binding(place, "of-set", domain=f"{place}.set")],
    }
    node.call(Request("POST", "/v1/policies:apply", {"owner": "operator", "prune": False} | documents, "admin"))
    node.call(Request("GET", f"/v1/bindings/{place}/of-set/authorize"))
    script.reads.append(check(f"{place}.set", 0, "of-set"))
    script.writes.append(delete("bindings", place, "of-set"))


def write_previous_period(node: Node, place: str, script: Script) -> None:
    """Starts the node on the day before, and leaves a period that becomes final and one with an open reservation."""
    node, domain = replace(node, date=node.date - timedelta(minutes=90)), f"{place}.plan"
    limits = [calendar_limit("Day", timeZone=TIME_ZONES[place]), calendar_limit("Month", unit="tokens", soft=True)]
    with node.running():
        node.wait_for_leadership()
        node.wait_for_date()
        node.call(put(policy(place, "plan", limits=limits, accounts={"thresholds": [50, 100], "keepPeriods": 13})))
        node.call(check(domain, 55, costs={"tokens": 30}))
        hold = reserve(node, domain, 20, "holder", costs={"tokens": 40})
    ended = f"&endedBy={DATE:%Y-%m-%dT%H:%M:%SZ}"
    script.dated_reads += [account(domain, client, "day", ended) for client in ("alice", "holder")]
    script.writes.append(Request("POST", f"{hold}/settle", {"hits": 6, "costs": {"tokens": 45}}))


def write_periods(node: Node, place: str, script: Script) -> None:
    """Continues the accounts of `write_previous_period` with an overage, a grant and a correction."""
    domain = f"{place}.plan"
    node.call(check(domain, 12, costs={"tokens": 90}))
    node.call(adjust(domain, "alice", "day", id="bonus", grant=25))
    node.call(adjust(domain, "holder", "month", id="correction", used=7))
    script.dated_reads += [account(domain, client, name) for client in ("alice", "holder") for name in ("day", "month")]
    script.dated_reads.append(check(domain, 0))
    script.reads.append(Request("GET", f"/v1/events/{place}", port="admin"))
    # The month has had both of its events, so only the day gets new ones.
    script.writes += [check(domain, 114), check(domain, 113, costs={"tokens": 1})]


def write_balances(node: Node, place: str, script: Script) -> None:
    """Writes balances with grants whose ids count once, and deletes a client."""
    domain = f"{place}.prepaid"
    node.call(put(policy(place, "prepaid", limits=[CREDIT], accounts={"thresholds": [80]})))
    for client in ("alice", "deleted"):
        payment = adjust(domain, client, "credit", id=f"pay-{client}", grant=500)
        node.call(payment)
        node.call(check(domain, 0, client, costs={"usd": 1250}))
        script.reads += [account(domain, client, "credit"), payment]
    node.call(Request("DELETE", f"/v1/accounts/{place}/prepaid?key.client_id=deleted", port="admin"))
    script.writes += [
        check(domain, 0, costs={"usd": 251}),
        adjust(domain, "alice", "credit", id="pay-alice", grant=501),
        adjust(domain, "alice", "credit", id="pay-again", grant=100),
        check(domain, 0, costs={"usd": 340}),
    ]


def write_former_accounts(node: Node, place: str, script: Script) -> None:
    """Leaves the accounts of a deleted policy and of a removed limit. Both come back when the test writes."""
    closed, reduced = (
        put(policy(place, name, limits=[calendar_limit("Year"), CREDIT], accounts={})) for name in ("closed", "reduced")
    )
    for name, create in (("closed", closed), ("reduced", reduced)):
        node.call(create)
        node.call(check(f"{place}.{name}", 19, costs={"usd": 230}))
        script.reads += [account(f"{place}.{name}", "alice", "credit"), check(f"{place}.{name}", 0)]
    node.call(delete("policies", place, "closed"))
    node.call(put(policy(place, "reduced", limits=[calendar_limit("Year")], accounts={})))
    script.writes += [closed, reduced]


def write_costs(node: Node, place: str, script: Script) -> None:
    """Writes costs without accounts: a report beyond the limit, and an open and a settled reservation."""
    domain = f"{place}.costs"
    limits = [
        {"name": "tokens", "algorithm": "FixedWindow", "limit": 1000, "window": YEAR, "unit": "tokens"},
        {"name": "usd", "algorithm": "TokenBucket", "limit": 1, "window": YEAR, "burst": 100, "unit": "usd"},
    ]
    node.call(put(policy(place, "costs", limits=limits)))
    report = check(domain, 0, "reporter", "/v1/report", costs={"tokens": 400, "usd": 130}, id=place)
    node.call(report)
    unsettled, settled = (reserve(node, domain, 1, "holder", costs={"tokens": 300, "usd": 20}) for _ in range(2))
    settle = Request("POST", f"{settled}/settle", {"costs": {"tokens": 120}})
    node.call(settle)
    script.retries += [report, settle]
    script.reads += [check(domain, 0, client) for client in ("reporter", "holder")]
    script.writes.append(Request("POST", f"{unsettled}/settle", {"costs": {"tokens": 350, "usd": 5}}))
