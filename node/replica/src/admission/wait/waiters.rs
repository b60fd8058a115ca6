//! The requests of this node's clients that wait for locks or for slots.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_limits::{Acquired, LockEvent, LockName, ReservationId, StateMachine};
use quorate_node_platform::wait_until;
use tokio::sync::{Notify, oneshot};

#[derive(Default)]
pub struct Waiters {
    waiting: Mutex<WaitingRequests>,
    /// A request began to wait.
    began: Notify,
    closing: Notify,
}

#[derive(Default)]
struct WaitingRequests {
    /// Requests for a lock, by their random number.
    asks: BTreeMap<u64, LockRequest>,
    /// Requests for reservations that wait for slots.
    calls: BTreeMap<ReservationId, Arc<Notify>>,
    /// Those who want to know when a lock changes, each under a number of its own.
    watches: BTreeMap<(LockName, u64), Arc<Notify>>,
    last_watch: u64,
    /// Number of checks with `wait`. The cluster does not know them.
    checks: usize,
    /// Nobody can wait here, because the node is stopping.
    is_closed: bool,
}

struct LockRequest {
    lock: LockName,
    granted: oneshot::Sender<Acquired>,
    /// Whether the request is known to be in the queue.
    is_queued: bool,
}

impl Waiters {
    /// Number of requests that wait for a lock, and for a limit.
    pub fn len(&self) -> (usize, usize) {
        let waiting = self.waiting.lock();
        (waiting.asks.len(), waiting.calls.len() + waiting.checks)
    }

    /// Waits until a request waits that may have a place in a replicated queue.
    pub async fn any(&self) {
        wait_until(&self.began, || {
            let waiting = self.waiting.lock();
            (!waiting.asks.is_empty() || !waiting.calls.is_empty()).then_some(())
        })
        .await;
    }

    /// Counts a check with `wait`, until the result is dropped.
    pub fn count_check(&self) -> CountedCheck<'_> {
        self.waiting.lock().checks += 1;
        CountedCheck(self)
    }

    /// Returns the lock once this request has got it, or an error once nobody can wait here. Call
    /// [`forget`](Self::forget) at the end.
    pub fn wait(&self, ask: u64, lock: LockName) -> oneshot::Receiver<Acquired> {
        let (granted, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        if !waiting.is_closed {
            waiting.asks.insert(ask, LockRequest { lock, granted, is_queued: false });
            self.began.notify_waiters();
        }
        receiver
    }

    /// Notes that the cluster has put a request into the queue.
    pub fn queued(&self, ask: u64) {
        if let Some(ask) = self.waiting.lock().asks.get_mut(&ask) {
            ask.is_queued = true;
        }
    }

    pub fn forget(&self, ask: u64) {
        self.waiting.lock().asks.remove(&ask);
    }

    /// Notifies when a request can have its slots, or when nobody can wait here any more. Call
    /// [`forget_call`](Self::forget_call) at the end.
    pub fn call(&self, reservation: ReservationId) -> Arc<Notify> {
        let called = Arc::new(Notify::new());
        self.waiting.lock().calls.insert(reservation, Arc::clone(&called));
        self.began.notify_waiters();
        called
    }

    pub fn forget_call(&self, reservation: ReservationId) {
        self.waiting.lock().calls.remove(&reservation);
    }

    /// Ends all waits, now and from now on. Clients can continue at another node, and keep their places.
    pub fn close(&self) {
        let mut waiting = self.waiting.lock();
        waiting.is_closed = true;
        waiting.asks.clear();
        self.closing.notify_waiters();
        waiting.watches.values().chain(waiting.calls.values()).for_each(|changed| changed.notify_one());
    }

    /// Waits until nobody can wait here any more.
    pub async fn closed(&self) {
        wait_until(&self.closing, || self.is_closed().then_some(())).await;
    }

    pub fn is_closed(&self) -> bool {
        self.waiting.lock().is_closed
    }

    /// Notifies when the holders of a lock change, until it is dropped.
    pub fn watch(self: &Arc<Self>, lock: LockName) -> LockWatch {
        let mut waiting = self.waiting.lock();
        waiting.last_watch += 1;
        let key = (lock, waiting.last_watch);
        let changed = Arc::new(Notify::new());
        waiting.watches.insert(key.clone(), Arc::clone(&changed));
        LockWatch { waiters: Arc::clone(self), key, changed }
    }
}

/// See [`Waiters::count_check`].
pub struct CountedCheck<'a>(&'a Waiters);

impl Drop for CountedCheck<'_> {
    fn drop(&mut self) {
        self.0.waiting.lock().checks -= 1;
    }
}

/// See [`Waiters::watch`].
pub struct LockWatch {
    waiters: Arc<Waiters>,
    key: (LockName, u64),
    changed: Arc<Notify>,
}

impl LockWatch {
    /// Waits for the next change. One since the last call counts too.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Drop for LockWatch {
    fn drop(&mut self) {
        self.waiters.waiting.lock().watches.remove(&self.key);
    }
}

impl Waiters {
    /// A batch has changed these locks, and these requests can have their slots.
    pub fn changed(&self, locks: Vec<LockEvent>, called: &[ReservationId]) {
        if locks.is_empty() && called.is_empty() {
            return;
        }
        let mut waiting = self.waiting.lock();
        called.iter().filter_map(|reservation| waiting.calls.get(reservation)).for_each(|called| called.notify_one());
        for LockEvent { lock, granted } in locks {
            if let Some((ask, acquired)) = granted
                && let Some(ask) = waiting.asks.remove(&ask)
            {
                // The client may have given up in this moment.
                let _ = ask.granted.send(acquired);
            }
            let from = (lock.clone(), 0);
            let watches = waiting.watches.range(from..).take_while(|((name, _), _)| *name == lock);
            watches.for_each(|(_, changed)| changed.notify_one());
        }
    }

    /// A snapshot has replaced the state.
    pub fn replaced(&self, machine: &StateMachine) {
        let mut waiting = self.waiting.lock();
        let asks = std::mem::take(&mut waiting.asks);
        for (number, ask) in asks {
            match machine.granted_lock(&ask.lock, number) {
                Some(acquired) => drop(ask.granted.send(acquired)),
                // It got the lock and lost it again, in entries that this node has not seen.
                None if ask.is_queued && !machine.is_queued(&ask.lock, number) => {}
                None => drop(waiting.asks.insert(number, ask)),
            }
        }
        // They ask again, because they may have been called meanwhile.
        waiting.watches.values().chain(waiting.calls.values()).for_each(|changed| changed.notify_one());
    }
}
