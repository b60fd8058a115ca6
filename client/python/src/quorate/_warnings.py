"""Warnings about trouble that repeats with each request."""

import logging
import math
import time

log = logging.getLogger("quorate")
WARN_EVERY = 60.0
"""Seconds between two warnings of one kind."""
SUBJECTS_MAX = 100
"""Bounds the memory and the log if domains come from requests. Nodes refuse long names."""


class Warnings:
    """Logs each kind of warning at most once a minute, so that no kind hides another. Threads may share it."""

    def __init__(self) -> None:
        self._warned_at: dict[str, float] = {}
        self._subjects: dict[str, dict[tuple[str, ...], object]] = {}

    def warn(self, text: str, *values: object, exc_info: bool = False) -> None:
        """Logs as `logging.warning` does. The text is the kind, so it must be a constant."""
        now = time.monotonic()
        if now - self._warned_at.get(text, -math.inf) >= WARN_EVERY:
            self._warned_at[text] = now
            log.warning(text, *values, exc_info=exc_info, stacklevel=2)

    def warn_once(self, text: str, *subject: str) -> None:
        """Logs once for each subject. Those beyond `SUBJECTS_MAX` share one warning a minute."""
        subjects = self._subjects.setdefault(text, {})
        if subject in subjects:
            return
        claim = object()
        if len(subjects) >= SUBJECTS_MAX:
            self.warn(text, *subject)
        elif subjects.setdefault(subject, claim) is claim:
            log.warning(text, *subject, stacklevel=2)
