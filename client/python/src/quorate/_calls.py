"""What surrounds each call of a client: the count of calls in flight, the observer, and the watch for an outage."""

import inspect
import time
from collections.abc import Callable
from dataclasses import dataclass
from types import TracebackType
from typing import Literal

from ._check import OnUnavailable, check_choice
from ._decision import Decision
from ._http import Options
from ._mistakes import warn_of_unmatched_domain
from ._outage import Outage, is_answer, is_decision, is_still_deciding
from ._process import PerProcess
from ._steps import Event
from ._warnings import Warnings
from .errors import ClientClosed, Denied

Operation = Literal["check", "reserve", "report"]

SHUTDOWN_POLL = 0.01
"""Seconds between two counts of the calls in flight. They may run in several threads and event loops."""


@dataclass(frozen=True, kw_only=True)
class Observation:
    """How a check, reservation or report has ended. It has either a decision or an error."""

    operation: Operation
    domain: str
    seconds: float
    """How long the caller has waited. For a reservation it does not include the block."""
    decision: Decision | None = None
    """A denied reservation has one too, although its caller gets `Denied`."""
    error: BaseException | None = None
    """What the call raises, which may be a cancellation."""

    @property
    def failed_open(self) -> Literal["client", "policy"] | None:
        """Who admitted the request without a decision: the client's `on_unavailable` or a policy's `onUnavailable`."""
        if not (self.decision and self.decision.is_unavailable):
            return None
        return "client" if self.decision.error else "policy"


Observer = Callable[[Observation], object]


class Calls:
    """What the calls of one client share. Threads and event loops may share it, and it works after a fork."""

    def __init__(
        self, options: Options, timeout: float, choice: OnUnavailable, observer: Observer | None, warnings: Warnings
    ) -> None:
        if observer is not None and (not callable(observer) or inspect.iscoroutinefunction(observer)):
            raise TypeError(f"observer: {observer!r} is not a plain function; define it with `def`, without `async`")
        self.choice = check_choice(choice)
        self.observer = observer
        self.warnings = warnings
        self.is_shut_down = False
        self.in_flight: PerProcess[set[Call]] = PerProcess(set)
        self.outage = PerProcess(lambda: Outage(options, timeout))

    def stop_probes(self) -> None:
        """Forgets an outage. Calls that are still in flight cannot start the probes again, but later ones can."""
        if (outage := self.outage.take()) is not None:
            outage.close()


class Call:
    """One call. It is in flight during its `with` block. Calls without an operation are not observed."""

    def __init__(
        self, calls: Calls, operation: Operation | None = None, domain: str = "", choice: OnUnavailable | None = None
    ) -> None:
        self._calls = calls
        self._operation = operation
        """None once it has been observed."""
        self._domain = domain
        self._began_at = time.monotonic()
        self._in_flight = calls.in_flight.get()
        self._outage = calls.outage.get()
        self._fails_open = operation in ("check", "reserve") and choice == "allow"

    @property
    def released_by(self) -> Outage | None:
        """The outage that ends this call's waits when it is known."""
        return self._outage if self._fails_open else None

    def __enter__(self) -> Call:
        # In this order, a shutdown either waits for the call or rejects it.
        self._in_flight.add(self)
        if self._calls.is_shut_down:
            error = ClientClosed("the client was shut down before this call; shut it down after its last call")
            self.__exit__(ClientClosed, error, None)
            raise error
        return self

    def note_turn(self) -> None:
        """Notes that the call's arguments are valid, and that it wants to send."""
        if self._fails_open:
            self._outage.note_call(self._domain)

    def note_attempt(self, event: Event) -> None:
        """Notes how an attempt has ended. None if it was cancelled."""
        if self._operation is None:
            return
        if is_decision(event):
            self._outage.note_decision(self._domain)
        elif is_still_deciding(event):
            self._outage.end()
        elif self._fails_open and not is_answer(event):
            self._outage.suspect()

    def end[T](self, result: T) -> T:
        """Reports the result, and returns it."""
        if isinstance(result, Decision):
            if result.is_unavailable:
                self._warn(result)
            # A report has a warning of its own.
            if result.is_unmatched and self._operation != "report":
                warn_of_unmatched_domain(self._calls.warnings, self._domain)
            self._observe(result, None)
        return result

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        try:
            if isinstance(error, Denied) and self._operation is not None:
                self.end(error.decision)
            elif error is not None:
                self._observe(None, error)
        finally:
            self._in_flight.discard(self)

    def _warn(self, decision: Decision) -> None:
        warn = self._calls.warnings.warn
        if not decision.error:
            text = "policies of the domain %r admit requests without a decision; check whether the nodes have a quorum"
            warn(text, self._domain)
        elif decision:
            warn("requests in the domain %r are admitted without a decision: %s", self._domain, decision.error)
        else:
            warn("requests in the domain %r are denied without a decision: %s", self._domain, decision.error)

    def _observe(self, decision: Decision | None, error: BaseException | None) -> None:
        operation, self._operation = self._operation, None
        if operation is None or (observer := self._calls.observer) is None:
            return
        seconds = time.monotonic() - self._began_at
        try:
            observer(
                Observation(operation=operation, domain=self._domain, seconds=seconds, decision=decision, error=error)
            )
        except Exception:
            self._calls.warnings.warn("the observer raised an error, which is ignored; fix it", exc_info=True)
