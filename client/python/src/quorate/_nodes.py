"""Which addresses the URLs have, and which of them to ask next. It opens no connections."""

from __future__ import annotations

import os
import random
import socket
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NoReturn

import httpx

ATTEMPTS_MIN = 3
"""Even a single address may have many nodes behind it, and each new connection may reach another one. A
timeout is divided among no more than this many attempts."""
RESOLVE_EVERY = 5.0
"""Seconds after which the names are resolved again, if the client is in use."""
ADDRESSES_MAX = 256
"""Further addresses of a name are ignored."""
PASS_OVER_SECONDS = 10.0
"""How long the search for the leader leaves out a node that has failed. Each visit to it could cost a check."""
FORK_DELAY_MAX = 1.0
"""Seconds for which a fork waits for a slow name server."""
RESOLVER = "quorate-resolver"
"""The name of the threads that resolve."""


@dataclass(frozen=True)
class Node:
    """Where to send a request."""

    url: str
    address: str | None = None
    """One of several addresses of the URL's host. Otherwise httpx resolves the host."""


def resolve(url: str) -> list[Node]:
    """Returns a node for each address of a URL's host. Raises `OSError` if it has none."""
    found = socket.getaddrinfo(httpx.URL(url).raw_host.decode(), None, type=socket.SOCK_STREAM)
    families = {str(address[0]): family for family, *_, address in found}
    # With one address in each family, as for `localhost`, it is a single node.
    if len(families) == len(set(families.values())):
        return [Node(url)]
    return [Node(url, address) for address in sorted(families)[:ADDRESSES_MAX]]


def wait_for_resolvers() -> None:
    """Runs before a fork. Resolving takes locks in `import` and the C library, which no thread of a child would free.

    A server that loads its application before it forks does so right after the client was created.
    """
    deadline = time.monotonic() + FORK_DELAY_MAX
    for thread in threading.enumerate():
        if thread.name == RESOLVER and thread.is_alive():
            thread.join(max(deadline - time.monotonic(), 0.0))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=wait_for_resolvers)


class Nodes:
    """The nodes that the URLs lead to. Threads may share it."""

    def __init__(self, urls: str | Iterable[str], prefer_leader: bool = False) -> None:
        given = [urls] if isinstance(urls, str) else list(urls)
        if not given:
            raise ValueError("urls: is empty; give the URL of at least one node")
        for url in given:
            if "," in url:
                raise ValueError(f"urls: {url!r} has several URLs; give them as a list")
            parsed = httpx.URL(url)
            if parsed.scheme not in ("http", "https") or not parsed.host or parsed.query or parsed.fragment:
                raise ValueError(f"urls: {url!r} is not the URL of a node; use http://HOST:PORT or https://HOST:PORT")
        self._urls = [url.rstrip("/") for url in given]
        self._nodes = [Node(url) for url in self._urls]
        # Clients start at different nodes, and stay there to use their connections again.
        self._first = random.choice(self._nodes)
        self._prefer_leader = prefer_leader
        self._failed_at: dict[Node, float] = {}
        self._process = os.getpid()
        self._resolve_in_background()

    def __reduce__(self) -> NoReturn:
        # Clients, locks and reservations all refer to their nodes, so this speaks for each of them.
        raise TypeError(
            "a Quorate client, lock or reservation cannot be sent to another process; "
            "create a client in each process, for example at the top of a module, and pass values such as `lock.token`"
        )

    @property
    def use_tls(self) -> bool:
        """Whether any node needs TLS."""
        return any(url.lower().startswith("https:") for url in self._urls)

    def in_order(self) -> list[Node]:
        """Returns the nodes in the order in which to try them. Some occur twice if there are few."""
        if time.monotonic() >= self._resolve_at and not self._resolver.is_alive():
            self._resolve_in_background()
        nodes, first = self._nodes, self._first
        # The workers of a server would otherwise all ask the node that their parent chose.
        if first not in nodes or self._process != os.getpid():
            self._process = os.getpid()
            first = self._first = random.choice(nodes)
        start = nodes.index(first)
        return [nodes[(start + i) % len(nodes)] for i in range(max(len(nodes), ATTEMPTS_MIN))]

    def avoid(self, node: Node) -> None:
        """Begins with the next node from now on, if this one was the first."""
        # It is replaced, not changed, because other threads read it.
        self._failed_at = {**self._recent_failures(), node: time.monotonic()}
        if self._first == node:
            self._first = next((other for other in self.in_order() if other != node), node)

    def note_role(self, node: Node, role: str | None) -> None:
        """With `prefer_leader`, stays with a node that says that it leads, and leaves one that says that it follows."""
        if self._prefer_leader and role == "leader":
            self._first = node
        elif self._prefer_leader and role == "follower":
            self._search_on(node)

    def note_cancelled(self, node: Node) -> None:
        """With `prefer_leader`, leaves a node whose answer a caller did not await.

        If all callers give up before their timeout, a silent leader never fails. One that works is soon found again.
        """
        if self._prefer_leader:
            self._search_on(node)

    def _search_on(self, node: Node) -> None:
        """Begins with the next node that may be the leader, if this one was the first."""
        if self._first == node:
            passed_over = {node, *self._recent_failures()}
            self._first = next((other for other in self.in_order() if other not in passed_over), node)

    def _recent_failures(self) -> dict[Node, float]:
        now = time.monotonic()
        return {node: at for node, at in self._failed_at.items() if now - at < PASS_OVER_SECONDS}

    def _resolve_in_background(self) -> None:
        """A slow name server must delay neither a request nor an event loop."""
        self._resolve_at = time.monotonic() + RESOLVE_EVERY
        self._resolver = threading.Thread(target=self._resolve, name=RESOLVER, daemon=True)
        try:
            self._resolver.start()
        except RuntimeError:
            # The interpreter is exiting, and its last requests use the known addresses.
            return

    def _resolve(self) -> None:
        self._nodes = [node for url in self._urls for node in self._nodes_of(url)]

    def _nodes_of(self, url: str) -> list[Node]:
        try:
            return resolve(url)
        except (OSError, UnicodeError):
            # The nodes may work although the name server does not.
            return list(dict.fromkeys(node for node in self._nodes if node.url == url))
