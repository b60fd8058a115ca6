"""The nonce: its rules on a clock that only the steps move, and its headers at a gate."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from quorate import Client, Decision, Denied, Observation, RequestRejected, Reservation, Unavailable
from quorate._backlog import Backlog
from quorate._check import OnUnavailable, check, report, waiting_check
from quorate._combined import combine, split
from quorate._nodes import Nodes
from quorate._outage import Outage
from quorate._slow_checks import SlowChecks
from quorate._steps import Event, Failure, HandedBack, Pause, Reply, Request, Send, Served, Steps, call
from quorate._warnings import Warnings
from quorate.errors import Overloaded

from .either_client import Connect, also_in_trio
from .gate import ADMITTED, DENIED, FAILED_OPEN, Gate
from .waiting import PATIENCE, clock_at

Answer = Callable[[Send], Event]

URLS = [f"http://127.0.0.1:{port}" for port in (1, 2, 3)]
PLAIN = {"domain": "test", "descriptors": [], "hits": 1}
BODY = {**PLAIN, "id": "a"}
HELD = {**ADMITTED, "hold": {"id": "h", "expiresInSeconds": 60}}
N = 1_000_000
UNCONFIRMED = {"code": "denial_unconfirmed", "error": "not withdrawn"}


def stale(nonce: object) -> dict[str, object]:
    return {"code": "stale_nonce", "error": "stale", "nonce": nonce}


class Script:
    """One client, whose requests get the given answers in order."""

    def __init__(self) -> None:
        self.now = 0.0
        self.nodes = Nodes(URLS)
        self.sent: list[Send] = []
        self.pauses: list[float] = []
        self.last_step: object = None
        self.backlog: list[Callable[[], Steps[None]]] = []

    @property
    def nonces(self) -> list[int | None]:
        return [send.nonce for send in self.sent]

    @property
    def retries(self) -> list[bool]:
        return [send.is_retry for send in self.sent]

    def take[T](self, steps: Steps[T], *answers: Answer, otherwise: Answer | None = None) -> T:
        self.sent, left = [], list(answers)
        event: Event = None
        while True:
            try:
                step = steps.send(event)
            except StopIteration as end:
                assert not left, "the call has ended early"
                result: T = end.value
                return result
            event, self.last_step = Served(0), step
            if isinstance(step, Send):
                self.sent.append(step)
                event = otherwise(step) if otherwise and not left else left.pop(0)(step)
            elif isinstance(step, Pause):
                self.pauses.append(step.seconds)
                self.now += step.seconds

    def reply(self, status: int = 200, body: object = ADMITTED, header: object = None, after: float = 0) -> Answer:
        def answer(send: Send) -> Event:
            self.now += after
            headers = {} if header is None else {"quorate-nonce": str(header)}
            if status == 429:
                headers["retry-after"] = "1"
            return Reply(send, status, headers, json.dumps(body).encode())

        return answer

    def refuse(self, nonce: object, after: float = 0) -> Answer:
        return self.reply(409, stale(nonce), after=after)

    def lose(self, learned: int = 0, may_have_arrived: bool = True) -> Answer:
        """Fails, while another call learns a nonce."""

        def answer(_: Send) -> Event:
            if learned:
                self.learn(learned)
            return Failure("closed", may_have_arrived)

        return answer

    def stay_silent(self, send: Send) -> Event:
        self.now += send.timeout
        return Failure("silent", may_have_arrived=True, is_timeout=True)

    def learn(self, nonce: int) -> None:
        self.nodes.nonce.note_refusal(nonce, self.now)

    def next_nonce(self) -> int | None:
        self.take(self.check(), self.reply())
        return self.sent[0].nonce

    def check(self, wait: float = 0, choice: OnUnavailable = "raise") -> Steps[Decision]:
        if wait:
            return waiting_check(self.nodes, Warnings(), PLAIN, choice, 30, wait)
        return check(self.nodes, Warnings(), SlowChecks(), BODY, choice, 30)

    def report(self) -> Steps[Decision]:
        return report(self.nodes, Warnings(), PLAIN, None, 30)

    def reservation(self, wait: float = 0, choice: OnUnavailable = "raise") -> Reservation:
        backlog = Client(URLS)._backlog
        return Reservation(self.nodes, Warnings(), backlog, PLAIN, 60, 1, wait, choice, 30)

    def start(self, kind: str) -> Steps[Decision]:
        wait = 20 if kind.startswith("waiting") else 0
        if kind.endswith("reservation"):
            return self.reservation(wait)._begin()
        return self.report() if kind == "report" else self.check(wait)


@pytest.fixture
def script(monkeypatch: pytest.MonkeyPatch) -> Script:
    script = Script()
    for module in ("_steps", "_waiting"):
        monkeypatch.setattr(f"quorate.{module}.time", clock_at(lambda: script.now))
    monkeypatch.setattr(Nodes, "awaits_addresses", lambda _: False)
    monkeypatch.setattr(Nodes, "leader_candidates", lambda _: [])
    monkeypatch.setattr(Backlog, "add", lambda _, steps, ttl: script.backlog.append(steps))
    return script


each_kind = pytest.mark.parametrize("kind", ["check", "waiting check", "report", "reservation", "waiting reservation"])


@pytest.mark.parametrize(("header", "kept"), [(N + 1, N + 1), (N - 1, N), ("soon", N), (f"+{N + 1}", N), (1 << 53, N)])
def test_header_replaces_the_nonce_only_with_a_higher_number(script: Script, header: object, kept: int) -> None:
    script.take(script.check(), script.refuse(N), script.reply(header=header))
    assert script.next_nonce() == kept


def test_refusal_replaces_the_nonce_with_a_lower_one(script: Script) -> None:
    script.learn(N)
    script.take(script.check(), script.refuse(5), script.reply())
    assert script.nonces == [N, 5]
    assert script.next_nonce() == 5


def test_nonce_is_fresh_for_10_seconds_even_if_a_header_repeats_it(script: Script) -> None:
    script.take(script.check(), script.refuse(N), script.reply(header=N, after=9))
    assert script.next_nonce() == N
    script.now = 10
    assert script.next_nonce() == 0


@pytest.mark.parametrize("body", [*map(stale, [None, "7", True, -1, 1.5]), {"code": "other", "nonce": N}, []])
def test_conflict_without_a_nonce_is_an_ordinary_one(script: Script, body: object) -> None:
    with pytest.raises(RequestRejected, match="409"):
        script.take(script.check(), script.reply(409, body))
    assert script.next_nonce() == 0


@pytest.mark.parametrize(("path", "body"), [("/v1/check", PLAIN), ("/v1/locks/a", BODY), ("/v1/holds/h/renew", BODY)])
def test_other_requests_have_no_nonce(script: Script, path: str, body: dict[str, Any]) -> None:
    script.learn(N)
    script.take(call(script.nodes, Request("POST", path, body), 30), script.reply())
    assert script.nonces == [None]


@pytest.mark.parametrize(("nonces", "lowest"), [([None, 7, 5], 5), ([7, 0, None], 0), ([None, None], None)])
def test_combined_request_has_the_lowest_nonce(nonces: list[int | None], lowest: int | None) -> None:
    send = Send(Nodes(URLS).at(0), URLS[0], "POST", b"{}", 1, 1)
    assert combine([replace(send, nonce=nonce) for nonce in nonces], 1).nonce == lowest


def test_member_of_a_combined_request_reads_its_refusal_and_the_outer_header(script: Script) -> None:
    def embedded(status: int, body: object, header: int | None = None) -> Answer:
        def answer(send: Send) -> Event:
            whole = script.reply(200, {"responses": [{"status": status, "body": body}]}, header)(send)
            assert isinstance(whole, Reply)
            return split([send], whole)[0]

        return answer

    assert script.take(script.check(), embedded(409, stale(N)), embedded(200, ADMITTED, N + 1))
    assert script.nonces == [0, N]
    assert script.next_nonce() == N + 1


@each_kind
@pytest.mark.parametrize(("first", "may_have_arrived", "second"), [(N, True, N), (N, False, N + 1), (0, True, N + 1)])
def test_nonce_is_fixed_once_it_may_have_been_charged(
    script: Script, kind: str, first: int, may_have_arrived: bool, second: int
) -> None:
    script.learn(first)
    script.take(script.start(kind), script.lose(N + 1, may_have_arrived), script.reply(body=HELD))
    assert (script.nonces, script.retries) == ([first, second], [False, may_have_arrived])


@each_kind
def test_0_is_no_retry_but_the_nonce_that_replaces_it_is(script: Script, kind: str) -> None:
    script.take(script.start(kind), script.lose(), script.refuse(N), script.reply(body=HELD))
    assert (script.nonces, script.retries) == ([0, 0, N], [False, False, True])


def test_only_node_that_answers_is_distant_and_denies_a_refused_check(script: Script) -> None:
    def distant(send: Send) -> Event:
        if send.timeout < 0.2 or send.node != script.sent[0].node:
            return script.stay_silent(send)
        return (script.reply(429, DENIED, after=0.2) if send.nonce else script.refuse(N, after=0.2))(send)

    steps = check(script.nodes, Warnings(), SlowChecks(), BODY, "allow", 0.7)
    decision = script.take(steps, otherwise=distant)
    assert (decision.admitted, decision.is_unavailable) == (False, False)


@each_kind
def test_refused_request_is_sent_again_to_the_same_node_with_its_time_anew(script: Script, kind: str) -> None:
    answers = [script.refuse(N, after=1), script.refuse(N + 70_000, after=2), script.reply(body=HELD)]
    assert script.take(script.start(kind), *answers)
    first, _, last = script.sent
    assert script.nonces == [0, N, N + 70_000]
    assert (last.node, last.timeout) == (first.node, first.timeout - (3 if first.wait else 0))
    wait = {"wait": "0h0m17s0ms"} if first.wait else {}
    assert json.loads(last.content) == {**json.loads(first.content), **wait}
    assert not script.pauses


def test_check_that_was_handed_back_can_be_refused(script: Script) -> None:
    script.take(script.check(), lambda _: HandedBack(5, is_slow=False), script.refuse(N, after=1), script.reply())
    assert (script.nonces, script.sent[-1].timeout) == ([0, 0, N], 10)


@each_kind
@pytest.mark.parametrize("current", [N - 1, N, N + 60_000])
def test_call_ends_when_its_fixed_nonce_is_refused(script: Script, kind: str, current: int) -> None:
    script.learn(N)
    with pytest.raises(Overloaded, match="charged twice") as raised:
        script.take(script.start(kind), script.lose(), script.refuse(current))
    assert (raised.value.may_have_happened, raised.value.code) == (True, None)
    assert isinstance(script.last_step, Send), "a wait for another turn could fail, and so fail open"
    assert script.next_nonce() == current


@pytest.mark.parametrize("wait", [0, 20])
@pytest.mark.parametrize("policy_fails_open", [False, True])
def test_nothing_admits_a_call_that_is_too_late(script: Script, wait: int, policy_fails_open: bool) -> None:
    script.learn(N)
    first = script.reply(body=FAILED_OPEN) if policy_fails_open else script.lose()
    decision = script.take(script.check(wait, "allow"), first, script.refuse(N + 1))
    assert (decision.admitted, decision.is_unavailable) == (False, True)
    assert "charged twice" in str(decision.error)


@pytest.mark.parametrize("wait", [0, 20])
@pytest.mark.parametrize(("status", "body"), [(200, FAILED_OPEN), (503, {"code": "disk_full"}), (429, "of a proxy")])
def test_only_a_decision_admits_after_an_unconfirmed_denial(
    script: Script, wait: int, status: int, body: object
) -> None:
    answers = [script.reply(body=FAILED_OPEN), script.reply(503, UNCONFIRMED)]
    decision = script.take(script.check(wait, "allow"), *answers, otherwise=script.reply(status, body, after=1))
    assert (decision.admitted, decision.is_unavailable, decision.error_code) == (False, True, "denial_unconfirmed")
    assert "has denied" in str(decision.error)


def test_unconfirmed_denial_holds_for_later_rounds(script: Script) -> None:
    answers = [script.reply(503, UNCONFIRMED), script.reply(429, {**DENIED, "retryAfterMs": 1000})]
    assert not script.take(script.check(600, "allow"), *answers, otherwise=script.stay_silent)


def test_refusals_that_use_up_the_time_have_no_effect_and_blame_no_node(script: Script) -> None:
    with pytest.raises(Unavailable) as raised:
        script.take(script.check(), *[script.refuse(N, after=10)] * 3)
    assert (raised.value.may_have_happened, raised.value.code) == (False, None)
    assert len({send.node for send in script.sent}) == 3
    assert not script.nodes._failed_at


@pytest.mark.parametrize("wait", [0, 20])
def test_resends_end_with_the_call(script: Script, wait: int) -> None:
    script.take(script.check(wait), *[script.refuse(N, after=9)] * (5 if wait else 3), script.reply())
    assert script.sent[-1].at + script.sent[-1].timeout == wait + 30


@each_kind
def test_refusal_that_is_read_after_a_stall_does_not_end_the_call(script: Script, kind: str) -> None:
    assert script.take(script.start(kind), script.refuse(N, after=50), script.reply(body=HELD))
    assert script.nonces == [0, N]


@pytest.mark.parametrize("nonce", [0, N])
@pytest.mark.parametrize("wait", [0, 20])
def test_refund_keeps_the_last_nonce_and_ends_at_any_refusal(script: Script, nonce: int, wait: int) -> None:
    script.learn(nonce)
    with suppress(Denied):
        script.take(script.reservation(wait, "deny")._begin(), *[script.stay_silent] * (4 if wait else 3))
    (refund,) = script.backlog
    script.learn(N + 5)
    script.take(refund(), script.lose(may_have_arrived=False), script.refuse(N + 9))
    assert (script.nonces, script.retries) == ([nonce, nonce], [nonce != 0] * 2)


def test_refund_settles_what_was_reserved_with_the_nonce_of_a_refusal(script: Script) -> None:
    with pytest.raises(Unavailable):
        script.take(script.reservation()._begin(), script.refuse(N), *[script.lose()] * 3)
    script.now += 20
    script.take(script.backlog[0](), script.reply(body=HELD), script.reply(body={}))
    assert (script.nonces, script.retries) == ([N, None], [True, False])
    assert script.sent[1].url.endswith("/v1/holds/h/settle")


@pytest.mark.parametrize("is_check", [True, False])
def test_round_leaves_a_silent_node_after_45_seconds_and_the_next_has_its_own_nonce(
    script: Script, is_check: bool
) -> None:
    script.learn(N)
    steps = script.check(600) if is_check else script.reservation(600)._begin()
    denied = script.reply(429, {**DENIED, "retryAfterMs": 1000}, header=N + 45_000)
    script.take(steps, script.stay_silent, denied, script.reply(body=HELD))
    assert (script.sent[0].wait, script.sent[0].timeout) == (40, 45)
    assert (script.nonces, script.retries) == ([N, N, N + 45_000], [False, True, False])


def test_pauses_are_short_once_an_attempt_may_have_been_charged(script: Script) -> None:
    denied = script.reply(429, {**DENIED, "retryAfterMs": 130_000})
    script.take(script.check(600), script.refuse(N), denied, script.lose(), denied, denied, script.reply())
    assert script.pauses == [100, 30, 30]


@also_in_trio
def test_refusal_is_seen_by_neither_the_observer_nor_the_watch_for_an_outage(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    suspicions: list[Outage] = []
    monkeypatch.setattr(Outage, "suspect", lambda outage: suspicions.append(outage))
    monkeypatch.setattr("quorate._nonce.FRESH_SECONDS", 2 * PATIENCE)
    monkeypatch.setattr("quorate._nodes.OVERDUE_SECONDS", 2 * PATIENCE)
    observed: list[Observation] = []
    with Gate("") as gate:
        client = connect(gate.url, on_unavailable="allow", observer=observed.append)
        checking = client.check("a", id="1")
        gate.next().answer(409, stale(N))
        again = gate.next()
        again.response_headers["Quorate-Nonce"] = str(N + 1)
        again.answer(429, DENIED)
        assert not checking.result(PATIENCE)
        for request_id in (None, "2"):
            checking = client.check("a", id=request_id)
            gate.next().answer(200, ADMITTED)
            assert checking.result(PATIENCE)
    assert [arrival.headers["quorate-nonce"] for arrival in gate.arrivals] == ["0", str(N), None, str(N + 1)]
    assert (len(observed), suspicions) == (3, [])


def test_refused_refund_warns_of_nothing(caplog: pytest.LogCaptureFixture) -> None:
    with ThreadPoolExecutor() as pool, Gate("") as gate, Client(gate.url, timeout=PATIENCE) as client:
        reserving = pool.submit(client.reserve("a", on_unavailable="raise").__enter__)
        for _ in range(3):
            gate.next().answer(500, {})
        assert isinstance(reserving.exception(PATIENCE), Unavailable)
        gate.next().answer(409, stale(N))
        client.shutdown()
    assert [arrival.headers["quorate-nonce"] for arrival in gate.arrivals] == ["0"] * 4
    assert not caplog.records
