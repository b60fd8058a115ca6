"""A server that fails in ways in which a node rarely does."""

import socket
import threading
from collections.abc import Callable
from types import TracebackType

from .cluster import free_port


class FakeNode:
    """Gives each connection to a function after a request has arrived."""

    def __init__(self, respond: Callable[[socket.socket], None]) -> None:
        self.requests = 0
        self._respond = respond
        self._listener = socket.create_server(("127.0.0.1", free_port()))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self._thread = threading.Thread(target=self._serve)

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            with connection:
                connection.settimeout(5)
                if connection.recv(65536):
                    self.requests += 1
                    try:
                        self._respond(connection)
                    except OSError:
                        continue

    def __enter__(self) -> FakeNode:
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        # `accept` continues until the listener is shut down, not only closed.
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self._thread.join()
