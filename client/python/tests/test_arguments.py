"""Mistakes in arguments are reported at once, and not in an outage or with each request."""

from collections.abc import Callable
from typing import Any

import pytest

import quorate

URL = "http://127.0.0.1:9"


def wrong(value: object) -> Any:
    return value


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda: quorate.Client(f"{URL},{URL}"), "give them as a list"),
        (lambda: quorate.Client(URL).check(wrong(42)), "use a string"),
        (lambda: next(quorate.Client(URL).events("llm/plans")), "give only a namespace"),
        (lambda: quorate.RateLimitMiddleware(wrong(None), wrong(quorate.Client(URL))), "use a quorate.AsyncClient"),
        (lambda: quorate.WSGIRateLimitMiddleware(wrong(None), quorate.Client(URL), wrong("X-Key")), "quorate.header"),
    ],
)
def test_mistake_names_its_remedy(call: Callable[[], object], words: str) -> None:
    with pytest.raises((TypeError, ValueError), match=words):
        call()
