"""The nonce, which keeps a delayed copy of a request from being charged after the nodes have forgotten its id.

It is a cluster time in milliseconds that a node gave out, or 0 for none. Nodes decide a request with an unknown id only
in the minute after its nonce. Otherwise they change nothing, and refuse it with a current nonce.
"""

import json
import math
import re
from collections.abc import Mapping

NONCE = "quorate-nonce"
"""The header in requests and in responses."""
STALE_NONCE = "stale_nonce"
"""The code of a refusal."""
FRESH_SECONDS = 10.0
"""How long new calls use a nonce. The rest of its minute is for their waits and repetitions."""
NONCE_END = 1 << 53
"""Lower numbers are exact in JSON, so a higher one is not from a node."""
DIGITS = re.compile(r"[0-9]{1,16}")


class LatestNonce:
    """The nonce that a client remembers. Threads may share it, because a lost update costs at most a refusal."""

    def __init__(self) -> None:
        self._nonce_and_time = 0, -math.inf

    def fresh(self, now: float) -> int:
        """Returns the nonce, or 0 if it is too old."""
        nonce, got_at = self._nonce_and_time
        return nonce if now - got_at < FRESH_SECONDS else 0

    def note_headers(self, headers: Mapping[str, str], now: float) -> None:
        """Takes only a higher nonce, because the node that responds may be behind."""
        text = str(headers.get(NONCE, ""))
        if DIGITS.fullmatch(text) and self._nonce_and_time[0] < int(text) < NONCE_END:
            self._nonce_and_time = int(text), now

    def note_refusal(self, nonce: int, now: float) -> None:
        """Takes a lower nonce too, because a restore can set the cluster's time back."""
        self._nonce_and_time = nonce, now


def nonce_in_refusal(status: int, body: bytes) -> int | None:
    """Returns the current nonce if a response is a refusal, and otherwise None."""
    if status != 409:
        return None
    try:
        error = json.loads(body)
        code, nonce = error["code"], error["nonce"]
    except KeyError, RecursionError, TypeError, ValueError:
        return None
    return nonce if code == STALE_NONCE and type(nonce) is int and 0 <= nonce < NONCE_END else None
