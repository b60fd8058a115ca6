"""Runs a node of a release at a chosen date, and sends requests to it."""

import http.client
import json
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, BinaryIO

HOST = "127.0.0.1"
FIRST_PORT = 25000
ADMIN_PORT_OFFSET = 100
REDIS_PORT_OFFSET = 400
TIMEOUT_SECONDS = 60
YEAR = "8760h"
# What the wall clock of a node shows at each start, here and in released_data.rs. No period ends in the next hours.
DATE = datetime(2026, 6, 10, 10, tzinfo=UTC)
LATER_DATE = DATE + timedelta(days=10)


@dataclass(frozen=True)
class Request:
    """A request to the data port or the admin port, or a command for the Redis port in `path`."""

    method: str
    path: str
    body: Any = None
    port: str = "data"
    headers: dict[str, str] = field(default_factory=dict)
    # Of the Redis protocol.
    database: int = 0


def read_reply(stream: BinaryIO) -> str:
    """Reads a reply of the Redis protocol, and returns it with spaces in place of line breaks."""
    line = stream.readline().decode().rstrip()
    if not line:
        raise ConnectionError("the node closed the connection")
    if line.startswith("*"):
        return " ".join([line, *(read_reply(stream) for _ in range(int(line[1:])))])
    return f"{line} {read_reply(stream)}" if line.startswith("$") and line != "$-1" else line


@dataclass(frozen=True)
class Node:
    """The program, data directory, ports and date of a node."""

    program: Path
    directory: Path
    clock_library: Path
    number: int = 1
    date: datetime = DATE

    def clock(self) -> dict[str, str]:
        """The variables that set the wall clock of a process."""
        return {"LD_PRELOAD": str(self.clock_library), "WALL_CLOCK_START": str(int(self.date.timestamp()))}

    def run(self, *arguments: str | Path) -> None:
        """Runs a command of the program."""
        subprocess.run([self.program, *arguments], env=self.clock(), stdout=subprocess.DEVNULL, check=True)

    @contextmanager
    def running(self, **settings: str) -> Iterator[None]:
        """Runs the node. It ends with SIGKILL, so that it returns no lease and leaves no queue."""
        environment = {
            "NODE_ID": f"node-{self.number}",
            "DATA_DIR": str(self.directory),
            "BIND_HOST": HOST,
            "ADVERTISE_HOST": HOST,
            "SERVER_PORT": str(FIRST_PORT + self.number),
            "RESP_PORT": str(FIRST_PORT + REDIS_PORT_OFFSET + self.number),
            "RAFT_PORT": str(FIRST_PORT + 500 + self.number),
            "DISCOVERY_PORT": str(FIRST_PORT + 600 + self.number),
            "CLUSTERS": f"{HOST}:{FIRST_PORT + 601}",
            "DEFAULT_LIMIT": f"10/{YEAR}",
            "DRAIN_DELAY": "100ms",
            "LOG": "error",
        }
        with subprocess.Popen([self.program], env=environment | self.clock() | settings) as process:
            try:
                yield
            finally:
                process.kill()

    def send(self, request: Request) -> tuple[int, Any]:
        """Returns the status and the body of the answer. A reply of the Redis protocol gets 200, or 500 for `ERR`."""
        if request.port == "redis":
            address = (HOST, FIRST_PORT + REDIS_PORT_OFFSET + self.number)
            with socket.create_connection(address, TIMEOUT_SECONDS) as redis_connection:
                replies = redis_connection.makefile("rb")
                for command in (f"SELECT {request.database}", request.path):
                    redis_connection.sendall(f"{command}\r\n".encode())
                    if (reply := read_reply(replies)).startswith("-ERR"):
                        break
            return 500 if reply.startswith("-ERR") else 200, reply
        port = FIRST_PORT + self.number + (ADMIN_PORT_OFFSET if request.port == "admin" else 0)
        connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_SECONDS)
        try:
            body = None if request.body is None else json.dumps(request.body)
            connection.request(
                request.method, request.path, body, {"Content-Type": "application/json"} | request.headers
            )
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            connection.close()

    def call(self, request: Request) -> Any:
        """Returns the body of the answer, which must report success."""
        status, body = self.send(request)
        if status >= 300:
            raise ConnectionError(f"{request} returned {status}: {body}")
        return body

    def wait_for(self, request: Request, condition: Callable[[Any], bool] = lambda _: True) -> None:
        """Repeats a request until it succeeds with an answer that meets the condition."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            with suppress(ConnectionError):
                if condition(self.call(request)):
                    return
            time.sleep(0.02)
        raise TimeoutError(f"{request} did not return the expected answer")

    def wait_for_leadership(self) -> None:
        """Waits until the node decides requests."""
        self.wait_for(Request("GET", "/ready"))
        self.wait_for(Request("GET", "/rate/check?client_id=nobody"))

    def wait_for_date(self) -> None:
        """Waits until the cluster has taken its date from the wall clock."""
        self.wait_for(CLUSTER, lambda answer: answer.get("date", "").startswith(f"{self.date:%Y-%m-%dT%H}"))

    def back_up(self, file: Path) -> None:
        """Saves the state of the running node."""
        self.run("backup", file, "--server", f"{HOST}:{FIRST_PORT + ADMIN_PORT_OFFSET + self.number}")

    def restore(self, file: Path, *options: str) -> None:
        """Creates the data directory from a backup."""
        self.run("restore", file, "--members", "1", "--data-dir", self.directory, *options)

    def send_without_waiting(self, request: Request) -> None:
        """Sends a request that still waits in a queue when the node ends."""

        def send() -> None:
            with suppress(ConnectionError):
                self.send(request)

        threading.Thread(target=send, daemon=True).start()


CLUSTER = Request("GET", "/v1/cluster")
STATS = Request("GET", "/raft/stats")
