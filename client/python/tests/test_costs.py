"""Costs in checks, reservations and reports."""

import asyncio
import re
from dataclasses import astuple
from datetime import UTC
from decimal import Decimal
from typing import Any

import pytest

from quorate import AsyncClient, Client, Decision, Denied, Limit

from .cluster import Cluster
from .fake_node import FakeNode
from .waiting import eventually


def used(client: Client, team: str) -> tuple[int | None, ...]:
    """The requests, tokens and dollars that are charged or reserved."""
    requests, tokens, usd = client.check({"team": team}, domain="llm", hits=0).limits
    return 10 - requests.remaining, tokens.used, usd.used


def test_costs_of_any_number_type_have_a_remainder_in_each_unit(spender: Client, name: str) -> None:
    costs: Any = {"tokens": 1500.0, "usd": Decimal(98)}
    decision = spender.check({"team": name}, domain="llm", costs=costs)
    assert (decision.remaining_in("usd"), decision.remaining_in("tokens")) == (2, None)


def test_limit_ends_in_utc_and_equals_one_without_the_new_fields(spender: Client, name: str) -> None:
    (limit,) = spender.check(name, domain="calls").limits
    assert limit == Limit("default/calls", "yearly", 10, 9, limit.reset_seconds, limit.reset_at)
    assert limit.reset_at is not None
    assert limit.reset_at.tzinfo == UTC


def test_costs_add_up_by_unit_and_those_without_a_limit_are_named(spender: Client, name: str) -> None:
    with spender.reserve({"team": name}, domain="llm", costs={"tokens": 400}) as budget:
        budget.used(9, "tokens")
        budget.used_in_total(100, "tokens")
        budget.used(50, "tokens")
        budget.used(1, "eur")
        assert (budget.total, budget.total_in("tokens")) == (0, 150)
    assert budget.settled is not None
    assert astuple(budget.settled) == (1, 0, 0)
    assert (budget.unused_costs, used(spender, name)) == (("eur",), (1, 150, 0))


@pytest.mark.parametrize("reserved", [5, 0])
def test_count_of_0_refunds_the_hits_of_a_reservation_with_costs(spender: Client, name: str, reserved: int) -> None:
    with spender.reserve({"team": name}, reserved, domain="llm", costs={"usd": 40}) as budget:
        assert used(spender, name) == (reserved, 0, 40)
        budget.used(0)
        budget.used(7, "usd")
    assert used(spender, name) == (0, 0, 7)


@pytest.mark.parametrize(
    ("counts", "warnings"),
    [
        ({}, []),
        ({"tokens": 170, "usd": 0}, []),
        ({None: 3}, ["reserved costs in 'tokens', 'usd' were not counted"]),
        (
            {"token": 170, "usd": 7},
            ["reserved costs in 'tokens' were not counted", "costs in 'token' were not charged"],
        ),
    ],
)
def test_uncounted_unit_is_logged_unless_nothing_was_counted(
    spender: Client, name: str, caplog: pytest.LogCaptureFixture, counts: dict[str | None, int], warnings: list[str]
) -> None:
    with spender.reserve({"team": name}, domain="llm", costs={"tokens": 400, "usd": 40}) as budget:
        for unit, count in counts.items():
            budget.used_in_total(count, unit)
    assert [re.split(", (so|because) ", message)[0] for message in caplog.messages] == warnings


@pytest.mark.parametrize(("reserved", "counted"), [(400, 0), (1, 170)])
def test_hits_that_no_limit_takes_are_logged(
    spender: Client, name: str, caplog: pytest.LogCaptureFixture, reserved: int, counted: int
) -> None:
    assert spender.check(name, domain="tokens")
    assert spender.check(name, domain="calls", hits=2)
    with spender.reserve(name, domain="tokens") as budget:
        budget.used(5, "tokens")
    assert caplog.messages == []
    with spender.reserve(name, reserved, domain="tokens") as budget:
        budget.used(counted)
    assert caplog.messages == ["hits were not charged, because every matching limit has a unit; give costs in 'tokens'"]


def test_repeated_unused_cost_is_logged_once(spender: Client, name: str, caplog: pytest.LogCaptureFixture) -> None:
    for _ in range(2):
        spender.report(name, domain="tokens", costs={"token": 5, "tokens": 1})
    (message,) = caplog.messages
    assert message.startswith("costs in 'token' were not charged")


def test_unrecorded_report_is_logged_once(spender: Client, name: str, caplog: pytest.LogCaptureFixture) -> None:
    assert spender.report(name, domain="calls", hits=1).is_recorded
    assert caplog.messages == []
    for _ in range(2):
        spender.report(name, domain="misspelled", hits=1)
    (message,) = caplog.messages
    assert message.startswith("a report was not recorded ('no_policy')")


def test_exempt_report_is_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    body = b'{"admitted": true, "limits": [], "recorded": false, "reason": "exempt"}'
    response = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body)
    with FakeNode(lambda connection: connection.sendall(response)) as node, Client(node.url) as client:
        assert client.report("a", hits=1).reason == "exempt"
    assert caplog.messages == []


def test_denial_by_a_balance_names_its_unit_and_suggests_a_grant(spender: Client, name: str) -> None:
    spender.report({"team": name}, domain="llm", costs={"usd": 100})
    reservation = spender.reserve({"team": name}, domain="llm", costs={"usd": 1})
    with pytest.raises(Denied, match="has 0 of 100 usd left; a balance does not reset, so top it up"), reservation:
        pass
    with pytest.raises(Denied, match="10 of 10 left; waiting does not help"), spender.reserve(name, 11, domain="calls"):
        pass


def test_denial_by_an_allowance_counts_its_balance() -> None:
    limits = (Limit("a/plan", "month", 100, 0, 60, overflow_to="packs"), Limit("a/plan", "packs", 50, 30, 0))
    denied = Denied(Decision(False, limits, denied_by="a/plan/month"))
    assert "month has 30 of 130 left; waiting does not help, so reserve less, or top up packs" in str(denied)


@pytest.mark.parametrize(
    ("cost", "unit", "message"),
    [
        (0.5, "usd", "usd: 0.5 is not a whole number"),
        (-1, "usd", "usd: -1 is negative"),
        (10**15, "usd", "usd: a total of 1000000000000003 cannot be settled"),
        (1, "", "use a name of 1 to 63 bytes"),
        (1, "ninth", "count at most 8 units"),
    ],
)
def test_cost_that_cannot_be_settled_raises_at_once_and_the_rest_is_charged(
    spender: Client, name: str, cost: float, unit: str, message: str
) -> None:
    with spender.reserve({"team": name}, domain="llm", costs=dict.fromkeys(["usd", *"abcdefg"], 40)) as budget:
        budget.used(3, "usd")
        with pytest.raises(ValueError, match=message):
            budget.used(cost, unit)
    assert used(spender, name) == (1, 0, 3)


def test_task_cancelled_while_it_reserves_gives_back_hits_and_costs(
    billing: Cluster, spender: Client, name: str
) -> None:
    async def reserve(client: AsyncClient) -> None:
        async with client.reserve({"team": name}, domain="llm", costs={"usd": 40}):
            pytest.fail("this block must not run")

    async def main() -> None:
        async with AsyncClient(billing.urls, timeout=30) as client:
            # This fetches a nonce, so that the reservation's first request is granted.
            await client.check({"team": f"other-{name}"}, domain="llm", exactly_once=True)
            billing.freeze(0)
            try:
                task = asyncio.create_task(reserve(client))
                await asyncio.wait([task], timeout=0.2)
            finally:
                billing.thaw(0)
            # This blocks the loop, so the task cannot read the answer before it is cancelled.
            eventually(lambda: used(spender, name) == (1, 0, 40))
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task

    asyncio.run(main())
    assert used(spender, name) == (0, 0, 0)
