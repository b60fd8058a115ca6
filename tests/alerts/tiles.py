"""Evaluates each tile of the dashboards with promtool, in the state that it exists to show, and checks its colour."""

import json
import re
import subprocess
import tempfile
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[2] / "helm/quorate/files/dashboards"
# A sample each minute. Tiles are read at the tenth.
UP = "1x10"
ZERO = "0x10"
DIED = "1x3 stale"
ONE_A_SECOND = "0+60x10"


def series(metric, *values, labels=""):
    """One series for each pod."""
    own = f'namespace="shop",app_kubernetes_io_instance="edge",{labels}'
    return [{"series": f'quorate_{metric}{{pod="{pod}",{own}}}', "values": it} for pod, it in enumerate(values)]


def nodes(*ready):
    members = ["3x3 stale" if it == DIED else "3x10" for it in ready]
    return series("ready", *ready) + series("raft_members", *members, labels='role="voter"')


def decisions(limit, verdict):
    return series("decisions_total", ONE_A_SECOND, labels=f'policy="shop/api",limit="{limit}",verdict="{verdict}"')


def backup(seconds):
    return series("operator_backup_last_success_timestamp_seconds", f"{seconds}x10", labels='cluster="shop/edge"')


HALF_DENIED = [
    *series("decision_seconds_count", "0+120x10"),
    *series("denied_requests_total", ONE_A_SECOND),
    *decisions("minute", "admitted"),
    *decisions("day", "admitted"),
    *decisions("minute", "denied"),
]
# The tile, the series, its value and its colour.
CASES = [
    ("Clusters without a leader", series("raft_has_leader", UP, ZERO, DIED), 0, "green"),
    ("Clusters without a leader", series("raft_has_leader", ZERO, DIED, DIED), 1, "red"),
    ("Clusters without a leader", series("raft_has_leader", DIED, DIED, DIED), 1, "red"),
    ("Clusters without a leader", [], None, "red"),
    ("Nodes not ready", nodes(UP, UP, UP, DIED), 0, "green"),
    ("Nodes not ready", nodes(UP, UP, UP, ZERO), 1, "red"),
    ("Nodes not ready", nodes(UP, ZERO, DIED), 2, "red"),
    ("Nodes not ready", nodes(DIED, DIED, DIED), 3, "red"),
    ("Nodes ready", nodes(UP, UP, UP), 3, "green"),
    ("Nodes ready", nodes(DIED, DIED, DIED), 0, "red"),
    ("Requests per second", HALF_DENIED, 2, "green"),
    ("Denied", HALF_DENIED, 0.5, "green"),
    ("Admitted per second", HALF_DENIED, 1, "green"),
    ("Denied per second", HALF_DENIED, 1, "green"),
    ("Without a decision, last hour", series("unavailable_total", "0x4 7x5"), 7, "red"),
    ("Nodes with low disk space", series("storage_short_of_room", UP, ZERO), 1, "red"),
    ("Nodes with low disk space", series("storage_short_of_room", "0x3 stale"), None, "red"),
    ("Leader changes, last hour", series("raft_term", "1+1x10"), 10, "red"),
    ("Certificates expire in", series("certificate_expires_seconds", "660x10"), 60, "red"),
    ("Failed reloads", series("policy_reload_failed", UP, ZERO), 1, "red"),
    ("Active operators", series("operator_leading", DIED), 0, "red"),
    ("Clusters never backed up", backup(0), 1, "red"),
    ("Age of the last backup", backup(0), -1, "red"),
    ("Age of the last backup", backup(540), 60, "text"),
]
for kind in ("RateLimitCluster", "QuotaPolicy", "QuotaOverride", "QuotaBinding"):
    condition = "Ready" if kind == "RateLimitCluster" else "Enforced"
    title = f"{kind}: not {condition.lower()}"
    failing = series("operator_objects", UP, labels=f'kind="{kind}",condition="{condition}",status="False"')
    CASES += [
        (title, failing, 1, "red"),
        (title, series("operator_leading", UP), 0, "green"),
        (title, series("operator_leading", DIED), None, "red"),
    ]


def colour(tile, value):
    defaults = tile["fieldConfig"]["defaults"]
    options = defaults["mappings"][0]["options"]
    if mapped := options.get("result" if value is None else str(value)):
        return mapped["color"]
    if "thresholds" not in defaults:
        return defaults["color"]["fixedColor"]
    return [it["color"] for it in defaults["thresholds"]["steps"] if it["value"] is None or it["value"] <= value][-1]


def main():
    panels = [panel for path in FOLDER.glob("*.json") for panel in json.loads(path.read_text())["panels"]]
    tiles = {panel["title"]: panel for panel in panels if panel["type"] == "stat"}
    assert set(tiles) == {title for title, *_ in CASES}, "each tile needs a case"
    tests = []
    for title, inputs, value, expected in CASES:
        (target,) = tiles[title]["targets"]
        assert target["instant"] and colour(tiles[title], value) == expected, (title, value)
        query = re.sub(r"\$(namespace|cluster|policy)\b", ".*", target["expr"]).replace("$__rate_interval", "4m")
        samples = [] if value is None else [{"labels": "{}", "value": value}]
        test = {"expr": f"sum({query})", "eval_time": "10m", "exp_samples": samples}
        tests.append({"name": title, "interval": "1m", "input_series": inputs, "promql_expr_test": [test]})
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"tests": tests}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True)
    print(f"tiles: {len(tests)} passed, 0 failed")


main()
