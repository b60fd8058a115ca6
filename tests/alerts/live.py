#!/usr/bin/env python3
"""Runs every query of the dashboards and alerts in a real Prometheus. The waiting times of the alerts are shortened.

live.py nodes RATELIMITER: three nodes get requests. No panel, variable or selector may then be empty, and no alert may fire.
Then two of them are killed: the alerts for that must fire, and no others.

live.py operator ADDRESS COMMAND: the same for a running operator, one of whose clusters is not ready, and one of whose
policies, overrides and bindings each is not enforced. The command must change another policy each time.
"""

import contextlib
import json
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

HOST = "127.68.0.1"
PROMETHEUS_PORT = 24090
REPOSITORY = Path(__file__).resolve().parents[2]
LABELS = {"namespace": "test", "app_kubernetes_io_instance": "edge"}
POLICY = """apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: { name: search, namespace: shop }
spec:
  limits:
  - { name: day, algorithm: FixedWindow, limit: 10, window: 24h }
  - { name: credit, algorithm: Balance, limit: 1000 }
  accounts: {}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: { name: tokens, namespace: shop }
spec:
  domain: llm
  limits: [{ name: day, algorithm: FixedWindow, limit: 1000000, window: 24h, unit: tokens }]
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaBinding
metadata: { name: llm, namespace: shop }
spec:
  domain: llm
  keys: [{ key: client_id, from: Header, name: X-Client-Id }]
  costs: [{ unit: tokens, reserve: 10, from: ModelUsage }]
"""
# What fires when two of three nodes are gone. The others have no leader, and leave requests undecided.
EXPECTED = {"QuorateNoLeader", "QuorateNodeDown", "QuorateRequestsUndecided", "QuorateRequestsOftenUndecided"}
# These fire later, when enough requests have waited.
POSSIBLE = {"QuorateDecisionsSlow", "QuorateDecisionsOftenSlow"}
# These have no series until a certain event, and a test cannot rely on one.
RARE = {
    "quorate_operator_errors_total",
    "quorate_operator_binding_unverified",
    "quorate_operator_backup_failing",
    "quorate_operator_backup_last_success_timestamp_seconds",
}


def get(url, method="GET", body=None):
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, method=method), timeout=10) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def until(what, condition, seconds=60):
    """Waits for a condition. It returns what is still missing, or nothing."""
    end = time.monotonic() + seconds
    while True:
        try:
            missing = condition()
        except (OSError, ValueError) as error:
            missing = repr(error)
        if not missing:
            return
        if time.monotonic() > end:
            sys.exit(f"timed out: {what}: {missing}")
        time.sleep(0.1)


def call_model():
    """Sends what Envoy's external processing sends for a call to a model, whose request lacks the binding's key."""

    def field(number, *parts):
        """Of protobuf, with less than 128 bytes."""
        return bytes([number << 3 | 2, sum(map(len, parts))]) + b"".join(parts)

    def headers(name, value):
        return field(1, field(1, field(1, name), field(3, value)))

    end_of_stream = bytes([2 << 3, 1])
    body = field(5, field(1, b'{"usage":{"total_tokens":1}}'), end_of_stream)
    messages = [field(2, headers(b":method", b"POST")), field(3, headers(b":status", b"200")), body]
    url = f"http://{HOST}:21201/envoy.service.ext_proc.v3.ExternalProcessor/Process"
    subprocess.run(
        ["curl", "--silent", "--fail", "--http2-prior-knowledge", "--noproxy", "*", "--data-binary", "@-", url,
         "--header", "content-type: application/grpc", "--header", "x-quorate-binding: shop/llm"],
        input=b"".join(len(message).to_bytes(5, "big") + message for message in messages),
        stdout=subprocess.DEVNULL, check=True, timeout=30,
    )


def start_node(program, folder, number):
    port = lambda first: str(first + number)
    env = {
        "NODE_ID": f"node-{number}", "BIND_HOST": HOST, "SERVER_PORT": port(21000), "ADMIN_PORT": port(21100),
        "GRPC_PORT": port(21200), "HEALTH_PORT": port(21300), "RAFT_PORT": port(22000), "DISCOVERY_PORT": port(23000),
        "CLUSTERS": ",".join(f"{HOST}:{23000 + other}" for other in (1, 2, 3)), "DATA_DIR": str(folder / port(0)),
        "POLICIES": str(folder / "policy.yaml"), "PEER_TLS_DIR": str(folder / "certs/node"),
        "ADMIN_TLS_DIR": str(folder / "certs/node"), "RESP_PORT": port(21400), "LOG": "warn",
    }
    return subprocess.Popen([program], env=env)


def query(expression):
    parameters = urllib.parse.urlencode({"query": expression})
    answer = json.loads(get(f"http://{HOST}:{PROMETHEUS_PORT}/api/v1/query?{parameters}"))
    if answer["status"] != "success":
        sys.exit(f"{expression}: {answer}")
    return answer["data"]["result"]


def dashboards(of_operator):
    for path in sorted((REPOSITORY / "helm/quorate/files/dashboards").glob("*.json")):
        if (path.name == "operator.json") == of_operator:
            yield path.name, json.loads(path.read_text())


def for_all(expression):
    """Selects all clusters and policies, as Grafana does at first."""
    return re.sub(r"\$(namespace|cluster|policy)\b", ".*", expression).replace("$__rate_interval", "10s")


def panels(of_operator):
    """The queries of all panels."""
    for name, dashboard in dashboards(of_operator):
        for panel in dashboard["panels"]:
            for target in panel["targets"]:
                yield f"{name}: {panel['title']}", for_all(target["expr"])


def variables(of_operator):
    """For each variable, a query for the series that have its label. `label_values` is a function of Grafana."""
    for name, dashboard in dashboards(of_operator):
        for variable in dashboard["templating"]["list"]:
            if variable["type"] == "query":
                selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()
                yield f"{name}: ${variable['name']}", f'{for_all(selector)} and on ({label}) {{{label}!=""}}'


def selectors(of_operator):
    """The selectors in panels and alerts. A wrong one goes unnoticed in an alert, or in front of `or vector(0)`."""
    alerts = (REPOSITORY / "helm/quorate/files/alerts.yaml").read_text()
    text = " ".join([alerts, *(expression for _, expression in panels(of_operator))])
    for selector in sorted(set(re.findall(r"\bquorate_\w+(?:\{[^}]*\})?", text)) - RARE):
        if selector.startswith("quorate_operator_") == of_operator:
            yield selector, selector


def is_empty(expression):
    results = query(expression)
    return not results or all(result["value"][1] == "NaN" for result in results)


def firing():
    return {result["metric"]["alertname"] for result in query('ALERTS{alertstate="firing"}')}


def load(nodes, requests):
    for number in range(requests):
        client = f"{'heavy' if number % 2 else 'light'}-{number % 7}"
        get(f"http://{HOST}:{21000 + nodes[number % len(nodes)]}/rate/increment?client_id={client}", "POST")


def stop(process):
    process.kill()
    process.wait()


def start_prometheus(cleanup, folder, targets):
    rules = (REPOSITORY / "helm/quorate/files/alerts.yaml").read_text()
    (folder / "alerts.yaml").write_text(re.sub(r"for: \d+[smh]", "for: 1s", rules))
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["alerts.yaml"],
        "scrape_configs": [{"job_name": "quorate", "static_configs": [{"targets": targets, "labels": LABELS}]}],
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    arguments = [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/tsdb", "--log.level=error"]
    cleanup.callback(stop, subprocess.Popen(["prometheus", *arguments, f"--web.listen-address={HOST}:{PROMETHEUS_PORT}"]))
    until("Prometheus scrapes", lambda: len(query("up == 1")) < len(targets))


def expect_panels(work, of_operator=False):
    # tiles.py tests the age of backups, which needs a cluster that has some.
    usual = [(name, expression) for name, expression in panels(of_operator) if "last backup" not in name]
    queries = [*usual, *variables(of_operator), *selectors(of_operator)]

    def empty():
        work()
        return [name for name, expression in queries if is_empty(expression)]

    until("every panel, variable and selector has results", empty)
    print(f"figure: queries of panels, variables and selectors with results: {len(queries)}")


def test_nodes(cleanup, folder, program):
    (folder / "policy.yaml").write_text(POLICY)
    subprocess.run([program, "certs", "--dir", folder / "certs"], check=True, stdout=subprocess.DEVNULL)
    nodes = [start_node(program, folder, number) for number in (1, 2, 3)]
    for node in nodes:
        cleanup.callback(stop, node)
    until("the policy is in force", lambda: "QuotaPolicy" not in get(f"http://{HOST}:21001/v1/policies/shop/search"))
    start_prometheus(cleanup, folder, [f"{HOST}:{21300 + number}" for number in (1, 2, 3)])

    def work():
        load([1, 2, 3], 60)
        report = {"descriptors": [[{"key": "client_id", "value": "reporter"}]], "hits": 1, "id": "once"}
        get(f"http://{HOST}:21001/v1/report", "POST", json.dumps(report).encode())
        call_model()
        with socket.create_connection((HOST, 21401), timeout=10) as redis:
            redis.sendall(b"PING\r\n")
            redis.recv(16)
        # A client without a certificate.
        with contextlib.suppress(OSError):
            get(f"http://{HOST}:21101/health")

    expect_panels(work)
    if firing():
        sys.exit(f"alerts of a healthy cluster: {firing()}")
    for node in nodes[1:]:
        stop(node)

    def silent():
        load([1], 5)
        return EXPECTED - firing()

    until("alerts fire without a majority", silent, 120)
    if firing() - EXPECTED - POSSIBLE:
        sys.exit(f"unexpected alerts: {firing() - EXPECTED - POSSIBLE}")
    print(f"figure: alerts without a majority: {', '.join(sorted(EXPECTED))}")
    # Without decisions some quantiles have no value, but their series must not be missing.
    if missing := [name for name, expression in panels(False) if not query(expression)]:
        sys.exit(f"panels without series while there is no majority: {missing}")
    stop(nodes[0])
    tiles = dict(panels(False))
    wanted = {"overview.json: Clusters without a leader": "1", "overview.json: Nodes not ready": "3", "cluster.json: Nodes ready": "0"}
    until("the tiles show that all nodes are down",
          lambda: [name for name, value in wanted.items() if [it["value"][1] for it in query(tiles[name])] != [value]])


def test_operator(cleanup, folder, address, command):
    start_prometheus(cleanup, folder, [address])
    expect_panels(lambda: subprocess.run(["bash", "-c", command], check=True, stdout=subprocess.DEVNULL), of_operator=True)
    expected = {"QuorateClusterNotReady", "QuoratePoliciesNotEnforced", "QuorateOverridesNotEnforced", "QuorateBindingsNotEnforced"}
    # Other scenarios use the same operator meanwhile.
    possible = {"QuorateClusterDegraded", "QuorateClusterRestored", "QuorateClaimDeleted"}
    until("the operator's alerts fire", lambda: (firing() - possible) ^ expected)


def main():
    test = {"nodes": test_nodes, "operator": test_operator}[sys.argv[1]]
    with tempfile.TemporaryDirectory(prefix="quorate-alerts-") as folder, contextlib.ExitStack() as cleanup:
        test(cleanup, Path(folder), *sys.argv[2:])


main()
