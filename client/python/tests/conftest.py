"""The cluster that most tests share. Each test counts by names of its own."""

import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from quorate import Client

from .cluster import Cluster
from .either_client import Connect, EitherClient

POLICIES = """
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: clients}
spec:
  domain: test
  limits: [{name: hour, algorithm: FixedWindow, limit: 1000, window: 1h}]
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: slots}
spec:
  domain: slots
  limits: [{name: running, algorithm: Concurrency, limit: 1, holdTimeout: 1s}]
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: web}
spec:
  domain: web
  limits: [{name: hour, algorithm: FixedWindow, limit: 12, window: 1h}]
"""
ACCOUNT_POLICIES = """
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: plan}
spec:
  domain: llm
  countBy: [team]
  limits:
  - {name: requests, algorithm: FixedWindow, limit: 10, window: 1h}
  - {name: yearly, algorithm: CalendarWindow, limit: 1000, period: Year, unit: tokens, soft: true}
  - {name: credit, algorithm: Balance, limit: 100, unit: usd}
  accounts: {thresholds: [80, 100]}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: calls}
spec:
  domain: calls
  limits: [{name: yearly, algorithm: CalendarWindow, limit: 10, period: Year}]
  accounts: {}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: tokens}
spec:
  domain: tokens
  limits: [{name: hour, algorithm: FixedWindow, limit: 1000, window: 1h, unit: tokens}]
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: short}
spec:
  domain: short
  limits: [{name: minute, algorithm: CalendarWindow, limit: 10, period: Minute}]
  accounts: {keepPeriods: 13}
"""


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("cluster"), POLICIES) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def client(cluster: Cluster) -> Iterator[Client]:
    with Client(cluster.urls, timeout=10) as client:
        yield client


@pytest.fixture(scope="session")
def billing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One node whose policies have units and accounts. Its data port does not serve the accounts."""
    with Cluster(tmp_path_factory.mktemp("billing"), ACCOUNT_POLICIES, nodes=1, settings={"UI": "false"}) as cluster:
        yield cluster


@pytest.fixture
def spender(billing: Cluster) -> Iterator[Client]:
    with Client(billing.urls, timeout=10) as client:
        yield client


@pytest.fixture(params=["threads", "tasks"])
def connect(request: pytest.FixtureRequest) -> Iterator[Connect]:
    """Creates clients of one kind, with the arguments of `Client`."""
    with ExitStack() as stack:
        yield partial(EitherClient, request.param, stack)


@pytest.fixture
def name() -> str:
    """A client or lock that no other test uses."""
    return uuid.uuid4().hex


@pytest.fixture
def own_node(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster of one node that a test may damage."""
    with Cluster(tmp_path, POLICIES, nodes=1) as cluster:
        yield cluster


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster that a test may damage."""
    with Cluster(tmp_path, POLICIES) as cluster:
        yield cluster
