//! Admits requests from quota that this node has got in advance, without asking the cluster.
//!
//! For counters that clients often ask for, the node holds a [lease](quorate_limits::leases). It takes the next one
//! before the last is used up or over, and returns what it did not use.

mod recent_recalls;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::{Mutex, MutexGuard};
use quorate_limits::leases::{LEASE_NS_MAX, lease_ns};
use quorate_limits::{
    Charge, Command, CounterId, Decision, Leased, LimitState, Matched, Outcome, Overridden, ReservationCommand,
    ReservationId, ReservationOutcome, Resolved, Rules, SmallVec,
};
use quorate_node_platform::{Instant, Platform, wait_until};
use tokio::sync::Notify;

use self::recent_recalls::RecentRecalls;
use super::nanos;
use super::pipeline::Outbox;

/// Maximum number of combinations of counters for which a node holds leases. With two counters each they take 12 MiB.
const ENTRIES_MAX: usize = 1 << 14;
const SHARDS: usize = 64;
/// From this many requests within a second on, a lease costs less than deciding them in the cluster. With a higher number,
/// clients that wait for slow answers would never ask often enough to get fast ones.
const BUSY: u32 = 2;
const SECOND: Duration = Duration::from_secs(1);
/// A lease is not used in the last fifth of its time, because the clocks of two nodes may run at different rates.
const USABLE: (u32, u32) = (4, 5);
/// A host that was suspended for less time still keeps to the margin.
const SUSPENSION_MIN: Duration = Duration::from_millis(5);
/// How long returning a lease may take. The cluster accepts it until 5 s after the lease has ended.
const RETURNED_WITHIN: Duration = Duration::from_secs(4);
/// How long a node takes no lease of counters of which the cluster gave none.
const PAUSE: Duration = Duration::from_millis(100);
/// How long it may take to get the next lease.
const TAKEN_AHEAD: Duration = Duration::from_millis(30);
/// How often leases are returned that are over, and entries removed that nobody asks for.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// How long a node collects the leases that it takes and returns together.
const COLLECTED: Duration = Duration::from_millis(10);
/// Maximum number of leases that are taken, and that are returned, with one message.
const EXCHANGED_MAX: usize = 1000;
/// Maximum number of counters of one lease. The cluster decides requests with more.
const COUNTERS_MAX: usize = 16;

pub struct Leases<P: Platform> {
    shards: Vec<Mutex<LeaseStates<P>>>,
    commits: Arc<Outbox<P>>,
    entries: AtomicUsize,
    /// The keys of the entries of each counter.
    by_counter: Mutex<BTreeSet<(CounterId, u128)>>,
    recalls: RecentRecalls<P>,
    /// What the node will send to the cluster next.
    next: Mutex<Exchange>,
    /// There is a first entry, or something to send.
    changed: Notify,
    /// The node is stopping.
    is_closed: AtomicBool,
    admitted: AtomicU64,
}

/// Leases that are returned and taken with one log entry.
#[derive(Default)]
struct Exchange {
    returned: Vec<Command>,
    /// Each with the key of its entry.
    taken: Vec<(u128, quorate_limits::Lease)>,
    /// Whether a request waits for leases that are returned.
    is_urgent: bool,
}

impl Exchange {
    fn is_empty(&self) -> bool {
        self.returned.is_empty() && self.taken.is_empty()
    }
}

/// By a hash of their counters.
type LeaseStates<P> = BTreeMap<u128, LeaseState<P>>;

/// What the node knows of one combination of counters.
struct LeaseState<P: Platform> {
    revision: u64,
    charges: SmallVec<Charge, 1>,
    lease: Option<Lease<P>>,
    /// The lease that is being taken.
    taking: Option<ReservationId>,
    /// The demand since this time.
    since: Instant<P>,
    requests: u32,
    hits: u64,
    paused_until: Instant<P>,
    /// How long the last lease could be used.
    usable: Duration,
}

struct Lease<P: Platform> {
    id: ReservationId,
    hits: u64,
    used: u64,
    taken: Instant<P>,
    until: Instant<P>,
    /// How long the host had been suspended then. The clock does not count that time, but the cluster does.
    suspended: Duration,
    /// The state of the limits when all hits are used.
    limits: SmallVec<LimitState, 2>,
}

impl<P: Platform> Lease<P> {
    fn admit(&mut self, hits: u64) -> Option<Decision> {
        let used = self.used.checked_add(hits).filter(|used| *used <= self.hits)?;
        // The time is read last, so that no pause of this process comes between.
        let now = P::now();
        if !self.is_valid(now) {
            return None;
        }
        self.used = used;
        let left = self.hits - used;
        let elapsed = nanos(now.saturating_duration_since(self.taken));
        let after = |limit: &LimitState| LimitState {
            remaining: limit.remaining.saturating_add(left),
            reset_ns: limit.reset_ns.saturating_sub(elapsed),
            ..*limit
        };
        Some(Decision { admitted: true, limits: self.limits.iter().map(after).collect() })
    }

    fn is_valid(&self, now: Instant<P>) -> bool {
        now < self.until && P::suspended().abs_diff(self.suspended) < SUSPENSION_MIN
    }

    fn to_return(&self) -> Command {
        ReservationCommand::ReturnLease { reservation: self.id, used: self.used }.into()
    }
}

impl<P: Platform> LeaseState<P> {
    fn new(matched: &Matched, now: Instant<P>) -> Self {
        Self {
            revision: matched.revision,
            charges: matched.charges.clone(),
            lease: None,
            taking: None,
            since: now,
            requests: 0,
            hits: 0,
            paused_until: now,
            usable: Duration::from_nanos(LEASE_NS_MAX),
        }
    }

    /// Whether it is about the same counters and limits.
    fn is_of(&self, matched: &Matched) -> bool {
        let is_current = self.revision == matched.revision;
        let same = |(one, other): (&Charge, &Charge)| {
            (one.policy, one.resolved.overridden) == (other.policy, other.resolved.overridden)
                && one.counters == other.counters
        };
        #[cfg(feature = "testing")]
        let is_current = is_current || crate::bugs::active(crate::bugs::Bug::LeaseOfOlderPolicies);
        is_current && self.charges.len() == matched.charges.len() && self.charges.iter().zip(&matched.charges).all(same)
    }

    fn note_request(&mut self, hits: u64, now: Instant<P>) {
        if now.saturating_duration_since(self.since) > SECOND {
            self.restart_demand(now);
        }
        self.requests = self.requests.saturating_add(1);
        self.hits = self.hits.saturating_add(hits);
    }

    fn restart_demand(&mut self, now: Instant<P>) {
        (self.since, self.requests, self.hits) = (now, 0, 0);
    }

    fn needs_lease(&self, now: Instant<P>) -> bool {
        let is_enough = |lease: &Lease<P>| {
            let left = lease.until.saturating_duration_since(now);
            left > self.usable / 10 + TAKEN_AHEAD && lease.hits - lease.used > lease.hits / 4
        };
        self.requests >= BUSY
            && self.taking.is_none()
            && now >= self.paused_until
            && !self.lease.as_ref().is_some_and(is_enough)
    }

    /// Twice what clients will ask for during a lease, because their demand varies. At first it is hardly known, so this is
    /// at most eight times what they have asked for.
    fn wanted(&self, now: Instant<P>) -> u64 {
        let elapsed = nanos(now.saturating_duration_since(self.since)).max(1);
        let expected = u128::from(self.hits) * u128::from(nanos(self.usable)) / u128::from(elapsed) * 2;
        u64::try_from(expected).unwrap_or(u64::MAX).clamp(self.hits.saturating_mul(2), self.hits.saturating_mul(8))
    }
}

impl<P: Platform> Leases<P> {
    pub fn new(commits: Arc<Outbox<P>>) -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            commits,
            entries: AtomicUsize::new(0),
            by_counter: Mutex::default(),
            recalls: RecentRecalls::new(),
            next: Mutex::default(),
            changed: Notify::new(),
            is_closed: AtomicBool::new(false),
            admitted: AtomicU64::new(0),
        }
    }

    /// Number of requests that were admitted here since the start.
    pub fn admitted(&self) -> u64 {
        self.admitted.load(Ordering::Relaxed)
    }

    /// Number of leases that this node holds.
    pub fn held(&self) -> usize {
        let held = |shard: &Mutex<LeaseStates<P>>| shard.lock().values().filter(|entry| entry.lease.is_some()).count();
        self.shards.iter().map(held).sum()
    }

    /// Admits a request if a lease covers it. `new_id` generates the id of the next lease.
    pub fn admit(
        &self,
        matched: &Matched,
        new_id: impl FnOnce() -> ReservationId,
    ) -> Option<(ReservationId, Decision)> {
        let key = key_of(&matched.charges);
        let mut entries = self.shard(key);
        let entry = entries.get_mut(&key).filter(|entry| entry.is_of(matched))?;
        let lease = entry.lease.as_mut()?;
        let admitted = (lease.id, lease.admit(hits_of(matched))?);
        self.admitted.fetch_add(1, Ordering::Relaxed);
        self.note_demand(key, entry, matched, new_id);
        Some(admitted)
    }

    /// Notes a request that the cluster has admitted. Denied ones are no demand: they would take quota that nobody uses,
    /// and cause log entries.
    pub fn note_admitted(&self, rules: &Rules, matched: &Matched, new_id: impl FnOnce() -> ReservationId) {
        let is_unleased = |charge| rules.limits(charge).iter().any(|limit| lease_ns(limit).is_none());
        if counters_of(&matched.charges).count() > COUNTERS_MAX || matched.charges.iter().any(is_unleased) {
            return;
        }
        let key = key_of(&matched.charges);
        let mut entries = self.shard(key);
        let known = entries.get(&key).map(|entry| entry.is_of(matched));
        if known == Some(false) {
            self.remove(&mut entries, key);
        }
        if known != Some(true) {
            if self.entries.load(Ordering::Relaxed) >= ENTRIES_MAX {
                return;
            }
            if self.entries.fetch_add(1, Ordering::Relaxed) == 0 {
                self.changed.notify_waiters();
            }
            entries.insert(key, LeaseState::new(matched, P::now()));
            self.by_counter.lock().extend(counters_of(&matched.charges).map(|counter| (counter, key)));
        }
        if let Some(entry) = entries.get_mut(&key) {
            self.note_demand(key, entry, matched, new_id);
        }
    }

    /// Asks for the next lease when it is time.
    fn note_demand(
        &self,
        key: u128,
        entry: &mut LeaseState<P>,
        matched: &Matched,
        new_id: impl FnOnce() -> ReservationId,
    ) {
        let now = P::now();
        entry.note_request(hits_of(matched), now);
        // A lease serves later requests too, so its match must be checked against the latest overrides.
        let is_checked = || matched.charges.iter().all(|it| it.resolved.overrides_revision != Resolved::RECENT_ENOUGH);
        if entry.needs_lease(now) && self.may_hold(entry) && is_checked() {
            let wanted = i64::try_from(entry.wanted(now)).unwrap_or(i64::MAX);
            let reservation = new_id();
            entry.taking = Some(reservation);
            entry.restart_demand(now);
            let charges = matched.charges.iter().map(|charge| Charge { hits: wanted, ..charge.clone() }).collect();
            let request = quorate_limits::Lease { reservation, revision: entry.revision, charges };
            self.next.lock().taken.push((key, request));
            self.changed.notify_waiters();
        }
    }

    fn may_hold(&self, entry: &LeaseState<P>) -> bool {
        !self.is_closed.load(Ordering::Relaxed)
            && !counters_of(&entry.charges).any(|counter| self.recalls.may_contain(counter))
    }

    fn shard(&self, key: u128) -> MutexGuard<'_, LeaseStates<P>> {
        self.shards[usize::try_from(key % SHARDS as u128).unwrap_or_default()].lock()
    }

    fn remove(&self, entries: &mut LeaseStates<P>, key: u128) {
        if let Some(entry) = entries.remove(&key) {
            self.entries.fetch_sub(1, Ordering::Relaxed);
            let mut by_counter = self.by_counter.lock();
            for counter in counters_of(&entry.charges) {
                by_counter.remove(&(counter, key));
            }
            drop(by_counter);
            self.give_back(entry.lease);
        }
    }

    fn give_back(&self, lease: Option<Lease<P>>) {
        if let Some(lease) = lease {
            self.next.lock().returned.push(lease.to_return());
        }
    }

    fn give_back_now(&self, lease: Lease<P>) {
        self.give_back(Some(lease));
        self.next.lock().is_urgent = true;
        self.changed.notify_waiters();
    }

    /// Returns the leases of these counters, for which a request waits.
    pub fn recall(&self, counters: &[CounterId]) {
        for counter in counters {
            self.recalls.note(*counter);
            let range = (*counter, 0)..=(*counter, u128::MAX);
            let keys: Vec<u128> = self.by_counter.lock().range(range).map(|(_, key)| *key).collect();
            for key in keys {
                let mut entries = self.shard(key);
                let Some(entry) = entries.get_mut(&key) else { continue };
                if let Some(lease) = entry.lease.take() {
                    self.give_back_now(lease);
                }
            }
        }
    }

    /// Takes and returns leases, for the lifetime of the node.
    pub async fn run(self: Arc<Self>) {
        let mut last_sweep = None;
        loop {
            wait_until(&self.changed, || (self.entries.load(Ordering::Relaxed) > 0).then_some(())).await;
            let changed = wait_until(&self.changed, || (!self.next.lock().is_empty()).then_some(()));
            P::timeout(SWEEP_INTERVAL, changed).await;
            // Each entry in the log has a cost, so leases are taken and returned together.
            let urgent = wait_until(&self.changed, || self.next.lock().is_urgent.then_some(()));
            P::timeout(COLLECTED, urgent).await;
            if P::is_due(&mut last_sweep, SWEEP_INTERVAL) {
                self.shards.iter().for_each(|shard| self.sweep(&mut shard.lock()));
            }
            let Exchange { mut returned, mut taken, .. } = std::mem::take(&mut *self.next.lock());
            while !returned.is_empty() {
                let some = returned.split_off(returned.len().saturating_sub(EXCHANGED_MAX));
                let commits = Arc::clone(&self.commits);
                P::spawn(async move {
                    // Without an answer they count as used.
                    let _ = commits.submit(some.into_iter().collect(), P::now() + RETURNED_WITHIN).await;
                });
            }
            while !taken.is_empty() {
                let some = taken.split_off(taken.len().saturating_sub(EXCHANGED_MAX));
                P::spawn(Arc::clone(&self).take(some));
            }
        }
    }

    async fn take(self: Arc<Self>, taken: Vec<(u128, quorate_limits::Lease)>) {
        let sent = P::now();
        let suspended = P::suspended();
        let requests = taken.iter().map(|(_, request)| ReservationCommand::Lease(Box::new(request.clone())).into());
        let outcomes = self.commits.submit(requests.collect(), sent + SECOND).await;
        #[cfg(feature = "testing")]
        let sent = if crate::bugs::active(crate::bugs::Bug::LeaseFromReceipt) { P::now() } else { sent };
        let Ok(outcomes) = outcomes else {
            for (key, request) in taken {
                // The node may have got it, but uses nothing of it.
                self.next
                    .lock()
                    .returned
                    .push(ReservationCommand::ReturnLease { reservation: request.reservation, used: 0 }.into());
                self.took(key, request.reservation, None);
            }
            return;
        };
        for ((key, request), outcome) in taken.into_iter().zip(outcomes) {
            let lease = match outcome {
                Outcome::Reservation(ReservationOutcome::Leased(leased)) if leased.hits > 0 => {
                    Some(Lease::new(request.reservation, leased, sent, suspended))
                }
                _ => None,
            };
            self.took(key, request.reservation, lease);
        }
    }

    /// Uses a lease from now on, and returns the previous one.
    fn took(&self, key: u128, reservation: ReservationId, taken: Option<Lease<P>>) {
        let mut entries = self.shard(key);
        let Some(entry) = entries.get_mut(&key).filter(|entry| entry.taking == Some(reservation)) else {
            return self.give_back(taken);
        };
        entry.taking = None;
        match taken {
            Some(lease) if self.may_hold(entry) => {
                entry.usable = lease.until.saturating_duration_since(lease.taken);
                self.give_back(entry.lease.replace(lease));
            }
            Some(lease) => self.give_back_now(lease),
            None => entry.paused_until = P::now() + PAUSE,
        }
    }

    /// Returns leases that are over, and forgets counters that nobody asks for.
    fn sweep(&self, entries: &mut LeaseStates<P>) {
        let now = P::now();
        let mut idle = Vec::new();
        for (key, entry) in entries.iter_mut() {
            if entry.lease.as_ref().is_some_and(|lease| !lease.is_valid(now)) {
                self.give_back(entry.lease.take());
            }
            let is_idle = now.saturating_duration_since(entry.since) > 2 * SECOND;
            if entry.lease.is_none() && entry.taking.is_none() && is_idle {
                idle.push(*key);
            }
        }
        for key in idle {
            self.remove(entries, key);
        }
    }

    /// Returns all leases, and takes no more: the node is stopping.
    pub async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let take_all = |shard: &Mutex<LeaseStates<P>>| {
            let mut entries = shard.lock();
            entries.values_mut().filter_map(|entry| Some(entry.lease.take()?.to_return())).collect::<Vec<_>>()
        };
        let mut all: Vec<Command> = self.shards.iter().flat_map(take_all).collect();
        all.append(&mut self.next.lock().returned);
        for returned in all.chunks(EXCHANGED_MAX) {
            // Without an answer they count as used.
            let _ = self.commits.submit(returned.iter().cloned().collect(), P::now() + SECOND).await;
        }
    }
}

impl<P: Platform> Lease<P> {
    /// A lease that was requested at `sent`. The cluster counts its time from a later moment.
    fn new(id: ReservationId, leased: Leased, sent: Instant<P>, suspended: Duration) -> Self {
        let (part, whole) = USABLE;
        #[cfg(feature = "testing")]
        let part = if crate::bugs::active(crate::bugs::Bug::LeaseWithoutMargin) { whole } else { part };
        let until = sent + Duration::from_nanos(leased.ttl_ns) * part / whole;
        #[cfg(feature = "testing")]
        let is_set_back = crate::bugs::active(crate::bugs::Bug::LeaseByWallClock) && id.0.is_multiple_of(8);
        #[cfg(feature = "testing")]
        let until = if is_set_back { until + SECOND } else { until };
        let Leased { decision, hits, .. } = leased;
        Self { id, hits, used: 0, taken: sent, until, suspended, limits: decision.limits }
    }
}

/// All charges of a request for leases have the same hits.
fn hits_of(matched: &Matched) -> u64 {
    matched.charges.first().map_or(0, |charge| charge.hits.unsigned_abs())
}

fn counters_of(charges: &[Charge]) -> impl Iterator<Item = CounterId> {
    charges.iter().flat_map(|charge| charge.counters.iter().copied())
}

/// Identifies counters and the override by which they are limited.
fn key_of(charges: &[Charge]) -> u128 {
    charges.iter().fold(0, |key: u128, charge| {
        let overridden = match charge.resolved.overridden {
            Overridden::None => 0,
            Overridden::Inline(index) => u128::from(index) + 1,
            Overridden::Object(id) => u128::from(id.0) << 17,
        };
        let key = key.rotate_left(1) ^ overridden;
        charge.counters.iter().fold(key, |key, counter| key.rotate_left(1) ^ u128::from_le_bytes(counter.0))
    })
}
