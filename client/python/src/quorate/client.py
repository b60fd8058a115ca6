"""The synchronous client."""

import os
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime
from types import TracebackType
from typing import Self, TypeVar

from ._account_calls import AccountCalls, Keys, period_query
from ._backlog import Backlog
from ._calls import SHUTDOWN_POLL, Call, Calls, Observer
from ._check import Descriptors, OnUnavailable, check, check_body, check_seconds, new_id, report, waiting_check
from ._credentials import Token, TokenSource, Trust
from ._holding import Holding
from ._http import Options
from ._lock import Lock
from ._nodes import Nodes
from ._period_lists import Page, Periods
from ._process import PerProcess, start_thread
from ._reservation import Reservation
from ._reset import Reset, reset, reset_body
from ._slow_checks import SlowChecks
from ._steps import Steps
from ._transport import SyncTransport
from ._warnings import Warnings
from .accounts import Account, Adjusted, EventBatch
from .answers import Decision
from .errors import QuorateError

# As type parameters they would vanish from this public module, where programs can import them.
H = TypeVar("H", bound=Holding)
T = TypeVar("T")


class _Stopped(Exception):
    """The block ended, and with it the renewals."""


def _keep(transport: SyncTransport, holding: Holding, stop: threading.Event) -> None:
    def pause(seconds: float) -> None:
        if stop.wait(seconds):
            raise _Stopped

    try:
        transport.run(holding._keep(), pause=pause)
    except _Stopped:
        pass
    except RuntimeError:
        # The client may be closed before the block ends, or while the last renewal is on its way.
        if not (stop.is_set() or holding._is_over):
            raise


class Client:
    """Asks the nodes of a cluster. Create it once and keep it: threads may share it, and it works after a fork.

    Args:
        urls: the URLs of the nodes. Any of them answers, and if one fails, the next is asked. A host with several
            addresses stands for as many nodes.
        token: the token that authenticates this client, if the nodes need one. To replace it while the client runs,
            give the `Path` of a file, which is read at most once a second, or a function, which is called now and for
            each request, from any thread. If either fails later, the last valid token stays in use.
        verify: as in httpx: whether to check the certificates of nodes, or a context with your own rules.
        ca: a file with the authority that signed the certificates of the nodes. It is read again like that of a token.
        timeout: seconds that a call may take, without the time that it waits for a lock, or behind other calls of
            this client that the nodes are answering. A report, or a check with an id, is repeated for at most 55 s.
        on_unavailable: what `check` and `reserve` do if no node decides: `deny`, `allow`, or `raise` `Unavailable`.
            With `allow`, they do not wait once an outage is known.
        combine: send concurrent checks in one request. Each keeps its own answer, and a lone check waits for nothing.
        prefer_leader: send to the leader, which saves the round trip from a follower to it. Otherwise the client stays
            with a random node until that fails.
        observer: is called with an `Observation` when a check, reservation or report has ended, in the caller's thread
            or task. It must not block. Its errors are logged and change no decision.
    """

    def __init__(
        self,
        urls: str | Iterable[str],
        *,
        token: TokenSource | None = None,
        verify: bool | ssl.SSLContext = True,
        ca: str | os.PathLike[str] | None = None,
        timeout: float = 5.0,
        on_unavailable: OnUnavailable = "deny",
        combine: bool = True,
        prefer_leader: bool = False,
        observer: Observer | None = None,
    ) -> None:
        self._nodes = Nodes(urls, prefer_leader)
        self._warnings = Warnings()
        self._slow_checks = SlowChecks()
        self._timeout = check_seconds("timeout", timeout)
        self._accounts = AccountCalls(self._nodes, self._timeout)
        trust = Trust(self._nodes.use_tls, verify, ca, self._warnings)
        options = Options(self._nodes, None if token is None else Token(token, self._warnings), trust)
        self._calls = Calls(options, self._timeout, on_unavailable, observer, self._warnings)
        self._backlog = PerProcess(lambda: Backlog(options, self._warnings))
        self._transport = PerProcess(lambda: SyncTransport(options, combine))

    def check(
        self,
        descriptors: Descriptors,
        *,
        hits: int = 1,
        costs: Mapping[str, int] | None = None,
        domain: str = "default",
        partial: bool = False,
        id: str | None = None,
        exactly_once: bool = False,
        wait: float = 0.0,
        limit: tuple[int, float] | None = None,
        on_unavailable: OnUnavailable | None = None,
    ) -> Decision:
        """Counts a request, if it is admitted. The answer is true if so.

        Args:
            descriptors: a client id; or keys with values, such as `{"tenant": "acme"}`; or a list of these.
            hits: what the request costs. 0 only reads the quota, and a negative number gives back what was used.
            costs: what limits with a unit charge instead of the hits, such as `{"tokens": 4000}`. A limit whose unit is
                not named charges nothing, and denies the request when nothing is left.
            domain: the domain of the policies.
            partial: charge as many hits as are left. `granted` in the answer is their number.
            id: at most 64 bytes. Requests with the same id within a minute are charged once.
            exactly_once: create an id, so that the request can be sent again if a node fails meanwhile. Without an id,
                such a request counts as unavailable, because it may have been charged.
            wait: seconds to wait for its turn instead of being denied, in addition to the client's timeout. It is
                denied early if the wait cannot be long enough, starts no block, and is charged exactly once.
            limit: hits and seconds. Replaces the number of hits in the limits with this window.
            on_unavailable: replaces the choice of the client.
        """
        if exactly_once and id is None:
            id = new_id()
        body = check_body(descriptors, hits, domain, partial, id, limit, costs)
        choice = self._calls.choice if on_unavailable is None else on_unavailable
        if wait == 0:
            steps = check(self._nodes, self._warnings, self._slow_checks, body, choice, self._timeout)
        else:
            steps = waiting_check(self._nodes, self._warnings, body, choice, self._timeout, wait)
        return self._run(steps, Call(self._calls, "check", domain, choice))

    def reset(self, descriptors: Descriptors, *, policy: str, domain: str = "default") -> Reset:
        """Deletes the hits and blocks that one policy has for a client, as after a successful login.

        It raises `Unavailable` whatever `on_unavailable` says, and `RequestRejected` if the policy does not match or
        the token lacks the role `reset`.

        Args:
            descriptors: as for `check`.
            policy: `namespace/name`, or a name in the namespace `default`.
            domain: the domain of the policy.
        """
        return self._run(reset(self._nodes, reset_body(descriptors, policy, domain), self._timeout))

    def reserve(
        self,
        descriptors: Descriptors,
        hits: int = 1,
        *,
        costs: Mapping[str, int] | None = None,
        ttl: float = 60.0,
        domain: str = "default",
        partial: bool = False,
        limit: tuple[int, float] | None = None,
        slots: int = 1,
        wait: float = 0.0,
        on_unavailable: OnUnavailable | None = None,
    ) -> AbstractContextManager[Reservation]:
        """Reserves hits for work whose cost is known only afterwards, and settles them when the `with` block ends.

        `with` raises `Denied` if there is not enough quota.

        Args:
            descriptors: as for `check`.
            hits: the most that the work may cost. In the end, only what `Reservation.used` has counted is charged.
            costs: the same for limits with a unit. With costs, the hits stay as reserved unless the block counts hits.
                A unit that it does not count stays charged, unless it counts nothing at all.
            ttl: seconds after which all hits count as used if this process vanishes. The block may take longer.
            domain: the domain of the policies.
            partial: reserve as many hits as are left. `granted` is their number.
            limit: as for `check`.
            slots: how many slots the work takes of each `Concurrency` limit.
            wait: how many seconds to wait if the reservation would be denied. For a plain turn, use `check`.
            on_unavailable: replaces the choice of the client. With `allow`, the work is not counted.
        """
        body = check_body(descriptors, hits, domain, partial, None, limit, costs)
        choice = self._calls.choice if on_unavailable is None else on_unavailable
        return self._held(
            lambda: Reservation(
                self._nodes, self._warnings, self._backlog, body, ttl, slots, wait, choice, self._timeout
            ),
            lambda: Call(self._calls, "reserve", domain, choice),
        )

    def lock(
        self,
        name: str,
        *,
        ttl: float = 30.0,
        wait: float | None = None,
        permits: int = 1,
        owner: str | None = None,
        domain: str = "default",
        lock_delay: float = 0.0,
    ) -> AbstractContextManager[Lock]:
        """Holds a lock while the `with` block runs.

        `with` raises `NotAcquired` if others hold the lock for longer than `wait`, and `Unavailable` if no node
        answered for that long.

        Args:
            name: 1 to 256 bytes.
            ttl: seconds after which the lock ends if this process vanishes. It is renewed meanwhile.
            wait: seconds to wait for the lock. 0 does not wait, and None waits as long as it takes.
            permits: how many may hold the lock together. All should give the same number.
            owner: how others see the holder, for example the address of a leader.
            domain: locks of different domains are different.
            lock_delay: seconds for which nobody gets the lock after this process vanishes.
        """
        return self._held(
            lambda: Lock(self._nodes, self._timeout, name, ttl, wait, permits, owner, domain, lock_delay),
            lambda: Call(self._calls),
        )

    def report(
        self,
        descriptors: Descriptors,
        *,
        costs: Mapping[str, int] | None = None,
        hits: int = 0,
        domain: str = "default",
        id: str | None = None,
        limit: tuple[int, float] | None = None,
        time: datetime | None = None,
    ) -> Decision:
        """Charges what was already spent to every limit, whatever is left of it.

        The report is repeated until `timeout`, at most for 50 s, and counts once. Then it raises `Unavailable`,
        whatever `on_unavailable` says. If no limit takes it, `is_recorded` of the result is false.

        Args:
            descriptors: as for `check`.
            costs: what limits with a unit charge, such as `{"tokens": 4000}`.
            hits: what limits without a unit charge.
            domain: the domain of the policies.
            id: at most 64 bytes. Give one to send the report again yourself. It counts once for a day if the report
                charged an account, otherwise and with nodes before 0.5 for a minute.
            limit: as for `check`.
            time: when it was spent, with a time zone. Accounts charge the period that contains it; see `is_late` of the
                result. Give the same time when you send the report again. Nodes before 0.5 refuse it.
        """
        body = check_body(descriptors, hits, domain, False, id, limit, costs)
        return self._run(
            report(self._nodes, self._warnings, body, time, self._timeout), Call(self._calls, "report", domain)
        )

    def account(self, policy: str, client: Keys) -> Account:
        """Reads the account of one client.

        The admin port serves accounts and events. The data port does if it requires tokens, and with `UI=true` it only
        reads them. These methods raise `Unavailable` whatever `on_unavailable` says.

        Args:
            policy: `namespace/name`, or a name in the namespace `default`.
            client: a client id, or the policy's `countBy` keys with their values, such as `{"team": "search"}`.
        """
        return self._run(self._accounts.account(policy, client))

    def periods(
        self,
        policy: str,
        *,
        client: Keys | None = None,
        name: str | None = None,
        ended_after: datetime | None = None,
        ended_by: datetime | None = None,
        page_size: int = 1000,
        complete: bool = False,
    ) -> Periods:
        """Yields the open periods, in no particular order. Each account that exists throughout is listed once.

        Args:
            policy: as for `account`.
            client: only the clients with these values. It need not be all of the policy's keys.
            name: only the limit with this name.
            ended_after: the periods that ended after this time, instead of the open ones. It needs a time zone.
            ended_by: the same for those that ended at this time or before.
            page_size: how many periods one request reads, at most 1000.
            complete: raise `RequestRejected` with the code `pending` until the span has ended and all its periods are
                final. It needs `ended_by`. Lost periods are no error: read `is_complete` of the result after the loop.
        """

        def read_page(after: str | None) -> Page:
            query = period_query(client, name, ended_after, ended_by, page_size, complete)
            return self._run(self._accounts.page(policy, query, after))

        return Periods(read_page)

    def adjust(
        self,
        policy: str,
        client: Keys,
        name: str,
        *,
        id: str,
        grant: int | None = None,
        used: int | None = None,
        refund: int | None = None,
        time: datetime | None = None,
        note: str | None = None,
    ) -> Adjusted:
        """Corrects an account, and creates it if necessary. Give one of `grant`, `used` and `refund`.

        Args:
            policy: as for `account`.
            client: as for `account`. It may have further keys, which choose an override. The account supplies
                those that it lacks.
            name: the name of a `CalendarWindow` or `Balance` limit.
            id: at most 255 bytes, or 64 with nodes before 0.5. It counts once for at least 35 days, so use that of the
                payment, and repeat the call after `Unavailable`. The same id for another change raises
                `RequestRejected` with status 409.
            grant: adds to the limit, and may be negative. On a calendar limit it ends with the period.
            used: sets what is used in the period.
            refund: lowers what the period has spent. Credit that it has `drawn` returns first.
            time: a time in the period to change, with a time zone. That period must not be final. The default is now.
            note: why, in at most 256 bytes. With a refund, a time or a note, the call fails unless all members run
                release 0.5 or later.
        """
        return self._run(self._accounts.adjust(policy, client, name, id, grant, used, refund, time, note))

    def delete_account(self, policy: str, client: Keys) -> bool:
        """Deletes the account of one client with all its periods, and returns whether it had one."""
        return self._run(self._accounts.delete(policy, client))

    def events(
        self, namespace: str = "default", *, after: str | None = None, follow: bool = True
    ) -> Iterator[EventBatch]:
        """Yields the events of a namespace's policies in batches, the oldest first.

        Raises `MissedEvents` if some after the cursor may be missing, and `Unavailable` if no node answers.

        Args:
            namespace: the namespace of the policies.
            after: the cursor of the last batch that was handled. None begins with the oldest event.
            follow: wait for new events without end. Otherwise stop after the newest.
        """
        while True:
            batch = self._run(self._accounts.events(namespace, after, follow))
            if batch.cursor != after:
                after = batch.cursor
                yield batch
            elif not follow:
                return

    def _run(self, steps: Steps[T], call: Call | None = None) -> T:
        with call or Call(self._calls) as call:
            return call.end(self._transport.get().run(steps, call))

    def _held(self, create: Callable[[], H], new_call: Callable[[], Call]) -> AbstractContextManager[H]:
        # Wrong arguments raise here. Each entry into the block creates its own: two with one id would be one holder.
        create()
        return self._block(create, new_call)

    @contextmanager
    def _block(self, create: Callable[[], H], new_call: Callable[[], Call]) -> Iterator[H]:
        with new_call() as call:
            holding, transport, stop = create(), self._transport.get(), threading.Event()
            try:
                call.end(transport.run(holding._begin(), call))
                start_thread("quorate-renewal", lambda: _keep(transport, holding, stop))
            except QuorateError:
                raise
            except BaseException:
                transport.run(holding._abandon())
                raise
            transport.held.add(holding)
            try:
                yield holding
            finally:
                if not holding._is_inherited:
                    stop.set()
                    transport.held.discard(holding)
                    transport.run(holding._end())

    def close(self) -> None:
        """Gives back what this process has reserved or locked, and closes its connections. A later call opens one."""
        self._calls.stop_probes()
        transport = self._transport.take()
        if transport is not None:
            transport.close()
        if (backlog := self._backlog.take()) is not None:
            backlog.close()

    def shutdown(self, timeout: float | None = None) -> None:
        """Waits for the calls in flight, open `with` blocks and repeated settlements, and closes the client for good.

        Calls that begin meanwhile or later raise `ClientClosed`.

        Args:
            timeout: seconds after which it closes the client anyway, as `close` does. By default the client's timeout.
        """
        deadline = time.monotonic() + (self._timeout if timeout is None else check_seconds("timeout", timeout))
        self._calls.is_shut_down = True
        try:
            while self._is_busy() and time.monotonic() < deadline:
                time.sleep(SHUTDOWN_POLL)
        finally:
            self.close()

    def _is_busy(self) -> bool:
        return bool(self._calls.in_flight.get()) or self._backlog.get().is_busy

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()
