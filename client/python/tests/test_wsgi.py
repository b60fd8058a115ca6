"""The middleware for WSGI with real nodes. The standard library checks that it keeps to the protocol."""

import re
from collections.abc import Iterable, Iterator
from typing import Any
from wsgiref.validate import validator

import httpx
import pytest
from werkzeug.test import Client as Browser

from quorate import AsyncClient, Client, RequestRejected, WSGIRateLimitMiddleware, header
from quorate.wsgi import Environ, StartResponse

from .cluster import Cluster


def welcome(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
    start_response("200 OK", [("content-type", "text/plain")])
    return [b"welcome"]


def get(app: WSGIRateLimitMiddleware, method: str = "GET", **environ: str) -> httpx.Response:
    with Browser(validator(app)).open(method=method, environ_overrides=environ) as answer:
        return httpx.Response(answer.status_code, headers=list(answer.headers), content=answer.data)


def test_requests_beyond_the_quota_get_429(client: Client, name: str) -> None:
    app = WSGIRateLimitMiddleware(welcome, client)
    answers = [get(app, REMOTE_ADDR=name) for _ in range(11)]
    assert [answer.status_code for answer in answers] == [200] * 10 + [429]
    assert (answers[0].text, answers[0].headers["content-type"]) == ("welcome", "text/plain")
    assert answers[0].headers["ratelimit"] == '"quorate/default/default";r=9;t=60'
    denied = answers[-1]
    assert denied.json() == {"title": "The quota is used up", "status": 429}
    assert denied.headers["content-type"] == "application/problem+json"
    assert denied.headers["ratelimit-policy"] == '"quorate/default/default";q=10;w=60'
    assert 0 < int(denied.headers["retry-after"]) <= 60
    head = get(app, "HEAD", REMOTE_ADDR=name)
    assert (head.status_code, head.content) == (429, b"")
    assert get(app, REMOTE_ADDR=f"{name}-2").status_code == 200


@pytest.mark.parametrize("key", ["a" * 300, "\xff"], ids=["long", "not UTF-8"])
def test_key_that_cannot_be_counted_is_refused_unless_it_is_hashed(
    client: Client, name: str, key: str, caplog: pytest.LogCaptureFixture
) -> None:
    answer = get(WSGIRateLimitMiddleware(welcome, client, header("X-Api-Key")), HTTP_X_API_KEY=key)
    assert (answer.status_code, answer.json()["title"]) == (400, "The request cannot be counted")
    (warning,) = caplog.messages
    assert ("cannot be counted" in warning, key[:10] in warning) == (True, False)
    hashed = WSGIRateLimitMiddleware(welcome, client, header("X-Api-Key", hashed=True))
    assert get(hashed, HTTP_X_API_KEY=key + name).status_code == 200


def test_requests_without_a_decision_get_503_unless_they_have_no_limit() -> None:
    with Client("http://127.0.0.1:1") as client:
        app = WSGIRateLimitMiddleware(welcome, client, lambda environ: environ.get("HTTP_USER"))
        assert (get(app, HTTP_USER="a").status_code, get(app).status_code) == (503, 200)


def test_service_that_the_nodes_refuse_does_not_fail_open(cluster: Cluster) -> None:
    with Client(cluster.admin_urls, timeout=10, on_unavailable="allow") as client:
        app = WSGIRateLimitMiddleware(welcome, client, lambda _: "a")
        with pytest.raises(RequestRejected, match="404"):
            app({}, lambda *_: None)


def test_two_middlewares_list_both_limits(client: Client, name: str) -> None:
    app = WSGIRateLimitMiddleware(WSGIRateLimitMiddleware(welcome, client, domain="web"), client, domain="test")
    headers = get(app, REMOTE_ADDR=name).headers
    for field in ("ratelimit", "ratelimit-policy"):
        assert re.findall('"(.+?)"', headers[field]) == ["default/web/hour", "default/clients/hour"]


def test_response_is_streamed_and_closed(client: Client, name: str) -> None:
    events = []

    def stream(environ: Environ, start_response: StartResponse) -> Iterator[bytes]:
        start_response("200 OK", [("content-type", "text/plain")])
        try:
            for piece in (b"one", b"two", b"three"):
                events.append(piece)
                yield piece
        finally:
            events.append(b"closed")

    with Browser(WSGIRateLimitMiddleware(stream, client, lambda _: name)).get() as answer:
        assert (next(answer.iter_encoded()), "ratelimit" in answer.headers) == (b"one", True)
    assert events == [b"one", b"closed"]


def test_client_for_asyncio_is_refused() -> None:
    client: Any = AsyncClient("http://127.0.0.1:1")
    with pytest.raises(TypeError, match=r"use a quorate\.Client"):
        WSGIRateLimitMiddleware(welcome, client)
