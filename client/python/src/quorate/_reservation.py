"""Reservations: quota that is charged first and settled when the real cost is known."""

import threading
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from ._backlog import Backlog
from ._check import OnUnavailable, check_wait, decide_alone, new_id
from ._counts import COST_MAX, HITS_MAX, UNITS_MAX, check_unit, check_used, whole
from ._encoding import duration
from ._holding import TTL_MIN, Holding
from ._mistakes import (
    warn_of_refunded_turn,
    warn_of_uncounted_units,
    warn_of_unused_amounts,
    warn_of_unused_costs,
    warn_of_unused_hits,
)
from ._nodes import Nodes
from ._nonce import nonce_in_refusal
from ._process import PerProcess
from ._steps import WAIT_MIN, Attempts, Pause, Reply, Request, Steps, call, insist, turn
from ._waiting import Wait
from ._warnings import Warnings, log
from .answers import Decision, Settled, not_from_a_node, read, read_decision, read_settled
from .errors import Denied, QuorateError, RequestRejected, Unavailable

ABANDON_SECONDS = 1.0
"""The timeout of each request with which an interrupted caller gives a reservation back."""


class Reservation(Holding):
    """Reserved hits and costs, of which those that were used are charged when the `with` block of either client ends.

    With costs, the hits stand for the request itself, so they stay as reserved unless the block counts hits.
    If the block counts nothing, all costs are refunded. If it counts anything, a reserved unit that it did not count
    stays charged, so count 0 to refund it.
    """

    def __init__(
        self,
        nodes: Nodes,
        warnings: Warnings,
        backlog: PerProcess[Backlog],
        body: dict[str, Any],
        ttl: float,
        slots: int,
        wait: float,
        choice: OnUnavailable,
        timeout: float,
    ) -> None:
        super().__init__(nodes, timeout, ttl)
        if body["hits"] < (0 if "costs" in body else 1):
            raise ValueError(f"hits: {body['hits']} cannot be reserved; use 1 or more")
        self._warnings = warnings
        self._backlog = backlog
        self._body = {**body, "id": new_id(), "ttl": duration(ttl), "slots": whole(slots)}
        self._wait = check_wait(wait)
        self._choice = choice
        self._attempts = Attempts()
        """Of the latest round that was sent. A refund needs their nonce."""
        self._path: str | None = None
        self._used: int | None = None
        """None until hits are counted."""
        self._costs: dict[str, int] = {}
        """Only the units that were counted."""
        self._reserved_units = frozenset[str](body.get("costs", ()))
        self._has_warned = False
        self._mutex = threading.Lock()
        self._decision = Decision(admitted=False)
        self._settled: Settled | None = None
        self._settled_costs: dict[str, Settled] = {}
        self._unused_costs: tuple[str, ...] = ()

    @property
    def decision(self) -> Decision:
        """The decision about the reservation, with the state of each limit."""
        return self._decision

    @property
    def granted(self) -> int:
        """The reserved hits. Fewer than requested only with `partial`."""
        return self._decision.granted

    @property
    def total(self) -> int:
        """The hits counted so far."""
        return self._used or 0

    def total_in(self, unit: str) -> int:
        """The cost counted so far in this unit."""
        return self._costs.get(unit, 0)

    @property
    def settled(self) -> Settled | None:
        """The hits that were charged. None before the block ends, and if no node settled the reservation."""
        return self._settled

    @property
    def settled_costs(self) -> Mapping[str, Settled]:
        """What was charged in each unit of the reservation's limits. Empty while `settled` is None."""
        return self._settled_costs

    @property
    def unused_costs(self) -> tuple[str, ...]:
        """The units of the settlement that no limit has, so that they were not charged. Empty before it."""
        return self._unused_costs

    def used(self, hits: float, unit: str | None = None) -> None:
        """Counts hits that were used, in addition to those before. They may be more than were reserved.

        With a unit it counts a cost, which need not have been reserved: `used(700, "tokens")`.
        2.0 counts as 2, and a fraction raises `ValueError`.
        """
        self._count(hits, unit, is_total=False)

    def used_in_total(self, hits: float, unit: str | None = None) -> None:
        """Replaces what was counted so far, for example when a reply ends with its exact cost."""
        self._count(hits, unit, is_total=True)

    def _count(self, number: float, unit: str | None, is_total: bool) -> None:
        name, most = ("hits", HITS_MAX) if unit is None else (check_unit(unit), COST_MAX)
        total = check_used(number, name)
        if self._is_inherited and not self._has_warned:
            # A thread of the parent may have had the mutex during the fork.
            self._has_warned, self._mutex = True, threading.Lock()
            log.warning("hits that a child process counts are not charged; return them to the process that reserved")
        with self._mutex:
            if self._is_over:
                raise RuntimeError("the reservation is settled already; count inside its `with` block")
            if not is_total:
                total += self.total if unit is None else self.total_in(unit)
            if total > most:
                raise ValueError(f"{name}: a total of {total} cannot be settled; count at most {most} in one block")
            if unit is None:
                self._used = total
            elif len({unit, *self._costs, *self._reserved_units}) <= UNITS_MAX:
                self._costs[unit] = total
            else:
                raise ValueError(f"unit: {unit!r} cannot be settled; count at most {UNITS_MAX} units in one block")

    def _begin(self) -> Steps[Decision]:
        request = Request("POST", "/v1/holds", self._body, fails_open=self._choice == "allow", undo=self._undo)
        try:
            decision = yield from self._reserve(request)
        except Unavailable as error:
            if error.may_have_happened:
                self._backlog.get().add(partial(self._find_and_refund, self._timeout), self._ttl)
            decision = decide_alone(error, self._choice, self._body["hits"])
        self._decision = decision
        if not decision:
            raise Denied(decision)
        return decision

    def _note_sent(self, attempts: Attempts) -> None:
        self._attempts, self._was_sent = attempts, True

    def _reserve(self, request: Request) -> Steps[Decision]:
        if self._wait > 0:
            reply = yield from Wait(self._nodes, request, self._timeout, self._note_sent).run(self._wait)
        else:
            left = yield from turn("ask", self._timeout)
            self._note_sent(Attempts())
            reply = yield from call(self._nodes, request, left, attempts=self._attempts)
        decision, body = read_decision(reply, self._body["hits"])
        warn_of_unused_amounts(self._warnings, decision, self._body["hits"])
        if decision:
            hold = body.get("hold")
            if not isinstance(hold, dict) or not isinstance(hold.get("id"), str):
                raise not_from_a_node(reply)
            self._path = f"/v1/holds/{hold['id']}"
            self._extend(reply, hold)
        return decision

    def _keep(self) -> Steps[None]:
        # A limit on slots may allow less than `ttl`.
        term = min(self._ttl, self.remaining)
        pause = term / 2
        while self._path:
            yield Pause(pause)
            request = Request("POST", f"{self._path}/renew", {"ttl": duration(self._ttl)})
            try:
                # A node that hangs must leave time for another one before the reservation expires.
                left = yield from turn("renew", min(self._timeout, max(term, TTL_MIN) / 2))
                reply = yield from call(self._nodes, request, left)
                self._extend(reply, read(reply, 200))
                term = min(self._ttl, self.remaining)
                pause = term / 2
            except Unavailable:
                pause = min(1.0, max(term, TTL_MIN) / 10)
            except RequestRejected as error:
                if self._is_over:
                    return
                self._warnings.warn("a reservation was not renewed, so it has ended: %s", error)
                return

    def _end(self) -> Steps[None]:
        with self._mutex:
            was_over, self._is_over = self._is_over, True
        if was_over or self._path is None:
            return
        request = Request("POST", f"{self._path}/settle", self._usage())
        try:
            reply = yield from insist(self._nodes, request, self._timeout)
            body = read(reply, 200)
            try:
                self._settled = read_settled(body)
                self._settled_costs = {unit: read_settled(cost) for unit, cost in body.get("costs", {}).items()}
                self._unused_costs = tuple(body.get("unusedCosts", ()))
            except AttributeError, KeyError, TypeError, ValueError:
                raise not_from_a_node(reply) from None
            warn_of_unused_costs(self._warnings, self._unused_costs)
        except RequestRejected as error:
            text = "a reservation of %d hits was not settled and stays charged, because a node refused: %s"
            self._warnings.warn(text, self.granted, error)
        except Unavailable:
            self._backlog.get().add(partial(self._settle_later, request, self._timeout), self._ttl)

    def _usage(self) -> dict[str, Any]:
        """Returns the body of the settlement, and warns of likely mistakes in it."""
        has_counted = self._used is not None or bool(self._costs)
        costs = self._costs if has_counted else dict.fromkeys(self._reserved_units, 0)
        warn_of_uncounted_units(self._warnings, self._reserved_units.difference(costs))
        resembles_check = not self._reserved_units and (self._wait > 0 or self._body["hits"] == 1)
        if resembles_check and not has_counted:
            warn_of_refunded_turn(self._warnings, self._decision)
        if self.total > 0:
            warn_of_unused_hits(self._warnings, self._decision)
        # Nodes charge as reserved what a settlement does not name. Those before 0.4 refuse the field `costs`.
        used: dict[str, Any] = {"costs": costs} if costs else {}
        if self._used is not None or not costs:
            used["hits"] = self.total
        return used

    def _settle_later(self, request: Request, timeout: float) -> Steps[None]:
        body = read((yield from call(self._nodes, request, timeout)), 200)
        warn_of_unused_costs(self._warnings, body.get("unusedCosts", ()))

    def _find_and_refund(self, timeout: float) -> Steps[None]:
        """The request has an id, so its repetition returns the reservation that it may have made."""
        request = Request("POST", "/v1/holds", self._body)
        if self._wait:
            request = request.with_wait(WAIT_MIN)
        attempts = Attempts(nonce=self._attempts.nonce or 0, is_refund=True)
        reply = yield from call(self._nodes, request, timeout, attempts=attempts)
        # Nothing is reserved, and the nodes would refuse a delayed copy too.
        if nonce_in_refusal(reply.status, reply.body) is not None:
            return
        # An earlier round, or `_undo`, has refunded it.
        if reply.error_code() != "reservation_ended" and (refund := self._refund_of(read(reply, 200, 429))):
            yield from self._settle_later(refund, timeout)

    def _undo(self, reply: Reply) -> None:
        """Refunds a reservation that a node granted after the caller had stopped waiting for it."""
        with suppress(QuorateError):
            if refund := self._refund_of(read(reply, 200)):
                self._backlog.get().add(partial(self._settle_later, refund, self._timeout), self._ttl)

    def _refund_of(self, answer: Mapping[str, Any]) -> Request | None:
        """Returns the settlement that charges nothing, or None if the answer grants nothing."""
        hold = answer.get("hold")
        if not isinstance(hold, dict) or "id" not in hold:
            return None
        costs = {"costs": dict.fromkeys(self._reserved_units, 0)} if self._reserved_units else {}
        return Request("POST", f"/v1/holds/{hold['id']}/settle", {"hits": 0, **costs})

    def _abandon(self) -> Steps[None]:
        if not self._was_sent:
            return
        try:
            # The caller is leaving, and may end the process next. So this is tried now, but not for long.
            left = yield from turn("end", min(self._timeout, ABANDON_SECONDS))
            yield from self._find_and_refund(left)
        except Unavailable:
            self._backlog.get().add(partial(self._find_and_refund, self._timeout), self._ttl)
        except RequestRejected:
            return
