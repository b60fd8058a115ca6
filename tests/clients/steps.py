"""Takes the steps of one case through one driver. README.md describes each step."""

import asyncio
import json
import math
import sys
import uuid
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime

from cluster import HTTP
from drivers import Driver, Json
from expectations import differences, fill, matches
from nodes import Nodes
from relay import BLOCKER, OTHERS, Relay
from traffic import Exchange, summarize

CLIENT = {"nodes": ["leader"], "timeoutMs": 60_000, "combine": True, "preferLeader": True, "onUnavailable": "error"}
CHARGE = {"domain": "hourly", "descriptors": [{"client_id": "$key"}], "hits": 1}
DEFAULTS = {
    "check": CHARGE,
    "report": {**CHARGE, "hits": 0},
    "reserve": {**CHARGE, "ttlMs": 60_000},
    "reset": {"domain": CHARGE["domain"], "descriptors": CHARGE["descriptors"]},
    "settle": {},
    "account": {},
    "adjust": {},
    "periods": {"complete": False},
    "events": {"after": ""},
    "cancel": {},
    "observed": {},
    "close": {"wait": False},
    "addressKey": {},
}
POLL_SECONDS = 0.1
"""The pause between two calls of a step that waits for the state of a client."""
OTHERS_LIMIT = 1000
OTHERS_ON_EACH_SIDE = 3


class Disturbed(Exception):
    """The driver has lost the CPU at a moment that keeps a step from testing what it is for."""


class Run:
    """One run of a case, with its own key, clients and relay. `close` ends it."""

    def __init__(
        self, case: Json, how: str, driver: Driver, nodes: Nodes, fault: Callable[[], Awaitable[None]]
    ) -> None:
        self.results: list[Json] = []
        self._case, self._how, self._driver, self._nodes, self._fault = case, how, driver, nodes, fault
        self._relay = Relay()
        self._client: Json = {}
        self._counted = 0
        """How many exchanges the `sent` steps have covered."""
        self._with_nonce_from: int | None = None
        """The first exchange after a `nonce` step, if the nodes have nonces."""
        self._unmet: list[str] = []
        """What the current step still waits for. It explains a case that runs out of time."""
        self._started: dict[str, asyncio.Future[Json]] = {}
        self._others: list[tuple[int, asyncio.Future[Json]]] = []
        year = datetime.now(UTC).year
        self._variables = {
            "key": f"key-{uuid.uuid4().hex}",
            "unit": f"unit-{uuid.uuid4().hex[:12]}",
            "token": nodes.token,
            "closed": nodes.urls["closed"].removeprefix("http://"),
            "year": year,
            "thisYear": int(datetime(year, 1, 1, tzinfo=UTC).timestamp()),
            "nextYear": int(datetime(year + 1, 1, 1, tzinfo=UTC).timestamp()),
            "long": "x" * 300,
            "huge": "x" * (300 << 10),
        }

    async def take_steps(self) -> None:
        await self._step_client({"client": self._case.get("client", {})})
        for number, step in enumerate(self._case["steps"], 1):
            try:
                kind, self._unmet = next(iter(step)), []
                await (self._step_call if kind in DEFAULTS else getattr(self, f"_step_{kind}"))(step)
                self._require_nonce()
            except BaseException as error:
                for difference in self._unmet:
                    error.add_note(difference)
                error.add_note(f"in step {number}, sent {step.get('how', self._how)}: {json.dumps(step)}")
                raise
        await self._verify_others()

    async def close(self) -> None:
        await self._relay.close()

    async def _step_client(self, step: Json) -> None:
        options = fill({**CLIENT, "combine": self._how != "singly", **step["client"]}, self._variables)
        urls = [await self._url(node) for node in options.pop("nodes")]
        self._client = {"op": "client", "urls": urls, **options}
        self._variables["open"] = 0
        self._verify(step.get("expect", {}), await self._driver.start([self._client])[0])

    async def _url(self, node: str) -> str:
        url = self._nodes.urls[node]
        return url if node == "closed" else await self._relay.listen(node, url)

    async def _step_call(self, step: Json) -> None:
        if "repeatUntil" in step:
            await self._repeat_until(step)
            return
        for _ in range(step.get("repeat", 1)):
            await self._step_together({**step, "together": [step]})

    async def _repeat_until(self, step: Json) -> None:
        """Awaits a state of the client that only its calls show. No result may differ from the step's `expect`."""
        wanted = fill(step["repeatUntil"], self._variables)
        while True:
            first = len(self._relay.exchanges)
            call = self._call(step)
            result = await self._driver.start([call])[0]
            self._note(result)
            if "expect" in step:
                self._verify(step["expect"], result)
            was_sent = any(exchange.bodies for exchange in self._relay.exchanges[first:])
            actual = {**flatten(result), "wasSent": was_sent, "sent": self._sent()}
            if self._is_met(wanted, actual):
                if "as" in step:
                    self._variables[step["as"]] = {"n": call["n"]}
                return
            await asyncio.sleep(POLL_SECONDS)

    async def _step_together(self, step: Json) -> None:
        members = step["together"]
        calls = [self._call(member) for member in members]
        how = step.get("how", self._how if calls[0]["op"] == "check" else "singly")
        results = await self._start(calls, how)
        for member, call, result in zip(members, calls, results, strict=True):
            if "as" in member:
                self._started[member["as"]] = result
                self._variables[member["as"]] = {"n": call["n"]}
            if not step.get("background"):
                self._conclude(member, member.get("as"), await result)
        # While the relay holds a request back, the others in it have no answers either.
        if not step.get("background") and not self._relay.is_holding:
            await self._verify_others()

    async def _step_nonce(self, _: Json) -> None:
        decided = {"admitted": True, "unavailable": False}
        await self._repeat_until({"check": {"hits": 0, "exactlyOnce": True}, "repeatUntil": decided})
        self._counted = len(self._relay.exchanges)
        if any(exchange.stale for exchange in self._relay.exchanges):
            self._with_nonce_from = self._counted

    def _require_nonce(self) -> None:
        if self._with_nonce_from is not None and any(
            exchange.nonce == "0" for exchange in self._relay.exchanges[self._with_nonce_from :]
        ):
            raise Disturbed("the client's nonce became too old")

    async def _step_await(self, step: Json) -> None:
        self._conclude(step, step["await"], await self._started[step["await"]])

    async def _step_running(self, step: Json) -> None:
        call = self._started[step["running"]]
        assert not call.done(), f"the call has ended with {call.result()}"

    async def _step_pause(self, step: Json) -> None:
        await asyncio.sleep(step["pause"] / 1000)

    async def _step_warned(self, step: Json) -> None:
        words, expected = fill(step["warned"], self._variables), step.get("lines", "1..1000")
        while True:
            result = await self._driver.start([{"op": "warnings"}])[0]
            self._verify({}, result)
            lines = [line for line in result["ok"].get("lines") or [] if all(word in line for word in words)]
            if lines or expected == 0:
                assert matches(expected, len(lines)), f"expected {expected} of these warnings: {lines}"
                return
            await asyncio.sleep(POLL_SECONDS)

    async def _step_crowd(self, step: Json) -> None:
        calls = []
        for index in range(step["size"]):
            self._variables["index"] = index
            calls.append(self._call(step["crowd"]))
        results = self._driver.start(calls)
        self._started[step["as"]] = asyncio.ensure_future(tally(results))

    async def _step_relay(self, step: Json) -> None:
        match step["relay"]:
            case {"lose": count}:
                self._relay.losses = math.inf if count == "all" else count
            case {"holdAfter": calls}:
                self._relay.hold_after = calls
            case {"stop": node}:
                await self._relay.stop(node)
            case {"resume": node}:
                await self._relay.resume(node)
            case {"freeze": node}:
                self._relay.frozen.add(node)
            case {"thaw": node}:
                self._relay.frozen.remove(node)
                self._relay.notify()
            case {"first": node}:
                self._relay.first = node
            case {"code": code}:
                self._relay.code = code
            case {"refuse": codes}:
                self._relay.refusals |= codes
            case "release":
                self._relay.release()
            case unknown:
                raise ValueError(f"relay: {unknown} is not valid; README.md lists what the relay does")

    async def _step_until(self, step: Json) -> None:
        if step["until"] == "held":
            await self._relay.until(lambda: self._relay.is_holding)
        else:
            at_least = {name: f"{count}..{sys.maxsize}" for name, count in step["until"].items()}
            await self._relay.until(lambda: self._is_met(at_least, self._sent()))

    async def _step_sent(self, step: Json) -> None:
        self._verify(step["sent"] or {}, {"ok": self._sent()})
        self._counted = len(self._relay.exchanges)

    async def _step_fault(self, _: Json) -> None:
        await self._fault()
        await self._relay.stop(*self._nodes.killed)

    async def _step_policy(self, step: Json) -> None:
        key = self._variables["key"]
        spec = fill(step["policy"], self._variables)
        policy = {
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaPolicy",
            "metadata": {"namespace": key, "name": "own"},
            "spec": spec,
        }
        url = f"{self._nodes.urls['admin']}/v1/policies/{key}/own"
        response = await asyncio.to_thread(HTTP.put, url, json=policy, timeout=60)
        assert response.is_success, response.text

    def _call(self, step: Json) -> Json:
        op = next(iter(step))
        return {"op": op, "client": self._client["n"], **fill({**DEFAULTS[op], **step[op]}, self._variables)}

    def _other(self, hits: int, **entries: str) -> Json:
        descriptor = {"client_id": uuid.uuid4().hex, **entries}
        return self._call({"check": {"domain": OTHERS, "descriptors": [descriptor], "hits": hits}})

    async def _start(self, calls: list[Json], how: str) -> list[asyncio.Future[Json]]:
        if how in ("singly", "plainly"):
            return self._driver.start(calls)
        relay, blockers = self._relay, self._relay.blockers
        relay.blocks = True
        (blocker,) = self._driver.start([self._other(1, role=BLOCKER["value"])])
        await relay.until(lambda: relay.blockers > blockers)

        # Each of the others has its own number of hits, so an answer that reaches the wrong caller shows.
        side, first = OTHERS_ON_EACH_SIDE, len(relay.exchanges)
        hits = range(2, 2 + 2 * side)
        others = [self._other(each) for each in hits]
        results = self._driver.start([*others[:side], *calls, *others[side:]])
        own = results[side:-side]
        self._others += [(1, blocker), *zip(hits, results[:side] + results[-side:], strict=True)]
        for result in own:
            result.add_done_callback(lambda _: relay.notify())

        def arrived() -> list[Exchange]:
            return [exchange for exchange in relay.exchanges[first:] if exchange.bodies]

        def accounted_for() -> int:
            return sum(len(exchange.bodies) for exchange in arrived()) + sum(map(was_rejected_locally, own))

        await relay.until(lambda: accounted_for() >= len(own) or all(result.done() for result in own))
        relay.blocks = False
        relay.notify()
        if how == "combined" and arrived():
            request = arrived()[0]
            if not request.is_combined or len(request.bodies) + sum(map(was_rejected_locally, own)) < len(own):
                raise Disturbed("the library did not combine the checks")
        return own

    async def _verify_others(self) -> None:
        while self._others:
            hits, pending = self._others.pop()
            result = await pending
            if not self._case.get("othersMayFail"):
                self._verify({"admitted": True, "remaining": OTHERS_LIMIT - hits}, result, "another caller's result")

    def _conclude(self, step: Json, name: str | None, result: Json) -> None:
        self.results.append(result)
        self._note(result)
        if name:
            self._variables[name] = {**self._variables.get(name, {}), **result.get("ok", {}), **result.get("error", {})}
        self._verify(step.get("expect", {}), result)

    def _note(self, result: Json) -> None:
        if result.get("stalled"):
            raise Disturbed("the library denied a call because its process was stalled")
        decision = result.get("ok", {})
        self._variables["open"] += bool(decision.get("admitted") and decision.get("unavailable"))

    def _is_met(self, wanted: Json, actual: Json) -> bool:
        self._unmet = list(differences(wanted, actual))
        return not self._unmet

    def _verify(self, expected: Json, result: Json, what: str = "result") -> None:
        expected = fill(expected, self._variables)
        alternatives = [{"error": None, **each} for each in expected.get("anyOf", [expected])]
        wanted = {"anyOf": alternatives} if "anyOf" in expected else alternatives[0]
        found = list(differences(wanted, flatten(result), what))
        assert not found, "\n".join([*found, json.dumps(result)[:2000]])

    def _sent(self) -> Json:
        return summarize(self._relay.exchanges[self._counted :])


def flatten(result: Json) -> Json:
    """Returns a driver's result in the form of an expectation."""
    return {**result.get("ok", {}), "error": result.get("error")}


def was_rejected_locally(result: asyncio.Future[Json]) -> bool:
    return result.done() and result.result().get("error", {}).get("kind") == "invalid"


async def tally(pending: list[asyncio.Future[Json]]) -> Json:
    """Returns how many checks were admitted and denied, and the first that was not decided."""
    results = await asyncio.gather(*pending)
    undecided = [result for result in results if "error" in result or result["ok"].get("unavailable")]
    admitted = sum(bool(result.get("ok", {}).get("admitted")) for result in results)
    denied = len(results) - admitted - len(undecided)
    return {"ok": {"admitted": admitted, "denied": denied, "undecided": len(undecided), "example": undecided[:1]}}
