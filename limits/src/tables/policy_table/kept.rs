//! Deleted policies whose use is kept ([`keep_use_ns`](crate::PolicyOptions::keep_use_ns)).
//!
//! The row of such a policy stays under its id, so the sweep and settlements treat its counters as before. It has no place
//! among the names and domains, so no request matches it and no list shows it.

use std::collections::{BTreeMap, BinaryHeap};

use super::{PolicyRow, PolicyTable};
use crate::base::time::ClusterTime;
use crate::policy::{Policy, PolicyId, PolicyName};
use crate::tables::accounts::EditTime;

/// What a row weighs in addition to its bytes when namespaces are compared, so that both bounds are reached at about the
/// same weight.
const ROW_WEIGHT: u64 = Policy::TABLE_BYTES_MAX / Policy::COUNT_MAX as u64;

/// When the use of each deleted policy ends.
pub(crate) type KeptUntil = BTreeMap<PolicyId, ClusterTime>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Kept {
    pub until: KeptUntil,
    pub names: BTreeMap<PolicyName, PolicyId>,
    /// The earliest of `until`.
    next_end: Option<ClusterTime>,
}

impl PolicyTable {
    /// Whether a policy was deleted, and has a row only because its use is kept.
    pub fn is_kept(&self, id: PolicyId) -> bool {
        self.kept.until.contains_key(&id)
    }

    pub fn kept_until(&self) -> &KeptUntil {
        &self.kept.until
    }

    pub fn kept_rows(&self) -> impl Iterator<Item = (PolicyId, &PolicyRow)> {
        self.kept.until.keys().filter_map(|id| Some((*id, self.rows.get(id)?)))
    }

    pub fn has_ended_use(&self, now: ClusterTime) -> bool {
        self.kept.next_end.is_some_and(|end| end <= now)
    }

    /// Keeps the use of the policies that the table had `before` the last change, if they ask for it.
    pub fn keep_deleted(&mut self, before: &Self, time: &EditTime) {
        let now = time.now;
        for (id, row) in before.rows() {
            if self.rows.contains_key(&id) {
                continue;
            }
            let books = row.books.after_deletion(self.revision, row.keep_books_ns(), time);
            let until = now.after(row.policy.keep_use_ns()).max(books.last_end().unwrap_or(now));
            if until <= now {
                continue;
            }
            // A request that was matched before the deletion has an older revision, so it is matched again.
            self.rows.insert(id, PolicyRow { domain_revision: self.revision, books, ..row.clone() });
            self.kept.until.insert(id, until);
        }
        self.bound_kept((Policy::COUNT_MAX as usize, Policy::TABLE_BYTES_MAX));
        self.index_kept();
    }

    /// Forgets the deleted policies whose time is over. The sweep then drops their counters.
    pub fn end_kept_use(&mut self, now: ClusterTime) {
        for (id, _) in self.kept.until.extract_if(.., |_, until| *until <= now) {
            self.rows.remove(&id);
        }
        self.index_kept();
    }

    /// The maxima are those of the policies in force, so that all of them can be deleted together. The namespace that keeps
    /// the most gives way, with the use that would end first. So no namespace can push out the use of a smaller one.
    pub(super) fn bound_kept(&mut self, (count_max, bytes_max): (usize, u64)) {
        let mut count = self.kept.until.len();
        let mut bytes = self.kept_rows().map(|(_, row)| row.bytes).sum::<u64>();
        if count <= count_max && bytes <= bytes_max {
            return;
        }
        let mut namespaces = BTreeMap::<&str, (u64, Vec<_>)>::new();
        for (id, row) in self.kept_rows() {
            let (weight, rows) = namespaces.entry(&row.policy.name.namespace).or_default();
            *weight += row.bytes + ROW_WEIGHT;
            rows.push((self.kept.until.get(&id).copied(), id, row.bytes));
        }
        let mut namespaces: Vec<_> = namespaces.into_values().collect();
        for (_, rows) in &mut namespaces {
            rows.sort_by(|a, b| b.cmp(a));
        }
        let mut heaviest: BinaryHeap<_> =
            namespaces.iter().enumerate().map(|(at, (weight, _))| (*weight, at)).collect();
        while count > count_max || bytes > bytes_max {
            let Some((weight, at)) = heaviest.pop() else { break };
            let Some((_, id, own)) = namespaces.get_mut(at).and_then(|(_, rows)| rows.pop()) else { continue };
            heaviest.push((weight - own - ROW_WEIGHT, at));
            (count, bytes) = (count - 1, bytes - own);
            self.kept.until.remove(&id);
            self.rows.remove(&id);
        }
    }

    /// Must follow every change of [`Kept::until`].
    pub(super) fn index_kept(&mut self) {
        self.kept.names = self.kept_rows().map(|(id, row)| (row.policy.name.clone(), id)).collect();
        self.kept.next_end = self.kept.until.values().copied().min();
    }
}
