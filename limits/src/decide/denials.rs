//! What a denied request changes in accounts. Usually that is nothing, so that any node can repeat the denial without the log.
//!
//! It changes them if its client would otherwise be cut off without an event, be shown with keys or a plan that no longer
//! decide, or not be listed at all because its counter is older than the policy's accounts. A client whose accounts are retired
//! gets new ones if its keys have changed.

use std::collections::{BTreeMap, BTreeSet};

use super::DecisionContext;
use super::accounts::{AccountDemand, ChargedLimit};
use super::new_part::NewAccountPart;
use super::opening::{AccountTarget, OpenAccount, Purpose};
use crate::base::key_positions::KeyPositions;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::Decision;
use crate::policy::{Enforcement, PolicyId};
use crate::tables::accounts::announced::USED_UP;
use crate::tables::accounts::{Account, AccountBook, Room};
use crate::tables::policy_table::PolicyRow;

/// An account as a denial leaves it.
pub(crate) struct DeniedAccount<'a> {
    pub policy: PolicyId,
    pub account: Account,
    pub book: &'a AccountBook,
    /// That of an account that exists is always [`NewAccountPart::None`].
    pub new_part: NewAccountPart,
    /// Whether an event must report the denial.
    pub has_event: bool,
}

/// What all charges of a request together ask of an account.
struct AskedAccount<'a> {
    row: &'a PolicyRow,
    /// The lead of those charges.
    charge: &'a Charge,
    open: OpenAccount<'a>,
    demand: AccountDemand,
    is_exceeded: bool,
    /// The counters of the allowance and of the credit, if it is one of them.
    overflow: Option<[CounterId; 2]>,
}

/// A denial by an overflow.
struct OverflowDenial {
    /// The allowance and the credit.
    counters: [CounterId; 2],
    needed: i64,
    /// Of the allowance's present period, which may not be stored yet.
    room: Room,
}

impl<'a> DecisionContext<'a> {
    /// The accounts that a denial must write, in the order of its limits.
    pub fn denied_accounts<'r>(&self, charges: &'r [Charge], denial: &Decision) -> Vec<DeniedAccount<'r>>
    where
        'a: 'r,
    {
        if !self.level.remembers_terms() || !charges.iter().any(Charge::sets_keys) {
            return Vec::new();
        }
        let asked = self.asked_accounts(charges, denial);
        if asked.iter().any(|account| account.open.is_corrupt) {
            return Vec::new();
        }
        let adopted = self.adopted_clients(&asked);
        let mut denied = Vec::new();
        let mut must_write = false;
        let clock = self.account_clock();
        let mut by_overflows = Vec::new();
        for AskedAccount { row, charge, open, demand, is_exceeded, overflow } in asked {
            let book = open.book;
            let may_announce = is_exceeded
                && row.policy.enforcement == Enforcement::Enforce
                && row.policy.thresholds().contains(&USED_UP);
            if let Some(counters) = overflow.filter(|[allowance, _]| may_announce && *allowance == open.account.id) {
                let period = open.account.newest();
                let room = period.room(open.account.open_charges(period, clock));
                by_overflows.push(OverflowDenial { counters, needed: demand.needed, room });
            }
            let (mut account, new_part) = if open.new_part.is_new_account() {
                if !adopted.contains(charge.counters.as_slice()) || open.unresolved.is_some() {
                    continue;
                }
                must_write = true;
                (open.account, open.new_part)
            } else {
                must_write = must_write || self.changes_terms(row, charge, &open);
                let Some(account) = self.without_new_period(row, charge, open) else { continue };
                (account, NewAccountPart::None)
            };
            let has_event = !account.has_ended(clock)
                && account.edit_newest(clock, |period| {
                    may_announce
                        && overflow.is_none()
                        && period.room().cuts_off(demand.needed)
                        && period.note_denial(self.level)
                });
            must_write |= has_event;
            denied.push(DeniedAccount { policy: charge.policy, account, book, new_part, has_event });
        }
        if !by_overflows.is_empty() {
            let positions = denied.iter().enumerate().map(|(at, it)| (it.account.id, at)).collect();
            for denial in &by_overflows {
                must_write |= self.announce_overflow(denial, &mut denied, &positions);
            }
        }
        if must_write { denied } else { Vec::new() }
    }

    /// Gives the event of a client that is cut off to its balance. The period gets it if there never was credit, or if the balance has
    /// had its event earlier. Returns whether one is due.
    fn announce_overflow(
        &self,
        denial: &OverflowDenial,
        denied: &mut [DeniedAccount<'_>],
        positions: &BTreeMap<CounterId, usize>,
    ) -> bool {
        let clock = self.account_clock();
        let [period, balance] = denial.counters.map(|id| positions.get(&id).copied());
        let balance = balance.filter(|at| denied[*at].account.newest().plan_allowance() > 0);
        let credit =
            balance.map(|at| &denied[at].account).map(|it| it.newest().room(it.open_charges(it.newest(), clock)));
        if !denial.room.plus(credit.unwrap_or_default()).cuts_off(denial.needed) {
            return false;
        }
        let period = period.filter(|at| !denied[*at].account.has_ended(clock));
        let mut has_event = false;
        for at in [balance, period].into_iter().flatten() {
            let is_due = denied[at].account.edit_newest(clock, |period| period.note_denial(self.level));
            denied[at].has_event = is_due && !has_event;
            has_event |= is_due;
        }
        has_event
    }

    /// The accounts, stored or not, of the charges that ask for admission.
    fn asked_accounts<'r>(&self, charges: &'r [Charge], denial: &Decision) -> Vec<AskedAccount<'r>>
    where
        'a: 'r,
    {
        let mut asked = Vec::<AskedAccount<'r>>::new();
        let mut positions = KeyPositions::default();
        let mut states = denial.limits.iter();
        for (charge, row) in charges.iter().filter_map(|charge| Some((charge, self.table.row(charge.policy)?))) {
            let lead = charge.lead_in(charges).unwrap_or(charge);
            for (at, ((limit, id), state)) in self.limits_of(row, charge).zip(states.by_ref()).enumerate() {
                if !charge.sets_keys() || charge.is_report() || !limit.has_periods() {
                    continue;
                }
                if positions.get(id).is_none() {
                    let Some(of_lead) = self.stated_limit(row, lead, &limit.name) else { continue };
                    let target = AccountTarget { row, charge: lead, limit: &of_lead, id };
                    let Some(open) = self.open_account(target, Purpose::Ask) else { continue };
                    let demand = AccountDemand::default();
                    let counter = |position: u8| charge.counters.get(usize::from(position)).copied();
                    let overflow =
                        row.policy.overflow_at(at).and_then(|it| Some([counter(it.allowance)?, counter(it.credit)?]));
                    asked.push(AskedAccount { row, charge: lead, open, demand, is_exceeded: false, overflow });
                }
                let Some(account) = asked.get_mut(positions.get_or_insert(id)) else { continue };
                let this = ChargedLimit { charges, row, charge, limit: &limit, id };
                let earlier = account.demand;
                let is_soft = account.overflow.is_none() && account.open.account.newest().soft().unwrap_or(limit.soft);
                let demand = self.account_demand(this, at, is_soft, earlier.amount);
                account.demand = AccountDemand { needed: demand.needed.max(earlier.needed), ..demand };
                account.is_exceeded |= state.exceeded;
            }
        }
        asked
    }

    /// The counters of each client that gets accounts because one of them is running, or because it has new keys.
    fn adopted_clients<'r>(&self, asked: &[AskedAccount<'r>]) -> BTreeSet<&'r [CounterId]> {
        let mut adopted = BTreeSet::new();
        let mut taken = BTreeMap::<PolicyId, u64>::new();
        for accounts in asked.chunk_by(|one, other| one.charge.counters == other.charge.counters) {
            let is_due =
                |open: &OpenAccount<'_>| open.has_new_keys || matches!(open.new_part, NewAccountPart::Adoption { .. });
            let Some(first) = accounts.iter().find(|it| is_due(&it.open)) else { continue };
            let new = accounts.iter().map(|it| &it.open).filter(|open| open.new_part.is_new_account());
            let growth = new.map(|open| open.account.clone().store(open.book).weight().saturating_sub(open.weight));
            let growth = growth.sum::<u64>();
            let taken = taken.entry(first.charge.policy).or_default();
            if *taken + growth <= self.room(first.charge.policy) {
                *taken += growth;
                adopted.insert(first.charge.counters.as_slice());
            }
        }
        adopted
    }

    /// Whether a request has other keys or another plan than its account shows, and storing its terms would change that. Keys
    /// that select the same plan today may select another one once an override ends.
    fn changes_terms(&self, row: &PolicyRow, charge: &Charge, open: &OpenAccount<'_>) -> bool {
        let Some(mut stored) = self.stored_account(row, charge, open.account.id) else { return false };
        self.inherit_keys(charge.policy, &mut stored, open.book);
        let plan = open.account.newest().plan();
        let is_stored = stored.has_ended(self.account_clock()) || stored.newest().plan() == plan;
        stored.keys() != open.account.keys()
            || stored.are_keys_guessed() != open.account.are_keys_guessed()
            || (!is_stored && self.terms_source(row).resolve(&stored, open.book).plan != plan)
    }
}
