"""Which addresses the URLs have, and which of them to ask next. It opens no connections."""

import math
import os
import random
import socket
import threading
import time
from collections.abc import Iterable
from typing import NamedTuple, NoReturn

import httpx

from ._nonce import LatestNonce

ATTEMPTS_MIN = 3
"""Even a single address may have many nodes behind it, and each new connection may reach another one. A
timeout is divided among no more than this many attempts."""
RESOLVE_EVERY = 5.0
"""Seconds after which the names are resolved again, if the client is in use."""
ADDRESSES_MAX = 256
"""Further addresses of a name are ignored."""
PASS_OVER_SECONDS = 10.0
"""How long calls prefer other nodes to one that has failed. Each visit to it could cost a check."""
HEAD_START_SECONDS = 1.0
"""The failure of a node that has answered without a decision counts as this much older. Such a node can still fail
open, so calls prefer it to dead ones, and try those once a second."""
OVERDUE_SECONDS = 0.5
"""How long a node may leave all requests without a response before new calls skip it."""
HEALTHY = (0, 0.0)
"""The rank of a node that is not overdue and has not failed recently."""
SEARCH_EVERY = 5.0
"""Seconds for which the result of a search for the leader holds, unless that node fails or says that it follows."""
FORK_DELAY_MAX = 1.0
"""Seconds for which a fork waits for a slow name server."""
RESOLVER = "quorate-resolver"
"""The name of the threads that resolve."""


class Node(NamedTuple):
    """Where to send a request."""

    url: str
    address: str | None = None
    """One of several addresses of the URL's host. Otherwise httpx resolves the host."""
    moves: int = 0
    """How often the host has changed its only address. Each time it is a new node, with new connections."""


def resolve(url: str) -> dict[str, socket.AddressFamily]:
    """Returns the addresses of a URL's host. Raises `OSError` if it has none."""
    found = socket.getaddrinfo(httpx.URL(url).raw_host.decode(), None, type=socket.SOCK_STREAM)
    return {str(address[0]): family for family, *_, address in found}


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
            # This comes first, because the other messages show the URL.
            if "@" in url:
                raise ValueError("urls: a URL has a user or password; remove them, and authenticate with `token`")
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
        self.leader: Node | None = None
        """The node that last said so, whether or not the client prefers it."""
        self.nonce = LatestNonce()
        self._searched_at = -math.inf
        self._has_resolved = False
        self._failed_at: dict[Node, float] = {}
        self._silent_since: dict[Node, float] = {}
        """When the oldest request since the node's last response was sent. Only a response or an error removes it."""
        self._asking: dict[Node, object] = {}
        """The nodes whose health a thread is asking for."""
        self._resolved: dict[str, tuple[set[str], int]] = {}
        """The addresses of each URL, and how often they have changed."""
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
        self.resolve_if_older_than(RESOLVE_EVERY)
        nodes, first = self._nodes, self._first
        if self._process != os.getpid():
            # The requests and threads of the parent do not exist here.
            self._process, self._silent_since, self._asking = os.getpid(), {}, {}
            # The workers of a server would otherwise all ask the node that their parent chose.
            first = self._first = random.choice(nodes)
        elif first not in nodes:
            first = self._first = random.choice(nodes)
        start = nodes.index(first)
        order = nodes[start:] + nodes[:start]
        if self._failed_at or self.overdue():
            order.sort(key=self._rank)
            self._first = order[0]
        return order if len(order) >= ATTEMPTS_MIN else (order * ATTEMPTS_MIN)[:ATTEMPTS_MIN]

    def leader_first(self) -> list[Node]:
        """Returns each node once, for a call that waits for quota."""
        return sorted(dict.fromkeys(self.in_order()), key=lambda node: (self._rank(node), node != self.leader))

    def leader_candidates(self) -> list[Node]:
        """Returns the healthy nodes, beginning with the last known leader, if a search for the leader is due."""
        if time.monotonic() - self._searched_at < SEARCH_EVERY:
            return []
        healthy = [node for node in self.leader_first() if self._rank(node) == HEALTHY]
        return healthy if len(healthy) > 1 else []

    def note_search(self) -> None:
        """Notes that a search for the leader has ended."""
        self._searched_at = time.monotonic()

    def _forget_leader(self, node: Node) -> None:
        if self.leader == node:
            self.leader = None
            self._searched_at = -math.inf

    def awaits_addresses(self) -> bool:
        """Whether the names are being resolved for the first time."""
        return not self._has_resolved and self._resolver.is_alive()

    def at(self, turn: int) -> Node:
        """Returns each node in turn, whatever is known about it."""
        nodes = self._nodes
        return nodes[turn % len(nodes)]

    def overdue(self) -> list[Node]:
        """Returns the nodes that have been silent for too long."""
        before = time.monotonic() - OVERDUE_SECONDS
        return [node for node, since in self._silent_since.copy().items() if since <= before and node in self._nodes]

    def are_all_overdue(self) -> bool:
        """Whether a call has no other node to go to."""
        return set(self._nodes) <= set(self.overdue())

    def is_any_healthy(self) -> bool:
        """Whether a node is neither overdue nor has failed recently."""
        return any(self._rank(node) == HEALTHY for node in self._nodes)

    def note_sent(self, node: Node) -> None:
        """Notes a request that the node should answer without delay."""
        self._silent_since.setdefault(node, time.monotonic())

    def note_heard(self, node: Node) -> None:
        """Notes any response, or a connection that was refused or reset. A timeout or cancellation is neither."""
        self._silent_since.pop(node, None)

    def avoid(self, node: Node, may_fail_open: bool = False) -> None:
        """Notes that a node has failed, so that calls prefer the others."""
        self._failed_at[node] = time.monotonic() - (HEAD_START_SECONDS if may_fail_open else 0.0)
        self._forget_leader(node)

    def note_answer(self, node: Node, role: str | None) -> None:
        """Notes that a node works. With `prefer_leader`, stays with it if it leads, and leaves it if it follows."""
        self._failed_at.pop(node, None)
        if role == "leader":
            self.leader = node
        elif role == "follower":
            self._forget_leader(node)
        if self._prefer_leader and role == "leader":
            self._first = node
        elif self._prefer_leader and role == "follower" and self._first == node:
            others = (other for other in self.in_order() if other != node and self._rank(other) == HEALTHY)
            self._first = next(others, node)

    def begin_asking(self, node: Node) -> bool:
        """Returns whether the caller is the only one that asks for a node's health, until its `end_asking`."""
        claim = object()
        return self._asking.setdefault(node, claim) is claim

    def end_asking(self, node: Node) -> None:
        """Lets another caller ask."""
        self._asking.pop(node, None)

    def _rank(self, node: Node) -> tuple[int, float]:
        """Healthy nodes come first, then those that failed longest ago, and then those that fell silent last."""
        now = time.monotonic()
        if (since := self._silent_since.get(node)) is not None and now - since >= OVERDUE_SECONDS:
            return 2, -since
        if (failed_at := self._failed_at.get(node)) is not None and now - failed_at < PASS_OVER_SECONDS:
            return 1, failed_at
        return HEALTHY

    def resolve_if_older_than(self, seconds: float) -> None:
        """Resolves the names again, in the background."""
        if time.monotonic() - self._resolved_at >= seconds and not self._resolver.is_alive():
            self._resolve_in_background()

    def _resolve_in_background(self) -> None:
        """A slow name server must delay neither a request nor an event loop."""
        self._resolved_at = time.monotonic()
        self._resolver = threading.Thread(target=self._resolve, name=RESOLVER, daemon=True)
        try:
            self._resolver.start()
        except RuntimeError:
            # The interpreter is exiting, and its last requests use the known addresses.
            return

    def _resolve(self) -> None:
        self._nodes = [node for url in self._urls for node in self._nodes_of(url)]
        self._has_resolved = True
        # The addresses of a name change, so entries must not stay forever.
        for node in self._silent_since.copy().keys() - self._nodes:
            self._silent_since.pop(node, None)
        for node, failed_at in self._failed_at.copy().items():
            if time.monotonic() - failed_at >= PASS_OVER_SECONDS:
                self._failed_at.pop(node, None)

    def _nodes_of(self, url: str) -> list[Node]:
        try:
            families = resolve(url)
        except OSError, UnicodeError:
            # The nodes may work although the name server does not.
            return list(dict.fromkeys(node for node in self._nodes if node.url == url))
        addresses = set(families)
        before, moves = self._resolved.get(url, (addresses, 0))
        moves += before != addresses
        self._resolved[url] = addresses, moves
        # With one address in each family, as for `localhost`, it is a single node.
        if len(families) == len(set(families.values())):
            return [Node(url, moves=moves)]
        return [Node(url, address) for address in sorted(addresses)[:ADDRESSES_MAX]]
