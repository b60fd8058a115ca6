"""Fills in the variables of a case, and compares results with what it expects."""

import re
from collections.abc import Iterator
from typing import Any

VARIABLE = re.compile(r"\$(\w+(?:\.\w+)*)")
RANGE = re.compile(r"(\d+)\.\.(\d+)")


def fill(value: Any, variables: dict[str, Any]) -> Any:
    """Replaces each `$name` and `$name.field`. A string that has nothing else gets the type of the variable."""

    def look_up(match: re.Match[str]) -> Any:
        found: Any = variables
        for name in match[1].split("."):
            found = found[name]
        return found

    if isinstance(value, dict):
        return {fill(name, variables): fill(each, variables) for name, each in value.items()}
    if isinstance(value, list):
        return [fill(each, variables) for each in value]
    if not isinstance(value, str):
        return value
    whole = VARIABLE.fullmatch(value)
    return look_up(whole) if whole else VARIABLE.sub(lambda match: str(look_up(match)), value)


def is_absent(value: Any) -> bool:
    """Languages differ in how they say "none"."""
    return value is None or value is False or value in ("", [], {})


def differences(expected: Any, actual: Any, path: str = "") -> Iterator[str]:
    """Yields how a result differs from an expectation, which need not name all of its fields."""
    if isinstance(expected, dict) and "anyOf" in expected:
        if all(list(differences(each, actual)) for each in expected["anyOf"]):
            yield f"{path} is {actual!r}, expected any of {expected['anyOf']!r}"
    elif expected and isinstance(expected, dict) and isinstance(actual, dict):
        for name, each in expected.items():
            yield from differences(each, actual.get(name), f"{path}.{name}")
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, pair in enumerate(zip(expected, actual, strict=True)):
            yield from differences(*pair, f"{path}[{index}]")
    elif not matches(expected, actual):
        yield f"{path} is {actual!r}, expected {expected!r}"


def matches(expected: Any, actual: Any) -> bool:
    if is_absent(expected):
        return is_absent(actual)
    if isinstance(expected, str) and (bounds := RANGE.fullmatch(expected)):
        return type(actual) in (int, float) and int(bounds[1]) <= actual <= int(bounds[2])
    if isinstance(expected, str) and expected.startswith("/") and expected.endswith("/"):
        return isinstance(actual, str) and re.search(expected[1:-1], actual) is not None
    return expected == actual and isinstance(expected, bool) == isinstance(actual, bool)


def comparable(value: Any, name: str = "") -> Any:
    """Returns a result without what differs between two runs of a case: keys, ports, and seconds that count down."""
    if isinstance(value, dict):
        return {name: comparable(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [comparable(each) for each in value]
    if name in ("resetSeconds", "retryAfter", "retryAfterMs", "blockedSeconds", "retry-after") and not is_absent(value):
        return "…"
    return re.sub(r"key-[0-9a-f]+|(?<=;t=)\d+|(?<=127\.0\.0\.1:)\d+", "…", value) if isinstance(value, str) else value
