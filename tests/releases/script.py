"""The requests whose answers are recorded, and functions that build requests."""

from dataclasses import dataclass, field
from typing import Any

from release_node import YEAR, Request

DAY = "24h"
# Each kind of state is written twice under these names: before the snapshot, and after it.
PLACES = ("snapshot", "log")


@dataclass
class Script:
    """The requests whose answers are recorded."""

    retries: list[Request] = field(default_factory=list)
    reads: list[Request] = field(default_factory=list)
    writes: list[Request] = field(default_factory=list)
    # Reads whose answers depend on the date.
    dated_reads: list[Request] = field(default_factory=list)
    writes_after_restore: list[Request] = field(default_factory=list)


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


def redis(command: str, database: int = 0) -> Request:
    """A command of the Redis protocol, whose words are separated by spaces."""
    return Request("", command, port="redis", database=database)
