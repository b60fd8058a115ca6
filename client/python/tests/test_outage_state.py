"""The outage state machine, against the table that all client libraries share."""

import json
from typing import Any

import pytest

from quorate._outage_state import OutageState

from .cluster import REPOSITORY

CASES = json.loads((REPOSITORY / "tests/clients/outage_states.json").read_text())
assert CASES


@pytest.mark.parametrize("case", CASES, ids=[case["name"] for case in CASES])
def test_machine_follows_the_shared_table(case: dict[str, Any]) -> None:
    state = OutageState(case["timeoutMs"], now=0)
    state.discounts_lateness = case.get("discountsLateness", False)
    for row in case["steps"]:
        for now in range(row["at"], row.get("until", row["at"]) + 1, row.get("every", 1)):
            actions = state.step(row["event"], now)
            words: list[str] = [state.phase, *(["admits"] if state.admits(now) else []), *actions]
            got = " ".join(words).replace("setTimer", f"setTimer({state.tick_at - now})")
            assert got == row["then"], f"{row['event']} at {now}"
