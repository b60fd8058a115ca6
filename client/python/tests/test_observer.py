"""The observer, and the warnings about requests without a decision."""

import asyncio

import pytest

from quorate import AsyncClient, Denied, Observation, RequestRejected

from .cluster import Cluster
from .either_client import Connect
from .gate import FAILED_OPEN, Gate


def test_each_check_reservation_and_report_is_observed_once(connect: Connect, cluster: Cluster, name: str) -> None:
    seen: list[Observation] = []
    caller = connect(cluster.urls, observer=seen.append)
    decision = caller.check(name).result()
    with pytest.raises(Denied), caller.reserve(name), caller.reserve(name, 2000):
        pass
    caller.start("report", name, hits=1, domain="web").result()
    error = caller.check("a" * 300).exception()
    assert isinstance(caller.start("account", "nobody", name).exception(), RequestRejected)
    assert [(each.operation, each.domain, bool(each.decision), each.error) for each in seen] == [
        ("check", "test", True, None),
        ("reserve", "test", True, None),
        ("reserve", "test", False, None),
        ("report", "web", True, None),
        ("check", "test", False, error),
    ]
    assert (seen[0].decision, seen[0].seconds > 0, seen[0].failed_open) == (decision, True, None)


def test_each_way_to_fail_is_observed_and_has_its_own_warning(
    connect: Connect, caplog: pytest.LogCaptureFixture
) -> None:
    seen: list[Observation] = []
    with Gate("") as gate:
        for caller in (connect(gate.url, observer=seen.append) for _ in range(2)):
            for choice, status in [("deny", 200), ("deny", 503), ("allow", 503)] * 2:
                check = caller.check("secret", on_unavailable=choice)
                gate.next().answer(status, FAILED_OPEN)
                check.result()
    assert [each.failed_open for each in seen] == ["policy", None, "client"] * 4
    assert [message.partition(" without a decision")[0] for message in caplog.messages] == [
        "policies of the domain 'test' admit requests",
        "requests in the domain 'test' are denied",
        "requests in the domain 'test' are admitted",
    ] * 2
    assert "secret" not in caplog.text


def test_observer_that_raises_changes_no_decision(
    connect: Connect, cluster: Cluster, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    caller = connect(cluster.urls, observer=lambda _: 1 / 0)
    with caller.reserve(name, 5) as budget:
        budget.used(2)
    assert caller.check(name).result().remaining == 997
    assert caplog.text.count("ZeroDivisionError") == 1


def test_callers_deadline_is_observed_and_never_admits(cluster: Cluster) -> None:
    async def main() -> None:
        async with AsyncClient(cluster.urls, on_unavailable="allow", observer=seen.append) as client:
            check = asyncio.create_task(client.check("a"))
            await asyncio.sleep(0)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(check, 0)

    seen: list[Observation] = []
    asyncio.run(main())
    assert [type(each.error) for each in seen] == [asyncio.CancelledError]
