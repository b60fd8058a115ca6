"""How bodies and durations are written for the nodes."""

import json
from collections.abc import Mapping
from typing import Any

from .errors import Unencodable

# With ASCII escapes, two lone surrogates in a row would become one valid character, and so another client's key.
ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def encode(body: Mapping[str, Any] | None) -> bytes:
    """Returns a body as JSON. Raises `Unencodable`, because invalid JSON would fail a combined request as a whole."""
    try:
        return b"" if body is None else ENCODER.encode(body).encode()
    except UnicodeEncodeError:
        raise Unencodable("a text in it is not valid Unicode; for arbitrary bytes, use quorate.hashed_key") from None
    except ValueError as error:
        raise Unencodable(f"it cannot be written as JSON ({error}); use strings and whole numbers") from None


def duration(seconds: float) -> str:
    """Returns a duration as the nodes read it, such as 1h0m30s500ms. Each number may have five digits."""
    minutes, millis = divmod(round(seconds * 1000), 60_000)
    return f"{minutes // 60}h{minutes % 60}m{millis // 1000}s{millis % 1000}ms"
