"""Resets the counters that one policy has for a client."""

from dataclasses import dataclass
from typing import Any

from ._check import Descriptors, entries_of
from ._nodes import Nodes
from ._steps import Request, Steps, insist
from .answers import not_from_a_node, read


@dataclass(frozen=True, kw_only=True)
class Reset:
    """What a reset has done. Limits are named `namespace/policy/limit`."""

    reset: tuple[str, ...] = ()
    """The limits whose hits and blocks were deleted."""
    skipped: tuple[str, ...] = ()
    """The limits that a reset leaves unchanged: accounts and slots."""


def reset_body(descriptors: Descriptors, policy: str, domain: str) -> dict[str, Any]:
    """Returns the body of the request, or raises `TypeError`."""
    if not isinstance(policy, str):
        raise TypeError(f"policy: {policy!r} is not the name of a policy; use a string, such as 'default/logins'")
    name = policy if "/" in policy else f"default/{policy}"
    return {"domain": domain, "descriptors": entries_of(descriptors), "policy": name}


def reset(nodes: Nodes, body: dict[str, Any], timeout: float) -> Steps[Reset]:
    """Raises `Unavailable`, because the client may still be blocked."""
    reply = yield from insist(nodes, Request("POST", "/v1/reset", body), timeout, "ask")
    answer = read(reply, 200)
    try:
        return Reset(reset=_names(answer["reset"]), skipped=_names(answer.get("skipped", [])))
    except KeyError, TypeError:
        raise not_from_a_node(reply) from None


def _names(limits: list[dict[str, str]]) -> tuple[str, ...]:
    return tuple(f"{limit['policy']}/{limit['name']}" for limit in limits)
