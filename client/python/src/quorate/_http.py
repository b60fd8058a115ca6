"""Requests and answers as httpx has them. Both transports and the probes use it."""

import math
import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import httpx

from ._credentials import Token, Trust
from ._nodes import Nodes
from ._nonce import NONCE
from ._steps import LOST_ID, Failure, Reply, Send, now

REPLY_BYTES_MAX = 16 << 20
"""More than the longest answer of a node, which lists the limits of a request with the most counters."""
TCP_CONNECTED = "connection.connect_tcp.complete"
"""What httpx reports to `trace` when it has a new socket."""
REQUEST_BEGUN = "http11.send_request_headers.started"
"""What httpx reports to `trace` when it has a connection, and before it writes to it."""
BODY_BEGUN = "http11.send_request_body.started"
"""What httpx reports to `trace` before it writes the body, without which a node charges nothing."""
REQUEST_SENT = "http11.send_request_body.complete"
"""What httpx reports to `trace` when it has written a request."""
NEVER_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)
"""Errors from before the request was sent, so a node cannot have received it."""
NO_ANSWER_IN_OUTAGE = "no answer arrived"
"""The reason of a request whose call was released."""


class TooLateError(httpx.TransportError):
    """A request was not written, because its `Send.send_by` had passed."""


@dataclass(frozen=True)
class Options:
    """What all requests of a client have in common."""

    nodes: Nodes
    token: Token | None
    trust: Trust


def for_one_connection(tls: ssl.SSLContext) -> dict[str, Any]:
    """Returns the arguments for a client of httpx."""
    limits = httpx.Limits(max_connections=1, max_keepalive_connections=1)
    # Without compression, the size of an answer is the size of what is received.
    headers = {"accept-encoding": "identity", "content-type": "application/json"}
    return {"verify": tls, "headers": headers, "limits": limits, "trust_env": False}


class Exchange:
    """One request, and its answer of bounded size within a bounded time. It notes whether the node is silent."""

    def __init__(self, options: Options, step: Send, has_own_timeout: bool = False) -> None:
        """With `has_own_timeout`, the caller bounds the time."""
        self._options = options
        self._step = step
        self._has_own_timeout = has_own_timeout
        self._deadline = math.inf
        self._content = bytearray()

    def begin(self, trace: Callable[[str, object], object] | None = None) -> dict[str, Any]:
        """Returns the request as httpx takes it. Its timeouts bound the single operations, and `add` bounds the body.

        httpx reports the stages of the request to `trace`.
        """
        step, url = self._step, httpx.URL(self._step.url)
        headers = dict(step.headers)
        extensions: dict[str, object] = {}
        if self._options.token is not None:
            headers["authorization"] = self._options.token.header()
        if (seconds := step.announced_timeout) is not None:
            headers["quorate-timeout"] = f"{max(int(seconds * 1000), 1)}ms"
        elif step.is_check:
            # Without the header, a node does not fail open early for a check with an id.
            headers["quorate-timeout"] = "3000ms"
        if step.nonce is not None:
            headers[NONCE] = f"{step.nonce};retry" if step.is_retry else str(step.nonce)
        if step.node.address is not None:
            # The node's certificate is for the name.
            headers["host"], extensions["sni_hostname"] = url.netloc.decode(), url.raw_host.decode()
            url = url.copy_with(host=step.node.address)
        if trace is not None:
            extensions["trace"] = trace
        if not step.is_waiting:
            self._options.nodes.note_sent(step.node)
        timeout = httpx.Timeout(step.timeout, connect=step.connect_timeout, pool=step.connect_timeout)
        return {
            "method": step.method,
            "url": url,
            "headers": headers,
            "content": step.content,
            "timeout": None if self._has_own_timeout else timeout,
            "extensions": extensions,
        }

    def check_age(self) -> None:
        """Raises an error if it is too late to write the request. The transports call it at `BODY_BEGUN`."""
        if now() > self._step.send_by:
            raise TooLateError(LOST_ID)

    def add(self, part: bytes) -> None:
        """Raises an error if the answer is too long or too slow."""
        # A first part that is read late may have arrived in time, while this process was paused.
        if not (self._content or self._has_own_timeout):
            self._deadline = time.monotonic() + self._step.timeout
        self._content += part
        if len(self._content) > REPLY_BYTES_MAX:
            raise httpx.RemoteProtocolError(f"the answer is longer than {REPLY_BYTES_MAX} bytes")
        if time.monotonic() > self._deadline:
            raise httpx.ReadTimeout(f"the answer took longer than {self._step.timeout:.1f} s")

    def reply(self, response: httpx.Response) -> Reply:
        """Returns the complete answer."""
        self._options.nodes.note_heard(self._step.node)
        # httpx's stream refers back to its response. Such cycles would make the garbage collector pause the process.
        response.stream = httpx.ByteStream(b"")
        headers = {name.lower(): value for name, value in response.headers.items()}
        return Reply(self._step, response.status_code, headers, bytes(self._content))

    def failure(self, error: httpx.TransportError) -> Failure:
        """Describes an error, and whether the request may have arrived."""
        if isinstance(error, TooLateError):
            return Failure(LOST_ID, may_have_arrived=False, is_overload=True)
        is_timeout = isinstance(error, httpx.TimeoutException)
        if not is_timeout:
            self._options.nodes.note_heard(self._step.node)
        if isinstance(error, httpx.ConnectError):
            self._options.trust.expire()
        reason = f"{self._step.url}: {str(error) or type(error).__name__}"
        return Failure(reason, may_have_arrived=not isinstance(error, NEVER_SENT), is_timeout=is_timeout)

    def run(
        self,
        connection: httpx.Client,
        trace: Callable[[str, object], object] | None = None,
        is_interrupted: Callable[[], bool] = lambda: False,
    ) -> Reply | Failure:
        """Does all of it in the calling thread."""
        try:
            with connection.stream(**self.begin(trace)) as response:
                for part in response.iter_raw():
                    self.add(part)
            if not is_interrupted():
                return self.reply(response)
        except httpx.TransportError as error:
            if not is_interrupted():
                return self.failure(error)
        # This client has hung up, so the node is still silent.
        return self.failure(httpx.ReadTimeout(NO_ANSWER_IN_OUTAGE))
