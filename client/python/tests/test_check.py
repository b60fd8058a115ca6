"""When `on_unavailable` applies to one check. The shared cases in tests/clients cover the answers to checks."""

import gc

import httpx
import pytest

from quorate import Client, RequestRejected, Unavailable

from .cluster import Cluster
from .either_client import Connect


def test_choice_of_a_check_replaces_that_of_its_client() -> None:
    with Client("http://127.0.0.1:1") as client:
        denied = client.check("a")
        assert (denied.admitted, "refused" in denied.error) == (False, True)
        allowed = client.check("a", hits=3, on_unavailable="allow")
        assert (allowed.admitted, allowed.granted) == (True, 3)
        with pytest.raises(Unavailable, match="refused"):
            client.check("a", on_unavailable="raise")


def test_misspelled_choice_is_refused_while_the_nodes_answer(client: Client, name: str) -> None:
    with pytest.raises(ValueError, match="is not a choice"):
        client.check(name, domain="test", on_unavailable="Allow")  # type: ignore[arg-type]


def test_huge_key_is_invalid_even_when_failing_open(client: Client) -> None:
    # A node hangs up on a body that is too long, which must not pass for an outage.
    with pytest.raises(RequestRejected, match=r"status 400.*was not sent"):
        client.check("x" * 5_000_000, on_unavailable="allow")
    long = "x" * (300 << 10)
    with pytest.raises(RequestRejected, match="was not sent"), client.reserve(long, on_unavailable="allow"):
        pass
    with pytest.raises(RequestRejected, match="was not sent"):
        client.report(long)


def test_largest_valid_check_is_sent(client: Client) -> None:
    texts = [str(i).ljust(256, "\x01") for i in range(16)]
    decision = client.check([{text: text for text in texts}] * 16, domain="test")
    assert (decision.admitted, decision.is_unavailable) == (True, False)


def test_checks_leave_no_responses_for_the_garbage_collector(connect: Connect, cluster: Cluster, name: str) -> None:
    def count_responses() -> int:
        return sum(type(each) is httpx.Response for each in gc.get_objects())

    caller = connect(cluster.urls, on_unavailable="raise")
    gc.disable()
    try:
        before = count_responses()
        for _ in range(20):
            caller.check(name).result()
        # The latest check may not have returned from all of its frames.
        assert count_responses() - before <= 1
    finally:
        gc.enable()
