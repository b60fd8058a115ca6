#!/usr/bin/env -S python3 -B
"""Records a data directory that a release has written, and the answers that the release gives from it.

Usage: record_data.py RATELIMITER

Writes `data/`, `answers.jsonl` and, from 0.3 on, `state.backup` to the directory next to this file that is named after
the program's version.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import writers
import writers_0_4
import writers_0_5
from release_node import CLUSTER, DATE, LATER_DATE, STATS, Node, Request
from script import PLACES, Script, calendar_limit, check, policy, put

# Texts that a release may change, numbers that change within seconds, and what an upgrade raises.
NEVER_COMPARED = frozenset(
    {"error", "title", "warnings", "waiting", "lag", "term", "leader", "autopilot", "leases", "date"}
    | {"version", "featureLevel", "supportedFeatureLevel"}
)
# What writes each kind of state, and the first release that has it. State that expires within seconds comes last.
WRITERS = (
    (writers.write_former_member, (0, 1)),
    (writers.write_counters, (0, 1)),
    (writers.write_owners, (0, 1)),
    (writers.write_client_names, (0, 1)),
    (writers.write_refunds, (0, 2)),
    (writers.write_reservations, (0, 2)),
    (writers.write_locks, (0, 2)),
    (writers.write_calendar_windows, (0, 3)),
    (writers.write_overrides, (0, 3)),
    (writers.write_conditions, (0, 3)),
    (writers.write_keys, (0, 3)),
    (writers.write_settings, (0, 3)),
    (writers.write_owner_renewals, (0, 3)),
    (writers_0_4.write_variants, (0, 4)),
    (writers_0_4.write_edits, (0, 4)),
    (writers_0_4.write_kept_use, (0, 4)),
    (writers_0_4.write_priorities, (0, 4)),
    (writers_0_4.write_address_forms, (0, 4)),
    (writers_0_4.write_databases, (0, 4)),
    (writers_0_4.write_bindings, (0, 4)),
    (writers_0_4.write_sets, (0, 4)),
    (writers_0_4.write_periods, (0, 4)),
    (writers_0_4.write_balances, (0, 4)),
    (writers_0_4.write_former_accounts, (0, 4)),
    (writers_0_5.write_late_usage, (0, 5)),
    (writers_0_5.write_plans, (0, 5)),
    (writers_0_5.write_overflows, (0, 5)),
    (writers_0_5.write_retired_limits, (0, 5)),
    (writers_0_5.write_binding_sources, (0, 5)),
    (writers_0_4.write_costs, (0, 4)),
    (writers.write_idempotency_keys, (0, 2)),
    (writers.write_queues, (0, 2)),
    (writers.write_leases, (0, 2)),
)


def write_snapshot(node: Node, index: int) -> str:
    """Gets a snapshot that includes this entry, and returns its last index. A node low on disk space writes one."""
    with node.running(DISK_RESERVE="1000000GiB"):
        node.wait_for(STATS, lambda answer: int(answer["stats"]["last_snapshot_index"]) >= index)
        return str(node.call(STATS)["stats"]["last_snapshot_index"])


def write_origin(node: Node, version: tuple[int, ...], script: Script) -> None:
    """Restores a cluster whose clock was years ahead. So the state has an origin, and a date that was set back."""
    origin = replace(node, directory=node.directory.with_name("origin"), date=DATE + timedelta(days=1000))
    file = node.directory.with_name("origin.backup")
    with origin.running():
        origin.wait_for_leadership()
        origin.wait_for_date()
        origin.call(put(policy("origin", "calendar", limits=[calendar_limit("Month")])))
        origin.call(check("origin.calendar", 23))
        if version >= (0, 4):
            writers_0_4.write_future_account(origin, script)
        origin.back_up(file)
    node.restore(file, "--lock-pause", "0s")
    script.dated_reads.append(check("origin.calendar", 0))
    if version >= (0, 4):
        writers_0_4.write_restored_holders(node, script)


def write_state(node: Node, version: tuple[int, ...]) -> Script:
    """Writes all kinds of state, a snapshot, and all kinds again. Returns the requests that examine the result."""
    script = Script(reads=[CLUSTER, Request("GET", "/v1/policies"), Request("GET", "/v1/buckets", port="admin")])
    if version >= (0, 3):
        write_origin(node, version, script)
    for place in PLACES:
        if version >= (0, 4):
            node = replace(node, date=writers_0_4.DATES[place])
            writers_0_4.write_previous_period(node, place, script)
        if version >= (0, 5):
            writers_0_5.write_previous_periods(node, place, script)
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


def varying(phase: str, request: Request) -> set[str]:
    """The fields of an answer that depend on the second in which the test writes or restores."""
    if phase == "written":
        return {"time"}
    return {"next"} if phase == "restored" and request.path.startswith("/v1/events") else set()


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
                    command = {"phase": phase, "port": request.port, "command": request.path, "reply": answer}
                    yield command | ({"database": request.database} if request.database else {})
                    continue
                line = {"phase": phase, "port": request.port, "method": request.method, "path": request.path}
                optional = {"headers": request.headers, "body": request.body}
                answer = without(answer, NEVER_COMPARED | changed_since(version, request) | varying(phase, request))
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
