"""What the middlewares count a request by. These functions take an ASGI scope as well as a WSGI environment."""

import hashlib
import ipaddress
import re
from collections.abc import Callable, MutableMapping
from typing import Any

from ._check import Descriptors
from ._warnings import Warnings

Scope = MutableMapping[str, Any]
CountBy = Callable[[Scope], Descriptors | None]
"""Returns what a request is counted by, or None for a request without a limit."""

IPV6_PREFIX = 64
"""A subscriber gets at least such a network, and can use any of its addresses."""
FORWARDING_IN_ASGI = (b"x-forwarded-for", b"forwarded", b"x-real-ip")
FORWARDING_IN_WSGI = ("HTTP_X_FORWARDED_FOR", "HTTP_FORWARDED", "HTTP_X_REAL_IP")
BETWEEN_ADDRESSES = re.compile(r"""[\s,;="\[\]]+""")

_warnings = Warnings()
"""These functions belong to no client."""


def hashed_key(value: str | bytes) -> str:
    """Returns a name for a secret, such as an API key: the first 32 hex digits of its SHA-256. Text counts as UTF-8.

    The nodes show what they count by to everybody who may read their usage. The Rust client computes the same name.
    """
    secret = value.encode("utf-8", "surrogateescape") if isinstance(value, str) else value
    return hashlib.sha256(secret).hexdigest()[:32]


def address(scope: Scope) -> str:
    """Counts by the IPv4 address of the client, or by its IPv6 network of 64 bits, such as `2001:db8:1:2::`.

    Behind a proxy this is the proxy's address, unless the server trusts its headers. That is logged as a warning.
    """
    return _network(_peer(scope), IPV6_PREFIX)


def address_with(*, ipv6_prefix: int) -> Callable[[Scope], str]:
    """As `address`, with IPv6 networks of another length. With 128, each address has its own quota."""
    if not isinstance(ipv6_prefix, int) or not 1 <= ipv6_prefix <= 128:
        raise ValueError(f"ipv6_prefix: {ipv6_prefix!r} is not the length of a network; use 1 to 128")
    return lambda scope: _network(_peer(scope), ipv6_prefix)


def _peer(scope: Scope) -> str:
    """Returns the address that the server reports, and warns if all visitors may share it."""
    if _is_wsgi(scope):
        peer = str(scope.get("REMOTE_ADDR") or "")
        forwarded = [scope[name] for name in FORWARDING_IN_WSGI if name in scope]
    else:
        peer = str(scope["client"][0] or "") if scope.get("client") else ""
        forwarded = [value.decode("latin-1") for name, value in scope.get("headers", ()) if name in FORWARDING_IN_ASGI]
    if not peer:
        _warnings.warn("the server reports no client address, so all such requests share one quota; set `count_by`")
    elif forwarded and not _is_among(peer, ",".join(forwarded)):
        _warnings.warn(
            "a request has a forwarding header that the server does not trust, so all visitors behind that proxy share "
            "one quota; make the server trust your proxy, or set `count_by`"
        )
    return peer


def _is_among(peer: str, forwarded: str) -> bool:
    """A server that trusts a forwarding header reports one of its addresses, without the port."""
    return any(peer in (part, part.rpartition(":")[0]) for part in BETWEEN_ADDRESSES.split(forwarded))


def _network(peer: str, ipv6_prefix: int) -> str:
    if ":" not in peer:
        return peer
    try:
        ip = ipaddress.IPv6Address(peer)
    except ValueError:
        return peer
    host_bits = 128 - ipv6_prefix
    return str(ip.ipv4_mapped or ipaddress.IPv6Address(int(ip) >> host_bits << host_bits))


def header(name: str, *, hashed: bool = False) -> CountBy:
    """Counts by a header. All requests without it share a quota, so nobody escapes by leaving it out.

    Args:
        name: the name of the header, in any case.
        hashed: count by the `hashed_key` of its value. Use it for every header with a secret.
    """
    in_asgi = name.lower().encode()
    in_wsgi = name.upper().replace("-", "_")
    if in_wsgi not in ("CONTENT_TYPE", "CONTENT_LENGTH"):
        in_wsgi = f"HTTP_{in_wsgi}"

    def count_by(scope: Scope) -> str:
        if _is_wsgi(scope):
            value = _bytes_of(scope.get(in_wsgi, ""))
        else:
            value = next((value for key, value in scope["headers"] if key.lower() == in_asgi), b"")
        # The nodes refuse what is not UTF-8, and so does the middleware.
        return hashed_key(value) if hashed else str(value, "utf-8", "surrogateescape")

    return count_by


def check_count_by(count_by: object) -> None:
    """Raises `TypeError` at the start of an application, and not with each of its requests."""
    if not callable(count_by):
        raise TypeError(f"count_by: {count_by!r} is not a function; for a header use quorate.header({count_by!r})")


def _is_wsgi(scope: Scope) -> bool:
    return "REQUEST_METHOD" in scope


def _bytes_of(value: str) -> bytes:
    """WSGI has one character for each byte of a header. Test clients pass on any text."""
    try:
        return value.encode("latin-1")
    except UnicodeEncodeError:
        return value.encode("utf-8", "surrogateescape")
