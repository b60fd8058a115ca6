"""The network between the clients of one case and the nodes. It records requests, and loses or holds back answers."""

import asyncio
import json
import math
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from cluster import free_port
from drivers import Json

OTHERS = "others"
"""The domain of the checks that the runner adds. Faults and counts ignore requests that contain nothing else."""
BLOCKER = {"key": "role", "value": "blocker"}
"""Marks a check of `OTHERS` that is not answered until `blocks` is false."""


@dataclass
class Message:
    """An HTTP/1.1 request or response."""

    head: bytes
    headers: dict[str, str]
    body: bytes

    @staticmethod
    async def read(stream: asyncio.StreamReader) -> "Message":
        head = await stream.readuntil(b"\r\n\r\n")
        lines = (line.partition(":") for line in head.decode().splitlines()[1:])
        headers = {name.lower(): value.strip() for name, _, value in lines}
        assert "transfer-encoding" not in headers, f"the relay needs a content-length: {head!r}"
        return Message(head, headers, await stream.readexactly(int(headers.get("content-length", 0))))

    def with_code(self, code: Any) -> "Message":
        """Returns this message with another `code` in each of its errors."""
        body = re.sub(rb'"code":"\w+"', lambda _: b'"code":' + json.dumps(code).encode(), self.body)
        return Message(re.sub(rb"(?i)(?<=content-length: )\d+", b"%d" % len(body), self.head), self.headers, body)


@dataclass
class Exchange:
    """A request, and what its client learned from the answer."""

    node: str
    is_combined: bool
    bodies: list[Json]
    """The case's own calls in it."""
    role: str | None = None
    resends: int = 0


class Relay:
    """Listens on one port for each node."""

    def __init__(self) -> None:
        self.exchanges: list[Exchange] = []
        self.blocks = False
        self.blockers = 0
        """How many blockers have arrived."""
        self.losses: float = 0
        """How many more answers are lost after the node has sent them."""
        self.hold_after: float = math.inf
        """How many more calls are answered. The next answer is held back, and later requests wait before the node."""
        self.is_holding = False
        self.code: Any = None
        """Replaces the codes of the nodes' errors."""
        self._changed = asyncio.Event()
        self._servers: dict[str, asyncio.Server] = {}
        self._connections: dict[asyncio.Task[None], str] = {}

    async def listen(self, node: str, url: str) -> str:
        """Returns the URL that leads to a node."""
        if node not in self._servers:
            self._servers[node] = await asyncio.start_server(
                lambda *streams: self._serve(node, urlsplit(url).port, *streams), "127.0.0.1", free_port(), backlog=2048
            )
        return f"http://127.0.0.1:{self._servers[node].sockets[0].getsockname()[1]}"

    async def stop(self, *nodes: str) -> None:
        """Refuses connections to these nodes, or to all, and closes those that exist."""
        nodes = nodes or tuple(self._servers)
        for node in self._servers.keys() & nodes:
            self._servers.pop(node).close()
        connections = [connection for connection, node in self._connections.items() if node in nodes]
        for connection in connections:
            connection.cancel()
        await asyncio.gather(*connections)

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

    async def _serve(self, node: str, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections[asyncio.current_task()] = node
        writers = [writer]
        with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            from_node, to_node = await asyncio.open_connection("127.0.0.1", port)
            writers.append(to_node)
            while response := await self._exchange(node, await Message.read(reader), from_node, to_node):
                writer.write(response.head + response.body)
        for each in writers:
            each.close()
        del self._connections[asyncio.current_task()]

    async def _exchange(
        self, node: str, request: Message, from_node: asyncio.StreamReader, to_node: asyncio.StreamWriter
    ) -> Message | None:
        """Returns the node's response, or None if it is lost."""
        body = json.loads(request.body or "{}")
        own = [each for each in body.get("requests", [body]) if each.get("domain") != OTHERS]
        exchange = Exchange(node, "requests" in body, own)
        is_blocker = body.get("domain") == OTHERS and BLOCKER in body["descriptors"][0]
        self.exchanges.append(exchange)
        self.blockers += is_blocker
        self.notify()
        await self.until(lambda: not (is_blocker and self.blocks or own and self.is_holding))

        to_node.write(request.head + request.body)
        response = await Message.read(from_node)
        if own:
            self.hold_after -= len(own)
            self.is_holding = self.hold_after < 0
            self.notify()
            await self.until(lambda: not self.is_holding)
            if self.losses > 0:
                self.losses -= 1
                return None
        exchange.role = response.headers.get("quorate-role")
        exchange.resends = response.body.count(b'{"resend":true}')
        return response if self.code is None else response.with_code(self.code)
