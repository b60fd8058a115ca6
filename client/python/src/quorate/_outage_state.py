"""The state machine that decides when an outage is known. It has no clock, thread or I/O. Times are in milliseconds.

All four client libraries have this machine. `tests/clients/outage_states.json` specifies it.
"""

import math
from typing import Literal

PROBE_EVERY_MS = 250
KNOWN_AFTER_MIN_MS = 3500
"""Longer than an election takes."""
KNOWN_BEFORE_TIMEOUT_MS = 1500
"""A client with a long timeout wants to wait, so it knows of an outage only this long before the timeout."""
LATENESS_MIN_MS = 50
"""A tick that is less late than this is usual for an idle client too."""
LATENESS_MAX_MS = 2000
"""A tick that is later than this shows that the client was suspended, and has observed nothing."""
IDLE_MAX_MS = 60_000
"""How long probes continue without a call."""

OutagePhase = Literal["normal", "suspicious", "known", "closed"]
OutageEvent = Literal[
    "call",  # A call that fails open begins.
    "failure",  # Such a call got no decision, or found an overdue node.
    "answer",  # A call or a probe has shown that the cluster works.
    "tick",
    "timerLost",  # No more ticks or probes can be expected.
    "close",
]
OutageAction = Literal["setTimer", "probe", "logBegan", "logEnded"]
"""`setTimer` asks for a tick at `tick_at`."""


class OutageState:
    """What a client has concluded from the events so far."""

    def __init__(self, timeout_ms: float, now: float) -> None:
        self.known_after_ms: float = max(KNOWN_AFTER_MIN_MS, timeout_ms - KNOWN_BEFORE_TIMEOUT_MS)
        self.discounts_lateness = False
        """Whether the time by which ticks are late is left out of the age of a suspicion."""
        self.phase: OutagePhase = "normal"
        self.since = now
        """When the suspicion began."""
        self.called_at = now
        self.tick_at: float = math.inf
        """Infinite without a timer. The timer outlives a suspicion until its next tick, so that short ones share it."""
        self._has_warned = False

    def admits(self, now: float) -> bool:
        """Whether calls that fail open are admitted without waiting."""
        return self.phase == "known" and not self.was_suspended(now)

    def was_suspended(self, now: float) -> bool:
        """Whether the next tick is so late that the time without a decision proves nothing."""
        return now - self.tick_at > LATENESS_MAX_MS

    def step(self, event: OutageEvent, now: float) -> list[OutageAction]:
        """Applies the event, and returns what the client must do."""
        if self.phase == "closed":
            return []
        match event:
            case "call":
                self.called_at = now
            case "failure":
                if self.phase == "normal":
                    self._suspect(now)
                if self.tick_at == math.inf:
                    self.tick_at = now + PROBE_EVERY_MS
                    return ["setTimer"]
            case "answer":
                self.phase = "normal"
                if self._has_warned:
                    self._has_warned = False
                    return ["logEnded"]
            case "tick":
                return self._tick(now)
            case "timerLost":
                self._stop("normal")
            case "close":
                self._stop("closed")
        return []

    def _tick(self, now: float) -> list[OutageAction]:
        if self.phase == "normal" or now - self.called_at >= IDLE_MAX_MS:
            self._stop("normal")
            return []
        actions: list[OutageAction] = ["setTimer"]
        if now < self.tick_at:
            return actions
        if self.was_suspended(now):
            self._suspect(now)
        elif self.discounts_lateness and now - self.tick_at >= LATENESS_MIN_MS:
            self.since += now - max(self.tick_at, self.since)
        age = now - self.since
        self.tick_at = now + PROBE_EVERY_MS - age % PROBE_EVERY_MS
        if age >= PROBE_EVERY_MS:
            actions.append("probe")
        if age >= self.known_after_ms:
            self.phase = "known"
            if not self._has_warned:
                self._has_warned = True
                actions.append("logBegan")
        return actions

    def _suspect(self, now: float) -> None:
        self.since = now
        self.phase = "suspicious"

    def _stop(self, phase: OutagePhase) -> None:
        self.phase = phase
        self.tick_at = math.inf
        self._has_warned = False
