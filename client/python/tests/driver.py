"""Runs the shared cases through `Client` (argument `sync`) or `AsyncClient` (`async`). See tests/clients/README.md."""

import asyncio
import json
import logging
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

import quorate
from quorate.errors import Unencodable

Json = dict[str, Any]
THREADS_MAX = 1000
Sample = tuple[float, float, str]
LOAD_THREADS_MAX = 2500
OUTPUT = threading.Lock()


class Warnings(logging.Handler):
    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.lines: deque[str] = deque(maxlen=1000)

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(record.getMessage())


class Observed:
    def __init__(self) -> None:
        self.counts = dict.fromkeys(["admitted", "denied", "openByClient", "openByPolicy", "failed"], 0)
        self.mutex = threading.Lock()

    def __call__(self, seen: quorate.Observation) -> None:
        if seen.failed_open:
            kind = "openByClient" if seen.failed_open == "client" else "openByPolicy"
        elif seen.decision is None or seen.decision.is_unavailable:
            kind = "failed"
        else:
            kind = "admitted" if seen.decision else "denied"
        with self.mutex:
            self.counts[kind] += 1


WARNINGS = Warnings()
OBSERVED: dict[int, Observed] = {}


def client_arguments(call: Json) -> Json:
    return {
        "urls": call["urls"],
        "timeout": call["timeoutMs"] / 1000,
        "combine": call["combine"],
        "prefer_leader": call["preferLeader"],
        "on_unavailable": "raise" if call["onUnavailable"] == "error" else call["onUnavailable"],
        "token": call.get("token"),
        "observer": OBSERVED.setdefault(call["n"], Observed()),
    }


def arguments(call: Json) -> Json:
    """Those of `check`, `report`, `reserve` and `reset`."""
    same = ("descriptors", "domain", "hits", "costs", "partial", "id", "policy")
    given: Json = {name: call[name] for name in same if name in call}
    if "exactlyOnce" in call:
        given["exactly_once"] = call["exactlyOnce"]
    if "limit" in call:
        given["limit"] = (call["limit"]["hits"], call["limit"]["windowMs"] / 1000)
    if "waitMs" in call:
        given["wait"] = call["waitMs"] / 1000
    if "ttlMs" in call:
        given["ttl"] = call["ttlMs"] / 1000
    return {**given, **time_argument(call)}


def time_argument(call: Json) -> Json:
    return {"time": datetime.fromisoformat(call["time"])} if "time" in call else {}


def adjust_arguments(call: Json) -> Json:
    same: Json = {name: call[name] for name in ("policy", "name", "id", "grant", "refund", "note") if name in call}
    return {**same, **time_argument(call), "client": call["key"]}


def list_arguments(call: Json) -> Json:
    return {
        "policy": call["policy"],
        "ended_after": datetime.fromtimestamp(call["endedAfter"], UTC),
        "ended_by": datetime.fromtimestamp(call["endedBy"], UTC),
        "complete": call["complete"],
    }


def count(reservation: quorate.Reservation, call: Json) -> None:
    if "hits" in call:
        reservation.used(call["hits"])
    for unit, cost in call.get("costs", {}).items():
        reservation.used(cost, unit)


def seconds(date: datetime | None) -> int | None:
    return None if date is None else int(date.timestamp())


def starts(call: Json) -> Iterator[float]:
    """When the checks of a load are due. A late start counts as latency."""
    first = time.time()
    return (first + i / call["rate"] for i in range(round(call["rate"] * call["seconds"])))


def sample(start: float, decision: quorate.Decision | None) -> Sample:
    if decision is None:
        outcome = "error"
    elif decision.is_unavailable:
        outcome = "open" if decision else "closed"
    else:
        outcome = "admit" if decision else "deny"
    return start * 1000, (time.time() - start) * 1000, outcome


def take_ended(checks: deque[Future[Sample]] | deque[asyncio.Task[Sample]]) -> Iterator[Sample]:
    """Drops the oldest checks that have ended. Thousands of them would make the garbage collector pause the load."""
    while checks and checks[0].done():
        yield checks.popleft().result()


def make_without_io(call: Json) -> Json:
    match call["op"]:
        case "observed":
            return dict(OBSERVED[call["client"]].counts)
        case "warnings":
            return {"lines": list(WARNINGS.lines)}
        case "addressKey":
            return {"key": quorate.address({"client": (call["address"], 0), "headers": []})}
    raise NotImplementedError(call["op"])


def of_limit(limit: quorate.Limit) -> Json:
    renamed = {"resetSeconds": limit.reset_seconds, "soft": limit.is_soft, "skipped": limit.is_skipped}
    same = {name: getattr(limit, name) for name in ("policy", "name", "limit", "remaining", "used", "unit")}
    return {**same, **renamed, "resetAt": seconds(limit.reset_at), "overflowTo": limit.overflow_to}


def of_decision(decision: quorate.Decision) -> Json:
    return {
        "admitted": decision.admitted,
        "granted": decision.granted,
        "limits": [of_limit(limit) for limit in decision.limits],
        "deniedBy": decision.denied_by,
        "retryAfter": decision.retry_after,
        "retryAfterMs": decision.retry_after_ms,
        "blockedSeconds": decision.blocked_seconds,
        "unmatched": decision.is_unmatched,
        "unavailable": decision.is_unavailable,
        "errorCode": decision.error_code,
        "unusedCosts": decision.unused_costs,
        "headers": decision.headers,
        "remaining": decision.remaining,
        "remainingTokens": decision.remaining_in("tokens"),
        "recorded": decision.is_recorded,
        "reason": decision.reason,
        "repeated": decision.is_repeated,
        "late": decision.is_late,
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
        {"id": each.id, "refund": each.refund, "note": each.note, "before": of_figures(each.before)}
        for each in account.adjustments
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
    return {**same, "denied": event.is_denied, "cutOff": event.is_cut_off, "period": of_period(event.period)}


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
        case quorate.ClientClosed():
            return {"kind": "closed"}
        case asyncio.CancelledError() | TimeoutError():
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
            case "reset":
                return asdict(self.clients[call["client"]].reset(**arguments(call)))
            case "report":
                return of_decision(self.clients[call["client"]].report(**arguments(call)))
            case "reserve":
                block = self.clients[call["client"]].reserve(**arguments(call))
                reservation = block.__enter__()
                self.blocks[call["n"]] = block, reservation
                return of_decision(reservation.decision)
            case "settle":
                block, reservation = self.blocks.pop(call["reservation"])
                try:
                    count(reservation, call)
                finally:
                    block.__exit__(None, None, None)
                return {} if call.get("quietly") else of_settlement(reservation)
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
            case "close":
                self.clients[call["client"]].shutdown(None if call.get("wait") else 0)
                return {}
            case "load":
                return {"samples": self.load(call)}
        return make_without_io(call)

    def load(self, call: Json) -> list[Sample]:
        def check(start: float) -> Sample:
            try:
                return sample(start, self.clients[call["client"]].check(**arguments(call)))
            except quorate.QuorateError:
                return sample(start, None)

        samples: list[Sample] = []
        checks: deque[Future[Sample]] = deque()
        with ThreadPoolExecutor(LOAD_THREADS_MAX) as threads:
            for start in starts(call):
                time.sleep(max(start - time.time(), 0))
                checks.append(threads.submit(check, start))
                samples += take_ended(checks)
        return [*samples, *take_ended(checks)]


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
                return of_decision(await self.check(call))
            case "reset":
                return asdict(await self.clients[call["client"]].reset(**arguments(call)))
            case "report":
                return of_decision(await self.clients[call["client"]].report(**arguments(call)))
            case "reserve":
                block = self.clients[call["client"]].reserve(**arguments(call))
                reservation = await block.__aenter__()
                self.blocks[call["n"]] = block, reservation
                return of_decision(reservation.decision)
            case "settle":
                block, reservation = self.blocks.pop(call["reservation"])
                try:
                    count(reservation, call)
                finally:
                    await block.__aexit__(None, None, None)
                return {} if call.get("quietly") else of_settlement(reservation)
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
            case "close":
                await self.clients[call["client"]].shutdown(None if call.get("wait") else 0)
                return {}
            case "load":
                return {"samples": await self.load(call)}
        return make_without_io(call)

    async def check(self, call: Json) -> quorate.Decision:
        deadline = call["deadlineMs"] / 1000 if "deadlineMs" in call else None
        return await asyncio.wait_for(self.clients[call["client"]].check(**arguments(call)), deadline)

    async def load(self, call: Json) -> list[Sample]:
        async def check(start: float) -> Sample:
            try:
                return sample(start, await self.check(call))
            except quorate.QuorateError, TimeoutError:
                return sample(start, None)

        samples: list[Sample] = []
        checks: deque[asyncio.Task[Sample]] = deque()
        for start in starts(call):
            await asyncio.sleep(start - time.time())
            checks.append(asyncio.create_task(check(start)))
            samples += take_ended(checks)
        return [*samples, *await asyncio.gather(*checks)]


if __name__ == "__main__":
    logging.getLogger("quorate").addHandler(WARNINGS)
    match sys.argv[1:]:
        case ["sync"]:
            Threads().run()
        case ["async"]:
            asyncio.run(Tasks().run())
        case _:
            sys.exit("usage: driver.py sync|async")
