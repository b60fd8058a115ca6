"""Host names with many addresses, and the choice of a node."""

import asyncio
import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
import pytest

from quorate import AsyncClient, Client, _nodes
from quorate._credentials import Trust
from quorate._http import Exchange, Options
from quorate._nodes import Node, Nodes
from quorate._steps import Failure, Reply, Request, Send, call
from quorate._warnings import Warnings

from .cluster import PROGRAM, Cluster
from .conftest import POLICIES
from .gate import ADMITTED, DENIED, FAILED_OPEN, Gate
from .waiting import PATIENCE, eventually, until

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
    nodes = Nodes(f"http://{HOST}")
    nodes._resolver.join()
    assert set(nodes.in_order()) == {Node(f"http://{HOST}")}
    addresses += ["::2"]
    # Any family may be unused.
    eventually(lambda: {node.address for node in nodes.in_order()} == set(addresses))


def test_name_with_one_address_is_followed_although_the_old_one_answers(addresses: list[str], billing: Cluster) -> None:
    port = httpx.URL(billing.urls[0]).port or 0
    addresses += ["127.0.0.1"]
    with Client(f"http://{HOST}:{port}", timeout=PATIENCE) as client, Gate("", ("127.0.0.2", port)) as moved:
        client._nodes._resolver.join()
        assert client.check("a", hits=0)
        addresses[:] = ["127.0.0.2"]
        eventually(lambda: client._nodes.in_order()[0].moves)
        with ThreadPoolExecutor(1) as thread:
            check = thread.submit(client.check, "a")
            moved.next().answer(429, DENIED)
            assert not check.result()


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
        assert sorted(each.node.url for each in client._transport.get()._connections._all.values()) == sorted(followers)


def test_search_for_the_leader_passes_over_a_node_that_has_just_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = Nodes([f"http://127.0.0.1:{port}" for port in (1, 2, 3)], prefer_leader=True)
    failed, second, third = nodes.in_order()
    nodes.avoid(failed)

    def ask_follower() -> Node:
        node = nodes.in_order()[0]
        nodes.note_answer(node, "follower")
        return node

    assert [ask_follower() for _ in range(4)] == [second, third, second, third]
    monkeypatch.setattr(_nodes, "PASS_OVER_SECONDS", 0)
    assert [ask_follower() for _ in range(3)] == [second, third, failed]


@pytest.mark.parametrize("combine", [True, False])
@pytest.mark.parametrize("prefer_leader", [True, False])
def test_silent_node_is_left_although_callers_cancel_before_their_timeout(
    prefer_leader: bool, combine: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main(gates: dict[str, Gate]) -> None:
        async with AsyncClient(list(gates), timeout=PATIENCE, prefer_leader=prefer_leader, combine=combine) as client:
            silent = gates.pop(client._nodes.in_order()[0].url)
            (other,) = gates.values()
            check = asyncio.create_task(client.check("a"))
            await asyncio.to_thread(silent.next)
            check.cancel()
            await until(client._nodes.overdue)
            for _ in range(2):
                check = asyncio.create_task(client.check("b"))
                (await asyncio.to_thread(other.next)).answer(200, ADMITTED)
                assert await check
            # Any response shows that it is back.
            (await asyncio.to_thread(silent.probes.get, timeout=PATIENCE)).answer(404, {})
            await until(lambda: not client._nodes.overdue())

    monkeypatch.setattr(_nodes, "OVERDUE_SECONDS", 0.01)
    monkeypatch.setattr("quorate._probes.PROBE_TIMEOUT", PATIENCE)
    with Gate("") as first, Gate("") as second:
        asyncio.run(main({first.url: first, second.url: second}))
        assert len(first.arrivals + second.arrivals) == 4, "one request at a time asks for a node's health"


def test_failed_nodes_come_after_healthy_ones_and_before_overdue_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_nodes, "OVERDUE_SECONDS", 0)
    monkeypatch.setattr(_nodes, "PASS_OVER_SECONDS", PATIENCE)
    nodes = Nodes([f"http://127.0.0.1:{port}" for port in range(1, 6)], prefer_leader=True)
    leader, silent_later, failed_later, failed, healthy = nodes.in_order()
    nodes.note_answer(leader, "leader")
    nodes.note_sent(leader)
    nodes.note_sent(silent_later)
    nodes.avoid(failed)
    nodes.avoid(failed_later)
    assert nodes.in_order() == [healthy, failed, failed_later, silent_later, leader]


def test_repeatable_check_keeps_an_answer_without_a_decision_and_asks_on() -> None:
    nodes = Nodes([f"http://127.0.0.1:{port}" for port in (1, 2, 3)])
    steps = call(nodes, Request("POST", "/v1/check", {}, is_check=True), timeout=PATIENCE)
    first = next(steps)
    assert isinstance(first, Send)
    kept = Reply(first, 200, {}, json.dumps(FAILED_OPEN).encode())
    second = steps.send(kept)
    third = steps.send(Failure("timed out", may_have_arrived=True, is_timeout=True))
    assert [isinstance(step, Send) and step.is_alone for step in (second, third)] == [False, True]
    with pytest.raises(StopIteration) as end:
        steps.send(Failure("refused", may_have_arrived=False))
    assert end.value.value is kept


@pytest.mark.parametrize(("seconds", "announced"), [(0.2, "180ms"), (1, "950ms"), (3, "2950ms"), (3.1, "3000ms")])
def test_node_is_told_the_timeout_up_to_its_own(seconds: float, announced: str) -> None:
    nodes = Nodes("http://127.0.0.1:1")
    options = Options(nodes, None, Trust(False, True, None, Warnings()))
    step = Send(nodes.at(0), "http://127.0.0.1:1/v1/check", "POST", b"", seconds, seconds, is_check=True)
    assert Exchange(options, step).begin()["headers"].get("quorate-timeout") == announced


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
