"""Calendar limits, and clients with an override."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timezone

import pytest

from quorate import Client

from .cluster import Cluster
from .waiting import eventually

POLICIES = """
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: plan}
spec:
  limits:
  - {name: yearly, algorithm: CalendarWindow, limit: 10, period: Year}
  - {name: hourly, algorithm: FixedWindow, limit: 1000, window: 1h}
  overrides:
  - {match: [{key: client_id, exact: own}], exempt: true}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaOverride
metadata: {name: acme}
spec:
  policyRef: {name: plan}
  match: [{key: client_id, exact: acme}]
  limits: [{name: yearly, limit: 500}]
"""


@pytest.fixture(scope="module")
def seller(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    with Cluster(tmp_path_factory.mktemp("plans"), POLICIES, nodes=1) as cluster, Client(cluster.urls) as client:
        eventually(lambda: client.check("acme", hits=0).remaining == 500)
        yield client


def test_only_a_calendar_limit_has_the_end_of_its_window(seller: Client) -> None:
    before = datetime.now(timezone.utc)
    yearly, hourly = seller.check("acme").limits
    years = {before.year + 1, datetime.now(timezone.utc).year + 1}
    assert yearly.reset_at in {datetime(year, 1, 1, tzinfo=timezone.utc) for year in years}
    assert (yearly.limit, hourly.reset_at) == (500, None)


def test_exempt_client_is_admitted_without_limits(seller: Client) -> None:
    decision = seller.check("own", hits=5000)
    assert (decision.admitted, decision.granted, decision.limits, decision.remaining) == (True, 5000, (), None)
    with seller.reserve("own", 5000) as budget:
        assert budget.granted == 5000
        budget.used(7000)
    assert budget.settled is not None
    assert budget.settled.overdrawn == 0
