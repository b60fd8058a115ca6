"""Clusters of real nodes on this machine."""

import os
import random
import re
import signal
import socket
import subprocess
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from types import TracebackType

import httpx

REPOSITORY = Path(__file__).parents[3]
PROGRAM = os.environ.get("RATELIMITER_BIN", str(REPOSITORY / "target/debug/ratelimiter"))
START_SECONDS = 30.0
# Loading certificates for each request would take longer than the request.
HTTP = httpx.Client(verify=False, timeout=2)


# In random order, so that tests that run at the same time rarely choose the same. Each is used once. Linux gives ports
# above these to outgoing connections.
PORTS = iter(random.sample(range(15000, 32000), 17000))


def free_port() -> int:
    """Returns a port that neither TCP nor UDP uses."""
    for port in PORTS:
        with ExitStack() as sockets, suppress(OSError):
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                sockets.enter_context(socket.socket(socket.AF_INET, kind)).bind(("127.0.0.1", port))
            return port
    raise RuntimeError("no port is free")


class Cluster:
    """Starts nodes, and stops them at the end of a `with` block."""

    def __init__(self, data: Path, policies: str, nodes: int = 3, settings: Mapping[str, str] | None = None) -> None:
        data.mkdir(parents=True, exist_ok=True)
        (data / "policies.yaml").write_text(policies)
        ports = [[free_port() for _ in range(6)] for _ in range(nodes)]
        contacts = ",".join(f"127.0.0.1:{discovery}" for *_, discovery in ports)
        scheme = "https" if settings and "SERVER_TLS_DIR" in settings else "http"
        self.urls = [f"{scheme}://127.0.0.1:{server}" for server, *_ in ports]
        self.admin_urls = [f"http://127.0.0.1:{admin}" for _, admin, *_ in ports]
        self._settings = [
            {
                "NODE_ID": f"node-{i}",
                "DATA_DIR": str(data / f"node-{i}"),
                "BIND_HOST": "127.0.0.1",
                "SERVER_PORT": str(server),
                "ADMIN_PORT": str(admin),
                "GRPC_PORT": str(grpc),
                "HEALTH_PORT": str(health),
                "RAFT_PORT": str(raft),
                "DISCOVERY_PORT": str(discovery),
                "CLUSTERS": contacts,
                "POLICIES": str(data / "policies.yaml"),
                "LOG": "warn",
                # A node must not outlive these tests, however they end.
                "STOP_WITH_STDIN": "true",
                **(settings or {}),
            }
            for i, (server, admin, grpc, health, raft, discovery) in enumerate(ports)
        ]
        self._log = data / "log"
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Cluster:
        self._processes = [self._start(settings) for settings in self._settings]
        deadline = time.monotonic() + START_SECONDS
        for url, settings in zip(self.urls, self._settings, strict=True):
            while not self._is_ready(url, settings["HEALTH_PORT"]):
                if time.monotonic() > deadline or any(process.poll() is not None for process in self._processes):
                    self.__exit__(None, None, None)
                    raise RuntimeError(f"the nodes did not start:\n{self._log.read_text()}")
                time.sleep(0.05)
        return self

    def _start(self, settings: Mapping[str, str]) -> subprocess.Popen[bytes]:
        with self._log.open("ab") as log:
            return subprocess.Popen([PROGRAM], env=settings, stdin=subprocess.PIPE, stderr=log)

    def _is_ready(self, url: str, port: str) -> bool:
        """Whether the node has caught up with the cluster, and the cluster with the file of policies."""
        address = f"http://127.0.0.1:{port}"
        try:
            if not HTTP.get(f"{address}/ready").is_success:
                return False
            metrics = HTTP.get(f"{address}/metrics").text
            # A new cluster accepts ids and reservations only when all members have said that they support them.
            check = {"domain": "ready", "descriptors": [[{"key": "a", "value": "a"}]], "id": "ready"}
            if HTTP.post(f"{url}/v1/check", json=check).status_code == 503:
                return False
        except httpx.TransportError:
            return False
        # The first revision has only the built-in policies.
        revision = re.search(r"^quorate_policy_revision (\d+)$", metrics, re.MULTILINE)
        return revision is not None and int(revision[1]) > 1

    def translate(self, text: str) -> str:
        """Replaces the addresses of `make run` by those of this cluster."""
        for i, settings in enumerate(self._settings):
            text = text.replace(f"localhost:{20001 + i}", f"127.0.0.1:{settings['SERVER_PORT']}")
            text = text.replace(f"localhost:{20101 + i}", f"127.0.0.1:{settings['ADMIN_PORT']}")
        return text

    def leader(self) -> int:
        """Returns the index of the leader."""
        while True:
            for i, url in enumerate(self.urls):
                with suppress(httpx.TransportError):
                    cluster = HTTP.get(f"{url}/v1/cluster").json()
                    if cluster["leader"] == cluster["node"]:
                        return i
            time.sleep(0.05)

    def waiting_for(self, lock: str) -> int:
        """Returns how many requests wait for a lock."""
        return int(HTTP.get(f"{self.urls[0]}/v1/locks/{lock}", timeout=START_SECONDS).json().get("waiting", 0))

    def kill(self, *nodes: int) -> None:
        """Ends nodes without a chance to say goodbye."""
        for node in nodes:
            self._processes[node].kill()
        for node in nodes:
            self._processes[node].wait()

    def restart(self, node: int) -> None:
        """Starts a killed node again, and does not wait for it."""
        self._processes[node].communicate()
        self._processes[node] = self._start(self._settings[node])

    def restart_gracefully(self, node: int) -> None:
        """Stops a node with SIGTERM, starts it again, and waits until it is ready."""
        self._processes[node].terminate()
        self._processes[node].wait()
        self.restart(node)
        deadline = time.monotonic() + START_SECONDS
        while not self._is_ready(self.urls[node], self._settings[node]["HEALTH_PORT"]):
            if time.monotonic() > deadline:
                raise RuntimeError(f"the node did not start again:\n{self._log.read_text()}")
            time.sleep(0.05)

    def freeze(self, *nodes: int) -> None:
        """Stops nodes that keep their connections."""
        for node in nodes:
            self._processes[node].send_signal(signal.SIGSTOP)

    def thaw(self, *nodes: int) -> None:
        """Lets frozen nodes continue."""
        for node in nodes:
            self._processes[node].send_signal(signal.SIGCONT)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        for process in self._processes:
            process.kill()
        for process in self._processes:
            process.communicate()
