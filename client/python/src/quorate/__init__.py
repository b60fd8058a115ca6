"""Client of Quorate, a distributed rate limiter: quotas, budgets for costs that are known later, accounts and locks.

`Client` is for threads and `AsyncClient` for asyncio. `RateLimitMiddleware` limits the requests to an ASGI application,
and `WSGIRateLimitMiddleware` those to a WSGI application.
"""

from ._calls import Observation
from ._check import Descriptors, OnUnavailable
from ._count_by import address, address_with, hashed_key, header
from ._lock import Lock
from ._period_lists import AsyncPeriods, Periods
from ._reservation import Reservation
from ._reset import Reset
from .accounts import Account, Adjusted, Adjustment, Event, EventBatch, Figures, Period
from .answers import Decision, Limit, Settled
from .asgi import RateLimitMiddleware
from .async_client import AsyncClient
from .client import Client
from .errors import (
    ClientClosed,
    Denied,
    LockLost,
    MissedEvents,
    NotAcquired,
    QuorateError,
    RequestRejected,
    Unavailable,
)
from .wsgi import WSGIRateLimitMiddleware

__all__ = [
    "Account",
    "Adjusted",
    "Adjustment",
    "AsyncClient",
    "AsyncPeriods",
    "Client",
    "ClientClosed",
    "Decision",
    "Denied",
    "Descriptors",
    "Event",
    "EventBatch",
    "Figures",
    "Limit",
    "Lock",
    "LockLost",
    "MissedEvents",
    "NotAcquired",
    "Observation",
    "OnUnavailable",
    "Period",
    "Periods",
    "QuorateError",
    "RateLimitMiddleware",
    "RequestRejected",
    "Reservation",
    "Reset",
    "Settled",
    "Unavailable",
    "WSGIRateLimitMiddleware",
    "address",
    "address_with",
    "hashed_key",
    "header",
]
