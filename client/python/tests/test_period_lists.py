"""What a list of periods says about itself, and that it can be used as a generator."""

import asyncio
from contextlib import aclosing, closing
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from quorate import AsyncPeriods, Period, Periods
from quorate._period_lists import Page

PERIOD = Period(
    client={"team": "search"},
    name="credit",
    unit=None,
    start=datetime(2027, 3, 1, tzinfo=UTC),
    end=None,
    limit=100,
    granted=0,
    used=0,
    reserved=0,
    overage=0,
    is_final=False,
)
LAST = Page(periods=[PERIOD], next=None, is_complete=True, pending=(), lost=())
FIRST = replace(LAST, next="cursor")


def two_pages(first: Page, last: Page) -> Periods:
    return Periods(lambda after: first if after is None else last)


@pytest.mark.parametrize(
    ("verdicts", "expected"),
    [((True, True), True), ((True, None), None), ((True, False), False), ((None, False), False)],
)
def test_worst_page_decides_in_any_order(verdicts: tuple[bool | None, ...], expected: bool | None) -> None:
    for first, last in (verdicts, verdicts[::-1]):
        periods = two_pages(replace(FIRST, is_complete=first), replace(LAST, is_complete=last))
        assert list(periods) == [PERIOD, PERIOD]
        assert periods.is_complete is expected


def test_each_reason_is_kept_once() -> None:
    first = replace(FIRST, pending=("not_ended: at 1",), lost=("dropped: a",))
    periods = two_pages(first, replace(LAST, pending=("not_ended: at 2",), lost=("dropped: a", "deleted: b")))
    list(periods)
    assert (periods.pending, periods.lost) == (("not_ended: at 1",), ("dropped: a", "deleted: b"))


def test_list_that_is_closed_early_does_not_claim_to_be_complete() -> None:
    with closing(two_pages(FIRST, LAST)) as periods:
        assert next(periods) == PERIOD
    assert (list(periods), periods.is_complete) == ([], None)


def test_async_list_can_be_closed_early() -> None:
    async def read_page(_: str | None) -> Page:
        return LAST

    async def main() -> None:
        async with aclosing(AsyncPeriods(read_page)) as periods:
            pass
        assert ([period async for period in periods], periods.is_complete) == ([], None)

    asyncio.run(main())


def test_period_that_is_written_as_for_0_4_equals_one_with_more_fields() -> None:
    assert PERIOD.plan_limit == 100
    assert {replace(PERIOD, plan_limit=0, keys={"plan": "free"}, is_soft=False)} == {PERIOD}
