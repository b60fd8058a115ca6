"""Durations that are documented, but that a busy machine makes longer."""

import os
import traceback
from pathlib import Path

from .cluster import REPOSITORY


def documented_duration(what: str, seconds: float, most: float) -> None:
    """Prints a duration. Only `make bench-durations` fails if it is too long."""
    print(f"figure: {what}: {seconds:.2f} s, documented: less than {most} s")
    if checks_durations(depth=2):
        assert seconds < most, what


def checks_durations(depth: int = 1) -> bool:
    """Whether `make bench-durations` runs this test. If so, records the call that is `depth` frames above."""
    if "CHECK_DURATIONS" not in os.environ:
        return False
    # tests/bench/durations.sh fails unless this file lists every call in the sources.
    if path := os.environ.get("REACHED_CHECKS"):
        caller = traceback.extract_stack(limit=depth + 1)[0]
        source = Path(caller.filename).resolve().relative_to(REPOSITORY.resolve())
        with Path(path).open("a") as reached:
            reached.write(f"{source}:{caller.lineno}\n")
    return True
