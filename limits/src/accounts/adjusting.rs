//! Applies an adjustment: a seller's grant, correction or refund on one period of one client.
//!
//! For a period with a limit of 100 that has used 100, and has drawn 30 more from a balance:
//!
//! | change | granted | used | drawn | the balance |
//! |---|--:|--:|--:|---|
//! | `Grant(50)` | 50 | 100 | 30 | is unchanged |
//! | `Used(80)` | 0 | 80 | 30 | is unchanged |
//! | `Refund(50)` | 0 | 80 | 0 | gets 30 back |
//!
//! In this crate, only [`is_supported`] and [`change_period`] know the kinds. The rest is the same for all: the adjustment is prepared
//! on copies, so a refusal changes nothing, and a *record* is stored under its id, so a repeat changes nothing either.

mod opening;

use self::opening::{ClientAccounts, Target, open_accounts};
use super::draft::AccountWrite;
use super::editing::commit_all;
use super::siblings::{show, source_of};
use super::trail::link_needed_until;
use super::{has_room_for_adjustment, kept_adjustment, load, update_terms};
use crate::base::level::Level;
use crate::log::accounts::{
    AccountChange, AccountOutcome, AccountPeriod, Adjust, AdjustRefusal, Adjustment, Booked, Figures, Trace,
};
use crate::log::command::CounterId;
use crate::log::outcome::Outcome;
use crate::policy::{Algorithm, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{PeriodEdit, StoredAdjustment};
use crate::tables::algorithm::CounterValue;
use crate::tables::identity::adjustment_id;
use crate::tables::policy_table::PolicyRow;

/// Whether all nodes of a cluster at this feature level know the kind.
fn is_supported(change: AccountChange, level: Level) -> bool {
    match change {
        AccountChange::Grant(_) | AccountChange::Used(_) => true,
        AccountChange::Refund(_) => level.has_refund_adjustments(),
    }
}

/// The part that the adjusted limit has in an `overflowTo`.
#[derive(Clone, Copy)]
struct LimitRole {
    /// A balance pays for what exceeds it.
    overflows: bool,
    /// It is that balance.
    is_payer: bool,
}

/// What each kind does. An error discards all changes. Events and the credit of balances follow by themselves.
fn change_period(period: &mut PeriodEdit<'_>, change: AccountChange, role: LimitRole) -> Result<(), AccountOutcome> {
    match change {
        AccountChange::Grant(amount) => {
            if !period.grant(amount) {
                return Err(AccountOutcome::OutOfBounds);
            }
        }
        AccountChange::Used(amount) => {
            let allowance = period.settled_allowance();
            if role.overflows && amount > period.used().max(allowance) {
                return Err(AccountOutcome::Refused(AdjustRefusal::UsedBeyondAllowance { allowance }));
            }
            period.set_used(amount);
        }
        AccountChange::Refund(amount) => {
            if role.is_payer {
                return Err(AccountOutcome::Refused(AdjustRefusal::RefundOfCredit));
            }
            if amount > period.spent() {
                return Err(AccountOutcome::Refused(AdjustRefusal::MoreThanSpent { spent: period.spent() }));
            }
            period.refund(amount);
        }
    }
    Ok(())
}

pub(super) fn apply_adjustment(state: &mut ReplicatedState, adjust: &Adjust, note: Option<&str>) -> Outcome {
    if !is_supported(adjust.change, state.level) || (note.is_some() && !state.level.traces_adjustments()) {
        return Outcome::Account(AccountOutcome::NotYet);
    }
    // The node must match the client again if policies, overrides or the period have changed meanwhile.
    if let Some(rematch) = state.decision_context(state.now).outdated_adjustment(adjust) {
        return rematch;
    }
    adjust_once(state, adjust, note).unwrap_or_else(Outcome::Account)
}

/// An error has changed no account.
fn adjust_once(state: &mut ReplicatedState, adjust: &Adjust, note: Option<&str>) -> Result<Outcome, AccountOutcome> {
    let policy = adjust.charge.policy;
    let row = adjustable_policy(state, policy).ok_or(AccountOutcome::NoAccounts)?;
    let record_id = adjustment_id(&state.settings.secret, &row.policy.name, &adjust.id);
    if let Some(first) = kept_adjustment(state, policy, record_id) {
        return answer_repeat(state, adjust, first);
    }

    let ClientAccounts { target, mut writes, growth, missing_calendars } = open_accounts(state, row, adjust)?;
    let prepared = target.map(|target| prepare(state, target, adjust, note, record_id)).transpose()?;
    // Calendars help only if the adjustment has a period, or if its `time` may lie in one that they would give it.
    if !missing_calendars.is_empty() && (prepared.is_some() || adjust.charge.time().is_some()) {
        return Ok(state.decision_context(state.now).ask_for_calendars(missing_calendars));
    }
    let prepared = prepared.ok_or(AccountOutcome::NoAccounts)?;
    let existing = load(state, policy, prepared.account).map(|(account, _)| account);
    if !has_room_for_adjustment(state, policy, existing.as_ref(), growth + prepared.growth) {
        // Expired counters may free room for the next attempt.
        state.fast_sweep_steps = state.counters.round_steps();
        return Err(AccountOutcome::Full);
    }

    // A record is a counter, so that it takes from the policy's share. Its algorithm has no meaning.
    state.counters.put(record_id, policy, Algorithm::Balance, prepared.record);
    writes.insert(prepared.position, prepared.write);
    commit_all(state, writes);
    let period = shown_period(state, adjust, prepared.account);
    Ok(answer(state.level, Booked { period, before: prepared.before, is_repeated: false }))
}

fn adjustable_policy(state: &ReplicatedState, policy: PolicyId) -> Option<&PolicyRow> {
    let row = state.table.row(policy)?;
    // Accounts that outlive the field `accounts` still deny requests, so they must be adjustable.
    let has_remaining_accounts = state.level.has_statements() && row.books.kept(state.now).any(|book| book.is_current);
    (row.policy.options.accounts.is_some() || has_remaining_accounts).then_some(row)
}

/// The adjusted account and the adjustment's record, before they are stored.
struct PreparedAdjustment {
    account: CounterId,
    write: AccountWrite,
    /// See [`Target::position`].
    position: usize,
    record: CounterValue,
    /// What both add to the policy's share of the counters.
    growth: u64,
    /// The period's figures before the change; `None` at feature level 4.
    before: Option<Figures>,
}

fn prepare(
    state: &ReplicatedState,
    target: Target<'_>,
    adjust: &Adjust,
    note: Option<&str>,
    record_id: CounterId,
) -> Result<PreparedAdjustment, AccountOutcome> {
    let record = new_record(state, &target, adjust, note);
    let Target { mut draft, period, stored_weight, position } = target;
    let book = draft.book();
    let role = LimitRole {
        overflows: book.payer().is_some(),
        is_payer: source_of(state, adjust.charge.policy, book).is_some(),
    };
    draft
        .edit_period(period, |period| change_period(period, adjust.change, role))
        .ok_or(AccountOutcome::NoAccounts)??;
    if !draft.can_return_credit() {
        return Err(AccountOutcome::Refused(AdjustRefusal::CreditNotReturnable));
    }
    let until = link_needed_until(state, adjust.charge.policy, draft.account());
    draft.link_adjustment(record_id);
    let encoded_record = record.store(book, draft.account().newest_id(), state.now, until);
    let write = draft.finish();
    let growth = write.weight().saturating_sub(stored_weight) + encoded_record.weight();
    let before = record.shown.trace.map(|trace| trace.before);
    Ok(PreparedAdjustment { account: record.account, write, position, record: encoded_record, growth, before })
}

/// The record for the audit trail, with the figures of the unchanged period.
fn new_record(state: &ReplicatedState, target: &Target<'_>, adjust: &Adjust, note: Option<&str>) -> StoredAdjustment {
    let account = target.draft.account();
    let book = target.draft.book();
    let period = state.level.traces_adjustments().then_some(target.period);
    let trace = period.and_then(|period| account.period(period)).map(|tally| {
        let shown = show(state, adjust.charge.policy, account, &tally, book);
        Trace { note: note.map(ToOwned::to_owned), before: shown.figures(), start: shown.start, end: shown.end }
    });
    let shown = Adjustment {
        id: adjust.id.clone(),
        name: book.name.clone(),
        change: adjust.change,
        at: state.account_clock().today,
        by: adjust.by.clone(),
        trace,
        client: None,
    };
    StoredAdjustment {
        shown,
        fingerprint: adjust.fingerprint,
        account: account.id,
        previous: account.adjustments(),
        period,
    }
}

/// `first` is the record that has the adjustment's id already.
fn answer_repeat(state: &ReplicatedState, adjust: &Adjust, first: StoredAdjustment) -> Result<Outcome, AccountOutcome> {
    if first.fingerprint != adjust.fingerprint {
        return Err(AccountOutcome::OtherRequest);
    }
    let period = shown_period(state, adjust, first.account);
    let before = first.shown.trace.map(|trace| trace.before);
    Ok(answer(state.level, Booked { period, before, is_repeated: true }))
}

/// Nodes at feature level 4 can read only the older outcome.
fn answer(level: Level, booked: Booked) -> Outcome {
    Outcome::Account(if level.traces_adjustments() {
        AccountOutcome::Booked(Box::new(booked))
    } else {
        AccountOutcome::Adjusted { period: booked.period.map(Box::new), is_repeated: booked.is_repeated }
    })
}

/// The period that contains the time of an adjustment, or else the open one.
fn shown_period(state: &ReplicatedState, adjust: &Adjust, id: CounterId) -> Option<AccountPeriod> {
    let policy = adjust.charge.policy;
    let clock = state.account_clock();
    let (mut account, book) = load(state, policy, id)?;
    let time = adjust.charge.time().filter(|time| time.seconds() < clock.today.seconds());
    if let Some((ended, _)) = time.and_then(|time| account.ended_period_at(time.seconds(), book, clock)) {
        return Some(show(state, policy, &account, &ended, book));
    }
    // A repeat can arrive after the stored period has ended. Only this copy begins the next one.
    if let Some(calendar) = book.calendar.as_ref().filter(|_| account.has_ended(clock)) {
        account.enter(account.estimate_period(calendar, clock), false, calendar, book, clock);
    }
    update_terms(state, policy, &mut account, book)?;
    Some(show(state, policy, &account, account.newest(), book))
}
