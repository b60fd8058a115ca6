"""The token and the trusted CAs, which can be replaced while a client runs."""

import math
import os
import re
import ssl
import time
from collections.abc import Callable
from pathlib import Path

import httpx

from ._warnings import Warnings

TokenSource = str | os.PathLike[str] | Callable[[], str]
"""A token, the path of a file that contains it, or a function that returns it."""

READ_EVERY = 1.0
"""Seconds after which a request reads a file again. A thread in the background would be too late for the first request
after a pause."""
HEADER_VALUE = re.compile(r"[\t -~]+")


class Token:
    """The current token. If its source fails later, the last valid token stays in use. Threads may share it."""

    def __init__(self, source: TokenSource, warnings: Warnings) -> None:
        self._warnings = warnings
        self._read: Callable[[], object]
        if isinstance(source, os.PathLike):
            path = Path(source).absolute()
            self._read, self._read_every = lambda: path.read_text("utf-8-sig", "replace"), READ_EVERY
        elif callable(source):
            self._read, self._read_every = source, 0.0
        else:
            self._read, self._read_every = lambda: source, math.inf
        self._header = _bearer(self._read())
        self._read_at = time.monotonic()

    def header(self) -> str:
        """Returns the value of `Authorization`."""
        now = time.monotonic()
        if now - self._read_at >= self._read_every:
            self._read_at = now
            try:
                self._header = _bearer(self._read())
            except Exception as error:
                # The message of an unknown error could contain the token.
                text = "no valid token could be read (%s), so the previous one stays in use; check its file or function"
                self._warnings.warn(text, type(error).__name__)
        return self._header


def _bearer(token: object) -> str:
    if not isinstance(token, str):
        raise TypeError(f"token: is of type {type(token).__name__}; give a str, a Path, or a function returning a str")
    if not HEADER_VALUE.fullmatch(token := token.strip()):
        raise ValueError("token: is empty, or has a line break or another invalid character; give one line of ASCII")
    return f"Bearer {token}"


class Trust:
    """The current TLS settings. If the CA file becomes invalid, the last valid ones stay. Threads may share it."""

    def __init__(
        self, use_tls: bool, verify: bool | ssl.SSLContext, ca: str | os.PathLike[str] | None, warnings: Warnings
    ) -> None:
        if ca is not None and verify is not True:
            raise ValueError("ca, verify: give only one of them")
        self._warnings = warnings
        self._path = Path(ca).absolute() if ca and use_tls else None
        self._content: bytes | None = None
        self._read_at = time.monotonic()
        if self._path is not None:
            self._load(self._path)
        elif not use_tls:
            # This one trusts nobody, and takes no time to load.
            self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        else:
            self._context = httpx.create_ssl_context(verify=verify) if ca is None else ssl.create_default_context()

    def context(self) -> ssl.SSLContext:
        """Returns the same object until the CA file changes."""
        if self._path is not None and time.monotonic() - self._read_at >= READ_EVERY:
            try:
                self._load(self._path)
            except OSError as error:
                text = "the CA file %s cannot be used, so the previous CAs stay in use; repair the file: %s"
                self._warnings.warn(text, self._path, error)
            self._read_at = time.monotonic()
        return self._context

    def expire(self) -> None:
        """Makes the next request read the file. A connection may have failed because the CA is new."""
        self._read_at = -math.inf

    def _load(self, path: Path) -> None:
        content = path.read_bytes()
        if content != self._content:
            self._context, self._content = ssl.create_default_context(cafile=path), content
