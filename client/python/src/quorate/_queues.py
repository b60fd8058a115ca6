"""Queues in which the calls of a client wait, so that thousands of them need few connections. It does no I/O."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field

from ._nodes import Node, Nodes
from ._steps import Failure, Line, Served, Turn

TURNS_MAX = 100
"""Calls of one queue that are served at the same time. Each needs a connection."""
STUCK_MAX = 300
"""Further calls of one queue that may wait for an overdue node, so that they do not block the way to the others."""
WAITING_MAX = 10_000
"""Calls that wait in one queue. Further ones fail at once."""
FRONT_MAX = 200
"""Calls that wait for a turn and watch the clock. Those behind them sleep until they move up, because the timers of
thousands would leave no processor time for the requests. They came later, so their patience ends later."""
SLEEP_MAX = 60.0
"""Seconds after which a call looks again, because not every timer accepts an endless wait."""


@dataclass
class Queue:
    """Calls that are served in the order in which they came. Nobody waits while a turn is free."""

    served: set[Ticket] = field(default_factory=set)
    stuck: set[Ticket] = field(default_factory=set)
    """Those of `served` that take no turn any more."""
    waiting: OrderedDict[Ticket, None] = field(default_factory=OrderedDict)
    behind: OrderedDict[Ticket, None] = field(default_factory=OrderedDict)
    """Those that wait behind `FRONT_MAX` others."""
    moved_at: float = float("-inf")
    """When a call of this queue last got through to a node."""

    def has_free_turn(self) -> bool:
        """Whether another call may be served."""
        return len(self.served) - len(self.stuck) < TURNS_MAX

    def serve_waiting(self) -> None:
        """Gives the free turns to the calls that wait."""
        while True:
            if self.waiting and self.has_free_turn():
                following, _ = self.waiting.popitem(last=False)
                self.served.add(following)
            elif self.behind and len(self.waiting) < FRONT_MAX:
                following, _ = self.behind.popitem(last=False)
                self.waiting[following] = None
            else:
                return
            following.wake()


class Ticket:
    """The place of a call in a queue, until it leaves."""

    def __init__(self, step: Turn | Line, wake: Callable[[], object]) -> None:
        self.step = step
        self.wake = wake
        self.queue: Queue | None = None
        """None if it was full."""
        self.node: Node | None = None
        """Where the call has sent its latest request."""
        self.came_behind = False
        """If so, the first `wake` says that it has moved up, and the second that it is served."""
        self.sleepers_ahead = 0
        """How many calls were in `Queue.behind` when this one joined them."""
        self._came_at = time.monotonic()

    def sleep(self) -> float:
        """Returns for how many seconds to sleep unless `wake` is called. 0 if the wait is over."""
        if self.queue is None or self in self.queue.served:
            return 0.0
        return min(max(self.step.patience - self._stalled(self.queue), 0.0), SLEEP_MAX)

    def outcome(self) -> Served | Failure | None:
        """Returns how the wait has ended; None if its patience did."""
        if self.queue is None:
            reason = f"{WAITING_MAX} calls of this client wait already; make fewer at the same time"
            return Failure(reason, may_have_arrived=False, is_overload=True)
        return Served(self._stalled(self.queue)) if self in self.queue.served else None

    def note_progress(self) -> None:
        """Tells the calls behind this one that the nodes work."""
        if self.queue is not None:
            self.queue.moved_at = time.monotonic()

    def _stalled(self, queue: Queue) -> float:
        return time.monotonic() - max(self._came_at, queue.moved_at)


class Queues:
    """The queues that have calls in them, by name. Threads may share it."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # The garbage collector or a signal may end a `with` block in a thread that is in here.
        self._mutex = threading.RLock()
        self._queues: dict[str, Queue] = {}

    def join(self, ticket: Ticket) -> None:
        """Serves a call, or puts it behind the others if there is room."""
        with self._mutex:
            queue = self._queues.setdefault(ticket.step.queue, Queue())
            if len(queue.waiting) + len(queue.behind) >= WAITING_MAX:
                return
            ticket.queue = queue
            if queue.has_free_turn():
                queue.served.add(ticket)
            # In a line, each caller chooses how long it waits.
            elif len(queue.waiting) >= FRONT_MAX and isinstance(ticket.step, Turn):
                ticket.came_behind = True
                ticket.sleepers_ahead = len(queue.behind)
                queue.behind[ticket] = None
            else:
                queue.waiting[ticket] = None

    def pass_stuck_calls(self, ticket: Ticket) -> None:
        """Frees the turns of calls at overdue nodes for those that wait in this ticket's queue, if a node is left."""
        queue = ticket.queue
        if (
            queue is None
            or not queue.waiting
            or not (overdue := self._nodes.overdue())
            or self._nodes.are_all_overdue()
        ):
            return
        with self._mutex:
            stuck = [other for other in queue.served - queue.stuck if other.node in overdue]
            queue.stuck.update(stuck[: STUCK_MAX - len(queue.stuck)])
            queue.serve_waiting()

    def leave(self, ticket: Ticket | None) -> None:
        """Removes a call, if it is still there, and serves the next one."""
        if ticket is None or (queue := ticket.queue) is None:
            return
        with self._mutex:
            queue.waiting.pop(ticket, None)
            queue.behind.pop(ticket, None)
            queue.served.discard(ticket)
            queue.stuck.discard(ticket)
            queue.serve_waiting()
            if not queue.served and self._queues.get(ticket.step.queue) is queue:
                del self._queues[ticket.step.queue]


class Places:
    """What one call has in the queues: at most one turn, and one place in a line. `leave` ends both."""

    def __init__(self, queues: Queues) -> None:
        self._queues = queues
        self._turn: Ticket | None = None
        self._line: Ticket | None = None

    def join(self, step: Turn | Line, wake: Callable[[], object]) -> Ticket:
        """Ends the turn before, and joins a queue."""
        self.end_turn()
        ticket = Ticket(step, wake)
        if isinstance(step, Turn):
            self._turn = ticket
        else:
            self._line = ticket
        self._queues.join(ticket)
        return ticket

    def note_node(self, node: Node) -> None:
        """Notes where the call sends a request."""
        if self._turn is not None:
            self._turn.node = node

    def note_progress(self) -> None:
        """Notes that the call got through to a node."""
        if self._turn is not None:
            self._turn.note_progress()

    def end_turn(self) -> None:
        """Lets the next call send."""
        self._queues.leave(self._turn)
        self._turn = None

    def leave(self) -> None:
        """Leaves all queues."""
        self.end_turn()
        self._queues.leave(self._line)
