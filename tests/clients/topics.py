"""Loads the files of cases, and runs the cases of one file through several libraries concurrently."""

import asyncio
import os
import re
from dataclasses import dataclass
from pathlib import Path

import yaml
from drivers import COMMANDS, Driver, Json, run_driver
from expectations import comparable
from nodes import Nodes
from steps import Disturbed, Run

CASE_SECONDS_MAX = 150
"""Ends a case that hangs."""
RUNS_MAX = 20
"""How often a case begins before the runner concludes that the library is wrong, and not the machine busy."""
CONCURRENT_CASES_MAX = 4
"""For each library. Cases that share a fault, or that mostly wait, all run concurrently."""


@dataclass(frozen=True, eq=False)
class Trial:
    """One case for one library."""

    topic: Json
    case: Json
    library: str

    def __str__(self) -> str:
        return "-".join([self.topic["name"], re.sub(r"\W+", "_", self.case["name"]), self.library])


def load_trials() -> list[Trial]:
    paths = sorted(Path(__file__).with_name("cases").glob("*.yaml"))
    topics = [{"name": path.stem, **yaml.safe_load(path.read_text())} for path in paths]
    if os.environ.get("NIGHTLY") == "1" or os.environ.get("PREVIOUS"):
        topics += [with_release(topic, release) for topic in topics for release in topic.get("alsoReleases", [])]
    # tests/clients.sh names the releases that it has built.
    releases = os.environ.get("NODE_RELEASES", "current").split()
    topics = [topic for topic in topics if topic.get("release", "current") in releases]
    return [
        Trial(topic, case, library)
        for topic in topics
        for case in topic["cases"]
        for library in COMMANDS
        if library not in case.get("except", [])
    ]


def with_release(topic: Json, release: str) -> Json:
    """Returns the topic for nodes of an earlier release."""
    cases = [case for case in topic["cases"] if release not in case.get("except", [])]
    return {**topic, "name": f"{topic['name']}_{release.replace('.', '_')}", "release": release, "cases": cases}


class TopicRun:
    """Runs trials of one topic on one cluster."""

    def __init__(self, trials: list[Trial], nodes: Nodes) -> None:
        self._trials, self._nodes = trials, nodes
        self._fault = trials[0].topic.get("fault")
        self._before_fault = set(trials)
        """The fault happens when each trial has reached its `fault` step, or has ended."""
        self._all_arrived, self._has_happened = asyncio.Event(), asyncio.Event()
        self._errors: dict[Trial, Exception | None] = {}

    async def errors(self) -> dict[Trial, Exception | None]:
        """Returns why each trial failed, or None if it passed."""
        libraries = {trial.library for trial in self._trials}
        await asyncio.gather(self._cause_fault(), *map(self._run_library, libraries))
        return self._errors

    async def _cause_fault(self) -> None:
        await self._all_arrived.wait()
        if self._fault:
            await asyncio.to_thread(self._nodes.cause, self._fault)
        self._has_happened.set()

    def _arrive(self, trial: Trial) -> None:
        self._before_fault.discard(trial)
        if not self._before_fault:
            self._all_arrived.set()

    async def _run_library(self, library: str) -> None:
        trials = [trial for trial in self._trials if trial.library == library]
        all_at_once = self._fault or trials[0].topic.get("mostlyWaits")
        turns = asyncio.Semaphore(len(trials) if all_at_once else CONCURRENT_CASES_MAX)
        try:
            async with run_driver(library) as driver:
                await asyncio.gather(*(self._run_trial(trial, driver, turns) for trial in trials))
        except Exception as error:
            for trial in trials:
                self._errors.setdefault(trial, error)
                self._arrive(trial)

    async def _run_trial(self, trial: Trial, driver: Driver, turns: asyncio.Semaphore) -> None:
        ways = trial.case.get("how", trial.topic.get("how", ["plainly"]))
        try:
            async with turns, asyncio.timeout(CASE_SECONDS_MAX):
                first, *others = await asyncio.gather(*(self._results(trial, how, driver) for how in ways))
            for other in others:
                for one, another in zip(comparable(first), comparable(other), strict=True):
                    assert one == another, f"{' and '.join(ways)}, the results differ:\n{one}\n{another}"
            self._errors[trial] = None
        except Exception as error:
            self._errors[trial] = error
        self._arrive(trial)

    async def _results(self, trial: Trial, how: str, driver: Driver) -> list[Json]:
        async def await_fault() -> None:
            self._arrive(trial)
            await self._has_happened.wait()

        # A disturbed case starts again with a new key. A wrong result fails it in any run.
        for _ in range(RUNS_MAX):
            run = Run(trial.case, how, driver, self._nodes, await_fault)
            try:
                await run.take_steps()
                return run.results
            except Disturbed as error:
                last = error
            finally:
                await run.close()
        raise AssertionError(f"all {RUNS_MAX} runs were disturbed") from last
