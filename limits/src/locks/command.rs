//! What can be asked of locks, and the answers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A lock's name within its domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LockName {
    pub domain: Arc<str>,
    pub name: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockCommand {
    Acquire(Acquire),
    /// The client of this ask no longer waits. Its lock is released if this ask has got it meanwhile. The outcome is
    /// [`LockOutcome::Held`].
    GiveUp {
        lock: LockName,
        ask: u64,
    },
    Renew {
        lock: LockName,
        owner: Arc<str>,
        token: u64,
        ttl_ns: u64,
    },
    Release {
        lock: LockName,
        owner: Arc<str>,
        token: u64,
    },
    /// Renews everything that an owner holds.
    RenewOwner {
        domain: Arc<str>,
        owner: Arc<str>,
        ttl_ns: u64,
    },
    /// Releases everything that an owner holds, and removes it from all queues.
    ReleaseOwner {
        domain: Arc<str>,
        owner: Arc<str>,
    },
    /// Shows that the node of this session still has clients that wait.
    StillWaiting,
    Read(LockQuery),
}

/// Questions that change nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockQuery {
    /// A lock, and of its holders the one with this token, if that holds it; otherwise the first.
    Find {
        lock: LockName,
        token: Option<u64>,
    },
    FindOwner {
        domain: Arc<str>,
        owner: Arc<str>,
    },
    /// The locks of a domain whose names start with `prefix` and follow `after`, in the order of their names.
    List {
        domain: Arc<str>,
        prefix: Arc<str>,
        after: Arc<str>,
        max: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire {
    pub lock: LockName,
    pub owner: Arc<str>,
    /// Distinguishes the acquisitions of one owner. The same owner and id get the same token again.
    pub id: Arc<str>,
    pub ttl_ns: u64,
    /// How many may hold the lock together, at most; 1 is an exclusive lock. Of different numbers the smallest counts.
    pub permits: u32,
    /// How long nobody gets the lock after this holder has vanished without a release.
    pub delay_ns: u64,
    /// Without it, nobody can [give up](LockCommand::GiveUp) this request.
    pub wait: Option<Wait>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// A random number that identifies this request among repetitions.
    pub ask: u64,
    /// If this is 0, a lock that is not free is an answer immediately.
    pub for_ns: u64,
}

/// Times are nanoseconds from the stamp of the entry with the request. So they count from the moment at which the client
/// sent it, or from later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockOutcome {
    Acquired(Acquired),
    /// It was not free.
    Held(LockStatus),
    /// The lock is granted later, as a [`LockEvent`].
    Queued,
    Renewed {
        left_ns: u64,
    },
    Released,
    /// The lock does not belong to this owner with this token, or no longer.
    NotHolder(LockStatus),
    Owner(OwnerStatus),
    Locks(Vec<LockStatus>),
    /// The domain has used up its share of the memory for locks.
    Full {
        bytes: u64,
        max: u64,
    },
    TooManyWaiters {
        max: u32,
    },
    /// The owner holds or waits for as many locks as one may.
    TooManyLocks {
        max: u32,
    },
    Noted,
    /// Some members do not support locks yet, or a restored cluster [cannot renew](crate::StateMachine::awaits_age) this one yet.
    NotYet,
}

impl LockOutcome {
    /// The size of the texts in an outcome that a session keeps.
    pub(crate) fn text_bytes(&self) -> u64 {
        match self {
            Self::Held(status) | Self::NotHolder(status) => {
                (status.name.len() + status.holder.as_ref().map_or(0, |holder| holder.owner.len())) as u64
            }
            _ => 0,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquired {
    /// Higher than that of every earlier holder of any lock. Storage that remembers the highest one it has seen can
    /// refuse a holder that has lost the lock without knowing it.
    pub token: u64,
    pub left_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockStatus {
    pub name: Arc<str>,
    /// The holder that got it first.
    pub holder: Option<HolderStatus>,
    pub holders: u32,
    /// Clients that wait now.
    pub waiting: u32,
    /// How long nobody gets it, because a holder has vanished or the cluster was restored.
    pub delay_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderStatus {
    pub owner: Arc<str>,
    pub token: u64,
    pub left_ns: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerStatus {
    /// How many locks and reservations it holds.
    pub held: u64,
    /// The names of the first of them; only in the answer of a query, like the other names.
    pub names: Vec<Arc<str>>,
    /// How many it has lost within the last minute, because their time ended.
    pub lost: u64,
    /// The names of the last of them.
    pub lost_names: Vec<Arc<str>>,
    /// Until the first of them ends.
    pub left_ns: u64,
}

impl OwnerStatus {
    /// Adds what the owner has of reservations.
    pub(crate) fn add(&mut self, reservations: &Self) {
        if reservations.held > 0 && (self.held == 0 || reservations.left_ns < self.left_ns) {
            self.left_ns = reservations.left_ns;
        }
        self.held += reservations.held;
        self.lost += reservations.lost;
    }
}

/// The holders of a lock have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockEvent {
    pub lock: LockName,
    /// The request in the queue that has got the lock.
    pub granted: Option<(u64, Acquired)>,
}
