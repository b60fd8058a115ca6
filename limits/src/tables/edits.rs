//! The earlier [terms](Limit::terms) of a policy's limits. An edit changes no counter, because there may be millions. Instead,
//! a counter that is read afterwards is aged by the earlier terms up to the edit, and by the new ones from then on.

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::policy::Limit;

/// How many edits of limits a policy remembers. A counter that is older than all is aged by the oldest terms that are left.
const EDITS_MAX: usize = 16;

/// The terms that a limit had until it was changed or removed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Edit {
    pub revision: u64,
    pub at: ClusterTime,
    pub before: Limit,
    /// Its counters live on by these terms, in case the limit comes back.
    pub is_removed: bool,
}

/// The counters from before [variants](super::variants), in a policy whose overrides had other terms. They do not say by
/// which terms they were charged.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inherited {
    /// When the feature level was raised.
    pub at: ClusterTime,
    /// The longest life of a counter by any of those terms.
    pub life_ns: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Edits {
    /// The oldest first.
    list: Vec<Edit>,
    pub inherited: Option<Inherited>,
}

pub(crate) fn is_same_limit(one: &Limit, other: &Limit) -> bool {
    one.algorithm == other.algorithm && one.name == other.name && one.unit == other.unit
}

impl Edits {
    /// Records a change of a policy's limits. Returns the revision of the last edit that had to be forgotten.
    pub fn record(&mut self, (before, after): (&[Limit], &[Limit]), revision: u64, at: ClusterTime) -> Option<u64> {
        let is_back = |edit: &mut Edit| edit.is_removed && after.iter().any(|it| is_same_limit(it, &edit.before));
        let back: Vec<Limit> = self.list.extract_if(.., is_back).map(|edit| edit.before).collect();
        for limit in before.iter().chain(&back).filter(|limit| limit.has_variants()) {
            let next = after.iter().find(|it| is_same_limit(it, limit));
            if next.is_none_or(|next| next.terms() != limit.terms()) {
                self.list.push(Edit { revision, at, before: limit.clone(), is_removed: next.is_none() });
            }
        }
        self.list.drain(..self.list.len().saturating_sub(EDITS_MAX)).next_back().map(|edit| edit.revision)
    }

    /// The changes of a limit, the oldest first.
    pub fn of<'a>(&'a self, limit: &'a Limit) -> impl DoubleEndedIterator<Item = &'a Edit> + Clone {
        self.list.iter().filter(move |edit| !edit.is_removed && is_same_limit(&edit.before, limit))
    }

    /// The limits that were removed at this time or later.
    pub fn removed_since(&self, since: ClusterTime) -> impl Iterator<Item = &Limit> {
        self.list.iter().filter(move |edit| edit.is_removed && edit.at >= since).map(|edit| &edit.before)
    }

    /// Whether a counter with this instant may have been charged by other terms than its limit has now.
    pub fn may_affect(&self, instant: ClusterTime) -> bool {
        self.list.last().is_some_and(|edit| edit.at >= instant)
    }

    pub fn has_any_after(&self, revision: u64) -> bool {
        self.list.last().is_some_and(|edit| edit.revision > revision)
    }

    /// Whether inherited counters may still count.
    pub fn has_inherited(&self, now: ClusterTime) -> bool {
        self.inherited.is_some_and(|it| now < it.at.after(it.life_ns))
    }

    /// Whether a counter with this instant is inherited, and may still count.
    pub fn is_inherited(&self, instant: ClusterTime, now: ClusterTime) -> bool {
        self.inherited.is_some_and(|it| instant <= it.at && now < instant.after(it.life_ns))
    }
}
