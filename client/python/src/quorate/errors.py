"""What the methods of the clients raise."""

from typing import Any

from ._decision import Decision, Limit, quotas


class QuorateError(Exception):
    """The base of all errors of this package. They can be pickled, so a process pool passes them on."""

    code: str | None = None
    """The stable name that a node gave for the error, such as `forbidden`. For `Unavailable` it holds for all attempts
    of the call. Nodes before 0.5 send none, and newer ones may send codes that you do not know."""

    def __reduce__(self) -> tuple[Any, ...]:
        # By default the constructor would get the message, but those of the subclasses take other arguments.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[QuorateError], args: tuple[object, ...]) -> QuorateError:
    error = kind.__new__(kind)
    error.args = args
    return error


class Unavailable(QuorateError):
    """No node gave an answer in time. The request may have taken effect."""

    def __init__(self, *args: object, may_have_happened: bool = True, code: str | None = None) -> None:
        super().__init__(*args)
        self.code = code
        self.may_have_happened = may_have_happened
        """False if no node has received the request, or each has said that it changed nothing. Then send it again."""


class ClientClosed(QuorateError, RuntimeError):
    """The client was closed during the call, or shut down before it. `on_unavailable` does not apply."""


class Overloaded(Unavailable):
    """This client is too busy to ask the nodes. It never fails open, or a flood of requests would lift the limit.

    A call also ends with it if it gets no decision after the cluster has denied or refused one of its attempts.
    """


class RequestRejected(QuorateError):
    """A node rejected the request, and so would every other node."""

    def __init__(self, status: int, reason: str, *, code: str | None = None) -> None:
        super().__init__(f"the node rejected the request with status {status}: {reason}")
        self.code = code
        self.status = status
        """The HTTP status, such as 400 for an invalid field, or 401 and 403 for a token."""


class Unencodable(RequestRejected):
    """A request that JSON cannot carry, or that is far too long. Callers catch it as `RequestRejected`."""

    def __init__(self, reason: str) -> None:
        QuorateError.__init__(self, f"the request is invalid (status 400), and was not sent: {reason}")
        self.status = 400


class MissedEvents(RequestRejected):
    """Events after the cursor may be missing: it is too old, from before a restore, or from another namespace."""

    def __init__(self, oldest: str, *, code: str | None = None) -> None:
        reason = f"events after this cursor may be missing; read the accounts to catch up, and continue after {oldest}"
        super().__init__(410, reason, code=code)
        self.oldest = oldest
        """The cursor before the oldest event that the nodes still have."""


def _denying_limit(decision: Decision) -> Limit | None:
    """The limit that denied a request. It may have several states, one for each descriptor that it matched."""
    states = [limit for limit in quotas(decision.limits) if f"{limit.policy}/{limit.name}" == decision.denied_by]
    return min(states, key=lambda limit: limit.remaining, default=None)


def _why_denied(decision: Decision) -> str:
    limit = _denying_limit(decision)
    left = "there is not enough quota left"
    if limit is not None:
        unit = f" {limit.unit}" if limit.unit else ""
        left = f"limit {decision.denied_by} has {limit.remaining} of {limit.limit}{unit} left"
    if decision.retry_after is not None:
        return f"{left}; try again in {decision.retry_after} s"
    if limit is not None and limit.overflow_to:
        return f"{left}; waiting does not help, so reserve less, or top up {limit.overflow_to} with a grant"
    # Only a balance has a use but no end.
    if limit is not None and limit.used is not None and limit.reset_at is None:
        return f"{left}; a balance does not reset, so top it up with a grant"
    return f"{left}; waiting does not help, so reserve less"


class Denied(QuorateError):
    """There was not enough quota for a reservation, so nothing was reserved."""

    def __init__(self, decision: Decision) -> None:
        reason = f"no node decided: {decision.error}" if decision.is_unavailable else _why_denied(decision)
        super().__init__(f"the reservation was denied: {reason}")
        self.decision = decision

    @property
    def retry_after(self) -> int | None:
        """Seconds until the same reservation would be admitted. None if it never would, or nobody knows."""
        return self.decision.retry_after


class NotAcquired(QuorateError):
    """Others held the lock for as long as the caller wanted to wait."""

    def __init__(self, name: str, owner: str | None) -> None:
        holder = f"{owner} holds it" if owner else "it is paused, after a restore or for a vanished holder's lockDelay"
        super().__init__(f"lock {name} was not acquired: {holder}")
        self.owner = owner
        """Who holds it."""


class LockLost(QuorateError):
    """The lock has ended, and somebody else may hold it now."""

    def __init__(self, name: str) -> None:
        super().__init__(f"lock {name} was lost; stop the work that it protects")
