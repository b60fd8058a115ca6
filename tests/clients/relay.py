"""The network between the clients of one case and the nodes. It records requests, and causes and ends faults."""

import asyncio
import json
import math
import re
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from cluster import free_port
from drivers import Json
from traffic import Exchange

OTHERS = "others"
"""The domain of the checks that the runner adds. Counts, losses and holds ignore requests with nothing else."""
BLOCKER = {"key": "role", "value": "blocker"}
"""Marks a check of `OTHERS` that is not answered until `blocks` is false."""

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@dataclass
class Message:
    """An HTTP/1.1 request or response."""

    head: bytes
    headers: dict[str, str]
    body: bytes

    @staticmethod
    async def read(stream: asyncio.StreamReader) -> Message:
        head = await stream.readuntil(b"\r\n\r\n")
        lines = (line.partition(":") for line in head.decode().splitlines()[1:])
        headers = {name.lower(): value.strip() for name, _, value in lines}
        assert "transfer-encoding" not in headers, f"the relay needs a content-length: {head!r}"
        return Message(head, headers, await stream.readexactly(int(headers.get("content-length", 0))))

    def with_code(self, code: Any) -> Message:
        """Returns this message with another `code` in each of its errors."""
        body = re.sub(rb'"code":"\w+"', lambda _: b'"code":' + json.dumps(code).encode(), self.body)
        return Message(re.sub(rb"(?i)(?<=content-length: )\d+", b"%d" % len(body), self.head), self.headers, body)


class Relay:
    """Listens on one port for each node. `close` ends it."""

    def __init__(self) -> None:
        self.exchanges: list[Exchange] = []
        self.blocks = False
        self.blockers = 0
        """How many blockers have arrived."""
        self.losses: float = 0
        """How many more answers are lost after the node has sent them."""
        self.hold_after: float = math.inf
        """How many more calls are answered. The next answer is held back, and later calls wait before the node."""
        self.is_holding = False
        self.frozen: set[str] = set()
        """All requests to these nodes wait before the node. With `probes` in it, so do the probes to any node."""
        self.first: str | None = None
        """The node that gets the next call, whichever port the client chooses: the two nodes swap their ports."""
        self.code: Any = None
        """Replaces the codes of the nodes' errors."""
        self.refusals: dict[str, str | None] = {}
        """The code with which the relay answers calls and probes in the place of a node."""
        self._changed = asyncio.Event()
        self._node_ports: dict[str, int] = {}
        self._nodes: dict[int, str] = {}
        """The node behind each port of the relay."""
        self._listeners: dict[int, asyncio.Server | socket.socket] = {}
        """A plain socket refuses connections, and keeps other programs from taking the port until `resume`."""
        self._connections: dict[asyncio.Task[None], int] = {}

    async def listen(self, node: str, url: str) -> str:
        """Returns the URL that leads to a node."""
        if node not in self._node_ports:
            port = free_port()
            self._node_ports[node], self._nodes[port], self._listeners[port] = urlsplit(url).port, node, bind(port)
            await self.resume(node)
        return f"http://127.0.0.1:{self._ports(node)[0]}"

    async def stop(self, *nodes: str) -> None:
        """Refuses connections to these nodes, and closes those that exist."""
        ports = self._ports(*nodes)
        for port in ports:
            self._listeners[port].close()
            self._listeners[port] = bind(port)
        connections = [connection for connection, port in self._connections.items() if port in ports]
        for connection in connections:
            connection.cancel()
        await asyncio.gather(*connections)

    async def resume(self, node: str) -> None:
        """Accepts connections to a stopped node again."""
        (port,) = self._ports(node)
        self._listeners[port] = await asyncio.start_server(
            lambda *streams: self._serve(port, *streams), sock=self._listeners[port], backlog=2048
        )

    async def close(self) -> None:
        await self.stop(*self._node_ports)
        for listener in self._listeners.values():
            listener.close()

    def release(self) -> None:
        """Ends `hold_after`, and delivers what was held back."""
        self.hold_after, self.is_holding = math.inf, False
        self.notify()

    def notify(self) -> None:
        """Makes every `until` test its condition again."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def until(self, condition: Callable[[], object]) -> None:
        while not condition():
            await self._changed.wait()

    def _ports(self, *nodes: str) -> list[int]:
        return [port for port, node in self._nodes.items() if node in nodes]

    async def _serve(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections[asyncio.current_task()] = port
        upstreams: dict[str, Streams] = {}
        with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            while response := await self._exchange(port, await Message.read(reader), upstreams):
                writer.write(response.head + response.body)
        for each in [writer, *(to_node for _, to_node in upstreams.values())]:
            each.close()
        del self._connections[asyncio.current_task()]

    async def _exchange(self, port: int, request: Message, upstreams: dict[str, Streams]) -> Message | None:
        """Returns the node's response, or None if it is lost."""
        body = json.loads(request.body or "{}")
        exchange = self._record(port, request, body)
        node, own = exchange.node, exchange.bodies
        is_blocker = body.get("domain") == OTHERS and BLOCKER in body["descriptors"][0]
        self.blockers += is_blocker
        self.notify()

        def must_wait() -> bool:
            is_frozen = node in self.frozen or (exchange.probe is not None and "probes" in self.frozen)
            return is_frozen or (is_blocker and self.blocks) or (bool(own) and self.is_holding)

        await self.until(lambda: not must_wait())
        if (code := self.refusals.get(node)) and (own or exchange.probe):
            return refusal(code, body)
        if node not in upstreams:
            upstreams[node] = await asyncio.open_connection("127.0.0.1", self._node_ports[node])
        from_node, to_node = upstreams[node]
        to_node.write(request.head + request.body)
        response = await Message.read(from_node)
        if b'"code":"stale_nonce"' in response.body:
            own = note_stale(exchange, body, json.loads(response.body))
        if own:
            self.hold_after -= len(own)
            self.is_holding = self.hold_after < 0
            self.notify()
            await self.until(lambda: not self.is_holding)
            if self.losses > 0:
                self.losses -= 1
                return None
        exchange.is_answered, exchange.role = True, response.headers.get("quorate-role")
        if b'{"resend":true}' in response.body:
            replies = zip(body["requests"], json.loads(response.body)["responses"], strict=True)
            exchange.resends = sum(is_own(check) and "resend" in reply for check, reply in replies)
        self.notify()
        return response if self.code is None or exchange.stale else response.with_code(self.code)

    def _record(self, port: int, request: Message, body: Json) -> Exchange:
        if request.headers.get("quorate-probe") == "true":
            exchange = Exchange(self._nodes[port], probe=body)
        elif request.head.startswith(b"GET /health "):
            exchange = Exchange(self._nodes[port], is_health_check=True)
        else:
            own = list(filter(is_own, body.get("requests", [body])))
            if own and self.first:
                (usual_port,) = self._ports(self.first)
                self._nodes[usual_port], self._nodes[port], self.first = self._nodes[port], self.first, None
            timeout = request.headers.get("quorate-timeout")
            exchange = Exchange(self._nodes[port], own, is_combined="requests" in body, timeout=timeout)
            exchange.nonce = request.headers.get("quorate-nonce", "").removesuffix(";retry") or None
            exchange.is_settlement = b"/settle HTTP/" in request.head
        self.exchanges.append(exchange)
        return exchange


def is_own(call: Json) -> bool:
    return call.get("domain") != OTHERS


def note_stale(exchange: Exchange, request: Json, response: Json) -> list[Json]:
    """Takes the calls that were refused for their nonce out of an exchange, and returns the rest.

    A library sends them again by itself, so a case's faults and counts are about that second request.
    """
    replies = zip(request.get("requests", [request]), response.get("responses", [{"body": response}]), strict=True)
    rest = [call for call, reply in replies if is_own(call) and reply.get("body", {}).get("code") != "stale_nonce"]
    exchange.stale, exchange.bodies = len(exchange.bodies) - len(rest), rest
    return rest


def refusal(code: str, request: Json) -> Message:
    """Returns the response of a node that has changed nothing."""
    status = b"422 Unprocessable Entity" if code == "report_too_old" else b"503 Service Unavailable"
    body = {"error": "the relay has refused it", "code": code}
    if code == "denial":
        status = b"429 Too Many Requests\r\nretry-after: 1"
        body = {"admitted": False, "limits": [], "retryAfterMs": 10}
    if "requests" in request:
        status, body = b"200 OK", {"responses": [{"status": 503, "body": body} for _ in request["requests"]]}
    encoded = json.dumps(body).encode()
    head = b"HTTP/1.1 %b\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n" % (status, len(encoded))
    return Message(head, {}, encoded)


def bind(port: int) -> socket.socket:
    bound = socket.socket()
    # Connections of the port's previous listener may still be closing.
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.bind(("127.0.0.1", port))
    return bound
