"""Runs the shared cases through `Client` (argument `sync`) or `AsyncClient` (`async`). See tests/clients/README.md."""

from __future__ import annotations

import asyncio
import json
import sys
import threading
from collections import deque
from dataclasses import asdict
from datetime import datetime, timezone
from typing import Any

import quorate
from quorate.errors import Unencodable

Json = dict[str, Any]
THREADS_MAX = 1000
OUTPUT = threading.Lock()


def client_arguments(call: Json) -> Json:
    return {
        "urls": call["urls"],
        "timeout": call["timeoutMs"] / 1000,
        "combine": call["combine"],
        "prefer_leader": call["preferLeader"],
        "on_unavailable": "raise" if call["onUnavailable"] == "error" else call["onUnavailable"],
        "token": call.get("token"),
    }


def arguments(call: Json) -> Json:
    """Those of `check`, `report` and `reserve`."""
    same = ("descriptors", "domain", "hits", "costs", "partial", "id")
    given: Json = {name: call[name] for name in same if name in call}
    if "exactlyOnce" in call:
        given["exactly_once"] = call["exactlyOnce"]
    if "limit" in call:
        given["limit"] = (call["limit"]["hits"], call["limit"]["windowMs"] / 1000)
    if "ttlMs" in call:
        given["ttl"] = call["ttlMs"] / 1000
    return given


def adjust_arguments(call: Json) -> Json:
    same: Json = {name: call[name] for name in ("policy", "name", "id", "grant", "note") if name in call}
    return {**same, "client": call["key"]}


def list_arguments(call: Json) -> Json:
    return {
        "policy": call["policy"],
        "ended_after": datetime.fromtimestamp(call["endedAfter"], timezone.utc),
        "ended_by": datetime.fromtimestamp(call["endedBy"], timezone.utc),
        "complete": call["complete"],
    }


def count(reservation: quorate.Reservation, call: Json) -> None:
    if "hits" in call:
        reservation.used(call["hits"])
    for unit, cost in call.get("costs", {}).items():
        reservation.used(cost, unit)


def seconds(time: datetime | None) -> int | None:
    return None if time is None else int(time.timestamp())


def of_limit(limit: quorate.Limit) -> Json:
    renamed = {"resetSeconds": limit.reset_seconds, "soft": limit.is_soft, "skipped": limit.is_skipped}
    same = {name: getattr(limit, name) for name in ("policy", "name", "limit", "remaining", "used", "unit")}
    return {**same, **renamed, "resetAt": seconds(limit.reset_at)}


def of_decision(decision: quorate.Decision) -> Json:
    return {
        "admitted": decision.admitted,
        "granted": decision.granted,
        "limits": [of_limit(limit) for limit in decision.limits],
        "deniedBy": decision.denied_by,
        "retryAfter": decision.retry_after,
        "unavailable": decision.is_unavailable,
        "errorCode": decision.error_code,
        "unusedCosts": decision.unused_costs,
        "headers": decision.headers,
        "remaining": decision.remaining,
        "recorded": decision.is_recorded,
        "reason": decision.reason,
        "repeated": decision.is_repeated,
    }


def of_settlement(reservation: quorate.Reservation) -> Json:
    if reservation.settled is None:
        raise quorate.Unavailable("the reservation was not settled")
    costs = {unit: asdict(settled) for unit, settled in reservation.settled_costs.items()}
    return {**asdict(reservation.settled), "costs": costs}


def of_period(period: quorate.Period) -> Json:
    times = {"start": seconds(period.start), "end": seconds(period.end)}
    renamed = {"final": period.is_final, "soft": period.is_soft, "retired": period.is_retired}
    return {**asdict(period), **times, **renamed, "planLimit": period.plan_limit, "remaining": period.remaining}


def of_figures(figures: quorate.Figures | None) -> Json | None:
    return None if figures is None else {**asdict(figures), "planLimit": figures.plan_limit}


def of_account(account: quorate.Account) -> Json:
    by_name = {name: of_period(period) for name, period in account.periods.items()}
    adjustments = [
        {"id": each.id, "note": each.note, "before": of_figures(each.before)} for each in account.adjustments
    ]
    return {"periods": list(by_name.values()), "byName": by_name, "adjustments": adjustments}


def of_adjusted(adjusted: quorate.Adjusted) -> Json:
    period = None if adjusted.period is None else of_period(adjusted.period)
    return {"period": period, "repeated": adjusted.is_repeated, "before": of_figures(adjusted.before)}


def of_list(read: list[quorate.Period], periods: quorate.Periods | quorate.AsyncPeriods) -> Json:
    complete = {True: "yes", False: "no", None: "unknown"}[periods.is_complete]
    return {
        "periods": list(map(of_period, read)),
        "complete": complete,
        "pending": periods.pending,
        "lost": periods.lost,
    }


def of_event(event: quorate.Event) -> Json:
    same = {name: getattr(event, name) for name in ("id", "policy", "threshold")}
    return {**same, "denied": event.is_denied, "period": of_period(event.period)}


def of_events(batch: quorate.EventBatch) -> Json:
    return {"events": list(map(of_event, batch.events)), "cursor": batch.cursor}


def of_error(error: BaseException) -> Json:
    match error:
        case Unencodable() | TypeError() | ValueError():
            return {"kind": "invalid"}
        case quorate.MissedEvents():
            return {"kind": "missedEvents", "oldest": error.oldest}
        case quorate.RequestRejected():
            return {"kind": "refused", "status": error.status}
        case quorate.Unavailable():
            return {"kind": "unavailable", "mayHaveHappened": error.may_have_happened}
        case quorate.Denied():
            return {"kind": "denied", "decision": of_decision(error.decision)}
        case asyncio.CancelledError():
            return {"kind": "cancelled"}
    return {"kind": "other"}


def answer(call: Json, result: Json | BaseException) -> None:
    if isinstance(result, BaseException):
        code = result.code if isinstance(result, quorate.QuorateError) else None
        line = {"n": call["n"], "error": {**of_error(result), "code": code, "message": str(result) or repr(result)}}
    else:
        line = {"n": call["n"], "ok": result}
    with OUTPUT:
        print(json.dumps(line), flush=True)


class Threads:
    def __init__(self) -> None:
        self.clients: dict[int, quorate.Client] = {}
        self.blocks: dict[int, tuple[Any, quorate.Reservation]] = {}

    def run(self) -> None:
        for line in sys.stdin.buffer:
            calls = deque(json.loads(line))
            together = threading.Barrier(min(len(calls), THREADS_MAX))
            for _ in range(together.parties):
                threading.Thread(target=self.work, args=(calls, together), daemon=True).start()

    def work(self, calls: deque[Json], together: threading.Barrier) -> None:
        together.wait()
        while True:
            try:
                call = calls.popleft()
            except IndexError:
                return
            try:
                answer(call, self.make(call))
            except Exception as error:
                answer(call, error)

    def make(self, call: Json) -> Json:
        match call["op"]:
            case "client":
                self.clients[call["n"]] = quorate.Client(**client_arguments(call))
                return {}
            case "check":
                return of_decision(self.clients[call["client"]].check(**arguments(call)))
            case "report":
                return of_decision(self.clients[call["client"]].report(**arguments(call)))
            case "reserve":
                block = self.clients[call["client"]].reserve(**arguments(call))
                reservation = block.__enter__()
                self.blocks[call["n"]] = block, reservation
                return of_decision(reservation.decision)
            case "settle":
                block, reservation = self.blocks.pop(call["reservation"])
                count(reservation, call)
                block.__exit__(None, None, None)
                return of_settlement(reservation)
            case "account":
                return of_account(self.clients[call["client"]].account(call["policy"], call["key"]))
            case "adjust":
                return of_adjusted(self.clients[call["client"]].adjust(**adjust_arguments(call)))
            case "periods":
                periods = self.clients[call["client"]].periods(**list_arguments(call))
                return of_list(list(periods), periods)
            case "events":
                batches = self.clients[call["client"]].events(call["namespace"], after=call["after"] or None)
                return of_events(next(batch for batch in batches if batch.events))
        raise NotImplementedError(call["op"])


class Tasks:
    def __init__(self) -> None:
        self.clients: dict[int, quorate.AsyncClient] = {}
        self.blocks: dict[int, tuple[Any, quorate.Reservation]] = {}
        self.tasks: dict[int, asyncio.Task[Json]] = {}

    async def run(self) -> None:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            for call in json.loads(line):
                self.start(call)

    def start(self, call: Json) -> None:
        def end(task: asyncio.Task[Json]) -> None:
            del self.tasks[call["n"]]
            answer(call, asyncio.CancelledError() if task.cancelled() else task.exception() or task.result())

        self.tasks[call["n"]] = asyncio.create_task(self.make(call))
        self.tasks[call["n"]].add_done_callback(end)

    async def make(self, call: Json) -> Json:
        match call["op"]:
            case "client":
                self.clients[call["n"]] = quorate.AsyncClient(**client_arguments(call))
                return {}
            case "check":
                return of_decision(await self.clients[call["client"]].check(**arguments(call)))
            case "report":
                return of_decision(await self.clients[call["client"]].report(**arguments(call)))
            case "reserve":
                block = self.clients[call["client"]].reserve(**arguments(call))
                reservation = await block.__aenter__()
                self.blocks[call["n"]] = block, reservation
                return of_decision(reservation.decision)
            case "settle":
                block, reservation = self.blocks.pop(call["reservation"])
                count(reservation, call)
                await block.__aexit__(None, None, None)
                return of_settlement(reservation)
            case "account":
                return of_account(await self.clients[call["client"]].account(call["policy"], call["key"]))
            case "adjust":
                return of_adjusted(await self.clients[call["client"]].adjust(**adjust_arguments(call)))
            case "periods":
                periods = self.clients[call["client"]].periods(**list_arguments(call))
                return of_list([period async for period in periods], periods)
            case "events":
                batches = self.clients[call["client"]].events(call["namespace"], after=call["after"] or None)
                return of_events(await anext(batch async for batch in batches if batch.events))
            case "cancel":
                if call["call"] in self.tasks:
                    self.tasks[call["call"]].cancel()
                return {}
        raise NotImplementedError(call["op"])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["sync"]:
            Threads().run()
        case ["async"]:
            asyncio.run(Tasks().run())
        case _:
            sys.exit("usage: driver.py sync|async")
