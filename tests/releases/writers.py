"""Writes the kinds of state that releases 0.1.0 to 0.3.0 added."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

from release_node import CLUSTER, DATE, YEAR, Node, Request
from script import DAY, PLACES, Script, batch, calendar_limit, check, check_entries, override, policy, put, redis

YEAR_SECONDS = 365 * 86_400


def write_former_member(node: Node, place: str, script: Script) -> None:
    """Lets a second node join and leave."""
    other = replace(node, directory=node.directory.with_name(place), number=2 + PLACES.index(place))
    with other.running(BOOTSTRAP_EXPECT="0"):
        other.wait_for(Request("GET", "/ready"))
        member = other.call(CLUSTER)["node"]
        decommission = Request("PUT", f"/v1/cluster/members/{member}/decommission", port="admin")
        node.wait_for(decommission, lambda answer: answer["state"] == "Left")
    script.writes.append(decommission)


def write_counters(node: Node, place: str, script: Script) -> None:
    """Writes counters of every algorithm, with overrides, resets and a shadow policy."""
    overrides = [{"match": [{"key": "client_id", "prefix": "vip-"}], "limits": [{"name": "only", "limit": 500}]}]
    for name, algorithm in (("fixed", "FixedWindow"), ("sliding", "SlidingWindow"), ("bucket", "TokenBucket")):
        domain = f"{place}.{name}"
        more = {} if algorithm == "TokenBucket" else {"overrides": overrides}
        node.call(put(policy(place, name, algorithm, **more)))
        for hits in (3, 5, 9):
            node.call(check(domain, hits))
        node.call(check(domain, 100, "vip-bob"))
        script.reads += [check(domain, 0), check(domain, 0, "vip-bob")]
        script.writes += [check(domain, 84), check(domain, 80), check(domain, 1, "vip-bob")]

    exact, present = [{"key": "client_id", "exact": "alice"}], [{"key": "client_id", "any": True}]
    node.call(put(policy(place, "shadow", enforcement="Shadow", onUnavailable="Allow", match=exact)))
    node.call(check(f"{place}.shadow", 7))
    node.call(put(policy(place, "disabled", enforcement="Disabled", match=present, countBy=["a", "b"])))
    script.reads += [check(f"{place}.shadow", 0), check(f"{place}.disabled", 0)]
    script.writes.append(put(policy(place, "shadow")))

    node.call(put(policy(place, "deleted")))
    node.call(check(f"{place}.deleted", 9))
    node.call(Request("DELETE", f"/v1/policies/{place}/deleted", port="admin"))
    script.reads.append(check(f"{place}.deleted", 0))
    script.writes.append(put(policy(place, "deleted")))

    for client in (place, f"{place}-reset"):
        node.call(Request("POST", f"/rate/increment?client_id={client}"))
        script.reads.append(Request("GET", f"/rate/check?client_id={client}"))
    node.call(Request("POST", f"/rate/reset?client_id={place}-reset"))


def write_refunds(node: Node, place: str, script: Script) -> None:
    """Gives hits back, and charges some against a limit that the request names."""
    for name in ("fixed", "sliding", "bucket"):
        for hits in (9, -2):
            node.call(check(f"{place}.{name}", hits, "refunded"))
        script.reads.append(check(f"{place}.{name}", 0, "refunded"))
    node.call(check(f"{place}.fixed", 150, "own-limit", limit={"hits": 200, "window": YEAR}))
    script.reads.append(check(f"{place}.fixed", 0, "own-limit", limit={"hits": 200, "window": YEAR}))


def write_owners(node: Node, place: str, script: Script) -> None:
    """Writes policies that the owner `api` must not change."""
    for owner in ("files", "operator"):
        policies = [policy(namespace, owner) for namespace in PLACES[: PLACES.index(place) + 1]]
        node.call(Request("POST", "/v1/policies:apply", {"owner": owner, "policies": policies}, "admin"))
        script.writes.append(Request("DELETE", f"/v1/policies/{place}/{owner}", port="admin"))


def write_client_names(node: Node, place: str, script: Script) -> None:
    """Registers two names of the bucket API, and deletes one."""
    for name in (place, f"{place}-deleted"):
        register = Request("POST", "/bucket", {"name": name})
        script.writes.append(Request("GET", "/example", headers={"X-Api-Id": node.call(register)["id"]}))
    node.call(Request("DELETE", f"/v1/buckets/{place}-deleted", port="admin"))
    script.writes.append(Request("POST", "/bucket", {"name": place}))


def write_calendar_windows(node: Node, place: str, script: Script) -> None:
    """Writes windows of which a day and a week have ended at LATER_DATE, and a month and a year have not."""
    domain = f"{place}.calendar"
    limits = [
        calendar_limit("Day", timeZone="America/New_York"),
        calendar_limit("Week", startsOn=7),
        calendar_limit("Month", timeZone="Europe/Berlin", startsOn=25),
        calendar_limit("Year"),
    ]
    node.call(put(policy(place, "calendar", limits=limits)))
    for hits in (12, 7, -2):
        node.call(check(domain, hits))
    hold = f"/v1/holds/{node.call(check(domain, 20, 'holder', '/v1/holds', ttl=DAY))['hold']['id']}"
    # The open window keeps its end, so only the counter has that end.
    node.call(check(domain, 30, "moved"))
    moved = [{"name": "month", "limit": 200, "timeZone": "Asia/Tokyo", "startsOn": 15}]
    node.call(batch(put=[override(place, "moved", "calendar", limits=moved)]))
    script.dated_reads += [check(domain, 0, client) for client in ("alice", "holder", "moved")]
    script.writes += [check(domain, 84), check(domain, 83), Request("POST", f"{hold}/settle", {"hits": 6})]


def write_overrides(node: Node, place: str, script: Script) -> None:
    """Writes QuotaOverrides of three owners and in each state. One expires before LATER_DATE, and one after it."""
    domain, raised = f"{place}.fixed", [{"name": "only", "limit": 300}]
    expiries = {
        name: override(place, name, "fixed", limits=raised, expiresAt=(DATE + timedelta(days=days)).isoformat())
        for name, days in (("expired", -1), ("expires-soon", 5), ("expires-late", 15))
    }
    others = [
        override(place, "raised", "fixed", limits=raised),
        override(place, "exempt", "fixed", exempt=True),
        override(place, "removed", "fixed", limits=raised),
        override(place, "burst", "bucket", limits=[{"name": "only", "burst": 400}]),
        override(place, "no-policy", "missing", limits=raised),
        override(place, "no-limit", "fixed", limits=[{"name": "missing", "limit": 1}]),
        override(place, "no-field", "fixed", limits=[{"name": "only", "burst": 1}]),
    ]
    node.call(batch(put=[*expiries.values(), *others]))
    for owner in ("api", "operator"):
        node.call(batch(owner=owner, put=[override(place, f"of-{owner}", "fixed", limits=raised)]))
        script.writes.append(Request("DELETE", f"/v1/overrides/{place}/of-{owner}", port="admin"))
    for client in (*expiries, "raised", "exempt", "removed"):
        node.call(check(domain, 60, client))
        script.dated_reads.append(check(domain, 0, client))
    node.call(batch(delete=[f"{place}/removed"]))
    node.call(check(f"{place}.bucket", 150, "burst"))
    script.reads.append(check(f"{place}.bucket", 0, "burst"))
    script.dated_reads.append(Request("GET", f"/v1/overrides?namespace={place}"))
    script.writes += [
        check(domain, 241, "raised"),
        check(domain, 240, "raised"),
        batch(put=[override(place, "expired", "fixed", limits=raised)], delete=[f"{place}/exempt"]),
    ]


def write_conditions(node: Node, place: str, script: Script) -> None:
    """Writes a policy with `in`, `suffix`, `cidr`, `not` and an exemption, which counts addresses by network."""
    domain = f"{place}.conditions"
    conditions = [
        {"key": "plan", "in": ["pro", "team"]},
        {"key": "host", "suffix": ".example.com"},
        {"key": "address", "cidr": ["192.0.2.0/24", "2001:db8::/32"]},
        {"key": "internal", "any": True, "not": True},
    ]
    spec = {
        "match": conditions,
        "countBy": ["address"],
        "addresses": [{"key": "address", "ipv4Prefix": 28, "ipv6Prefix": 48}],
        "overrides": [{"match": [{"key": "host", "exact": "free.example.com"}], "exempt": True}],
    }
    node.call(put(policy(place, "conditions", **spec)))
    entries = {"plan": "pro", "host": "www.example.com", "address": "192.0.2.2"}
    for hits, address in ((11, "192.0.2.1"), (13, "2001:db8:1:1::1")):
        node.call(check_entries(domain, hits, **entries | {"address": address}))
    changes = [{"address": address} for address in ("192.0.2.2", "192.0.2.17", "2001:db8:1:2::2", "198.51.100.1")]
    changes += [{"plan": "free"}, {"host": "example.org"}, {"host": "free.example.com"}, {"internal": "yes"}]
    script.reads += [check_entries(domain, 0, **entries | change) for change in changes]


def write_keys(node: Node, place: str, script: Script) -> None:
    """Writes keys of the Redis protocol: integers with and without an expiry, throttles, and deleted ones."""
    # A later flush would delete the keys of the snapshot too.
    if place == "snapshot":
        for command in ("SET flushed 1", "FLUSHDB"):
            node.call(redis(command))
        script.reads += [redis("GET flushed"), redis("DBSIZE")]
    throttle = f"CL.THROTTLE {place}:throttle 99 1 {YEAR_SECONDS}"
    for command in (
        f"INCRBY {place}:plain 41",
        f"INCR {place}:plain",
        f"DECRBY {place}:negative {2**63 - 1}",
        f"SET {place}:set 7 EX {YEAR_SECONDS}",
        f"SETNX {place}:expiring 5",
        f"EXPIRE {place}:expiring 86400 NX",
        f"PSETEX {place}:expired 1 3",
        f"INCR {place}:deleted",
        f"DEL {place}:deleted",
        f"{throttle} 17",
    ):
        node.call(redis(command))
    for name in ("plain", "negative", "set", "expiring", "expired", "deleted"):
        script.reads += [redis(f"GET {place}:{name}"), redis(f"TTL {place}:{name}")]
    script.reads += [redis(f"{throttle} 0"), redis(f"GET {place}:throttle")]
    script.writes += [
        redis(f"INCR {place}:expiring"),
        redis(f"EXPIRE {place}:plain 172800"),
        redis(f"DEL {place}:set"),
        redis(f"{throttle} 84"),
        redis(f"{throttle} 83"),
    ]


def write_settings(node: Node, place: str, script: Script) -> None:
    """Changes the maximum of counters."""
    node.call(Request("PUT", "/v1/settings", {"countersMax": 5_000_000 + PLACES.index(place)}, "admin"))
    if place == "log":
        script.reads.append(Request("GET", "/v1/settings", port="admin"))


def write_owner_renewals(node: Node, place: str, script: Script) -> None:
    """Renews a reservation through its owner. The longest ttl that was granted is the pause after a restore."""
    reserve = check(f"{place}.fixed", 8, "renewed", "/v1/holds", ttl="1h", owner="eve")
    script.reads.append(Request("GET", f"/v1/holds/{node.call(reserve)['hold']['id']}"))
    node.call(Request("POST", "/v1/owners/eve/renew", {"domain": f"{place}.fixed", "ttl": DAY}))
    script.writes_after_restore.append(Request("POST", "/v1/locks/new", {"domain": place, "owner": "eve", "ttl": "1s"}))


def write_idempotency_keys(node: Node, place: str, script: Script) -> None:
    """Writes requests with an `id`, whose repetition must charge nothing."""
    domain = f"{place}.fixed"
    for request in (check(domain, 4, "once", id=place), check(domain, 150, "partial", id=f"{place}-2", partial=True)):
        node.call(request)
        script.retries.append(request)
    script.retries.append(check(domain, 5, "once", id=place))
    script.reads += [check(domain, 0, "once"), check(domain, 0, "partial")]


def write_reservations(node: Node, place: str, script: Script) -> None:
    """Writes reservations of hits and of slots: open, renewed, settled and released ones."""
    node.call(put(policy(place, "slots", "Concurrency")))
    node.call(put(policy(place, "overdraft", overdraft="Allow", onExpiry="Refund")))
    node.call(check(f"{place}.overdraft", 130, "in-debt"))
    script.reads.append(check(f"{place}.overdraft", 0, "in-debt"))

    for name in ("fixed", "sliding", "bucket", "overdraft", "slots"):
        domain = f"{place}.{name}"
        reserve = check(domain, 20, "holder", "/v1/holds", ttl=DAY, id=f"{place}-{name}", owner="worker", slots=2)
        hold = f"/v1/holds/{node.call(reserve)['hold']['id']}"
        script.retries.append(reserve)
        script.reads += [Request("GET", hold), check(domain, 0, "holder")]
        script.writes.append(Request("POST", f"{hold}/settle", {"hits": 6}))

    reserve = check(f"{place}.fixed", 10, "others", "/v1/holds", ttl="1h")
    renewed, settled, released = (f"/v1/holds/{node.call(reserve)['hold']['id']}" for _ in range(3))
    settle = Request("POST", f"{settled}/settle", {"hits": 3})
    for request in (Request("POST", f"{renewed}/renew", {"ttl": DAY}), settle, Request("DELETE", released)):
        node.call(request)
    script.retries.append(settle)
    script.reads += [Request("GET", renewed), Request("GET", released), check(f"{place}.fixed", 0, "others")]


def write_locks(node: Node, place: str, script: Script) -> None:
    """Writes held, shared, renewed and released locks. The next fencing token must be greater than all of theirs."""

    def acquire(name: str, owner: str, **more: Any) -> Request:
        return Request("POST", f"/v1/locks/{name}", {"domain": place, "owner": owner, "ttl": DAY} | more)

    def release(name: str, owner: str, token: int) -> Request:
        return Request("DELETE", f"/v1/locks/{name}?domain={place}&owner={owner}&token={token}")

    held = acquire("held", "ann", id="first", lockDelay="30s")
    token = node.call(held)["token"]
    node.call(acquire("shared", "ann", permits=2))
    node.call(acquire("shared", "ben", permits=2))
    renewal = {"domain": place, "owner": "cat", "ttl": DAY}
    renewal_token = node.call(acquire("renewed", "cat", ttl="1h"))["token"]
    node.call(Request("PUT", "/v1/locks/renewed", renewal | {"token": renewal_token}))
    node.call(acquire("renewed-by-owner", "dan", ttl="1h"))
    node.call(Request("POST", "/v1/owners/dan/renew", {"domain": place, "ttl": DAY}))
    node.call(release("released", "ann", node.call(acquire("released", "ann"))["token"]))
    script.retries.append(held)
    script.reads += [Request("GET", f"/v1/{path}?domain={place}") for path in ("locks", "owners/ann")]
    script.writes += [
        acquire("held", "ben"),
        acquire("shared", "cat", permits=2),
        release("held", "ann", token),
        acquire("held", "ben"),
        acquire("released", "ben"),
    ]


def write_queues(node: Node, place: str, script: Script) -> None:
    """Leaves a request in the queue of a lock, and one in that of a concurrency limit."""
    lock = {"domain": place, "owner": "ann", "ttl": DAY}
    node.call(Request("POST", "/v1/locks/awaited", lock))
    node.call(check(f"{place}.slots", 1, "queued", "/v1/holds", slots=5))
    node.send_without_waiting(check(f"{place}.slots", 1, "queued", "/v1/holds", wait="1m"))
    node.send_without_waiting(Request("POST", "/v1/locks/awaited", lock | {"owner": "ben", "wait": "1m"}))
    node.wait_for(Request("GET", f"/v1/locks/awaited?domain={place}"), lambda answer: answer["waiting"] == 1)
    script.reads.append(check(f"{place}.slots", 0, "queued"))


def write_leases(node: Node, place: str, script: Script) -> None:
    """Leaves a lease that the node never returns, so its hits stay charged."""
    limits = [{"name": "only", "algorithm": "FixedWindow", "limit": 100_000, "window": YEAR}]
    node.call(put(policy(place, "leased", consistency="Leased", limits=limits)))
    node.wait_for(CLUSTER, lambda answer: answer["leases"] == 0)
    node.wait_for(check(f"{place}.leased", 1), lambda _: node.call(CLUSTER)["leases"] > 0)
    script.reads.append(check(f"{place}.leased", 0))
