//! The changes of counters that a decision would make.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use super::new_part::NewAccountPart;
use crate::base::key_positions::KeyPositions;
use crate::base::step_count;
use crate::log::command::CounterId;
use crate::log::outcome::{LimitState, PlanForgotten};
use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::accounts::PeriodId;
use crate::tables::algorithm::{CounterLayout, CounterValue};
use crate::tables::counters::{Counters, Label};
use crate::tables::variants::{self, Applied};

#[derive(Debug)]
pub(super) struct Write {
    /// The counter after the charge; `None` when it does not change.
    pub charged: Option<CounterValue>,
    pub id: CounterId,
    pub policy: PolicyId,
    pub algorithm: Algorithm,
    pub label: Label,
    /// The sum of all charges on the counter so far, or the slots taken. 0 if they are not charged after all.
    pub hits: i64,
    /// Those of them that a bucket did not add, because it owes its burst.
    pub forgiven: u64,
    /// The counter's weight before the decision; 0 for a new one.
    pub weight: u64,
    /// Whether the request charges it more than once.
    pub repeated: bool,
}

impl Write {
    pub fn growth(&self) -> u64 {
        self.charged.as_ref().map_or(0, variants::weight).saturating_sub(self.weight)
    }

    fn is_charge(&self) -> bool {
        self.hits > 0 && (self.charged.is_some() || self.algorithm == Algorithm::Concurrency)
    }
}

/// What a counter with variants needs beyond its [`Write`].
#[derive(Debug)]
pub(super) struct SharedCounter {
    /// The limits under which the request has charged it so far.
    pub limits: SmallVec<Applied, 1>,
    /// The [inherited counters](crate::tables::variants::CounterSite::inherited_views) that it replaces.
    pub views: SmallVec<CounterId, 2>,
}

/// What must follow the writes of accounts.
#[derive(Debug, Default)]
pub(crate) struct AccountWrites {
    /// Whether one of them is new.
    pub has_new: bool,
    /// Each with its account. They share a list, so that decisions without accounts check only one.
    pub follow_ups: Vec<(PolicyId, CounterId, FollowUp)>,
    /// The accounts that would begin a period of a calendar whose bounds the request lacks.
    pub unresolved: Vec<(CounterId, Calendar)>,
    /// Refuses the request.
    pub(super) forgotten: Option<PlanForgotten>,
    /// The new accounts that are written only because they have [new keys](super::opening::OpenAccount::has_new_keys).
    pub only_for_keys: Vec<CounterId>,
    /// The states of the limits that were decided together with an earlier one of their charge. Each is taken in its turn.
    pub(super) decided_early: Vec<(CounterId, LimitState)>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum FollowUp {
    /// This period may have reached a threshold, or its first overage under a soft plan.
    Announce(PeriodId),
    /// The newest period has begun or got another end, which statements must know.
    NotePeriod(NewAccountPart),
    /// The account may have got another plan than its keys select.
    Refresh,
    /// This balance has paid, and several periods may share its debt.
    DivideDebt,
}

/// Above this capacity, the list's memory is freed after the decision.
const WRITES_KEPT: usize = 4096;

/// The changes that a decision would make. No two writes have the same counter.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    pub(super) list: Vec<Write>,
    /// The position of each counter's write, when the request has several charges.
    positions: KeyPositions<CounterId>,
    pub(super) shared: BTreeMap<CounterId, SharedCounter>,
    /// Whether counters had to merge bins because they could not grow.
    pub squeezed: bool,
    pub accounts: AccountWrites,
    /// The shadow policies that are not charged after all.
    pub dropped: BTreeSet<PolicyId>,
}

impl Writes {
    /// The buffer outlives requests and is in no snapshot, so a leftover would make nodes disagree. The patterns name every field,
    /// so that a new one cannot be forgotten.
    pub fn clear(&mut self) {
        let Self { list, positions, shared, squeezed, accounts, dropped } = self;
        let AccountWrites { has_new, follow_ups, unresolved, forgotten, only_for_keys, decided_early } = accounts;
        list.clear();
        positions.clear();
        *squeezed = false;
        if !shared.is_empty() {
            shared.clear();
        }
        if !dropped.is_empty() {
            dropped.clear();
        }
        *has_new = false;
        *forgotten = None;
        follow_ups.clear();
        only_for_keys.clear();
        decided_early.clear();
        if !unresolved.is_empty() {
            unresolved.clear();
        }
    }

    /// Makes the changes, and removes the writes.
    pub fn take(&mut self, counters: &mut Counters) {
        for &mut Write { ref mut charged, id, policy, algorithm, label, .. } in &mut self.list {
            let Some(value) = charged else { continue };
            if !counters.update((id, policy), (algorithm, label), value) {
                let Some(value) = charged.take() else { continue };
                variants::put(counters, (id, policy), algorithm, (value, label));
            }
            if let Some(shared) = self.shared.get(&id) {
                shared.views.iter().for_each(|view| counters.remove(*view, policy));
            }
        }
        self.list.clear();
        if self.list.capacity() > WRITES_KEPT {
            self.list = Vec::new();
            self.positions = KeyPositions::default();
        }
    }

    /// The hits or slots that are added to a counter; `None` if it is not charged.
    pub fn added(&self, id: CounterId) -> Option<u64> {
        self.find(id).filter(|write| write.is_charge()).map(|write| write.hits.unsigned_abs() - write.forgiven)
    }

    /// A counter as it will be written.
    pub fn charged(&self, id: CounterId) -> Option<&CounterValue> {
        self.find(id)?.charged.as_ref()
    }

    fn find(&self, id: CounterId) -> Option<&Write> {
        // A request with a single charge has few writes, and no positions.
        self.get(id).or_else(|| self.list.iter().find(|write| write.id == id))
    }

    /// Whether any counter gets hits or slots.
    pub fn uses_quota(&self) -> bool {
        self.list.iter().any(Write::is_charge)
    }

    pub(super) fn get(&self, id: CounterId) -> Option<&Write> {
        self.list.get(self.positions.get(id)?)
    }

    /// Adds a write, or replaces that of its counter. Only one that `may_repeat` can be found again.
    #[inline(always)]
    pub(super) fn put(&mut self, write: Write, may_repeat: bool) {
        let position = may_repeat.then(|| self.positions.get_or_insert(write.id));
        match position.and_then(|position| self.list.get_mut(position)) {
            Some(earlier) => *earlier = Write { repeated: true, ..write },
            None => self.list.push(write),
        }
    }

    /// The weight by which the counters of each policy would grow even after [`Self::squeeze`].
    pub(super) fn growth_if_squeezed(&self) -> BTreeMap<PolicyId, u64> {
        let mut growth = BTreeMap::new();
        for write in &self.list {
            let Some(mut charged) = write.charged.clone() else { continue };
            if write.weight > 0 {
                variants::squeeze(&mut charged, write.weight);
            }
            *growth.entry(write.policy).or_default() += variants::weight(&charged).saturating_sub(write.weight);
        }
        growth
    }

    /// Merges bins of existing counters of these policies, so that none gets heavier than before.
    pub(super) fn squeeze(&mut self, policies: &BTreeSet<PolicyId>) {
        for write in self.list.iter_mut().filter(|write| write.weight > 0 && policies.contains(&write.policy)) {
            step_count::add();
            if let Some(charged) = &mut write.charged {
                variants::squeeze(charged, write.weight);
            }
        }
        self.squeezed = !policies.is_empty();
    }

    /// Leaves out the accounts that are written only for their keys. Returns whether there were any.
    pub(super) fn drop_accounts_for_keys(&mut self) -> bool {
        let ids: BTreeSet<_> = self.accounts.only_for_keys.drain(..).collect();
        for write in self.list.iter_mut().filter(|write| ids.contains(&write.id) && write.hits == 0) {
            write.charged = None;
        }
        !ids.is_empty()
    }

    /// Leaves all counters of these policies unchanged, or all but their accounts.
    pub(super) fn drop_policies(&mut self, policies: &BTreeSet<PolicyId>, spares_accounts: bool) {
        if policies.is_empty() {
            return;
        }
        self.dropped.extend(policies);
        for write in self.list.iter_mut().filter(|write| policies.contains(&write.policy)) {
            step_count::add();
            if !spares_accounts
                || !write.charged.as_ref().is_some_and(|it| matches!(it.layout, CounterLayout::Account(_)))
            {
                (write.charged, write.hits) = (None, 0);
            }
        }
    }
}
