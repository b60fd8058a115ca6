"""Numbers of hits, costs, slots and permits. The nodes count in whole numbers, and Python has many types for those."""

from typing import Any, SupportsInt

HITS_MAX = 1_000_000_000
"""The most that the nodes accept in one request."""
COST_MAX = 10**15
"""The same for the cost in one unit."""
UNITS_MAX = 8
"""The most units in one request."""
UNIT_BYTES_MAX = 63


def whole(value: Any) -> Any:
    """Returns a whole number such as 2.0 or one of NumPy as an `int`, and anything else as it is."""
    try:
        return int(value) if isinstance(value, SupportsInt) and int(value) == value else value
    except ValueError, OverflowError:
        return value


def check_unit(unit: object) -> str:
    """Returns the name of a unit, or raises."""
    if not isinstance(unit, str) or not 1 <= len(unit.encode()) <= UNIT_BYTES_MAX:
        raise ValueError(f"unit: {unit!r} is not a valid unit; use a name of 1 to {UNIT_BYTES_MAX} bytes")
    return unit


def check_used(hits: object, name: str = "hits") -> int:
    """Returns what was used, or raises. A node would refuse it only when it is too late to correct it."""
    if not isinstance(hits, SupportsInt):
        raise TypeError(f"{name}: {hits!r} is not a number; use a whole number, such as 2")
    number = whole(hits)
    if not isinstance(number, int):
        raise ValueError(f"{name}: {hits} is not a whole number; round it, or count in a smaller unit")
    if number < 0:
        raise ValueError(f"{name}: {number} is negative; use 0 or more")
    return number
