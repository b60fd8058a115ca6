"""A proxy in front of a node, at which each request waits until the test decides what becomes of it."""

import json
import queue
import select
import socket
import threading
from concurrent.futures import Future
from contextlib import suppress
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit

from .cluster import HTTP, free_port
from .waiting import PATIENCE

ADMITTED = {"admitted": True, "limits": []}
DENIED = {"admitted": False, "limits": []}
FAILED_OPEN = {**ADMITTED, "unavailable": True}


class Arrival:
    """A request that waits at the gate."""

    def __init__(self, url: str, content: bytes, headers: Message, connection: socket.socket) -> None:
        self.path, self.headers = urlsplit(url).path, headers
        self._url, self._content, self._connection = url, content, connection
        self.response_headers: dict[str, str] = {}
        self.response: Future[tuple[int, bytes] | None] = Future()

    @property
    def body(self) -> Any:
        return json.loads(self._content)

    @property
    def clients(self) -> str | list[str]:
        """The client of a single check, or the clients of a combined request."""
        body = self.body
        names = [str(check["descriptors"][0][0]["value"]) for check in body.get("requests", [body])]
        return names if "requests" in body else names[0]

    @property
    def is_abandoned(self) -> bool:
        """Whether the client has closed the connection."""
        return bool(select.select([self._connection], [], [], 0)[0])

    def forward(self) -> None:
        answer = HTTP.post(self._url, content=self._content, timeout=PATIENCE)
        self.response.set_result((answer.status_code, answer.content))

    def answer(self, status: int, body: Any) -> None:
        self.response.set_result((status, json.dumps(body).encode()))


class Gate:
    """Hangs up on the requests that still wait when its `with` block ends."""

    def __init__(self, node: str, address: tuple[str, int] | None = None) -> None:
        self.arrivals: list[Arrival] = []
        self._unseen: queue.Queue[Arrival] = queue.Queue()
        self.probes: queue.Queue[Arrival] = queue.Queue()
        """Probes and requests for the node's health. `next` skips them, because a timer decides when they come."""
        gate = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                content = self.rfile.read(int(self.headers.get("content-length", 0)))
                arrival = Arrival(node + self.path, content, self.headers, self.connection)
                gate.arrivals.append(arrival)
                is_probe = self.path == "/health" or "quorate-probe" in self.headers
                (gate.probes if is_probe else gate._unseen).put(arrival)
                if response := arrival.response.result(PATIENCE):
                    with suppress(OSError):
                        self.send_response_only(response[0])
                        for name, value in arrival.response_headers.items():
                            self.send_header(name, value)
                        self.end_headers()
                        self.wfile.write(response[1])

            do_GET = do_POST

        host, port = address or ("127.0.0.1", free_port())
        self._server = ThreadingHTTPServer((host, port), Handler)
        self.url = f"http://{host}:{port}"

    def next(self) -> Arrival:
        """Waits for the next request."""
        return self._unseen.get(timeout=PATIENCE)

    def __enter__(self) -> Gate:
        threading.Thread(target=self._server.serve_forever, args=[0.01]).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()
        for arrival in self.arrivals:
            if not arrival.response.done():
                arrival.response.set_result(None)
