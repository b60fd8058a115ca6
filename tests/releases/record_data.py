#!/usr/bin/env python3
"""Records a data directory that a release has written, and the answers that the release gives from it.

Usage: record_data.py RATELIMITER

Writes `data/` and `answers.jsonl` to the directory next to this file that is named after the program's version.
"""

from __future__ import annotations

import http.client
import json
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
FIRST_PORT = 25000
ADMIN_PORT_OFFSET = 100
TIMEOUT_SECONDS = 60
YEAR = "8760h"
DAY = "24h"
# Each kind of state is written twice under these names: before the snapshot, and after it.
PLACES = ("snapshot", "log")
# Texts that a release may change, and numbers that change within seconds.
NEVER_COMPARED = frozenset({"error", "waiting", "version", "lag", "term", "leader", "autopilot", "leases"})


@dataclass(frozen=True)
class Request:
    """A request to the data port or the admin port."""

    method: str
    path: str
    body: Any = None
    port: str = "data"
    headers: dict[str, str] = field(default_factory=dict)


@dataclass
class Script:
    """The requests whose answers are recorded, in the order of the fields."""

    retries: list[Request] = field(default_factory=list)
    reads: list[Request] = field(default_factory=list)
    writes: list[Request] = field(default_factory=list)


@dataclass(frozen=True)
class Node:
    """The program, data directory and ports of a node."""

    program: Path
    directory: Path
    number: int = 1

    @contextmanager
    def running(self, **settings: str) -> Iterator[None]:
        """Runs the node. It ends with SIGKILL, so that it returns no lease and leaves no queue."""
        environment = {
            "NODE_ID": f"node-{self.number}",
            "DATA_DIR": str(self.directory),
            "BIND_HOST": HOST,
            "ADVERTISE_HOST": HOST,
            "SERVER_PORT": str(FIRST_PORT + self.number),
            "RAFT_PORT": str(FIRST_PORT + 500 + self.number),
            "DISCOVERY_PORT": str(FIRST_PORT + 600 + self.number),
            "CLUSTERS": f"{HOST}:{FIRST_PORT + 601}",
            "DEFAULT_LIMIT": f"10/{YEAR}",
            "DRAIN_DELAY": "100ms",
            "LOG": "error",
        }
        with subprocess.Popen([self.program], env=environment | settings) as process:
            try:
                yield
            finally:
                process.kill()

    def send(self, request: Request) -> tuple[int, Any]:
        """Returns the status and the body of the answer."""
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


def write_former_member(node: Node, place: str, script: Script) -> None:
    """Lets a second node join and leave."""
    other = Node(node.program, node.directory.with_name(place), 2 + PLACES.index(place))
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
    (write_idempotency_keys, (0, 2)),
    (write_queues, (0, 2)),
    (write_leases, (0, 2)),
)


def write_snapshot(node: Node, index: int) -> str:
    """Gets a snapshot that includes this entry, and returns its last index. A node low on disk space writes one."""
    with node.running(DISK_RESERVE="1000000GiB"):
        node.wait_for(STATS, lambda answer: int(answer["stats"]["last_snapshot_index"]) >= index)
        return str(node.call(STATS)["stats"]["last_snapshot_index"])


def write_state(node: Node, version: tuple[int, ...]) -> Script:
    """Writes all kinds of state, a snapshot, and all kinds again. Returns the requests that examine the result."""
    script = Script(reads=[CLUSTER, Request("GET", "/v1/policies"), Request("GET", "/v1/buckets", port="admin")])
    for place in PLACES:
        with node.running():
            node.wait_for_leadership()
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


def record_answers(node: Node, script: Script, version: tuple[int, ...]) -> Iterator[dict[str, Any]]:
    """Sends the script to a node that has just opened the data. Yields the lines of `answers.jsonl`."""
    phases = {"opened": script.retries + script.reads, "write": script.writes, "written": script.reads}
    with node.running():
        node.wait_for_leadership()
        for phase, requests in phases.items():
            for request in requests:
                status, answer = node.send(request)
                if status >= 500:
                    raise RuntimeError(f"{request} returned {status}: {answer}")
                line = {"phase": phase, "port": request.port, "method": request.method, "path": request.path}
                optional = {"headers": request.headers, "body": request.body}
                answer = without(answer, NEVER_COMPARED | changed_since(version, request))
                yield (
                    line
                    | {name: part for name, part in optional.items() if part}
                    | {"status": status, "answer": answer}
                )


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
        node, copy = Node(program, Path(temporary, "node")), Path(temporary, "copy")
        numbers = tuple(int(part) for part in version.split(".")[:2])
        script = write_state(node, numbers)
        shutil.copytree(node.directory, copy, ignore=shutil.ignore_patterns("LOCK", "*.sock"))
        lines = [json.dumps(line, separators=(",", ":")) + "\n" for line in record_answers(node, script, numbers)]
        shutil.copytree(copy, release / "data")
        (release / "answers.jsonl").write_text("".join(lines))


if __name__ == "__main__":
    main()
