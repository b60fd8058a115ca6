"""Workers in all languages share one limit by waiting for their turns, while every node restarts."""

import asyncio
import math
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster
from drivers import Driver, Json, run_driver
from tests.durations import checks_durations, documented_duration

RATE = 10
TOTAL = 1_000_000
POLICY = f"""
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {{name: partner}}
spec:
  domain: partner
  limits:
  - {{name: second, algorithm: SlidingWindow, limit: {RATE}, window: 1s}}
  - {{name: total, algorithm: FixedWindow, limit: {TOTAL}, window: 24h}}
"""
WORKERS = {"go": 4, "typescript": 4, "rust": 4, "python_sync": 2, "python_async": 2}
CLIENT = {"op": "client", "timeoutMs": 30_000, "combine": True, "preferLeader": False, "onUnavailable": "error"}
CHECK = {"op": "check", "domain": "partner", "descriptors": [{"client_id": "all"}], "hits": 1}
SECONDS_MAX = 300
"""Ends a test that hangs."""


class Turn(NamedTuple):
    """It was admitted at some time between these."""

    start: float
    end: float


@dataclass
class Worker:
    library: str
    driver: Driver
    client: int
    turns: list[Turn] = field(default_factory=list)

    async def check(self, **fields: int) -> Json:
        result = await self.driver.start([{**CHECK, "client": self.client, **fields}])[0]
        decision = result.get("ok", {})
        assert decision.get("admitted") and not decision.get("unavailable"), f"{self.library}: {result}"
        return decision

    async def work(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            start = time.monotonic()
            await self.check(waitMs=120_000)
            self.turns.append(Turn(start, time.monotonic()))


async def start_workers(urls: list[str], drivers: AsyncExitStack) -> list[Worker]:
    workers = []
    for library, count in WORKERS.items():
        driver = await drivers.enter_async_context(run_driver(library))
        clients = [{**CLIENT, "urls": urls} for _ in range(count)]
        await asyncio.gather(*driver.start(clients))
        workers += [Worker(library, driver, client["n"]) for client in clients]
    return workers


async def until_each_had_a_new_turn(workers: list[Worker]) -> float:
    since = time.monotonic()
    while not all(worker.turns and worker.turns[-1].start > since for worker in workers):
        await asyncio.sleep(0.05)
    return time.monotonic()


def assert_within_limit(turns: list[Turn]) -> None:
    """It holds however late the answers are read, because it counts only the turns that lie wholly in a span."""
    for first in turns:
        ends = sorted(turn.end for turn in turns if turn.start >= first.start)
        for count, end in enumerate(ends, 1):
            assert count <= RATE * math.ceil(end - first.start + 0.01), f"{count} turns in {end - first.start:.2f} s"


async def work_through_restart(cluster: Cluster) -> None:
    async with asyncio.timeout(SECONDS_MAX), AsyncExitStack() as drivers:
        workers = await start_workers(cluster.urls, drivers)
        stop = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            for worker in workers:
                tasks.create_task(worker.work(stop))
            start = await until_each_had_a_new_turn(workers)
            for node in range(len(cluster.urls)):
                await asyncio.to_thread(cluster.restart_gracefully, node)
                end = await until_each_had_a_new_turn(workers)
            stop.set()
        left = {limit["name"]: limit["remaining"] for limit in (await workers[0].check(hits=0))["limits"]}

    turns = [turn for worker in workers for turn in worker.turns]
    assert TOTAL - left["total"] == len(turns), "each turn is charged once"
    assert_within_limit(turns)
    counts = [len(worker.turns) for worker in workers]
    longest = max(turn.end - turn.start for turn in turns)
    print(f"\nfigure: waiting workers had {min(counts)} to {max(counts)} turns, and waited at most {longest:.1f} s")
    used = sum(start < turn.end <= end for turn in turns) / (RATE * (end - start))
    what = f"waiting workers used {used:.0%} of their limit through a rolling restart; unused of each second"
    documented_duration(what, 1 - used, 0.1)


def test_workers_share_a_limit_through_a_rolling_restart(tmp_path: Path) -> None:
    # Restarts in quick succession save CPU time. The documented figure is for the default.
    settings = {} if checks_durations() else {"DRAIN_DELAY": "1s"}
    with Cluster(tmp_path, POLICY, settings=settings) as cluster:
        asyncio.run(work_through_restart(cluster))
