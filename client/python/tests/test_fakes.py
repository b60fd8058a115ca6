"""The fakes that services test with."""

import asyncio

import pytest

from quorate import Decision, Denied, Settled, Unavailable
from quorate.testing import AsyncFakeClient, FakeCall, FakeClient


def test_fake_records_calls_and_lets_the_test_decide() -> None:
    with FakeClient(lambda _: Decision(False, retry_after=900, blocked_seconds=900)) as fake:
        decision = fake.check({"user": "bob"}, domain="login", wait=3600)
        assert (decision.admitted, decision.blocked_seconds, decision.headers) == (False, 900, {"retry-after": "900"})
        fake.reset("bob", policy="logins")
        assert fake.report("bob", hits=2).is_recorded
        with pytest.raises(Denied), fake.reserve("bob"):
            pass
    assert fake.calls[:2] == [
        FakeCall(operation="check", domain="login", descriptors=[{"user": "bob"}], hits=1, wait=3600),
        FakeCall(operation="reset", domain="default", descriptors=[{"client_id": "bob"}], policy="default/logins"),
    ]


def test_async_fake_settles_as_a_node_does() -> None:
    async def spend() -> None:
        async with AsyncFakeClient() as fake:
            assert await fake.check("bob")
            async with fake.reserve("bob", costs={"tokens": 400, "usd": 3}) as budget:
                budget.used(100, "tokens")
        assert budget.settled_costs["tokens"] == Settled(charged=100, refunded=300, overdrawn=0)
        assert (fake.calls[1].settled_hits, fake.calls[1].settled_costs) == (1, {"tokens": 100, "usd": 3})

    asyncio.run(spend())


def test_fake_raises_for_wrong_arguments_and_chosen_errors() -> None:
    def fail(_: FakeCall) -> bool:
        raise Unavailable("no node answered")

    fake = FakeClient(fail)
    with pytest.raises(TypeError, match="wiat"):
        fake.check("bob", wiat=5)
    with pytest.raises(ValueError, match="wait"):
        fake.check("bob", wait=-1)
    with pytest.raises(Unavailable):
        fake.reset("bob", policy="logins")
    with pytest.raises(NotImplementedError):
        fake.lock("report")
