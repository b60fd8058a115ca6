"""Times as the nodes read them."""

from datetime import UTC, datetime


def rfc_3339(name: str, time: datetime) -> str:
    """Returns the text of an argument, or raises `ValueError`. A naive one would depend on the machine's zone."""
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise ValueError(f"{name}: {time!r} is not a datetime with a time zone; give one with tzinfo=timezone.utc")
    # Periods end at whole seconds, so rounding down selects the same ones.
    return time.astimezone(UTC).isoformat(timespec="seconds")
