"""Lists of periods, which are read page by page. They are generators that also say whether they are complete."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from dataclasses import dataclass
from typing import Any

from .accounts import Period


@dataclass(frozen=True, kw_only=True)
class Page:
    """One response of a list."""

    periods: list[Period]
    next: str | None
    """The cursor of the next page. None on the last one."""
    is_complete: bool | None
    pending: tuple[str, ...]
    lost: tuple[str, ...]


class Completeness:
    """Whether a list of ended periods is whole. Each page has its own verdict, and the worst one holds for the list."""

    def __init__(self) -> None:
        self.is_complete: bool | None = None
        """The list has all periods of its span, and none of them can change. None if that is not known: before the last
        page is read, for open periods, and with nodes before 0.5."""
        self.pending: tuple[str, ...] = ()
        """Why it is not complete yet. Each sentence begins with a stable reason and a colon, such as `not_final:`."""
        self.lost: tuple[str, ...] = ()
        """Why periods may be missing or wrong for good, in sentences like those of `pending`."""
        self._all_were_complete = True

    def _add(self, page: Page) -> None:
        self._all_were_complete &= page.is_complete is True
        if page.is_complete is False:
            self.is_complete = False
        elif page.next is None and self._all_were_complete:
            self.is_complete = True
        self.pending = _with_new_reasons(self.pending, page.pending)
        self.lost = _with_new_reasons(self.lost, page.lost)


def _with_new_reasons(known: tuple[str, ...], sentences: tuple[str, ...]) -> tuple[str, ...]:
    # The words after a reason may differ between pages.
    reasons = {sentence.partition(":")[0] for sentence in known}
    return (*known, *(sentence for sentence in sentences if sentence.partition(":")[0] not in reasons))


class Periods(Completeness, Generator[Period]):
    """What `Client.periods` returns. Read `is_complete`, `pending` and `lost` after the loop."""

    def __init__(self, read_page: Callable[[str | None], Page]) -> None:
        super().__init__()
        self._periods = self._read(read_page)

    def _read(self, read_page: Callable[[str | None], Page]) -> Generator[Period]:
        cursor = None
        while True:
            page = read_page(cursor)
            self._add(page)
            yield from page.periods
            if (cursor := page.next) is None:
                return

    def send(self, value: None, /) -> Period:
        """As that of a generator."""
        return self._periods.send(value)

    def throw(self, *error: Any) -> Period:
        """As that of a generator."""
        return self._periods.throw(*error)


class AsyncPeriods(Completeness, AsyncGenerator[Period]):
    """What `AsyncClient.periods` returns. Read `is_complete`, `pending` and `lost` after the loop."""

    def __init__(self, read_page: Callable[[str | None], Awaitable[Page]]) -> None:
        super().__init__()
        self._periods = self._read(read_page)

    async def _read(self, read_page: Callable[[str | None], Awaitable[Page]]) -> AsyncGenerator[Period]:
        cursor = None
        while True:
            page = await read_page(cursor)
            self._add(page)
            for period in page.periods:
                yield period
            if (cursor := page.next) is None:
                return

    async def asend(self, value: None, /) -> Period:
        """As that of an asynchronous generator."""
        return await self._periods.asend(value)

    async def athrow(self, *error: Any) -> Period:
        """As that of an asynchronous generator."""
        return await self._periods.athrow(*error)
