//! Locks with queues and fencing tokens. A free lock takes no memory.
//!
//! A holder keeps a lock until it releases it or its time ends, in cluster time and whether or not there is traffic. The
//! order of the queue is part of the state, so it survives the failure of any node. Locks and owners belong to a domain.
//!
//! A lock that is granted to a waiting client lasts for at most [`UNCONFIRMED_NS`] until its node renews it. So if that
//! node has failed and the client never learns of the grant, the lock is free again soon.

mod change;
mod command;
mod lock;
mod owner;
mod pause;
mod restore;
mod stored;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

pub use self::command::{
    Acquire, Acquired, HolderStatus, LockCommand, LockEvent, LockName, LockOutcome, LockQuery, LockStatus, OwnerStatus,
    Wait,
};
use self::lock::{Holder, Lock, LockWaiter};
use self::owner::LockOwner;
pub(crate) use self::pause::Pause;
pub(crate) use self::stored::StoredLocks;
use crate::base::domain_memory::DomainMemory;
use crate::base::indexes::set_member;
use crate::base::level::Level;
use crate::base::time::ClusterTime;

/// Maximum memory of all locks, in bytes. One domain may have half of it.
pub const LOCKS_BYTES_MAX: u64 = 128 << 20;
/// Maximum number of places in the queue of a lock.
pub const LOCK_WAITERS_MAX: usize = 4096;
/// Maximum number of locks that one owner holds or waits for. It bounds the cost of renewing them together.
pub const OWNER_LOCKS_MAX: usize = 1000;
/// Maximum number of holders of one lock.
pub const PERMITS_MAX: u32 = 1000;
/// Maximum number of locks in one answer.
pub const LISTED_MAX: usize = 1000;
/// The time of a lock that was granted to a waiting client, until its node has renewed it.
pub const UNCONFIRMED_NS: u64 = 3_000_000_000;
/// About the memory of an owner without its texts.
const OWNER_BYTES: u64 = 700;
/// For each lock that it holds or waits for, and for each that it has lost: their entries in its lists, and in the indexes.
const PLACE_BYTES: u64 = 200;
const LOSS_BYTES: u64 = 32;
/// Clients whose node was silent for this long are passed over, and keep their place.
const SILENT_NS: u64 = 3_000_000_000;

/// All locks and their owners. Clones share those that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Locks(Arc<LockTables>);

/// A domain and an owner.
type OwnerName = (Arc<str>, Arc<str>);

#[derive(Clone, Debug, Default, PartialEq)]
struct LockTables {
    level: Level,
    locks: OrdMap<LockName, Arc<Lock>>,
    owners: OrdMap<OwnerName, Arc<LockOwner>>,
    /// What to check when, without a request.
    due: OrdSet<(ClusterTime, LockSubject)>,
    /// Those in `due` for which somebody waits.
    awaited: OrdSet<(ClusterTime, LockName)>,
    /// When something was last applied that each node sent.
    heard: BTreeMap<u64, ClusterTime>,
    /// About the memory that the locks of each domain take.
    bytes: DomainMemory<Arc<str>>,
    last_token: u64,
    pause: Pause,
    /// The tokens of the holders that a restore has kept, until they are renewed by them.
    restored: OrdSet<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LockSubject {
    Lock(LockName),
    /// Its losses are forgotten then.
    Owner(OwnerName),
}

impl Locks {
    pub fn query(&self, now: ClusterTime, query: &LockQuery) -> LockOutcome {
        let tables = &*self.0;
        match query {
            LockQuery::Find { lock: name, token } => {
                let mut status = tables.status(name, now);
                let holders = tables.locks.get(name).map_or(&[][..], |lock| lock.holders.as_slice());
                if let Some(holder) = holders.iter().find(|holder| Some(holder.token) == *token) {
                    status.holder = tables.holder_status(name, holder, now).or(status.holder);
                }
                LockOutcome::Locks(vec![status])
            }
            LockQuery::FindOwner { domain, owner } => {
                LockOutcome::Owner(tables.owner_status(&(Arc::clone(domain), Arc::clone(owner)), now))
            }
            LockQuery::List { domain, prefix, after, max } => {
                let first = LockName { domain: Arc::clone(domain), name: after.max(prefix).clone() };
                let from = if after >= prefix { Bound::Excluded(first) } else { Bound::Included(first) };
                let names = tables.locks.range((from, Bound::Unbounded)).map(|(name, _)| name);
                let names = names.take_while(|name| name.domain == *domain && name.name.starts_with(&**prefix));
                let all = names.map(|name| tables.status(name, now)).filter(|lock| lock.holders > 0);
                LockOutcome::Locks(all.take(LISTED_MAX.min(*max as usize)).collect())
            }
        }
    }

    /// Up to `max` of the wanted locks that are held, each with its domain, by domain and name.
    pub fn held(
        &self,
        now: ClusterTime,
        is_wanted: impl Fn(&LockName) -> bool,
        max: usize,
    ) -> Vec<(Arc<str>, LockStatus)> {
        let wanted = self.0.locks.iter().filter(|(name, _)| is_wanted(name));
        let all = wanted.map(|(name, lock)| (Arc::clone(&name.domain), self.0.status_of(name, lock, now)));
        all.filter(|(_, lock)| lock.holders > 0).take(max).collect()
    }

    /// How many locks an owner holds, and a time that all of them have left. Does not look at the single locks once they
    /// were renewed together.
    pub fn owner_summary(&self, name: &OwnerName, now: ClusterTime) -> OwnerStatus {
        match self.0.owners.get(name).filter(|owner| owner.held > 0 && owner.first_end > now) {
            Some(owner) => {
                OwnerStatus { held: owner.held, left_ns: owner.first_end.0 - now.0, ..OwnerStatus::default() }
            }
            None => self.0.owner_status(name, now),
        }
    }

    /// The lock that a waiting request has got. Its time counts from `now`.
    pub fn granted(&self, name: &LockName, ask: u64, now: ClusterTime) -> Option<Acquired> {
        let holder = self.0.locks.get(name)?.holders.iter().find(|holder| holder.ask == Some(ask))?;
        Some(Acquired { token: holder.token, left_ns: holder.until.0.saturating_sub(now.0) })
    }

    /// Whether an owner holds a lock with this token, or has not been removed from it yet.
    pub fn is_held(&self, name: &LockName, owner: &str, token: u64) -> bool {
        self.0.locks.get(name).is_some_and(|lock| lock.holder(owner, token).is_some())
    }

    /// Whether a request waits in the queue of a lock.
    pub fn is_queued(&self, name: &LockName, ask: u64) -> bool {
        self.0.locks.get(name).is_some_and(|lock| lock.queue.iter().any(|waiter| waiter.ask == ask))
    }

    /// When a lock for which somebody waits changes without a request.
    pub fn next_awaited(&self) -> Option<ClusterTime> {
        self.0.awaited.get_min().map(|(at, _)| *at)
    }

    /// Whether a node has sent something within the last seconds.
    pub fn is_heard(&self, node: u64, now: ClusterTime) -> bool {
        self.0.is_heard(node, now)
    }

    /// Number of locks in memory.
    pub fn len(&self) -> usize {
        self.0.locks.len()
    }

    /// The memory that all locks and owners count for.
    #[cfg(any(test, feature = "testing"))]
    pub fn counted_bytes(&self) -> u64 {
        self.0.bytes.total()
    }
}

impl LockTables {
    /// When the holder loses the lock.
    fn end_of(&self, domain: &Arc<str>, holder: &Holder) -> ClusterTime {
        let owner = self.owners.get(&(Arc::clone(domain), Arc::clone(&holder.owner)));
        // A lock that the owner got later was not renewed with the others, and a restored one never is.
        let renewed =
            owner.filter(|owner| holder.token <= owner.last_renewed && !self.restored.contains(&holder.token));
        renewed.map_or(holder.until, |owner| owner.until.max(holder.until))
    }

    /// Nobody gets the lock before.
    fn free_at(&self, lock: &Lock) -> ClusterTime {
        lock.free_at.max(self.pause.until)
    }

    /// Changes an owner, which exists as long as it has locks, places in queues or losses.
    fn change_owner(&mut self, name: &OwnerName, change: impl FnOnce(&mut LockOwner)) {
        let known = self.owners.remove(name);
        if let Some(owner) = &known {
            self.index_owner(name, owner, false);
        }
        let mut owner = known.unwrap_or_default();
        change(Arc::make_mut(&mut owner));
        if !owner.locks.is_empty() || !owner.losses.is_empty() {
            self.index_owner(name, &owner, true);
            self.owners.insert(name.clone(), owner);
        }
    }

    fn index_owner(&mut self, name: &OwnerName, owner: &LockOwner, is_added: bool) {
        let mut bytes = name.1.len() as u64 + OWNER_BYTES;
        if !owner.losses.is_empty() && (owner.locks.is_empty() || self.level.expires_losses_of_active_owners()) {
            bytes += owner.losses.bytes();
            set_member(&mut self.due, (owner.losses.forgotten_at(), LockSubject::Owner(name.clone())), is_added);
        }
        if self.level.counts_memory_of_owner_lists() {
            bytes += PLACE_BYTES * owner.places as u64 + LOSS_BYTES * owner.losses.names.len() as u64;
        }
        let (before, after) = if is_added { (0, bytes) } else { (bytes, 0) };
        self.bytes.resize(Arc::clone(&name.0), before, after);
    }

    fn is_heard(&self, node: u64, now: ClusterTime) -> bool {
        now < self.silent_at(node)
    }

    /// From when a node counts as silent, unless it sends something.
    fn silent_at(&self, node: u64) -> ClusterTime {
        ClusterTime(self.heard.get(&node).map_or(0, |at| at.0.saturating_add(SILENT_NS)))
    }

    /// Whether this waiter would get the lock if it were free.
    fn is_eligible(&self, waiter: &LockWaiter, now: ClusterTime) -> bool {
        #[cfg(feature = "testing")]
        if crate::bugs::GRANT_AFTER_WAIT.get() {
            return self.is_heard(waiter.node, now);
        }
        waiter.is_asking(now) && self.is_heard(waiter.node, now)
    }

    fn status(&self, name: &LockName, now: ClusterTime) -> LockStatus {
        let unused = Lock::default();
        self.status_of(name, self.locks.get(name).map_or(&unused, |lock| lock), now)
    }

    fn status_of(&self, name: &LockName, lock: &Lock, now: ClusterTime) -> LockStatus {
        let ends = lock.holders.iter().map(|holder| (holder, self.end_of(&name.domain, holder)));
        let (held, ended): (Vec<_>, Vec<_>) = ends.partition(|(_, end)| *end > now);
        let delays = ended.iter().map(|(holder, end)| end.0.saturating_add(holder.delay_ns));
        LockStatus {
            name: Arc::clone(&name.name),
            holder: held.first().and_then(|(holder, _)| self.holder_status(name, holder, now)),
            holders: u32::try_from(held.len()).unwrap_or(u32::MAX),
            waiting: u32::try_from(lock.queue.iter().filter(|waiter| waiter.is_asking(now)).count())
                .unwrap_or(u32::MAX),
            delay_ns: delays.fold(self.free_at(lock).0, u64::max).saturating_sub(now.0),
        }
    }

    /// `None` if its time has ended.
    fn holder_status(&self, name: &LockName, holder: &Holder, now: ClusterTime) -> Option<HolderStatus> {
        let left_ns = self.end_of(&name.domain, holder).0.saturating_sub(now.0);
        (left_ns > 0).then(|| HolderStatus { owner: Arc::clone(&holder.owner), token: holder.token, left_ns })
    }

    fn owner_status(&self, name: &OwnerName, now: ClusterTime) -> OwnerStatus {
        let Some(owner) = self.owners.get(name) else { return OwnerStatus::default() };
        let mut status = OwnerStatus::default();
        let mut first = u64::MAX;
        for lock_name in owner.locks.keys() {
            let holders = self.locks.get(lock_name).map_or(&[][..], |lock| lock.holders.as_slice());
            let ends = holders.iter().filter(|holder| holder.owner == name.1);
            let ends = ends.map(|holder| self.end_of(&name.0, holder)).filter(|end| *end > now);
            for end in ends {
                first = first.min(end.0 - now.0);
                status.held += 1;
                if status.names.len() < LISTED_MAX {
                    status.names.push(Arc::clone(&lock_name.name));
                }
            }
        }
        if let Some(losses) = owner.losses.known(now) {
            (status.lost, status.lost_names) = (losses.count, losses.names.iter().cloned().collect());
        }
        status.left_ns = if status.held == 0 { 0 } else { first };
        status
    }
}

#[cfg(test)]
mod tests;
