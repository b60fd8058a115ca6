"""The end of a client and of its connections."""

import pytest

from quorate import Client, ClientClosed, Settled

from .cluster import Cluster
from .either_client import Connect
from .gate import Gate
from .waiting import PATIENCE, eventually


def test_shutdown_waits_for_calls_and_refuses_new_ones(connect: Connect, cluster: Cluster, name: str) -> None:
    with Gate(cluster.urls[0]) as gate:
        caller = connect(gate.url, on_unavailable="allow")
        check, request = caller.check(name), gate.next()
        shutdown = caller.start("shutdown")
        eventually(lambda: caller.client._calls.is_shut_down)
        assert isinstance(caller.check(name).exception(), ClientClosed)
        with pytest.raises(ClientClosed), caller.reserve(name):
            pytest.fail("this block must not run")
        assert not shutdown.done()
        request.forward()
        shutdown.result(PATIENCE / 2)
        assert check.result().remaining == 999


@pytest.mark.parametrize(("seconds", "charged"), [(PATIENCE, 3), (0, 2)])
def test_shutdown_waits_for_a_block_until_its_timeout(
    connect: Connect, cluster: Cluster, name: str, seconds: float, charged: int
) -> None:
    caller = connect(cluster.urls)
    with caller.reserve(name, 5) as budget:
        budget.used(2)
        shutdown = caller.start("shutdown", seconds)
        if seconds:
            eventually(lambda: caller.client._calls.is_shut_down)
            budget.used(1)
        else:
            shutdown.result()
    shutdown.result(PATIENCE / 2)
    assert budget.settled == Settled(charged, 5 - charged, 0)


@pytest.mark.parametrize(("seconds", "kept"), [(PATIENCE, 1), (0, 0)])
def test_old_connection_is_closed_after_its_request(
    cluster: Cluster, name: str, monkeypatch: pytest.MonkeyPatch, seconds: float, kept: int
) -> None:
    monkeypatch.setattr("quorate._connections.AGE_SECONDS_MAX", seconds)
    with Client(cluster.urls[0], timeout=PATIENCE) as client:
        assert [client.check(name, domain="test").remaining for _ in range(2)] == [999, 998]
        assert len(client._transport.get()._connections._all) == kept
