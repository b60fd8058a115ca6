//! An owner of locks: what it holds, and what it has lost.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::LockName;
use crate::base::time::ClusterTime;

/// How long an owner can find out which locks it has lost.
const LOSSES_KEPT_NS: u64 = 60_000_000_000;
/// Maximum number of names of lost locks.
const LOST_NAMES_MAX: usize = 100;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct LockOwner {
    /// It keeps the locks that it has renewed together at least until then.
    pub until: ClusterTime,
    /// The highest token of these locks, or one of another owner.
    pub last_renewed: u64,
    /// How often it holds or waits for each lock.
    pub locks: BTreeMap<LockName, u32>,
    /// The sum of these.
    pub places: usize,
    /// How many locks it holds.
    pub held: u64,
    /// None of these ends earlier. Zero until they are renewed together.
    pub first_end: ClusterTime,
    pub losses: Losses,
}

impl LockOwner {
    /// Notes that it holds a lock, or waits for it.
    pub fn join(&mut self, lock: &LockName) {
        *self.locks.entry(lock.clone()).or_default() += 1;
        self.places += 1;
    }

    /// Snapshots omit an owner that has neither losses nor a renewal, so nothing else may remain of it.
    pub fn forget_losses(&mut self) {
        self.losses = Losses::default();
        if self.until == ClusterTime(0) {
            self.last_renewed = 0;
        }
    }
}

/// The locks that an owner has lost because their time ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses {
    pub count: u64,
    pub names: VecDeque<Arc<str>>,
    last: ClusterTime,
}

impl Losses {
    /// About the memory of the names, in bytes.
    pub fn bytes(&self) -> u64 {
        self.names.iter().map(|name| name.len() as u64 + 16).sum()
    }

    pub fn add(&mut self, name: &Arc<str>, now: ClusterTime) {
        if now >= self.forgotten_at() {
            *self = Self::default();
        }
        self.count += 1;
        self.last = now;
        self.names.push_back(Arc::clone(name));
        if self.names.len() > LOST_NAMES_MAX {
            self.names.pop_front();
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn forgotten_at(&self) -> ClusterTime {
        ClusterTime(self.last.0.saturating_add(LOSSES_KEPT_NS))
    }

    /// Those that are not forgotten yet.
    pub fn known(&self, now: ClusterTime) -> Option<&Self> {
        (!self.is_empty() && now < self.forgotten_at()).then_some(self)
    }
}
