"""The middleware in a FastAPI application, with real nodes."""

import re
from collections.abc import Callable, Iterator

import pytest
from fastapi import FastAPI, WebSocket
from fastapi.testclient import TestClient
from starlette.testclient import WebSocketDenialResponse

from quorate import AsyncClient, Client, RateLimitMiddleware, RequestRejected, header
from quorate.asgi import CountBy

from .cluster import Cluster

Serve = Callable[[str, CountBy], TestClient]


@pytest.fixture
def serve() -> Iterator[Serve]:
    """Serves an application whose clients may send 10 requests a minute, by the default policy."""
    servers: list[TestClient] = []

    def serve(url: str, count_by: CountBy) -> TestClient:
        app = FastAPI()
        app.add_middleware(RateLimitMiddleware, client=AsyncClient(url, timeout=10), count_by=count_by)

        @app.get("/")
        def home() -> str:
            return "welcome"

        @app.websocket("/chat")
        async def chat(socket: WebSocket) -> None:
            await socket.accept()
            await socket.close()

        servers.append(TestClient(app).__enter__())
        return servers[-1]

    yield serve
    for server in servers:
        server.__exit__()


def test_requests_beyond_the_quota_get_429(cluster: Cluster, serve: Serve, name: str) -> None:
    server = serve(cluster.urls[0], header("X-Api-Key"))
    answers = [server.get("/", headers={"x-api-key": name}) for _ in range(11)]
    assert [answer.status_code for answer in answers] == [200] * 10 + [429]
    assert answers[0].json() == "welcome"
    assert answers[0].headers["ratelimit"] == '"quorate/default/default";r=9;t=60'
    denied = answers[-1]
    assert denied.headers["ratelimit-policy"] == '"quorate/default/default";q=10;w=60'
    assert 50 <= int(denied.headers["retry-after"]) <= 60
    assert denied.json() == {"title": "The quota is used up", "status": 429}
    # Another client has its own quota.
    assert server.get("/", headers={"x-api-key": f"{name}-2"}).status_code == 200


def test_two_middlewares_list_both_limits(cluster: Cluster, name: str) -> None:
    app, client = FastAPI(), AsyncClient(cluster.urls, timeout=10)
    for domain in ("web", "test"):
        app.add_middleware(RateLimitMiddleware, client=client, count_by=lambda _: name, domain=domain)
    headers = TestClient(app).get("/").headers
    for field in ("ratelimit", "ratelimit-policy"):
        assert re.findall('"(.+?)"', headers[field]) == ["default/web/hour", "default/clients/hour"]


def test_websockets_count_when_they_connect(cluster: Cluster, serve: Serve, name: str) -> None:
    server = serve(cluster.urls[0], lambda _: name)
    for _ in range(10):
        with server.websocket_connect("/chat"):
            pass
    with pytest.raises(WebSocketDenialResponse) as denied, server.websocket_connect("/chat"):
        pytest.fail("this connection must be refused")
    assert denied.value.status_code == 429


def test_requests_that_cannot_be_counted_are_refused(cluster: Cluster, client: Client, serve: Serve) -> None:
    answer = serve(cluster.urls[0], header("x-api-key")).get("/", headers={"x-api-key": "a" * 300})
    assert (answer.status_code, answer.json()["title"]) == (400, "The request cannot be counted")
    # The test client sends only UTF-8.
    with pytest.raises(RequestRejected, match="400"):
        client.check(header("a")({"headers": [(b"a", b"\xff")]}) or "")


def test_requests_without_a_decision_get_503(serve: Serve) -> None:
    server = serve("http://127.0.0.1:1", lambda scope: None if scope["path"] == "/healthy" else "a")
    assert server.get("/").status_code == 503
    # Without descriptors nothing is asked.
    assert server.get("/healthy").status_code == 404


def test_service_that_the_nodes_refuse_does_not_fail_open(cluster: Cluster) -> None:
    app, client = FastAPI(), AsyncClient(cluster.admin_urls, timeout=10, on_unavailable="allow")
    app.add_middleware(RateLimitMiddleware, client=client, count_by=lambda _: "a")
    with pytest.raises(RequestRejected, match="404"):
        TestClient(app).get("/")
