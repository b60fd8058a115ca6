"""Host names with many addresses, and the choice of a node."""

from __future__ import annotations

import asyncio
import socket
import subprocess
from pathlib import Path
from typing import Any

import httpx
import pytest

from quorate import AsyncClient, Client, _nodes
from quorate._nodes import Node, Nodes
from quorate._steps import Request, Send, call

from .cluster import PROGRAM, Cluster
from .conftest import POLICIES
from .gate import Gate
from .waiting import PATIENCE, eventually

HOST = "quorate.test"


@pytest.fixture
def addresses(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The addresses of `HOST`, which a test can change."""
    addresses: list[str] = []
    real = socket.getaddrinfo

    def resolve(host: str, *others: Any, **options: Any) -> list[Any]:
        if host == HOST and not addresses:
            raise socket.gaierror("the name server does not answer")
        return [found for each in (addresses if host == HOST else [host]) for found in real(each, *others, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr(_nodes, "RESOLVE_EVERY", 0)
    return addresses


def test_addresses_follow_the_name_and_outlast_its_server(addresses: list[str]) -> None:
    nodes = Nodes(f"http://{HOST}")
    for current in (["127.0.0.1", "127.0.0.2"], ["127.0.0.2", "127.0.0.3"]):
        addresses[:] = current
        eventually(lambda: {node.address for node in nodes.in_order()} == set(addresses))
    failed = nodes.in_order()[0]
    nodes.avoid(failed)
    addresses.clear()
    nodes._resolve()
    assert {nodes.in_order()[0].address, failed.address} == {"127.0.0.2", "127.0.0.3"}


def test_one_address_in_each_family_is_one_node(addresses: list[str]) -> None:
    addresses += ["::1", "127.0.0.1"]
    assert _nodes.resolve(f"http://{HOST}") == [Node(f"http://{HOST}")]
    addresses += ["::2"]
    assert {node.address for node in _nodes.resolve(f"http://{HOST}")} == set(addresses), "any family may be unused"


def test_many_addresses_do_not_shorten_an_attempt(addresses: list[str]) -> None:
    addresses += [f"127.0.0.{host}" for host in range(1, 101)]
    nodes = Nodes(f"http://{HOST}")
    eventually(lambda: len(nodes.in_order()) == 100)
    send = next(call(nodes, Request("GET", "/"), timeout=300))
    assert isinstance(send, Send)
    assert send.timeout > 90


def test_search_for_an_unlisted_leader_keeps_one_connection_to_each_node(cluster: Cluster, name: str) -> None:
    leader = cluster.urls[cluster.leader()]
    followers = [url for url in cluster.urls if url != leader]
    with Client(followers, timeout=10, prefer_leader=True) as client:
        assert [client.check(name, domain="test").remaining for _ in range(4)] == [999, 998, 997, 996]
        assert sorted(node.url for node in client._transport.get()._connections._all.values()) == sorted(followers)


def test_search_for_the_leader_passes_over_a_node_that_has_just_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = Nodes([f"http://127.0.0.1:{port}" for port in (1, 2, 3)], prefer_leader=True)
    failed, second, third = nodes.in_order()
    nodes.avoid(failed)

    def ask_follower() -> Node:
        node = nodes.in_order()[0]
        nodes.note_role(node, "follower")
        return node

    assert [ask_follower() for _ in range(4)] == [second, third, second, third]
    monkeypatch.setattr(_nodes, "PASS_OVER_SECONDS", 0)
    assert [ask_follower() for _ in range(3)] == [second, third, failed]


@pytest.mark.parametrize("combine", [True, False])
@pytest.mark.parametrize("prefer_leader", [True, False])
def test_silent_node_is_left_although_callers_cancel_before_their_timeout(prefer_leader: bool, combine: bool) -> None:
    async def main(gates: dict[str, Gate]) -> None:
        async with AsyncClient(list(gates), timeout=PATIENCE, prefer_leader=prefer_leader, combine=combine) as client:
            silent = client._nodes.in_order()[0]
            check = asyncio.create_task(client.check("a"))
            await asyncio.to_thread(gates[silent.url].next)
            check.cancel()
            await asyncio.wait([check])
            assert (client._nodes.in_order()[0] != silent) == prefer_leader

    with Gate("") as first, Gate("") as second:
        asyncio.run(main({first.url: first, second.url: second}))


def test_frozen_address_is_avoided_and_the_name_is_verified(tmp_path: Path, addresses: list[str], name: str) -> None:
    certs = tmp_path / "certs"
    subprocess.run([PROGRAM, "certs", "--dir", certs, "--host", HOST], check=True, capture_output=True)
    with Cluster(tmp_path, POLICIES, nodes=1, settings={"SERVER_TLS_DIR": str(certs / "node")}) as cluster:
        port = httpx.URL(cluster.urls[0]).port
        addresses += ["127.0.0.2", "127.0.0.1"]
        # The kernel accepts its connections, and nothing answers.
        with socket.create_server(("127.0.0.2", port)):
            url = f"https://{HOST}:{port}"
            with Client(url, ca=certs / "ca.crt", timeout=3, on_unavailable="raise") as client:
                eventually(lambda: client._nodes.in_order()[0].address is not None)
                client._nodes.avoid(Node(url, "127.0.0.1"))
                assert client.check(name, domain="test", exactly_once=True)
                assert client._nodes.in_order()[0].address == "127.0.0.1"
            other = f"https://other.{HOST}:{port}"
            with Client(other, ca=certs / "ca.crt") as client:
                client._nodes._resolver.join()
                client._nodes._nodes = [Node(other, "127.0.0.1")]
                assert "mismatch" in client.check(name, domain="test").error
