//! Evaluates a charge on a counter that is an [account](crate::tables::accounts).

mod overflow;

use super::DecisionContext;
use super::demand::{Admission, Demand};
use super::late::Placement;
use super::new_part::NewAccountPart;
use super::opening::{AccountTarget, OpenAccount, Purpose};
use super::writes::{FollowUp, Write, Writes};
use crate::base::date::Date;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{LimitState, Total};
use crate::policy::{Enforcement, Limit, Overdraft};
use crate::tables::accounts::{Account, AccountClock, RequestCharge, Tally, saturated};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::Label;
use crate::tables::policy_table::PolicyRow;

/// One limit of one charge of a request.
#[derive(Clone, Copy)]
pub(super) struct ChargedLimit<'a> {
    /// All charges of the request.
    pub charges: &'a [Charge],
    pub row: &'a PolicyRow,
    pub charge: &'a Charge,
    pub limit: &'a Limit,
    pub id: CounterId,
}

impl ChargedLimit<'_> {
    /// Whether the request sets a number of its own for the limit. An account ignores that.
    fn is_given(&self) -> bool {
        self.charge.given.is_some_and(|given| given.replaces(self.limit))
    }

    /// See [`Total::OfAccount::is_skipped`].
    pub fn is_skipped(&self) -> bool {
        self.is_given() || (self.charge.hits < 0 && self.limit.unit.is_none())
    }
}

/// One charge while it is evaluated on an account. The account is passed next to it, because moving it takes long.
struct AccountCharge<'a> {
    charged: ChargedLimit<'a>,
    /// What the earlier charges of the request add to the account, and its counter after them.
    earlier: i64,
    first: Option<CounterValue>,
    is_only_for_keys: bool,
    /// Whether an admitted request adds to the account, if only 0.
    is_added: bool,
}

impl AccountCharge<'_> {
    /// A shadow policy denies nothing, so what it would deny was spent.
    fn denies(&self, is_exceeded: bool) -> bool {
        is_exceeded && self.charged.row.policy.enforcement != Enforcement::Shadow
    }
}

/// What adding an amount to an account has done.
#[derive(Clone, Copy, Default)]
struct Added {
    /// The part that a balance must pay.
    drawn: u64,
    /// See [`LimitState::is_late`].
    pub is_late: bool,
}

/// What a request asks of an account, up to one of its charges.
#[derive(Clone, Copy, Default)]
pub(super) struct AccountDemand {
    /// What it adds.
    pub amount: i64,
    /// What must be left.
    pub needed: i64,
}

impl DecisionContext<'_> {
    /// A limit as the override of a charge states it.
    pub(super) fn stated_limit(&self, row: &PolicyRow, charge: &Charge, name: &str) -> Option<Limit> {
        let plan = self.overrides.plan(row, charge.resolved.overridden)?;
        plan.stated().iter().find(|limit| limit.name == name).cloned()
    }

    /// The account of a limit, under the terms of the charge's [lead](crate::ChargeTerms::lead). `None` if the limit counts
    /// without accounts.
    pub(super) fn charged_account<'r>(&self, charged: ChargedLimit<'r>, purpose: Purpose) -> Option<OpenAccount<'r>> {
        let ChargedLimit { charges, row, charge, limit, id } = charged;
        let lead = charge.lead_in(charges);
        let is_other = limit.has_periods() && (lead.is_some() || charged.is_given());
        let lead = lead.unwrap_or(charge);
        let stated = if is_other { Some(self.stated_limit(row, lead, &limit.name)?) } else { None };
        self.open_account(AccountTarget { row, charge: lead, limit: stated.as_ref().unwrap_or(limit), id }, purpose)
    }

    /// `at` is the position of the limit in its policy, and `earlier` what the charges before this one add to the account.
    pub(super) fn account_demand(
        &self,
        ChargedLimit { row, charge, limit, .. }: ChargedLimit<'_>,
        at: usize,
        is_soft: bool,
        earlier: i64,
    ) -> AccountDemand {
        let Demand { hits, admission } = self.demand(row, charge, (limit, at), is_soft);
        let amount = earlier.saturating_add(if charge.repeats_cost(limit) { 0 } else { hits.max(0) });
        let needed = match admission {
            Admission::Checked(Overdraft::Allow) if hits >= 0 => 1,
            Admission::Checked(_) if hits > 0 => amount,
            Admission::Checked(_) | Admission::Unchecked => 0,
        };
        AccountDemand { amount, needed }
    }

    fn formerly_reserved(&self, charged: ChargedLimit<'_>) -> u64 {
        self.credit_of_former_overflows(charged.charge.policy, charged.id, charged.limit.algorithm)
    }

    fn purpose(&self, ChargedLimit { row, charge, .. }: ChargedLimit<'_>) -> Purpose {
        if self.reserve.is_some() || charge.spends_in(&row.policy) { Purpose::Spend } else { Purpose::Ask }
    }

    /// Like [`Self::charge_hits`]. `None` if the limit counts without accounts.
    #[inline(never)]
    pub(super) fn charge_account(
        &self,
        charged: ChargedLimit<'_>,
        at: usize,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> Option<LimitState> {
        if let Some(overflow) = charged.row.policy.overflow_at(at) {
            return self.charge_overflow(charged, at, overflow, may_repeat, writes);
        }
        let mut open = self.charged_account(charged, self.purpose(charged))?;
        if open.is_corrupt {
            return Some(corrupt_state());
        }
        let own = self.begin_charge(charged, &mut open, writes);
        let clock = self.account_clock();
        let before = open.account.newest();
        let is_soft = before.soft().unwrap_or(charged.limit.soft);
        let AccountDemand { amount, needed } = self.account_demand(charged, at, is_soft, own.earlier);
        let reserved_credit = self.formerly_reserved(charged);
        let mut state = state_of(before, reserved_credit, charged.is_skipped(), clock);
        if needed > state.remaining.cast_signed() {
            // The next period has no grants, and a `Balance` has no next period.
            let fits_later = !before.is_balance() && needed.unsigned_abs() <= before.plan().limit;
            state.exceeded = true;
            state.retry_ns = if fits_later { state.reset_ns } else { u64::MAX };
        }
        if !own.denies(state.exceeded) && own.is_added {
            let Added { is_late, .. } = self.add(charged, &mut open, amount.unsigned_abs(), None, writes);
            if !state.exceeded {
                let after = state_of(open.account.newest(), reserved_credit, charged.is_skipped(), clock);
                state = LimitState { is_late, ..after };
            }
        }
        self.end_charge(own, open, amount, state.exceeded, may_repeat, writes);
        Some(state)
    }

    #[inline(always)]
    fn begin_charge<'r>(
        &self,
        charged: ChargedLimit<'r>,
        open: &mut OpenAccount<'_>,
        writes: &Writes,
    ) -> AccountCharge<'r> {
        let purpose = self.purpose(charged);
        let charge = charged.charge;
        let (first, earlier) = writes.get(charged.id).map_or((None, 0), |write| (write.charged.clone(), write.hits));
        // A charge without terms that only reads has no name with it.
        if open.new_part.is_new_account()
            && let Some(first) = first.as_ref().and_then(|value| Account::decode(charged.id, value))
        {
            open.account.name_like(&first);
        }
        let is_only_for_keys = purpose == Purpose::Ask && first.is_none() && open.has_new_keys && charge.sets_keys();
        let is_repeated = first.is_some() && charge.terms().is_none();
        let is_added = (purpose == Purpose::Spend || is_repeated || is_only_for_keys) && open.account.has_name();
        AccountCharge { charged, earlier, first, is_only_for_keys, is_added }
    }

    /// Records the write of an account. `hits` is what the request has charged to it so far.
    #[inline(always)]
    fn end_charge(
        &self,
        own: AccountCharge<'_>,
        open: OpenAccount<'_>,
        hits: i64,
        is_exceeded: bool,
        may_repeat: bool,
        writes: &mut Writes,
    ) {
        let is_denied = own.denies(is_exceeded);
        let AccountCharge { charged, first, is_only_for_keys, is_added, .. } = own;
        let ChargedLimit { charge, limit, id, .. } = charged;
        let weight = open.weight;
        let may_be_stale = open.needs_refresh || self.may_have_stale_plan(charge);
        let value = if is_denied {
            None
        } else if is_added {
            if open.new_part != NewAccountPart::None && self.level.has_statements() {
                let new_part = if first.is_none() { open.new_part } else { NewAccountPart::Period };
                writes.accounts.follow_ups.push((charge.policy, id, FollowUp::NotePeriod(new_part)));
            }
            writes.accounts.only_for_keys.extend(is_only_for_keys.then_some(id));
            if let Some(calendar) = open.unresolved {
                writes.accounts.unresolved.push((id, calendar));
            }
            writes.accounts.has_new |= open.new_part.is_new_account();
            Some(open.account.store(open.book))
        } else if first.is_none() && charge.sets_keys() {
            self.set_terms_only(charged, open, writes)
        } else {
            first
        };
        if value.is_some() && may_be_stale {
            writes.accounts.follow_ups.push((charge.policy, id, FollowUp::Refresh));
        }
        let policy = charge.policy;
        let algorithm = limit.algorithm;
        let label = Label::of(&limit.name, limit.algorithm);
        let write = Write { charged: value, id, policy, algorithm, label, hits, forgiven: 0, weight, repeated: false };
        writes.put(write, may_repeat);
    }

    /// Adds an amount to the period of the request's time. `payer` is the book of the balance that pays for what exceeds it.
    fn add(
        &self,
        charged: ChargedLimit<'_>,
        open: &mut OpenAccount<'_>,
        amount: u64,
        payer: Option<u64>,
        writes: &mut Writes,
    ) -> Added {
        if charged.charge.time().is_some() && amount > 0 {
            return self.add_with_time(charged, open, amount, payer, writes);
        }
        Added { drawn: self.add_to_account(charged, &mut open.account, amount, payer, writes), is_late: false }
    }

    #[inline(never)]
    fn add_with_time(
        &self,
        charged: ChargedLimit<'_>,
        open: &mut OpenAccount<'_>,
        amount: u64,
        payer: Option<u64>,
        writes: &mut Writes,
    ) -> Added {
        let ChargedLimit { charges, row, charge, id, .. } = charged;
        let lead = charge.lead_in(charges).unwrap_or(charge);
        let placement = self.place(row, lead, open);
        let is_late = placement == Placement::Final;
        let period = if let Placement::Ended(period) = placement { period } else { open.account.newest_id() };
        let plan = if is_late { Ok(None) } else { self.plan_at_time(row, lead, open, period, amount) };
        let plan = plan.unwrap_or_else(|forgotten| {
            writes.accounts.forgotten = Some(forgotten);
            None
        });
        let account = &mut open.account;
        if plan.is_none() && period == account.newest_id() {
            return Added { drawn: self.add_to_account(charged, account, amount, payer, writes), is_late };
        }
        self.add_to_account(charged, account, 0, payer, writes);
        let drawn = account
            .edit_period(period, self.account_clock(), |period| period.charge_late(amount, plan.unwrap_or(0), payer))
            .unwrap_or(0);
        writes.accounts.follow_ups.push((charge.policy, id, FollowUp::Announce(period)));
        Added { drawn, is_late }
    }

    /// Adds an amount to the newest period, and notes whether that may reach a threshold or begin its overage. Returns the part that
    /// `payer` must pay.
    fn add_to_account(
        &self,
        charged: ChargedLimit<'_>,
        account: &mut Account,
        amount: u64,
        payer: Option<u64>,
        writes: &mut Writes,
    ) -> u64 {
        let thresholds = charged.row.policy.thresholds();
        let request = RequestCharge { amount, is_reserved: self.reserve.is_some(), payer, thresholds };
        let effects = account.edit_newest(self.account_clock(), |period| period.charge_request(request));
        if effects.may_have_event {
            let announce = FollowUp::Announce(account.newest_id());
            writes.accounts.follow_ups.push((charged.charge.policy, charged.id, announce));
        }
        effects.drawn
    }

    /// The account for a request that charges nothing to its policy. `None` if the client has none.
    fn set_terms_only(
        &self,
        charged: ChargedLimit<'_>,
        open: OpenAccount<'_>,
        writes: &mut Writes,
    ) -> Option<CounterValue> {
        let book = open.book;
        let mut account = self.without_new_period(charged.row, charged.charge, open)?;
        if !account.has_ended(self.account_clock()) {
            self.add_to_account(charged, &mut account, 0, None, writes);
        }
        Some(account.store(book))
    }

    /// Like [`Self::hits_state`]. `None` if the limit counts without accounts.
    pub(super) fn account_state(&self, charged: ChargedLimit<'_>, writes: Option<&Writes>) -> Option<LimitState> {
        if let Some(state) = self.overflow_state(charged, writes) {
            return Some(state);
        }
        let (_, tally) = self.account_after(charged, writes)?;
        Some(state_of(&tally, self.formerly_reserved(charged), charged.is_skipped(), self.account_clock()))
    }

    /// The account of a limit after these writes, and its newest period under the plan of this charge.
    fn account_after(&self, charged: ChargedLimit<'_>, writes: Option<&Writes>) -> Option<(Account, Tally)> {
        let OpenAccount { account, .. } = self.charged_account(charged, self.purpose(charged))?;
        let tally = account.newest().clone();
        let written = writes.and_then(|writes| Account::decode(charged.id, writes.charged(charged.id)?));
        if let Some(mut written) = written.filter(|written| written.newest().number() == tally.number()) {
            written.set_plan(tally.plan(), self.account_clock());
            let tally = tally.with_charges_of(written.newest());
            return Some((written, tally));
        }
        Some((account, tally))
    }
}

/// `reserved_credit` is what reservations in other accounts need of a balance.
fn state_of(tally: &Tally, reserved_credit: u64, is_skipped: bool, clock: AccountClock<'_>) -> LimitState {
    let left_ns = Date::from_seconds(tally.end()).0.saturating_sub(clock.today.0);
    let total = Total::OfAccount {
        used: saturated(tally.total().saturating_add(reserved_credit.into())),
        allowance: tally.plan_allowance().max(0).unsigned_abs(),
        is_skipped,
    };
    let remaining = tally.left().max(0).unsigned_abs().saturating_sub(reserved_credit);
    LimitState { remaining, reset_ns: left_ns, total, ..LimitState::default() }.ending_at(tally.end())
}

/// Nobody knows what a [corrupt](Account::is_corrupt) account has left, so it denies until its client is deleted.
fn corrupt_state() -> LimitState {
    LimitState { exceeded: true, retry_ns: u64::MAX, ..LimitState::default() }
}
