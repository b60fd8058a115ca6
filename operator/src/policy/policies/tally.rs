//! Counts the policies of a cluster that are enforced, without a pass over all of them. Pure.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};

use quorate_limits::PolicyName;

use super::status::LiveMembers;

/// The revision of policies that the cluster does not have. No member ever reaches it.
const NOT_STORED: u64 = u64::MAX;

#[derive(Debug, Default)]
pub struct Tally {
    revisions: HashMap<PolicyName, u64>,
    /// The number of policies at each revision.
    counts: BTreeMap<u64, usize>,
}

impl Tally {
    /// Counts a policy. `revision` is the one at which it took effect, if it did.
    pub fn set(&mut self, name: &PolicyName, revision: Option<u64>) {
        self.remove(name);
        let revision = revision.unwrap_or(NOT_STORED);
        self.revisions.insert(name.clone(), revision);
        *self.counts.entry(revision).or_default() += 1;
    }

    pub fn remove(&mut self, name: &PolicyName) {
        if let Some(revision) = self.revisions.remove(name)
            && let Some(count @ 2..) = self.counts.remove(&revision)
        {
            self.counts.insert(revision, count - 1);
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &PolicyName> {
        self.revisions.keys()
    }

    /// The policies that every live member enforces, and all: `14/14`.
    pub fn text(&self, members: &LiveMembers) -> String {
        let applied = members.0.iter().copied().min().unwrap_or(0);
        let pending: usize = self.counts.range((Excluded(applied), Unbounded)).map(|(_, count)| count).sum();
        format!("{}/{}", self.revisions.len() - pending, self.revisions.len())
    }
}
