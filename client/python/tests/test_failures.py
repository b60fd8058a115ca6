"""What the client does with nodes that fail after a request has arrived."""

import inspect
import multiprocessing
import socket
import time
from collections.abc import Callable

import pytest

from quorate import AsyncClient, Client, Unavailable

from .cluster import Cluster
from .durations import documented_duration
from .fake_node import FakeNode

OK = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n"


def hang_up(connection: socket.socket) -> None:
    connection.shutdown(socket.SHUT_RDWR)


def test_check_with_an_id_gives_up_after_one_round() -> None:
    with FakeNode(hang_up) as node, Client([node.url] * 3) as client:
        assert (client.check("a", id="1").is_unavailable, node.requests) == (True, 3)


def test_endless_answer_is_cut_off() -> None:
    def flood(connection: socket.socket) -> None:
        connection.sendall(OK + b"content-length: 1000000000000\r\n\r\n")
        while True:
            connection.sendall(bytes(1 << 20))

    with FakeNode(flood) as node, Client(node.url) as client:
        assert "longer than 16777216 bytes" in client.check("a").error


def test_slow_answer_does_not_exceed_the_timeout() -> None:
    def drip(connection: socket.socket) -> None:
        connection.sendall(OK + b"content-length: 1000\r\n\r\n")
        while True:
            connection.sendall(b" ")
            time.sleep(0.05)

    with FakeNode(drip) as node, Client(node.url, timeout=0.5, on_unavailable="raise") as client:
        started = time.monotonic()
        with pytest.raises(Unavailable, match="took longer"):
            client.check("a")
        documented_duration("a check with a timeout of 0.5 s", time.monotonic() - started, 2)


@pytest.mark.parametrize("body", [b"<html>", b"[]", b"{}", b'{"admitted":true,"limits":[{}]}'])
def test_answer_that_is_not_from_a_node_counts_as_unavailable(body: bytes) -> None:
    def respond(connection: socket.socket) -> None:
        connection.sendall(OK + f"content-length: {len(body)}\r\n\r\n".encode() + body)

    with FakeNode(respond) as node, Client(node.url) as client:
        decision = client.check("a")
        assert (decision.admitted, decision.is_unavailable) == (False, True)
        assert "check the URL" in decision.error


def test_frozen_node_leaves_time_for_the_others(own_cluster: Cluster, name: str) -> None:
    follower = (own_cluster.leader() + 1) % 3
    own_cluster.freeze(follower)
    for _ in range(4):
        with Client(own_cluster.urls, timeout=3, on_unavailable="raise") as client:
            assert client.check(name, domain="test", exactly_once=True)


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_process_after_a_fork_uses_connections_of_its_own(cluster: Cluster, name: str) -> None:
    # With more nodes, the processes might ask different ones.
    client = Client(cluster.urls[0], timeout=10)

    def ask() -> None:
        for _ in range(20):
            assert len(client.check(name, domain="test").limits) == 1

    ask()
    children = [multiprocessing.get_context("fork").Process(target=ask) for _ in range(2)]
    for child in children:
        child.start()
    ask()
    for child in children:
        child.join()
    assert [child.exitcode for child in children] == [0, 0]
    with client:
        assert client.check(name, domain="test", hits=0).remaining == 1000 - 80


def test_invalid_settings_are_refused() -> None:
    for urls in ([], "localhost:20001", "ftp://a", "http://", ["http://a?b"]):
        with pytest.raises(ValueError, match="urls"):
            Client(urls)
    with pytest.raises(ValueError, match="on_unavailable: 'open'"):
        Client("http://a", on_unavailable="open")  # type: ignore[arg-type]
    with Client("http://a") as client:
        with pytest.raises(ValueError, match="ttl"):
            client.lock("a", ttl=0.5)
        with pytest.raises(ValueError, match="hits"):
            client.reserve("a", 0)


def test_duration_as_text_is_refused_by_the_name_of_its_argument() -> None:
    with Client("http://a") as client:
        calls: list[tuple[str, Callable[..., object]]] = [
            ("ttl", client.lock),
            ("wait", client.lock),
            ("lock_delay", client.lock),
            ("ttl", client.reserve),
            ("wait", client.reserve),
            ("timeout", Client),
        ]
        for argument, call in calls:
            with pytest.raises(TypeError, match=f"^{argument}: '30s' is not a number; use seconds, such as 30$"):
                call("http://a", **{argument: "30s"})
        with pytest.raises(TypeError, match="limit: '1m'"):
            client.check("a", limit=(5, "1m"))  # type: ignore[arg-type]


def test_both_clients_have_the_same_parameters() -> None:
    for method in ("__init__", "check", "reserve", "lock"):
        ours, theirs = (inspect.signature(getattr(kind, method)) for kind in (Client, AsyncClient))
        assert ours.parameters == theirs.parameters
