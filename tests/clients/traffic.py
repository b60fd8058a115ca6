"""What the relay saw, and the figures about it that cases can expect."""

import itertools
import re
from collections import Counter
from dataclasses import dataclass, field

from drivers import Json
from nodes import NAMES


@dataclass
class Exchange:
    """A request, and what its client learned from the answer."""

    node: str
    bodies: list[Json] = field(default_factory=list)
    """The case's own calls in it. A library's probes and health checks have none."""
    is_combined: bool = False
    timeout: str | None = None
    """The header `Quorate-Timeout`."""
    probe: Json | None = None
    """The body, if it is a probe."""
    is_health_check: bool = False
    is_settlement: bool = False
    is_answered: bool = False
    role: str | None = None
    resends: int = 0
    """How many of `bodies` the node has handed back."""
    nonce: str | None = None
    """The number in the header `Quorate-Nonce`."""
    stale: int = 0
    """How many calls the node has refused for their nonce. They are not among `bodies`."""


def summarize(exchanges: list[Exchange]) -> Json:
    """Returns what a `sent` step can expect."""
    own = [exchange for exchange in exchanges if exchange.bodies]
    probes = [exchange for exchange in exchanges if exchange.probe is not None]
    bodies = [body for exchange in own for body in exchange.bodies]
    resends = sum(exchange.resends for exchange in own)
    stays = ((one.role == "leader") == (one.node == next.node) for one, next in itertools.pairwise(own))
    waits = [wait_ms(body.get("wait", "")) for body in bodies]
    return {
        "requests": len(own),
        "at": {**dict.fromkeys([*NAMES, "spare"], 0), **Counter(exchange.node for exchange in own)},
        "combined": sum(exchange.is_combined for exchange in own),
        "resends": resends,
        "calls": len(bodies) - resends,
        "ids": len({body["id"] for body in bodies if body.get("id")}),
        "nonces": len({exchange.nonce for exchange in own} - {None, "0"}),
        "staleNonces": sum(exchange.stale for exchange in exchanges),
        "settlements": sum(exchange.is_settlement and exchange.is_answered for exchange in own),
        "timeoutMs": milliseconds(own[0].timeout) if own else None,
        "answeredByLeader": sum(exchange.role == "leader" for exchange in own),
        "followsLeader": all(stays) and any(exchange.role == "leader" for exchange in own),
        "skipsLeader": skips_leader(exchanges),
        "shortestWaitMs": min(waits, default=None),
        "longestWaitMs": max(waits, default=None),
        "probes": len(probes),
        "answeredProbes": sum(exchange.is_answered for exchange in probes),
        "probedNodes": len({exchange.node for exchange in probes}),
        "probeIds": len({exchange.probe.get("id") for exchange in probes}),
        "probe": probes[-1].probe if probes else None,
        "healthChecks": sum(exchange.is_health_check for exchange in exchanges),
        "route": [f"{exchange.node} said {exchange.role}" for exchange in own[:20]],
    }


def skips_leader(exchanges: list[Exchange]) -> bool:
    """Whether a call went to a node that no probe has found to lead. An election on a busy machine excuses it."""
    roles = {(exchange.node, exchange.role) for exchange in exchanges if exchange.is_answered}
    leaders = {exchange.node for exchange in exchanges if exchange.probe and exchange.role == "leader"}
    is_stable = len(roles) == len(dict(roles)) and len(leaders) == 1
    return is_stable and any(exchange.bodies and exchange.node not in leaders for exchange in exchanges)


def wait_ms(duration: str) -> int:
    units = {"h": 3_600_000, "m": 60_000, "s": 1000, "ms": 1}
    return sum(int(number) * units[unit] for number, unit in re.findall(r"(\d+)(ms|h|m|s)", duration))


def milliseconds(timeout: str | None) -> int | str | None:
    """Leaves a malformed header as it is, so that it matches no range."""
    return int(timeout[:-2]) if timeout and re.fullmatch(r"\d+ms", timeout) else timeout
