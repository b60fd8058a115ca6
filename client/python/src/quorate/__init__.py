"""Client of Quorate, a distributed rate limiter: quotas, budgets for costs that are known later, accounts and locks.

`Client` is for threads and `AsyncClient` for asyncio. `RateLimitMiddleware` limits the requests to an ASGI application,
and `WSGIRateLimitMiddleware` those to a WSGI application.
"""

from ._check import Descriptors, OnUnavailable
from ._count_by import address, hashed_key, header
from ._lock import Lock
from ._period_lists import AsyncPeriods, Periods
from ._reservation import Reservation
from .accounts import Account, Adjusted, Adjustment, Event, EventBatch, Figures, Period
from .answers import Decision, Limit, Settled
from .asgi import RateLimitMiddleware
from .async_client import AsyncClient
from .client import Client
from .errors import Denied, LockLost, MissedEvents, NotAcquired, QuorateError, RequestRejected, Unavailable
from .wsgi import WSGIRateLimitMiddleware

__all__ = [
    "Account",
    "Adjusted",
    "Adjustment",
    "AsyncClient",
    "AsyncPeriods",
    "Client",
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
    "OnUnavailable",
    "Period",
    "Periods",
    "QuorateError",
    "RateLimitMiddleware",
    "RequestRejected",
    "Reservation",
    "Settled",
    "Unavailable",
    "WSGIRateLimitMiddleware",
    "address",
    "hashed_key",
    "header",
]
