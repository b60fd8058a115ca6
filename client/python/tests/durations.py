"""Durations that are documented, but that a busy machine makes longer."""

import os


def documented_duration(what: str, seconds: float, most: float) -> None:
    """Prints a duration. Only `make bench-durations` fails if it is too long."""
    print(f"figure: {what}: {seconds:.2f} s, documented: less than {most} s")
    if "CHECK_DURATIONS" in os.environ:
        assert seconds < most, what
