"""A connection whose request another thread can end.

A thread that waits for an answer cannot be cancelled, but it wakes when its socket is shut down.
"""

import socket
import ssl
import threading
from contextlib import suppress
from typing import Any

import httpx

from ._http import REQUEST_BEGUN, TCP_CONNECTED, for_one_connection

CONNECTED = frozenset({TCP_CONNECTED, "connection.start_tls.complete"})
"""What httpx reports to `trace` when it has a new socket."""
REQUEST_ENDED = "http11.response_closed.started"
"""What httpx reports to `trace` however a request has ended, and before it closes the socket."""


class BlockingConnection(httpx.Client):
    """Each of its requests must pass the events of `trace` to `follow`."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        super().__init__(**for_one_connection(tls))
        self._socket: socket.socket | None = None
        self._is_in_request = False
        self._mutex = threading.Lock()
        """Keeps httpx from closing the socket during `interrupt`, because another one could get its descriptor."""
        self.is_interrupted = False
        """If so, the connection must not be used again."""

    def follow(self, event: str, details: Any) -> None:
        """Notes the socket, and whether a request is using it."""
        if event in CONNECTED:
            self._socket = details["return_value"].get_extra_info("socket")
        elif event in (REQUEST_BEGUN, REQUEST_ENDED):
            with self._mutex:
                self._is_in_request = event == REQUEST_BEGUN

    def interrupt(self) -> None:
        """Ends the request, unless it is still connecting."""
        with self._mutex, suppress(OSError):
            if self._is_in_request and self._socket is not None:
                self.is_interrupted = True
                # The method of `SSLSocket` would also switch TLS off, while the other thread may be writing.
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
