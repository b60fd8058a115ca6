"""Numbers of hits as programs compute them: a division gives a float, and a database a `Decimal`."""

from decimal import Decimal
from fractions import Fraction
from typing import Any

import pytest

from quorate import Client, RequestRejected, Settled


@pytest.mark.parametrize("two", [2.0, Decimal("2.00"), Fraction(4, 2)], ids=repr)
def test_whole_number_of_any_type_is_charged(client: Client, name: str, two: Any) -> None:
    with client.reserve(name, two * 5, domain="test") as budget:
        budget.used_in_total(two)
        budget.used(two)
    assert budget.settled == Settled(charged=4, refunded=6, overdrawn=0)
    assert client.check(name, domain="test", hits=two, limit=(two * 10, 3600)).remaining == 14
    with client.lock(name, permits=two, wait=0) as first, client.lock(name, permits=two, wait=0) as second:
        assert first.token < second.token


def test_slot_is_free_after_a_float_was_counted(client: Client, name: str) -> None:
    one: Any = 1.0
    with client.reserve(name, domain="slots", slots=one) as slot:
        slot.used(2.0)
    assert slot.settled is not None
    assert slot.settled.charged == 2
    assert client.check(name, domain="slots", hits=0).remaining == 1


@pytest.mark.parametrize(
    ("hits", "kind", "message"),
    [
        (2.5, ValueError, "hits: 2.5 is not a whole number; round it"),
        (float("nan"), ValueError, "hits: nan is not a whole number"),
        (float("inf"), ValueError, "hits: inf is not a whole number"),
        (-1.0, ValueError, "hits: -1 is negative"),
        (999_999_998, ValueError, "hits: a total of 1000000001 cannot be settled"),
        ("2", TypeError, "hits: '2' is not a number"),
        (None, TypeError, "hits: None is not a number"),
    ],
)
def test_count_that_cannot_be_settled_raises_at_once_and_the_rest_is_charged(
    client: Client, name: str, hits: Any, kind: type[Exception], message: str
) -> None:
    with client.reserve(name, 10, domain="test") as budget:
        budget.used(3)
        with pytest.raises(kind, match=message):
            budget.used(hits)
    assert budget.settled == Settled(charged=3, refunded=7, overdrawn=0)


def test_fraction_in_a_check_is_rejected_and_not_rounded(client: Client, name: str) -> None:
    with pytest.raises(RequestRejected, match="hits"):
        client.check(name, domain="test", hits=2.5)  # type: ignore[arg-type]
    assert client.check(name, domain="test", hits=0).remaining == 1000
