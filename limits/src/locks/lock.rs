//! One lock: its holders, and the queue of those who wait.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::{Acquire, LockName};
use crate::base::time::ClusterTime;

/// How long a client keeps its place in the queue after its request has ended, so that it can ask again.
const PLACE_KEPT_NS: u64 = 5_000_000_000;
/// About the memory of a lock, a holder or a waiter without its texts.
const RECORD_BYTES: usize = 300;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// In the order in which they got it.
    pub holders: Vec<Holder>,
    pub queue: VecDeque<LockWaiter>,
    /// Nobody gets it before, because a holder has vanished.
    pub free_at: ClusterTime,
    /// When to check it again without a request.
    pub due: ClusterTime,
    /// About the memory that it takes. Equals [`Lock::count_bytes`] while the lock is in the table.
    #[serde(skip)]
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub owner: Arc<str>,
    pub id: Arc<str>,
    pub token: u64,
    /// The end of its own time. It keeps the lock for longer if its owner was renewed.
    pub until: ClusterTime,
    pub permits: u32,
    pub delay_ns: u64,
    /// The only request that has got it. If that gives up, no client knows of the lock, and it is released.
    pub ask: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockWaiter {
    pub owner: Arc<str>,
    pub id: Arc<str>,
    pub ttl_ns: u64,
    pub permits: u32,
    pub delay_ns: u64,
    pub ask: u64,
    /// The node that answers the request.
    pub node: u64,
    /// The stamp of the entry with its request.
    pub since: ClusterTime,
    /// When the request ends.
    pub until: ClusterTime,
}

impl LockWaiter {
    pub fn is_asking(&self, now: ClusterTime) -> bool {
        now < self.until
    }

    pub fn bytes(&self) -> u64 {
        record_bytes(&self.owner, &self.id)
    }

    /// When it loses its place, unless it asks again.
    pub fn leaves_at(&self) -> ClusterTime {
        ClusterTime(self.until.0.saturating_add(PLACE_KEPT_NS))
    }
}

impl Lock {
    pub fn holder(&self, owner: &str, token: u64) -> Option<usize> {
        self.holders.iter().position(|holder| *holder.owner == *owner && holder.token == token)
    }

    /// The holder that this acquisition already is.
    pub fn repeated(&self, acquire: &Acquire) -> Option<usize> {
        self.holders.iter().position(|holder| holder.owner == acquire.owner && holder.id == acquire.id)
    }

    /// Whether a request has the owner and id of an earlier one, but `permits` that cannot be granted along with it: fewer than
    /// there are holders, or others than a waiting request has.
    pub fn contradicts(&self, acquire: &Acquire, place: Option<usize>, now: ClusterTime) -> bool {
        (self.repeated(acquire).is_some() && self.holders.len() > acquire.permits as usize)
            || self.places_of(acquire, place).any(|(_, it)| it.is_asking(now) && it.permits != acquire.permits)
    }

    /// The requests in the queue with this owner and id, the first of which is at `place`.
    pub fn places_of(&self, acquire: &Acquire, place: Option<usize>) -> impl Iterator<Item = (usize, &LockWaiter)> {
        let rest = self.queue.iter().enumerate().skip(place.unwrap_or(self.queue.len()));
        rest.take_while(move |(_, waiter)| waiter.owner == acquire.owner && waiter.id == acquire.id)
    }

    /// The first place in the queue of a request with this owner and id. Its repetitions follow it.
    pub fn place(&self, owner: &Arc<str>, id: &Arc<str>) -> Option<usize> {
        self.queue.iter().position(|waiter| waiter.owner == *owner && waiter.id == *id)
    }

    /// The number of holders that all of them allow.
    pub fn room(&self) -> u32 {
        self.holders.iter().map(|holder| holder.permits).min().unwrap_or(u32::MAX)
    }

    /// Whether one more may hold it, who shares it with at most `permits - 1` others.
    pub fn has_room(&self, permits: u32) -> bool {
        self.holders.len() < self.room().min(permits) as usize
    }

    pub fn is_unused(&self, now: ClusterTime) -> bool {
        self.holders.is_empty() && self.queue.is_empty() && self.free_at <= now
    }

    /// About the memory that it takes without its queue.
    pub fn held_bytes(&self, name: &LockName) -> u64 {
        let holders = self.holders.iter().map(|holder| record_bytes(&holder.owner, &holder.id));
        record_bytes(&name.domain, &name.name) + holders.sum::<u64>()
    }

    pub fn count_bytes(&self, name: &LockName) -> u64 {
        self.held_bytes(name) + self.queue.iter().map(LockWaiter::bytes).sum::<u64>()
    }
}

fn record_bytes(one: &str, other: &str) -> u64 {
    (one.len() + other.len() + RECORD_BYTES) as u64
}
