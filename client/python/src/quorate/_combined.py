"""The request that carries several checks, and what its answer means for each of them. It does no I/O."""

import json
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ._encoding import ENCODER
from ._nonce import NONCE
from ._steps import ROLE, Failure, Reply, Send

Outcome = Reply | Failure | None
"""What a check would have got in a request of its own. None if it was not charged, and still needs such a request."""


def combine(checks: Sequence[Send], timeout: float) -> Send:
    """Returns one request for checks to the same node."""
    content = b'{"requests":[%b]}' % b",".join(check.content for check in checks)
    # If no connection is made, each check must learn that while it has time for another node.
    connect_timeout = min(check.connect_timeout for check in checks)
    send_by = min(check.send_by for check in checks)
    # A higher nonce than its own could let a check be charged after its id is forgotten.
    nonce = min((check.nonce for check in checks if check.nonce is not None), default=None)
    return replace(
        checks[0], content=content, connect_timeout=connect_timeout, timeout=timeout, send_by=send_by, nonce=nonce
    )


def split(checks: Sequence[Send], answer: Reply | Failure) -> Sequence[Outcome]:
    """Returns the outcome of each check of a request that `combine` has made."""
    if isinstance(answer, Failure) or answer.status >= 500:
        return [answer] * len(checks)
    if answer.status >= 300:
        return [None] * len(checks)
    try:
        responses = json.loads(answer.body)["responses"]
        return [_outcome(check, response, answer) for check, response in zip(checks, responses, strict=True)]
    except AttributeError, KeyError, OverflowError, RecursionError, TypeError, ValueError:
        # Without its body, no check can mistake the answer for its own decision.
        return [replace(answer, body=b"")] * len(checks)


def is_from_older_node(answer: Reply | Failure) -> bool:
    """Whether the node does not know combined requests. One that does rejects each invalid check separately."""
    return isinstance(answer, Reply) and answer.status == 400


def _outcome(check: Send, response: Any, whole: Reply) -> Reply | None:
    if response.get("resend") is True:
        return None
    headers = dict(response.get("headers", {}))
    if ROLE in whole.headers:
        headers[ROLE] = whole.headers[ROLE]
    if check.nonce is not None and NONCE in whole.headers:
        headers[NONCE] = whole.headers[NONCE]
    return Reply(check, int(response["status"]), headers, ENCODER.encode(response["body"]).encode())
