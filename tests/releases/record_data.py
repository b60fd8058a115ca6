#!/usr/bin/env python3
"""Records a data directory that a release has written, and the answers that the release gives from it.

Usage: record_data.py RATELIMITER

Writes `data/`, `answers.jsonl` and, from 0.3 on, `state.backup` to the directory next to this file that is named after
the program's version.
"""

from __future__ import annotations

import http.client
import json
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, BinaryIO

HOST = "127.0.0.1"
FIRST_PORT = 25000
ADMIN_PORT_OFFSET = 100
REDIS_PORT_OFFSET = 400
TIMEOUT_SECONDS = 60
YEAR = "8760h"
DAY = "24h"
YEAR_SECONDS = 365 * 86_400
# What the wall clock of a node shows at each start, here and in released_data.rs. No period ends in the next hours.
DATE = datetime(2026, 6, 10, 10, tzinfo=timezone.utc)
LATER_DATE = DATE + timedelta(days=10)
# Each kind of state is written twice under these names: before the snapshot, and after it.
PLACES = ("snapshot", "log")
# Texts that a release may change, and numbers that change within seconds.
NEVER_COMPARED = frozenset({"error", "waiting", "version", "lag", "term", "leader", "autopilot", "leases", "date"})


@dataclass(frozen=True)
class Request:
    """A request to the data port or the admin port, or a command for the Redis port in `path`."""

    method: str
    path: str
    body: Any = None
    port: str = "data"
    headers: dict[str, str] = field(default_factory=dict)


@dataclass
class Script:
    """The requests whose answers are recorded."""

    retries: list[Request] = field(default_factory=list)
    reads: list[Request] = field(default_factory=list)
    writes: list[Request] = field(default_factory=list)
    # Reads whose answers depend on the date.
    dated_reads: list[Request] = field(default_factory=list)
    writes_after_restore: list[Request] = field(default_factory=list)


def read_reply(stream: BinaryIO) -> str:
    """Reads a reply of the Redis protocol, and returns it with spaces in place of line breaks."""
    line = stream.readline().decode().rstrip()
    if not line:
        raise ConnectionError("the node closed the connection")
    if line.startswith("*"):
        return " ".join([line, *(read_reply(stream) for _ in range(int(line[1:])))])
    return f"{line} {read_reply(stream)}" if line.startswith("$") and line != "$-1" else line


@dataclass(frozen=True)
class Node:
    """The program, data directory, ports and date of a node."""

    program: Path
    directory: Path
    clock_library: Path
    number: int = 1
    date: datetime = DATE

    def clock(self) -> dict[str, str]:
        """The variables that set the wall clock of a process."""
        return {"LD_PRELOAD": str(self.clock_library), "WALL_CLOCK_START": str(int(self.date.timestamp()))}

    def run(self, *arguments: str | Path) -> None:
        """Runs a command of the program."""
        subprocess.run([self.program, *arguments], env=self.clock(), stdout=subprocess.DEVNULL, check=True)

    @contextmanager
    def running(self, **settings: str) -> Iterator[None]:
        """Runs the node. It ends with SIGKILL, so that it returns no lease and leaves no queue."""
        environment = {
            "NODE_ID": f"node-{self.number}",
            "DATA_DIR": str(self.directory),
            "BIND_HOST": HOST,
            "ADVERTISE_HOST": HOST,
            "SERVER_PORT": str(FIRST_PORT + self.number),
            "RESP_PORT": str(FIRST_PORT + REDIS_PORT_OFFSET + self.number),
            "RAFT_PORT": str(FIRST_PORT + 500 + self.number),
            "DISCOVERY_PORT": str(FIRST_PORT + 600 + self.number),
            "CLUSTERS": f"{HOST}:{FIRST_PORT + 601}",
            "DEFAULT_LIMIT": f"10/{YEAR}",
            "DRAIN_DELAY": "100ms",
            "LOG": "error",
        }
        with subprocess.Popen([self.program], env=environment | self.clock() | settings) as process:
            try:
                yield
            finally:
                process.kill()

    def send(self, request: Request) -> tuple[int, Any]:
        """Returns the status and the body of the answer. A reply of the Redis protocol gets 200, or 500 for `ERR`."""
        if request.port == "redis":
            address = (HOST, FIRST_PORT + REDIS_PORT_OFFSET + self.number)
            with socket.create_connection(address, TIMEOUT_SECONDS) as redis_connection:
                redis_connection.sendall(f"{request.path}\r\n".encode())
                reply = read_reply(redis_connection.makefile("rb"))
            return 500 if reply.startswith("-ERR") else 200, reply
        port = FIRST_PORT + self.number + (ADMIN_PORT_OFFSET if request.port == "admin" else 0)
        connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_SECONDS)
        try:
            body = None if request.body is None else json.dumps(request.body)
            connection.request(
                request.method, request.path, body, {"Content-Type": "application/json"} | request.headers
            )
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            connection.close()

    def call(self, request: Request) -> Any:
        """Returns the body of the answer, which must report success."""
        status, body = self.send(request)
        if status >= 300:
            raise ConnectionError(f"{request} returned {status}: {body}")
        return body

    def wait_for(self, request: Request, condition: Callable[[Any], bool] = lambda _: True) -> None:
        """Repeats a request until it succeeds with an answer that meets the condition."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            with suppress(ConnectionError):
                if condition(self.call(request)):
                    return
            time.sleep(0.02)
        raise TimeoutError(f"{request} did not return the expected answer")

    def wait_for_leadership(self) -> None:
        """Waits until the node decides requests."""
        self.wait_for(Request("GET", "/ready"))
        self.wait_for(Request("GET", "/rate/check?client_id=nobody"))

    def wait_for_date(self) -> None:
        """Waits until the cluster has taken its date from the wall clock."""
        self.wait_for(CLUSTER, lambda answer: answer.get("date", "").startswith(self.date.date().isoformat()))

    def back_up(self, file: Path) -> None:
        """Saves the state of the running node."""
        self.run("backup", file, "--server", f"{HOST}:{FIRST_PORT + ADMIN_PORT_OFFSET + self.number}")

    def restore(self, file: Path, *options: str) -> None:
        """Creates the data directory from a backup."""
        self.run("restore", file, "--members", "1", "--data-dir", self.directory, *options)

    def send_without_waiting(self, request: Request) -> None:
        """Sends a request that still waits in a queue when the node ends."""

        def send() -> None:
            with suppress(ConnectionError):
                self.send(request)

        threading.Thread(target=send, daemon=True).start()


CLUSTER = Request("GET", "/v1/cluster")
STATS = Request("GET", "/raft/stats")


def policy(namespace: str, name: str, algorithm: str = "FixedWindow", **spec: Any) -> dict[str, Any]:
    """A policy with the domain `namespace.name`. Nothing expires or refills while a test runs."""
    limit: dict[str, Any] = {"name": "only", "algorithm": algorithm}
    limit |= {
        "TokenBucket": {"limit": 1, "window": YEAR, "burst": 100},
        "Concurrency": {"limit": 5, "holdTimeout": DAY},
    }.get(algorithm, {"limit": 100, "window": YEAR})
    return {
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": {"namespace": namespace, "name": name},
        "spec": {"domain": f"{namespace}.{name}", "limits": [limit]} | spec,
    }


def put(document: dict[str, Any]) -> Request:
    """Creates or replaces a policy of the owner `api`."""
    return Request("PUT", "/v1/policies/{namespace}/{name}".format(**document["metadata"]), document, "admin")


def check(domain: str, hits: int, client: str = "alice", path: str = "/v1/check", **more: Any) -> Request:
    """Charges hits, or reads the quota if there are none."""
    descriptors = [[{"key": "client_id", "value": client}]]
    return Request("POST", path, {"domain": domain, "descriptors": descriptors, "hits": hits} | more)


def check_entries(domain: str, hits: int, **entries: str) -> Request:
    """The same for a descriptor with these entries."""
    return check(domain, hits, descriptors=[[{"key": key, "value": value} for key, value in entries.items()]])


def calendar_limit(period: str, **more: Any) -> dict[str, Any]:
    """A calendar window that is named after its period."""
    return {"name": period.lower(), "algorithm": "CalendarWindow", "limit": 100, "period": period} | more


def override(namespace: str, client: str, policy_name: str, **spec: Any) -> dict[str, Any]:
    """A QuotaOverride for the client with the same name."""
    return {
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaOverride",
        "metadata": {"namespace": namespace, "name": client},
        "spec": {"policyRef": {"name": policy_name}, "match": [{"key": "client_id", "exact": client}]} | spec,
    }


def batch(**body: Any) -> Request:
    """Writes and deletes overrides."""
    return Request("POST", "/v1/overrides:batch", body, "admin")


def redis(command: str) -> Request:
    """A command of the Redis protocol, whose words are separated by spaces."""
    return Request("", command, port="redis")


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


# What writes each kind of state, and the first release that has it. State that expires within seconds comes last.
WRITERS = (
    (write_former_member, (0, 1)),
    (write_counters, (0, 1)),
    (write_owners, (0, 1)),
    (write_client_names, (0, 1)),
    (write_refunds, (0, 2)),
    (write_reservations, (0, 2)),
    (write_locks, (0, 2)),
    (write_calendar_windows, (0, 3)),
    (write_overrides, (0, 3)),
    (write_conditions, (0, 3)),
    (write_keys, (0, 3)),
    (write_settings, (0, 3)),
    (write_owner_renewals, (0, 3)),
    (write_idempotency_keys, (0, 2)),
    (write_queues, (0, 2)),
    (write_leases, (0, 2)),
)


def write_snapshot(node: Node, index: int) -> str:
    """Gets a snapshot that includes this entry, and returns its last index. A node low on disk space writes one."""
    with node.running(DISK_RESERVE="1000000GiB"):
        node.wait_for(STATS, lambda answer: int(answer["stats"]["last_snapshot_index"]) >= index)
        return str(node.call(STATS)["stats"]["last_snapshot_index"])


def write_origin(node: Node, script: Script) -> None:
    """Restores a cluster whose clock was years ahead. So the state has an origin, and a date that was set back."""
    origin = replace(node, directory=node.directory.with_name("origin"), date=DATE + timedelta(days=1000))
    file = node.directory.with_name("origin.backup")
    with origin.running():
        origin.wait_for_leadership()
        origin.wait_for_date()
        origin.call(put(policy("origin", "calendar", limits=[calendar_limit("Month")])))
        origin.call(check("origin.calendar", 23))
        origin.back_up(file)
    node.restore(file, "--lock-pause", "0s")
    script.dated_reads.append(check("origin.calendar", 0))


def write_state(node: Node, version: tuple[int, ...]) -> Script:
    """Writes all kinds of state, a snapshot, and all kinds again. Returns the requests that examine the result."""
    script = Script(reads=[CLUSTER, Request("GET", "/v1/policies"), Request("GET", "/v1/buckets", port="admin")])
    if version >= (0, 3):
        write_origin(node, script)
    for place in PLACES:
        with node.running():
            node.wait_for_leadership()
            if version >= (0, 3):
                node.wait_for_date()
            for write, since in WRITERS:
                if version >= since:
                    write(node, place, script)
            stats = node.call(STATS)["stats"]
        if place == "snapshot":
            snapshot_index = write_snapshot(node, int(stats["applied_index"]))
        elif stats["last_snapshot_index"] != snapshot_index:
            raise RuntimeError("the node wrote a second snapshot, so the log has no state of its own")
    return script


def without(value: Any, names: frozenset[str]) -> Any:
    """Removes the fields with these names, at any depth."""
    if isinstance(value, dict):
        return {name: without(item, names) for name, item in value.items() if name not in names}
    return [without(item, names) for item in value] if isinstance(value, list) else value


def changed_since(version: tuple[int, ...], request: Request) -> set[str]:
    """The fields of an answer that a later release has changed, so that no version can agree with both."""
    if version < (0, 2) and request.path == "/example":
        return {"message"}
    if version < (0, 2) and (request.body or {}).get("domain", "").endswith(".sliding"):
        return {"resetSeconds"}
    return set()


def record_answers(node: Node, version: tuple[int, ...], **phases: list[Request]) -> Iterator[dict[str, Any]]:
    """Starts the node, and sends the requests of each phase. Yields the lines of `answers.jsonl`."""
    with node.running():
        node.wait_for_leadership()
        if version >= (0, 3):
            node.wait_for_date()
        for phase, requests in phases.items():
            for request in requests:
                status, answer = node.send(request)
                if status >= 500:
                    raise RuntimeError(f"{request} returned {status}: {answer}")
                if request.port == "redis":
                    yield {"phase": phase, "port": request.port, "command": request.path, "reply": answer}
                    continue
                line = {"phase": phase, "port": request.port, "method": request.method, "path": request.path}
                optional = {"headers": request.headers, "body": request.body}
                answer = without(answer, NEVER_COMPARED | changed_since(version, request))
                yield (
                    line
                    | {name: part for name, part in optional.items() if part}
                    | {"status": status, "answer": answer}
                )


def copy_of(node: Node, name: str) -> Node:
    """The same node with a copy of the data directory."""
    directory = node.directory.with_name(name)
    shutil.copytree(node.directory, directory, ignore=shutil.ignore_patterns("LOCK", "*.sock"))
    return replace(node, directory=directory)


def record(node: Node, version: tuple[int, ...], output: Path) -> None:
    """Writes the files of a release to `output`."""
    script = write_state(node, version)
    reads = script.reads + script.dated_reads
    phases = {"opened": script.retries + reads, "write": script.writes, "written": reads}
    lines = list(record_answers(copy_of(node, "opened"), version, **phases))
    if version >= (0, 3):
        lines += record_answers(replace(copy_of(node, "later"), date=LATER_DATE), version, later=script.dated_reads)
        saved, restored = copy_of(node, "saved"), replace(node, directory=node.directory.with_name("restored"))
        with saved.running():
            saved.wait_for_leadership()
            saved.back_up(output / "state.backup")
        restored.restore(output / "state.backup")
        # The new cluster has other ids and members.
        kept = [request for request in reads if request != CLUSTER]
        lines += record_answers(restored, version, restored=kept + script.writes_after_restore)
    copy_of(node, "data").directory.rename(output / "data")
    (output / "answers.jsonl").write_text("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines))


def main() -> None:
    """Records the release whose program is the only argument."""
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    program = Path(sys.argv[1]).resolve()
    version = subprocess.check_output([program, "--version"], text=True).split()[-1]
    release = Path(__file__).parent / version
    if (release / "data").exists():
        sys.exit(f"{release / 'data'} exists already, and the data of a release never changes")
    with tempfile.TemporaryDirectory() as temporary:
        clock_library, output = Path(temporary, "wall_clock.so"), Path(temporary, "output")
        source = Path(__file__).with_name("wall_clock.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", clock_library, source, "-ldl"], check=True)
        output.mkdir()
        numbers = tuple(int(part) for part in version.split(".")[:2])
        record(Node(program, Path(temporary, "node"), clock_library), numbers, output)
        shutil.copytree(output, release, copy_function=shutil.copyfile, dirs_exist_ok=True)


if __name__ == "__main__":
    main()
