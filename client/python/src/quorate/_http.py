"""Requests and answers as httpx has them. Both transports use it."""

from __future__ import annotations

import os
import ssl
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import httpx

from ._nodes import Nodes
from ._steps import Failure, Reply, Send

REPLY_BYTES_MAX = 16 << 20
"""More than the longest answer of a node, which lists the limits of a request with the most counters."""
REQUEST_SENT = "http11.send_request_body.complete"
"""What httpx reports to `trace` when it has written a request."""
NEVER_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)
"""Errors from before the request was sent, so a node cannot have received it."""


@dataclass(frozen=True)
class Options:
    """What all connections have in common."""

    tls: ssl.SSLContext
    headers: Mapping[str, str]

    @staticmethod
    def of(
        nodes: Nodes, token: str | None, verify: bool | ssl.SSLContext, ca: str | os.PathLike[str] | None
    ) -> Options:
        """Reads the certificates, if the nodes use TLS."""
        if ca is not None and verify is not True:
            raise ValueError("ca, verify: give only one of them")
        if not nodes.use_tls:
            # This one trusts nobody, and takes no time to load.
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        elif ca is None:
            tls = httpx.create_ssl_context(verify=verify)
        else:
            tls = ssl.create_default_context(cafile=ca)
        # Without compression, the size of an answer is the size of what is received.
        headers = {"accept-encoding": "identity", "content-type": "application/json"}
        if token is not None:
            headers["authorization"] = f"Bearer {token.strip()}"
        return Options(tls, headers)

    def for_one_connection(self) -> dict[str, Any]:
        """Returns the arguments for a client of httpx."""
        limits = httpx.Limits(max_connections=1, max_keepalive_connections=1)
        return {"verify": self.tls, "headers": self.headers, "limits": limits, "trust_env": False}


def arguments(step: Send, trace: Callable[[str, object], object]) -> dict[str, Any]:
    """Returns a request as httpx takes it. Its timeouts bound the single operations, and `Body` bounds the whole.

    `trace` follows a request whose answer the node may keep back, because its turn must end before that.
    """
    timeout = httpx.Timeout(step.timeout, connect=step.connect_timeout, pool=step.connect_timeout)
    extensions = {"trace": trace} if step.is_waiting else {}
    request = {"method": step.method, "content": step.content, "timeout": timeout, "extensions": extensions}
    if step.node.address is None:
        return {**request, "url": step.url}
    url = httpx.URL(step.url)
    # The node's certificate is for the name.
    named = {
        "headers": {"host": url.netloc.decode()},
        "extensions": {**extensions, "sni_hostname": url.raw_host.decode()},
    }
    return {**request, **named, "url": url.copy_with(host=step.node.address)}


def failure(step: Send, error: httpx.TransportError) -> Failure:
    """Describes an error, and whether the request may have arrived."""
    reason = str(error) or type(error).__name__
    return Failure(f"{step.url}: {reason}", may_have_arrived=not isinstance(error, NEVER_SENT))


class Body:
    """Collects an answer of bounded size within a bounded time."""

    def __init__(self, step: Send) -> None:
        self._step = step
        self._deadline = time.monotonic() + step.timeout
        self._content = bytearray()

    def add(self, part: bytes) -> None:
        """Raises an error if the answer is too long or too slow."""
        self._content += part
        if len(self._content) > REPLY_BYTES_MAX:
            raise httpx.RemoteProtocolError(f"the answer is longer than {REPLY_BYTES_MAX} bytes")
        if time.monotonic() > self._deadline:
            raise httpx.ReadTimeout(f"the answer took longer than {self._step.timeout:.1f} s")

    def reply(self, response: httpx.Response) -> Reply:
        """Returns the complete answer."""
        headers = {name.lower(): value for name, value in response.headers.items()}
        return Reply(self._step, response.status_code, headers, bytes(self._content))
