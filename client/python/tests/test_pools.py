"""What crosses the border between the processes of a pool."""

import multiprocessing
import pickle

import pytest

import quorate
from quorate import Client, Decision, Denied, Limit, LockLost, NotAcquired, QuorateError, RequestRejected, Unavailable

from .cluster import Cluster
from .waiting import PATIENCE

ERRORS = [
    QuorateError("something failed"),
    Unavailable("no node answered"),
    RequestRejected(403, "the token lacks a role"),
    Denied(Decision(False, (Limit("shop/search", "hour", 9, 2, 70),), retry_after=7, denied_by="shop/search/hour")),
    RequestRejected(403, "the token lacks a role", code="forbidden"),
    NotAcquired("backup", "worker-3"),
    LockLost("backup"),
    quorate.MissedEvents("0001-17"),
    quorate.ClientClosed("the client was shut down"),
]


def test_every_error_survives_pickle() -> None:
    exported = [each for each in vars(quorate).values() if isinstance(each, type) and issubclass(each, Exception)]
    assert {type(error) for error in ERRORS} == set(exported)
    for error in ERRORS:
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_error_that_was_pickled_without_a_code_has_none() -> None:
    error = RequestRejected(403, "the token lacks a role")
    del error.code
    assert pickle.loads(pickle.dumps(error)).code is None


def reserve(urls: list[str], name: str, hits: int) -> Decision:
    with Client(urls, timeout=10) as client, client.reserve(name, hits, domain="test") as budget:
        budget.used(hits)
        return budget.decision


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_denial_in_a_pool_reaches_the_parent(cluster: Cluster, name: str, method: str) -> None:
    with multiprocessing.get_context(method).Pool(1) as pool:
        assert pool.apply_async(reserve, (cluster.urls, name, 700)).get(PATIENCE).remaining == 300
        with pytest.raises(Denied, match="has 300 of 1000 left") as denied:
            pool.apply_async(reserve, (cluster.urls, name, 700)).get(PATIENCE)
    assert denied.value.decision.denied_by == "default/clients/hour"


def test_client_and_what_it_holds_explain_why_they_cannot_be_pickled(client: Client, name: str) -> None:
    with client.lock(name) as lock, client.reserve(name, domain="test") as budget:
        for each in (client, lock, budget):
            with pytest.raises(TypeError, match="create a client in each process"):
                pickle.dumps(each)
