"""How fast each library fails open under load, and how soon it stops. `CHECK_DURATIONS=1 tests/clients.sh` runs it.

The libraries call three real nodes without a relay, with their default timeout and choice of nodes.
"""

import asyncio
import math
import time
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest
from cluster import HTTP, Cluster
from drivers import COMMANDS, Driver, Json, run_driver
from nodes import policy_file
from tests.durations import documented_duration

RATE = 500
RISE_SECONDS_MAX = 0.005
PYTHON_SHARE = 0.3
"""Of the rates, if checks are still sent during the outage. At the full rate, Python saturates a slow core."""
BUSY_PYTHON_RISE_SECONDS_MAX = 0.2
"""Most checks take a few milliseconds, but the process pauses now and then."""
WARM_UP_SECONDS = 1.5
USUAL_SECONDS = 3
OUTAGE_SECONDS = 9
RECOVERY_SECONDS = 7
"""Includes the time in which nodes start and elect a leader."""
FAILOVER_SECONDS = 6

DEFAULTS = {
    "go": {"timeoutMs": 4000, "preferLeader": True},
    "typescript": {"timeoutMs": 5000, "preferLeader": True},
    "rust": {"timeoutMs": 4000, "preferLeader": False},
    "python_sync": {"timeoutMs": 5000, "preferLeader": False},
    "python_async": {"timeoutMs": 5000, "preferLeader": False},
}
GROUPS = [{"go", "typescript", "rust"}, {"python_sync"}, {"python_async"}]
"""The libraries of a group share a cluster and its fault. Python needs most of a core for this rate."""


@dataclass(frozen=True)
class Fault:
    name: str
    nodes: int
    """How many nodes fail. The leader is always one of them."""
    freezes: bool = False
    policy_fails_open: bool = False
    """Otherwise the client does."""
    closed_rate: int = 0
    """Of further checks, which fail closed. They wait 3 s each, and must delay no other."""

    def __str__(self) -> str:
        return self.name.replace(" ", "_")


OUTAGES = [
    Fault("all nodes killed", 3),
    Fault("all nodes frozen", 3, freezes=True),
    Fault("no quorum", 2),
    Fault("no quorum and only the policy fails open", 2, policy_fails_open=True),
    Fault("no quorum and another policy fails closed", 2, policy_fails_open=True, closed_rate=50),
]
FAILOVERS = [Fault("leader killed", 1), Fault("leader frozen", 1, freezes=True)]


class Sample(NamedTuple):
    start: float
    """Seconds after the fault."""
    latency_ms: float
    outcome: str


@dataclass
class Measurement:
    """What one library did during one fault."""

    title: str
    fault: Fault
    samples: list[Sample]
    observed: Json
    repaired: float
    """Seconds after the fault at which the nodes were started or thawed."""
    recovered: float
    """Seconds after the fault at which the cluster made its first decision."""

    def between(self, start: float, end: float = math.inf) -> list[Sample]:
        samples = [sample for sample in self.samples if start <= sample.start < end]
        fewest = RATE * PYTHON_SHARE / 2
        assert len(samples) >= fewest, f"only {len(samples)} checks began between {start:.1f} s and {end:.1f} s"
        return samples

    def undecided_until(self) -> float:
        """Returns when the last check without a decision began, or 0 if that was not after the fault."""
        return max([0, *(sample.start for sample in self.samples if sample.outcome != "admit")])


def p99(samples: list[Sample]) -> float:
    return sorted(sample.latency_ms for sample in samples)[len(samples) * 99 // 100]


def await_decision(cluster: Cluster) -> None:
    check = {"domain": "busy", "descriptors": [[{"key": "client_id", "value": "runner"}]]}
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        for url in cluster.urls:
            with suppress(httpx.TransportError):
                if HTTP.post(f"{url}/v1/check", json=check, timeout=0.1).is_success:
                    return
        time.sleep(0.02)
    raise TimeoutError("the cluster made no decision within 60 s of the fault's end")


def cause(fault: Fault, cluster: Cluster) -> tuple[float, float, float]:
    """Returns the Unix times of the fault, of its repair and of the next decision. A single node is not repaired."""
    time.sleep(WARM_UP_SECONDS + USUAL_SECONDS)
    leader = cluster.leader()
    nodes = [(leader + offset) % 3 for offset in range(fault.nodes)]
    (cluster.freeze if fault.freezes else cluster.kill)(*nodes)
    began = time.time()
    if fault in FAILOVERS:
        return began, math.inf, math.inf
    time.sleep(OUTAGE_SECONDS)
    repaired = time.time()
    for node in nodes:
        (cluster.thaw if fault.freezes else cluster.restart)(node)
    await_decision(cluster)
    return began, repaired, time.time()


async def call(driver: Driver, **fields: object) -> Json:
    """Returns the call's number, and its result."""
    result = await driver.start([fields])[0]
    assert "ok" in result, result
    return {"n": fields["n"], **result["ok"]}


async def apply_load(driver: Driver, client: int, library: str, fault: Fault) -> tuple[list[list], Json]:
    """Returns the samples of the checks that can fail open, and what the hook has counted."""
    after_fault = FAILOVER_SECONDS if fault in FAILOVERS else OUTAGE_SECONDS + RECOVERY_SECONDS
    seconds = math.ceil(WARM_UP_SECONDS + USUAL_SECONDS + after_fault)
    load = {"op": "load", "client": client, "descriptors": [{"client_id": library}], "hits": 1, "seconds": seconds}
    rates = {"busy-open" if fault.policy_fails_open else "busy": RATE}
    if fault.closed_rate:
        rates["busy"] = fault.closed_rate
    if fault.policy_fails_open and library.startswith("python"):
        rates = {domain: round(rate * PYTHON_SHARE) for domain, rate in rates.items()}
    loads = await asyncio.gather(*(call(driver, **load, domain=domain, rate=rate) for domain, rate in rates.items()))
    return loads[0]["samples"], await call(driver, op="observed", client=client)


async def measure(fault: Fault, libraries: list[str], cluster: Cluster) -> dict[str, Measurement]:
    options = {"urls": cluster.urls, "combine": True, "onUnavailable": "error" if fault.policy_fails_open else "allow"}
    async with asyncio.timeout(120), AsyncExitStack() as drivers:
        loads = []
        for library in libraries:
            driver = await drivers.enter_async_context(run_driver(library))
            client = await call(driver, op="client", **options, **DEFAULTS[library])
            loads.append(apply_load(driver, client["n"], library, fault))
        (began, repaired, recovered), *results = await asyncio.gather(asyncio.to_thread(cause, fault, cluster), *loads)
    measurements = {}
    for library, (rows, observed) in zip(libraries, results, strict=True):
        samples = [Sample(start_ms / 1000 - began, latency_ms, outcome) for start_ms, latency_ms, outcome in rows]
        title = f"{library}, {fault.name}"
        measurements[library] = Measurement(title, fault, samples, observed, repaired - began, recovered - began)
    return measurements


MEASUREMENTS: dict[tuple[Fault, str], Measurement | None] = {}


@pytest.fixture
def run(fault: Fault, library: str, request: pytest.FixtureRequest, tmp_path: Path) -> Measurement:
    """The first test of a fault and group measures for all of their selected tests."""
    if (fault, library) not in MEASUREMENTS:
        selected = {item.callspec.params["library"] for item in request.session.items if item.module is request.module}
        libraries = sorted(selected & next(group for group in GROUPS if library in group))
        MEASUREMENTS.update({(fault, each): None for each in libraries})
        with Cluster(tmp_path, policy_file()) as cluster:
            measured = asyncio.run(measure(fault, libraries, cluster))
        MEASUREMENTS.update({(fault, each): measurement for each, measurement in measured.items()})
    measurement = MEASUREMENTS[fault, library]
    assert measurement, "the load did not run; read the error of the first test with this fault"
    # A figure must begin its line, after the progress of pytest.
    print()
    return measurement


pytestmark = pytest.mark.parametrize("library", COMMANDS)


@pytest.mark.parametrize("fault", OUTAGES, ids=str)
def test_known_outage_delays_no_check(run: Measurement, library: str) -> None:
    is_busy_python = run.fault.closed_rate and library.startswith("python")
    rise_max = BUSY_PYTHON_RISE_SECONDS_MAX if is_busy_python else RISE_SECONDS_MAX
    usual, during = p99(run.between(-USUAL_SECONDS, -0.1)), run.between(5, run.repaired)
    what = f"{run.title}: p99 is usually {usual:.1f} ms and from 5 s after the fault {p99(during):.1f} ms; the rise"
    documented_duration(what, (p99(during) - usual) / 1000, rise_max)
    assert {sample.outcome for sample in during if sample.start < run.repaired - 0.5} == {"open"}


@pytest.mark.parametrize("fault", OUTAGES, ids=str)
def test_known_outage_releases_waiting_checks(run: Measurement) -> None:
    last_end = max(sample.start + sample.latency_ms / 1000 for sample in run.between(1, 3))
    documented_duration(f"{run.title}: checks that began 1 to 3 s after the fault have ended after", last_end, 5)


@pytest.mark.parametrize("fault", OUTAGES, ids=str)
def test_limit_holds_again_after_recovery(run: Measurement) -> None:
    what = f"{run.title}: the nodes decide {run.recovered - run.repaired:.2f} s after the repair, and all checks after"
    documented_duration(f"{what} a further", max(run.undecided_until() - run.recovered, 0), 3)
    assert {sample.outcome for sample in run.between(run.recovered + 3)} == {"admit"}


@pytest.mark.parametrize("fault", FAILOVERS, ids=str)
def test_only_checks_at_a_failed_leader_are_undecided(run: Measurement) -> None:
    # A client sends checks to a frozen leader until that is overdue, after 500 ms. A killed one resets its connections.
    in_flight_seconds = 0.6 if run.fault.freezes else 0.1
    undecided = [sample for sample in run.samples if sample.outcome != "admit"]
    later = run.between(2)
    print(f"figure: {run.title}: p99 from 2 s after the fault: {p99(later):.1f} ms")
    what = f"{run.title}: {len(undecided)} checks got no decision, and the last began after"
    documented_duration(what, run.undecided_until(), in_flight_seconds)
    assert {sample.outcome for sample in later} == {"admit"}
    assert all(sample.start > -0.5 for sample in undecided)


@pytest.mark.parametrize("fault", OUTAGES + FAILOVERS, ids=str)
def test_hook_has_every_admission_without_a_decision(run: Measurement) -> None:
    admitted = sum(sample.outcome == "open" for sample in run.samples)
    print(f"figure: {run.title}: {admitted} of {len(run.samples)} checks were admitted without a decision")
    by_policy = admitted if run.fault.policy_fails_open else 0
    assert (run.observed["openByClient"], run.observed["openByPolicy"]) == (admitted - by_policy, by_policy)
