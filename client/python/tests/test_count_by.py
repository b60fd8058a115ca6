"""What the middlewares count by."""

from typing import Any

import pytest

from quorate import address, address_with, hashed_key, header
from quorate._warnings import Warnings


# The digits are from `printf VALUE | sha256sum`.
@pytest.mark.parametrize(
    ("value", "digits"),
    [
        (b"abc", "ba7816bf8f01cfea414140de5dae2223"),
        (b"", "e3b0c44298fc1c149afbf4c8996fb924"),
        ("schlüssel".encode(), "ccec7a8e3e039f0b6b308a81f438e1d0"),
        (b"\xff\xfe", "b3d510ef04275ca8e698e5b3cbb0ece3"),
    ],
)
def test_key_has_the_same_hash_as_bytes_as_text_and_in_both_protocols(value: bytes, digits: str) -> None:
    assert hashed_key(value) == hashed_key(value.decode(errors="surrogateescape")) == digits
    asgi = {"headers": [(b"accept", b"*/*"), (b"x-api-key", value)]}
    wsgi = {"REQUEST_METHOD": "GET", "HTTP_X_API_KEY": value.decode("latin-1")}
    hashed, plain = header("X-Api-Key", hashed=True), header("X-Api-Key")
    assert hashed(asgi) == hashed(wsgi) == digits
    assert plain(asgi) == plain(wsgi) == value.decode(errors="surrogateescape")


@pytest.mark.parametrize("request_", [{"headers": []}, {"REQUEST_METHOD": "GET"}])
def test_what_is_missing_counts_as_empty(request_: dict[str, Any]) -> None:
    assert (address(request_), header("X-Api-Key")(request_)) == ("", "")
    assert header("X-Api-Key", hashed=True)(request_) == hashed_key("")


def test_wsgi_has_other_names_for_the_content_type_and_the_address() -> None:
    environ = {"REQUEST_METHOD": "GET", "CONTENT_TYPE": "text/csv", "REMOTE_ADDR": "127.0.0.9"}
    assert (header("content-type")(environ), address(environ)) == ("text/csv", "127.0.0.9")
    assert address({"client": ("127.0.0.9", 4711)}) == "127.0.0.9"


@pytest.mark.parametrize(
    ("peer", "by_default", "by_56", "by_128"),
    [
        ("2001:DB8:1:2:3:4:5:6", "2001:db8:1:2::", "2001:db8:1::", "2001:db8:1:2:3:4:5:6"),
        ("fe80::1%eth0", "fe80::", "fe80::", "fe80::1"),
        ("::ffff:192.0.2.7", "192.0.2.7", "192.0.2.7", "192.0.2.7"),
        ("unix:", "unix:", "unix:", "unix:"),
    ],
)
def test_ipv6_address_counts_by_its_network(peer: str, by_default: str, by_56: str, by_128: str) -> None:
    requests: list[dict[str, Any]] = [{"client": (peer, 4711)}, {"REQUEST_METHOD": "GET", "REMOTE_ADDR": peer}]
    for request in requests:
        keys = [count_by(request) for count_by in (address_with(ipv6_prefix=56), address_with(ipv6_prefix=128))]
        assert [address(request), *keys] == [by_default, by_56, by_128]


@pytest.mark.parametrize(
    ("peer", "name", "value", "warning"),
    [
        ("", "accept", "*/*", "no client address"),
        ("10.0.0.1", "x-forwarded-for", "10.0.0.12", "does not trust"),
        ("10.0.0.1", "forwarded", "for=192.0.2.7", "does not trust"),
        ("10.0.0.1", "accept", "*/*", None),
        ("192.0.2.7", "x-forwarded-for", "192.0.2.7:4711, 10.0.0.2", None),
        ("2001:db8::7", "forwarded", 'for="[2001:db8::7]:4711";proto=https', None),
    ],
)
def test_address_that_all_visitors_share_is_logged(
    peer: str,
    name: str,
    value: str,
    warning: str | None,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asgi: dict[str, Any] = {"client": (peer, 1) if peer else None, "headers": [(name.encode(), value.encode())]}
    wsgi = {"REQUEST_METHOD": "GET", "REMOTE_ADDR": peer, f"HTTP_{name.upper().replace('-', '_')}": value}
    for request in (asgi, wsgi):
        monkeypatch.setattr("quorate._count_by._warnings", Warnings())
        assert address(request) == address(request)
    assert len(caplog.messages) == (2 if warning else 0)
    assert all(str(warning) in message for message in caplog.messages)
