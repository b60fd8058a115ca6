"""Accounts, their corrections and their events."""

import asyncio
import os
import pickle
import socket
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from quorate import AsyncClient, Client, EventBatch, RequestRejected, Unavailable

from .cluster import PROGRAM, Cluster
from .conftest import ACCOUNT_POLICIES
from .fake_node import FakeNode
from .waiting import eventually


@pytest.fixture
def admin(billing: Cluster) -> Iterator[Client]:
    with Client(billing.admin_urls, timeout=10) as client:
        yield client


@pytest.fixture
def team(name: str) -> dict[str, str]:
    """It needs escaping in a query."""
    return {"team": f"r&d +é={name}"}


def newest_cursor(admin: Client) -> str:
    return list(admin.events(follow=False))[-1].cursor


def test_account_is_read_adjusted_once_and_deleted(
    spender: Client, admin: Client, team: dict[str, str], name: str
) -> None:
    spender.report(team, domain="llm", costs={"tokens": 1200, "usd": 30})
    for is_repeated in (False, True):
        adjusted = admin.adjust("default/plan", team, "credit", grant=50, id=name)
        assert adjusted.period is not None
        assert (adjusted.is_repeated, adjusted.period.remaining) == (is_repeated, 120)
    with pytest.raises(RequestRejected, match="status 409"):
        admin.adjust("plan", team, "credit", grant=51, id=name)

    assert admin.account("plan", team).periods["credit"].granted == 50

    admin.adjust("plan", team, "yearly", used=0, id=f"ticket-{name}")
    account = admin.account("plan", team)
    changes = [(each.id, each.name, each.grant, each.used) for each in account.adjustments]
    assert changes == [(f"ticket-{name}", "yearly", None, 0), (name, "credit", 50, None)]
    assert account.periods["yearly"].used == 0
    assert {pickle.loads(pickle.dumps(account))} == {account}

    assert [admin.delete_account("plan", team), admin.delete_account("plan", team)] == [True, False]
    assert admin.adjust("plan", team, "credit", grant=50, id=name).period is None
    assert admin.account("plan", team).periods == {}


def test_list_has_each_period_once(spender: Client, admin: Client, name: str) -> None:
    for hits in range(1, 8):
        spender.check(f"{name}-{hits}", domain="calls", hits=hits)
    periods = admin.periods("calls", name="yearly", page_size=2)
    assert sorted(period.used for period in periods if name in period.client["client_id"]) == [1, 2, 3, 4, 5, 6, 7]
    assert [period.used for period in admin.periods("calls", client=f"{name}-3")] == [3]
    now, day = datetime.now(timezone(timedelta(hours=2))), timedelta(days=1)
    assert list(admin.periods("calls", ended_after=now - day, ended_by=now)) == []
    with pytest.raises(RequestRejected, match="endedAfter is not before endedBy"):
        next(admin.periods("calls", ended_after=now, ended_by=now - day))


@pytest.mark.skipif(os.environ.get("NIGHTLY") != "1", reason="it waits for the end of a minute")
def test_ended_period_is_listed_in_the_span_of_its_end(spender: Client, admin: Client, name: str) -> None:
    (limit,) = spender.report(name, domain="short", hits=3).limits
    assert limit.reset_at is not None
    end, instant = limit.reset_at.astimezone(timezone(timedelta(hours=2))), timedelta(milliseconds=1)
    time.sleep(limit.reset_seconds)
    eventually(lambda: list(admin.periods("short", ended_by=end)))
    (period,) = admin.periods("short", ended_after=end - instant, ended_by=end)
    assert (period.used, period.end, period.is_final) == (3, end, True)
    assert [*admin.periods("short", ended_after=end), *admin.periods("short", ended_by=end - instant)] == []


def test_mistake_names_its_remedy(admin: Client, team: dict[str, str]) -> None:
    number: Any = {"team": 7}
    with pytest.raises(ValueError, match="give each countBy key"):
        admin.account("plan", {})
    with pytest.raises(TypeError, match="use strings"):
        admin.delete_account("plan", number)
    with pytest.raises(ValueError, match="exactly one"):
        admin.adjust("plan", team, "credit", id="1", grant=1, used=0)
    with pytest.raises(ValueError, match="time zone"):
        next(admin.periods("plan", ended_by=datetime(2027, 4, 1)))
    with pytest.raises(ValueError, match="give ended_by"):
        next(admin.periods("plan", ended_after=datetime.now(UTC), complete=True))


def test_one_iterator_follows_events_and_another_stops_at_the_newest(
    spender: Client, admin: Client, team: dict[str, str]
) -> None:
    batches = admin.events(after=newest_cursor(admin))
    spender.report(team, domain="llm", costs={"tokens": 850})
    first = next(batches)
    spender.report(team, domain="llm", costs={"tokens": 150})
    second = next(batches)
    assert [[event.threshold for event in batch.events] for batch in (first, second)] == [[80], [100]]
    assert list(admin.events(after=first.cursor, follow=False)) == [second]


def test_async_client_does_the_same_and_waits_for_an_event(
    billing: Cluster, admin: Client, team: dict[str, str], name: str
) -> None:
    cursor = newest_cursor(admin)

    async def main() -> None:
        async with AsyncClient(billing.urls) as client, AsyncClient(billing.admin_urls) as books:

            async def spend() -> None:
                await client.check(team, domain="llm", costs={"usd": 10})
                async with client.reserve(team, domain="llm", costs={"usd": 50}) as budget:
                    budget.used(20, "usd")
                await client.report(team, domain="llm", costs={"usd": 55})

            batch, _ = await asyncio.gather(anext(books.events(after=cursor)), spend())
            assert [(event.threshold, event.period.used) for event in batch.events] == [(80, 85)]
            assert [later async for later in books.events(after=batch.cursor, follow=False)] == []
            await books.adjust("plan", team, "credit", grant=-5, id=name)
            account = await books.account("plan", team)
            assert account.periods["credit"].remaining == 10
            assert {p.name: p async for p in books.periods("plan", client=team, page_size=1)} == account.periods
            assert await books.delete_account("plan", team)

    asyncio.run(main())


def test_reader_of_events_continues_when_its_node_is_killed(tmp_path: Path, team: dict[str, str]) -> None:
    with Cluster(tmp_path, ACCOUNT_POLICIES) as cluster, Client(cluster.admin_urls, timeout=30) as admin:
        batches = admin.events(after=newest_cursor(admin))
        cluster.kill(cluster.admin_urls.index(admin._nodes.in_order()[0].url))
        with Client(cluster.urls, timeout=30) as client:
            client.report(team, domain="llm", costs={"usd": 100})
        assert [event.threshold for event in next(batches).events] == [80, 100]


def test_failed_wait_and_event_of_an_unknown_type_do_not_stop_the_reader() -> None:
    body = b'{"events": [{"type": "dev.quorate.later"}], "next": "a"}'

    def fail_for_one_round(connection: socket.socket) -> None:
        if node.requests > 3:
            connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))

    with FakeNode(fail_for_one_round) as node, Client(node.url) as client:
        assert next(client.events()) == EventBatch(events=(), cursor="a")


def test_data_port_with_tokens_serves_accounts(tmp_path: Path, team: dict[str, str]) -> None:
    created = subprocess.run([PROGRAM, "token", "billing", "read,adjust"], check=True, capture_output=True, text=True)
    (tmp_path / "tokens").write_text(created.stdout)
    with (
        Cluster(tmp_path, ACCOUNT_POLICIES, nodes=1, settings={"TOKENS_FILE": str(tmp_path / "tokens")}) as cluster,
        Client(cluster.urls, token=max(created.stderr.split(), key=len), timeout=30) as client,
    ):
        client.adjust("plan", team, "credit", grant=50, id="pay-1")
        assert client.account("plan", team).adjustments[0].by == "billing"


def test_deletion_is_not_repeated_and_no_call_fails_open() -> None:
    with FakeNode(lambda _: None) as node, Client(node.url, timeout=1, on_unavailable="allow") as client:
        with pytest.raises(Unavailable, match="may have taken effect"):
            client.delete_account("plan", "a")
        assert node.requests == 1
        with pytest.raises(Unavailable):
            next(client.events())
