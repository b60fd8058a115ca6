"""Prints when calendar periods begin, according to Python's zoneinfo.

Usage: starts.py FIRST_YEAR [ZONE…]; without zones, all of them. Each line has a zone, a period, its `startsOn`, and
the seconds since 1970 at which it begins, for ten years. The script calculates no boundary: it reads the local clock
every 15 minutes and notes what has changed. That is exact for zones whose offsets and transitions are multiples of 15
minutes.
"""

import calendar
import sys
import zoneinfo
from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta

YEARS = 10
STEP = timedelta(minutes=15)

# A period and its `startsOn`.
Period = tuple[str, int]


def periods_beginning_on(day: date) -> Iterator[Period]:
    yield "Day", 1
    yield "Week", day.isoweekday()
    is_last = day.day == calendar.monthrange(day.year, day.month)[1]
    for starts_on in range(day.day, 32 if is_last else day.day + 1):
        yield "Month", starts_on
    if (day.month, day.day) == (1, 1):
        yield "Year", 1


def starts(zone: zoneinfo.ZoneInfo, first_year: int) -> dict[Period, list[int]]:
    # A day more at both ends, so that every zone sees each new year.
    first = int(datetime(first_year - 1, 12, 31, tzinfo=UTC).timestamp())
    end = int(datetime(first_year + YEARS, 1, 2, tzinfo=UTC).timestamp())
    found: dict[Period, list[int]] = defaultdict(list)
    before = datetime.fromtimestamp(first, zone)
    latest_day = before.date()
    for instant in range(first + STEP.seconds, end, STEP.seconds):
        clock = datetime.fromtimestamp(instant, zone)
        # Python compares and subtracts times of one zone as the local clock shows them.
        jumped_over_hour = clock - before > STEP and clock.replace(minute=0) > before
        if clock.minute == 0 or jumped_over_hour:
            found["Hour", 1].append(instant)
        while latest_day < clock.date():
            latest_day += timedelta(days=1)
            for period in periods_beginning_on(latest_day):
                # A day that the zone skips begins together with the next one.
                if instant not in found[period][-1:]:
                    found[period].append(instant)
        before = clock
    # The minutes around the first midnight.
    midnight = found["Day", 1][0]
    found["Minute", 1] = list(range(midnight - 3600, midnight + 3600, 60))
    return found


def main() -> None:
    # Only the package tzdata, whose version is fixed, and not the database of the host.
    zoneinfo.reset_tzpath([])
    for name in sys.argv[2:] or sorted(zoneinfo.available_timezones()):
        for (period, starts_on), instants in starts(zoneinfo.ZoneInfo(name), int(sys.argv[1])).items():
            print(name, period, starts_on, *instants)


if __name__ == "__main__":
    main()
