//! The applied state, shared between the state machine and its readers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use prometheus::Histogram;
use quorate_limits::leases::LEASE_NS_MAX;
use quorate_limits::{ClusterTime, CounterId, Frozen, Level, LockEvent, ReservationId, Rules, Run, StateMachine};
use quorate_node_platform::step_times::StepMetric;
use quorate_node_platform::{long_work, wait_until};
use quorate_node_storage::LogId;
use tokio::sync::Notify;

use super::commit_notices::NeededCommit;
use super::snapshot_schedule::SnapshotSchedule;

pub const APPLY_SECONDS: StepMetric =
    StepMetric { name: "quorate_raft_apply_seconds", help: "Time to apply a log entry." };

pub const SNAPSHOT_SECONDS: StepMetric =
    StepMetric { name: "quorate_raft_snapshot_seconds", help: "Time to write a snapshot, in the background." };

/// If the state is locked for longer, a large entry is being applied.
const SHORT_WAIT: Duration = Duration::from_millis(10);

/// Reservations that expire within 20 ms share an entry.
const EXPIRY_STEP_NS: u64 = 20_000_000;

/// What a batch has changed for nodes and their clients.
pub struct Changes {
    /// Locks that have changed.
    pub locks: Vec<LockEvent>,
    /// Waiting requests that can have their slots.
    pub called_waiters: Vec<ReservationId>,
    /// Counters whose leases must be returned.
    pub recalled_leases: Vec<CounterId>,
}

impl Changes {
    fn is_empty(&self) -> bool {
        self.locks.is_empty() && self.called_waiters.is_empty() && self.recalled_leases.is_empty()
    }
}

/// Learns what the applied state changes for this node.
pub trait StateObserver: Send + Sync {
    fn changed(&self, changes: Changes);
    /// A snapshot has replaced the state.
    fn replaced(&self, machine: &StateMachine);
}

/// The applied state, against which requests are matched and evaluated.
pub struct State {
    pub(super) machine: Mutex<StateMachine>,
    /// The last entry that has changed the machine. Written while that is locked.
    pub(super) changed_by: Mutex<Option<LogId>>,
    rules: ArcSwap<Rules>,
    runs: ArcSwap<BTreeMap<u64, Run>>,
    /// Former members. Separate from the machine, because every frame is checked while a batch may be applied.
    removed: ArcSwap<BTreeSet<u64>>,
    feature_level: AtomicU32,
    /// The cluster time of the last entry.
    applied_time: AtomicU64,
    /// The number of members that are leaving.
    leaving: AtomicUsize,
    /// The rules, the feature level or the leaving members changed, or a snapshot was installed.
    changed: Notify,
    observer: OnceLock<Arc<dyn StateObserver>>,
    /// The cluster time of the last policy change, and the one after which no node uses a lease by earlier policies.
    policies_changed: AtomicU64,
    older_leases_end: AtomicU64,
    /// The cluster time at which something for which somebody waits changes without a request.
    next_awaited: AtomicU64,
    /// The cluster time at which the next reservation expires, rounded up to [`EXPIRY_STEP_NS`].
    next_expiry: AtomicU64,
    pub(super) needed_commit: Arc<NeededCommit>,
    pub(super) snapshot_schedule: SnapshotSchedule,
    /// How long it took to apply each batch, and to make each snapshot.
    pub apply_times: Histogram,
    pub snapshot_times: Histogram,
}

impl State {
    pub(super) fn new(machine: StateMachine) -> Self {
        let rules = ArcSwap::new(machine.rules());
        let runs = ArcSwap::new(Arc::clone(machine.runs()));
        let removed = ArcSwap::from_pointee(machine.members().removed().collect());
        let feature_level = AtomicU32::new(machine.feature_level());
        let applied_time = AtomicU64::new(machine.now().0);
        let policies_changed = AtomicU64::new(machine.now().0);
        let older_leases_end = AtomicU64::new(machine.now().0 + LEASE_NS_MAX);
        Self {
            machine: Mutex::new(machine),
            changed_by: Mutex::default(),
            rules,
            runs,
            removed,
            feature_level,
            applied_time,
            leaving: AtomicUsize::new(0),
            changed: Notify::new(),
            observer: OnceLock::new(),
            policies_changed,
            older_leases_end,
            next_awaited: AtomicU64::new(u64::MAX),
            next_expiry: AtomicU64::new(u64::MAX),
            needed_commit: Arc::default(),
            snapshot_schedule: SnapshotSchedule::default(),
            apply_times: APPLY_SECONDS.histogram(),
            snapshot_times: SNAPSHOT_SECONDS.histogram(),
        }
    }

    pub fn rules(&self) -> Arc<Rules> {
        self.rules.load_full()
    }

    /// The latest known run of each node. Does not wait while a batch is applied.
    pub fn runs(&self) -> Arc<BTreeMap<u64, Run>> {
        self.runs.load_full()
    }

    pub async fn rules_other_than(&self, known: &Arc<Rules>) -> Arc<Rules> {
        wait_until(&self.changed, || Some(self.rules()).filter(|rules| !Arc::ptr_eq(rules, known))).await
    }

    /// Does not wait while a batch is applied.
    pub fn feature_level(&self) -> Level {
        Level(self.feature_level.load(Ordering::Relaxed))
    }

    pub fn has_reached(&self, level: u32) -> bool {
        self.feature_level.load(Ordering::Relaxed) >= level
    }

    /// Waits until the cluster has reached a feature level.
    pub async fn reached(&self, level: u32) {
        wait_until(&self.changed, || self.has_reached(level).then_some(())).await;
    }

    /// Waits until a member is leaving the cluster.
    pub async fn leaves(&self, member: u64) {
        let leaves = || self.read(|machine| machine.members().leaving().contains_key(&member));
        wait_until(&self.changed, || leaves().then_some(())).await;
    }

    /// Reads the state. Keep it short: no entry is applied in the meantime. While a snapshot is installed, the state has no
    /// counters and evaluates no commands; see [`Self::read_complete`].
    pub fn read<T>(&self, look: impl FnOnce(&StateMachine) -> T) -> T {
        look(&self.lock())
    }

    /// Reads the state with its counters. `None` while a snapshot is installed.
    pub fn read_complete<T>(&self, look: impl FnOnce(&StateMachine) -> T) -> Option<T> {
        self.read(|machine| machine.has_counters().then(|| look(machine)))
    }

    /// The same, but waits until the snapshot is installed.
    pub async fn read_when_complete<T>(&self, look: impl Fn(&StateMachine) -> T) -> T {
        wait_until(&self.changed, || self.read_complete(&look)).await
    }

    /// A copy of the state, and the last log entry that has changed it. `None` while a snapshot is installed.
    pub fn freeze(&self) -> Option<(Option<LogId>, Frozen)> {
        self.read_complete(|machine| (*self.changed_by.lock(), machine.freeze()))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, StateMachine> {
        self.machine.try_lock_for(SHORT_WAIT).unwrap_or_else(|| long_work(|| self.machine.lock()))
    }

    /// Reads the state, unless it is locked at the moment.
    pub fn try_read<T>(&self, look: impl FnOnce(&StateMachine) -> T) -> Option<T> {
        self.machine.try_lock().map(|machine| look(&machine))
    }

    /// Sets the observer, once.
    pub fn set_observer(&self, observer: Arc<dyn StateObserver>) {
        let _ = self.observer.set(observer);
    }

    /// The cluster time of the last entry that this node has applied. Does not wait while a batch is applied.
    pub fn applied_time(&self) -> ClusterTime {
        ClusterTime(self.applied_time.load(Ordering::Relaxed))
    }

    /// The cluster time of the last policy change that this node has applied.
    pub fn policies_changed(&self) -> ClusterTime {
        ClusterTime(self.policies_changed.load(Ordering::Relaxed))
    }

    /// After this cluster time no node uses a lease that it took by earlier policies.
    pub fn older_leases_end(&self) -> ClusterTime {
        ClusterTime(self.older_leases_end.load(Ordering::Relaxed))
    }

    /// When an entry should be applied even without a request: somebody waits for a change then, or a reservation expires.
    pub fn next_due(&self) -> ClusterTime {
        ClusterTime(self.next_awaited.load(Ordering::Relaxed).min(self.next_expiry.load(Ordering::Relaxed)))
    }

    /// Whether somebody waits for a lock or for slots.
    pub fn is_awaited(&self) -> bool {
        self.next_awaited.load(Ordering::Relaxed) < u64::MAX
    }

    /// Whether this id belongs to a former member, as far as this node has applied the log. Such an id is never used
    /// again.
    pub fn is_removed(&self, id: u64) -> bool {
        self.removed.load().contains(&id)
    }

    /// Publishes the former members after a membership was applied or a snapshot installed.
    pub(super) fn publish_removed(&self) {
        let removed = self.read(|machine| machine.members().removed().collect());
        self.removed.store(Arc::new(removed));
    }

    /// Publishes a state that a snapshot has replaced.
    pub(super) fn publish_replaced(&self, machine: MutexGuard<'_, StateMachine>) {
        if let Some(observer) = self.observer.get() {
            observer.replaced(&machine);
        }
        self.policies_changed.store(machine.now().0, Ordering::Relaxed);
        self.older_leases_end.store(machine.now().0 + LEASE_NS_MAX, Ordering::Relaxed);
        self.publish(machine);
        self.publish_removed();
        self.changed.notify_waiters();
    }

    /// Publishes what is read without the machine's lock. Takes the locked machine, so that readers never see an older
    /// state after a newer one. Returns whether there are new rules or [`Changes`].
    pub(super) fn publish(&self, mut machine: MutexGuard<'_, StateMachine>) -> bool {
        let next = machine.next_awaited().map_or(u64::MAX, |at| at.0);
        self.next_awaited.store(next, Ordering::Relaxed);
        let expiry =
            machine.next_expiry().and_then(|at| at.0.max(machine.now().0 + 1).checked_next_multiple_of(EXPIRY_STEP_NS));
        self.next_expiry.store(expiry.unwrap_or(u64::MAX), Ordering::Relaxed);
        let changes = Changes {
            locks: machine.take_lock_events(),
            called_waiters: machine.take_called_waiters(),
            recalled_leases: machine.take_recalled_leases(),
        };
        if !Arc::ptr_eq(&self.runs.load(), machine.runs()) {
            self.runs.store(Arc::clone(machine.runs()));
        }
        let rules = machine.rules();
        let level = machine.feature_level();
        let now = machine.now().0;
        self.applied_time.store(now, Ordering::Relaxed);
        let leaving = machine.members().leaving().len();
        drop(machine);
        let has_changes = !changes.is_empty();
        if let Some(observer) = self.observer.get() {
            observer.changed(changes);
        }
        let has_new_rules = !Arc::ptr_eq(&self.rules.load(), &rules);
        if has_new_rules {
            let before = self.rules.load();
            if before.revision() != rules.revision() {
                self.policies_changed.store(now, Ordering::Relaxed);
                if before.has_leases() {
                    self.older_leases_end.store(now + LEASE_NS_MAX, Ordering::Relaxed);
                }
            }
            self.rules.store(rules);
        }
        let has_new_level = self.feature_level.swap(level, Ordering::Relaxed) != level;
        let others_leave = self.leaving.swap(leaving, Ordering::Relaxed) != leaving;
        if has_new_rules || has_new_level || others_leave {
            self.changed.notify_waiters();
        }
        has_new_rules || has_changes
    }
}
