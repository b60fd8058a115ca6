"""Middleware that limits the requests to a web application, for Flask, Django and every other WSGI framework."""

from collections.abc import Callable, Iterable
from http import HTTPStatus
from typing import Any

from ._check import Descriptors
from ._count_by import address, check_count_by
from ._verdict import Headers, Refusal, of_decision, of_rejection
from ._warnings import Warnings
from .async_client import AsyncClient
from .client import Client
from .errors import RequestRejected

Environ = dict[str, Any]
StartResponse = Callable[..., Any]
Application = Callable[[Environ, StartResponse], Iterable[bytes]]


class WSGIRateLimitMiddleware:
    """Counts each request before the application gets it, and answers as `RateLimitMiddleware` does.

    Args:
        app: the application.
        client: asks the nodes. It may be created before the server forks its workers.
        count_by: what a request is counted by, as a function of its WSGI environment. The default is the address of
            its client.
        domain: the domain of the policies.
    """

    def __init__(
        self,
        app: Application,
        client: Client,
        count_by: Callable[[Environ], Descriptors | None] = address,
        domain: str = "default",
    ) -> None:
        # Its `check` returns a coroutine, which is no decision.
        if isinstance(client, AsyncClient):
            raise TypeError("client: an AsyncClient does not work in a WSGI application; use a quorate.Client")
        check_count_by(count_by)
        self._app = app
        self._client = client
        self._count_by = count_by
        self._domain = domain
        self._warnings = Warnings()

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Handles one request as WSGI defines it."""
        descriptors = self._count_by(environ)
        if descriptors is None:
            return self._app(environ, start_response)
        try:
            verdict = of_decision(self._client.check(descriptors, domain=self._domain))
        except RequestRejected as error:
            verdict = of_rejection(error, self._domain, self._warnings)
        if isinstance(verdict, Refusal):
            start_response(f"{verdict.status} {HTTPStatus(verdict.status).phrase}", verdict.headers)
            return [] if environ["REQUEST_METHOD"] == "HEAD" else [verdict.body]
        added = verdict

        def start_with_headers(status: str, headers: Headers, exc_info: object = None) -> Any:
            return start_response(status, [*headers, *added], exc_info)

        # The server gets the application's own iterable, so it streams it and closes it.
        return self._app(environ, start_with_headers)
