"""The clusters that topics ask for, and their faults."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest.mock import patch

import cluster
import yaml
from drivers import TARGET

POLICIES = yaml.safe_load(Path(__file__).with_name("policies.yaml").read_text())
NAMES = ["leader", "follower-1", "follower-2"]
"""What cases call the nodes, by their roles before any fault."""


class Nodes:
    """A running cluster."""

    def __init__(self, running: cluster.Cluster, token: str, closed_port: int) -> None:
        self.token = token
        self.killed: list[str] = []
        self._cluster = running
        count = len(running.urls)
        leader = running.leader() if count > 1 else 0
        self._indexes = {name: (leader + offset) % count for offset, name in enumerate(NAMES[:count])}
        self.urls = {name: running.urls[index] for name, index in self._indexes.items()}
        self.urls |= {"admin": running.admin_urls[leader], "closed": f"http://127.0.0.1:{closed_port}"}
        self.urls["twin"] = self.urls["leader"]

    def cause(self, fault: str) -> None:
        match fault:
            case "kill the leader":
                leader = self._cluster.leader()
                self._kill([name for name, index in self._indexes.items() if index == leader])
            case "lose the quorum":
                # The leader comes last, so that no election fits in between.
                self._kill(["follower-1", "leader"])
            case "transfer leadership":
                url = f"{self._cluster.admin_urls[self._cluster.leader()]}/v1/cluster/transfer-leader"
                cluster.HTTP.post(url, timeout=30).raise_for_status()
                self._cluster.leader()
            case _:
                raise ValueError(f"fault: {fault} is not valid; README.md lists the faults")

    def _kill(self, names: list[str]) -> None:
        self._cluster.kill(*(self._indexes[name] for name in names))
        self.killed = names


def policy_file(release: str | None = None) -> str:
    """Returns the policies that the nodes of a release accept."""
    policies = POLICIES["every release"] + ([] if release == "0.3.0" else POLICIES["since 0.4"])
    documents = [{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", **policy} for policy in policies]
    return yaml.safe_dump_all(documents)


@contextmanager
def start_nodes(kind: str, release: str | None, directory: Path) -> Iterator[Nodes]:
    """Runs a cluster of a kind that README.md lists, with the nodes of a release or of this checkout."""
    count = {"one node": 1, "three nodes": 3, "three nodes and a spare": 3, "tokens": 1}[kind]
    program = str(TARGET / "releases" / release / "ratelimiter") if release else cluster.PROGRAM
    policies = policy_file(release)
    # Without the web UI, an open data port serves no accounts.
    settings, token = {"UI": "false"}, ""
    if kind == "tokens":
        command = [cluster.PROGRAM, "token", "checkout", "decide,hold,read", "hourly,others,llm"]
        created = subprocess.run(command, check=True, capture_output=True, text=True)
        (directory / "tokens").write_text(created.stdout)
        settings["TOKENS_FILE"], token = str(directory / "tokens"), max(created.stderr.split(), key=len)
    with (
        patch.object(cluster, "PROGRAM", program),
        cluster.Cluster(directory, policies, count, settings) as running,
        socket.socket() as closed,
        ExitStack() as spares,
    ):
        # It refuses connections because it does not listen, and no other program can take its port.
        closed.bind(("127.0.0.1", cluster.free_port()))
        nodes = Nodes(running, token, closed.getsockname()[1])
        if kind == "three nodes and a spare":
            nodes.urls["spare"] = spares.enter_context(cluster.Cluster(directory / "spare", policies, 1)).urls[0]
        yield nodes
