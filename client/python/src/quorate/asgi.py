"""Middleware that limits the requests to a web application, for FastAPI, Starlette and every other ASGI framework."""

from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from ._count_by import CountBy as CountBy
from ._count_by import address as address
from ._count_by import check_count_by
from ._count_by import header as header
from ._verdict import Headers, Refusal, of_decision, of_rejection
from ._warnings import Warnings
from .async_client import AsyncClient
from .client import Client
from .errors import RequestRejected

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]


class RateLimitMiddleware:
    """Counts each request before the application gets it.

    A denied request gets status 429 with `Retry-After`, and 503 if no node decided. Every response has the `RateLimit`
    headers. WebSockets count once, when they connect.

    Args:
        app: the application.
        client: asks the nodes. Its connections are closed when the application shuts down.
        count_by: what a request is counted by. The default is the address of its client.
        domain: the domain of the policies.
    """

    def __init__(
        self, app: Application, client: AsyncClient, count_by: CountBy = address, domain: str = "default"
    ) -> None:
        if isinstance(client, Client):
            raise TypeError("client: a Client would block an ASGI application; use a quorate.AsyncClient")
        check_count_by(count_by)
        self._app = app
        self._client = client
        self._count_by = count_by
        self._domain = domain
        self._warnings = Warnings()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handles one connection as ASGI defines it."""
        if scope["type"] == "lifespan":
            await self._app(scope, receive, self._close_before(send))
            return
        descriptors = self._count_by(scope)
        if descriptors is None:
            await self._app(scope, receive, send)
            return
        try:
            verdict = of_decision(await self._client.check(descriptors, domain=self._domain))
        except RequestRejected as error:
            verdict = of_rejection(error, self._domain, self._warnings)
        if isinstance(verdict, Refusal):
            await _respond(scope, receive, send, verdict)
            return
        headers = _encoded(verdict)

        async def send_with_headers(message: Message) -> None:
            if message["type"] in ("http.response.start", "websocket.accept"):
                message = {**message, "headers": [*message.get("headers", []), *headers]}
            await send(message)

        await self._app(scope, receive, send_with_headers)

    def _close_before(self, send: Send) -> Send:
        """Closes the client when the application has shut down."""

        async def send_and_close(message: Message) -> None:
            if message["type"] in ("lifespan.shutdown.complete", "lifespan.shutdown.failed"):
                await self._client.aclose()
            await send(message)

        return send_and_close


def _encoded(headers: Headers) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), value.encode()) for name, value in headers]


async def _respond(scope: Scope, receive: Receive, send: Send, refusal: Refusal) -> None:
    kind = "http.response"
    if scope["type"] == "websocket":
        await receive()
        if "websocket.http.response" not in scope.get("extensions", {}):
            # The server responds with status 403.
            await send({"type": "websocket.close", "code": 1013, "reason": refusal.title})
            return
        kind = "websocket.http.response"
    await send({"type": f"{kind}.start", "status": refusal.status, "headers": _encoded(refusal.headers)})
    await send({"type": f"{kind}.body", "body": refusal.body})
