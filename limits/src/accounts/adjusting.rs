//! Applies the commands that change accounts: grants, corrections, refunds to gateways, and forgetting a client.

use super::lookup::ids_of;
use super::settling::give_back;
use super::{
    Changed, announce, has_room_for_adjustment, kept_adjustment, load, note_deletion, note_period, update_terms,
};
use crate::decide::{AccountTarget, Novelty, OpenAccount, Purpose};
use crate::log::accounts::{
    AccountChange, AccountCommand, AccountOutcome, AccountPeriod, Adjust, Adjustment, Booked, Figures, Trace,
};
use crate::log::command::CounterId;
use crate::log::outcome::Outcome;
use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountClock, Book, PeriodId, StoredAdjustment};
use crate::tables::algorithm::CounterValue;
use crate::tables::identity::adjustment_id;
use crate::tables::policy_table::PolicyRow;

pub(crate) fn apply(state: &mut ReplicatedState, command: &AccountCommand) -> Outcome {
    Outcome::Account(match command {
        _ if !state.level.has_accounts() => AccountOutcome::NotYet,
        AccountCommand::AdjustWithNote(..) if !state.level.traces_adjustments() => AccountOutcome::NotYet,
        AccountCommand::ForgetRetired { .. } if !state.level.has_statements() => AccountOutcome::NotYet,
        AccountCommand::GiveBack(_) if !state.level.remembers_terms() => AccountOutcome::NotYet,
        AccountCommand::Adjust(adjust) => return verify_and_adjust(state, adjust, None),
        AccountCommand::AdjustWithNote(adjust, note) => return verify_and_adjust(state, adjust, Some(note)),
        AccountCommand::Forget { policy, client } => {
            forget(state, policy, client).unwrap_or(AccountOutcome::NoAccounts)
        }
        AccountCommand::ForgetRetired { policy, accounts } => {
            forget_retired(state, policy, accounts).unwrap_or(AccountOutcome::NoAccounts)
        }
        AccountCommand::GiveBack(charges) => {
            for given in charges {
                give_back(state, given);
            }
            AccountOutcome::GivenBack
        }
        AccountCommand::Advance => AccountOutcome::Advanced,
    })
}

fn verify_and_adjust(state: &mut ReplicatedState, adjust: &Adjust, note: Option<&str>) -> Outcome {
    let outdated = state.decision_context(state.now).outdated_adjustment(adjust);
    outdated.unwrap_or_else(|| adjust_once(state, adjust, note).unwrap_or_else(Outcome::Account))
}

/// Everything that an adjustment writes.
struct AdjustmentWrites {
    /// Those of all limits of the client.
    accounts: Vec<(Changed, Novelty)>,
    /// By how much their weight grows.
    growth: u64,
    adjusted: Adjusted,
    /// See [`OpenAccount::unresolved`].
    unresolved: Vec<(CounterId, Calendar)>,
}

/// The account that an adjustment names.
struct Adjusted {
    id: CounterId,
    period: PeriodId,
    before: Option<Figures>,
    /// The adjustment, as it is stored.
    record: CounterValue,
}

/// An error has changed nothing.
fn adjust_once(state: &mut ReplicatedState, adjust: &Adjust, note: Option<&str>) -> Result<Outcome, AccountOutcome> {
    let policy = adjust.charge.policy;
    // Accounts that outlive the field `accounts` still deny requests, so they must be adjustable.
    let has_accounts = |row: &&PolicyRow| {
        row.policy.options.accounts.is_some()
            || (state.level.has_statements() && row.books.kept(state.now).any(|book| book.is_current))
    };
    let row = state.table.row(policy).filter(has_accounts).ok_or(AccountOutcome::NoAccounts)?;
    let entry = adjustment_id(&state.settings.secret, &row.policy.name, &adjust.id);
    if let Some(first) = kept_adjustment(state, policy, entry) {
        if first.fingerprint != adjust.fingerprint {
            return Err(AccountOutcome::OtherRequest);
        }
        let (period, before) = (open_period(state, policy, first.account), first.shown.trace.map(|it| it.before));
        return Ok(outcome(state, Booked { period, before, is_repeated: true }));
    }
    let AdjustmentWrites { accounts, growth, adjusted, unresolved } = plan_writes(state, row, adjust, entry, note)?;
    if !unresolved.is_empty() {
        return Ok(state.decision_context(state.now).ask_for_calendars(unresolved));
    }
    let existing = load(state, policy, adjusted.id).map(|(account, _)| account);
    if !has_room_for_adjustment(state, policy, existing.as_ref(), growth + adjusted.record.weight()) {
        state.fast_sweep_steps = state.counters.round_steps();
        return Err(AccountOutcome::Full);
    }
    let may_be_stale = state.decision_context(state.now).may_have_stale_plan(&adjust.charge);
    state.register.opened += u64::from(accounts.iter().any(|(_, novelty)| novelty.is_new_account()));
    for (account, novelty) in accounts {
        let id = account.0;
        account.write(state, policy);
        if novelty != Novelty::None {
            note_period(state, policy, id, novelty);
        }
        if may_be_stale {
            state.terms_pass.enqueue(policy, id);
        }
    }
    state.counters.put(entry, policy, Algorithm::Balance, adjusted.record);
    announce(state, policy, adjusted.id, adjusted.period);
    let period = open_period(state, policy, adjusted.id);
    Ok(outcome(state, Booked { period, before: adjusted.before, is_repeated: false }))
}

fn outcome(state: &ReplicatedState, booked: Booked) -> Outcome {
    Outcome::Account(if state.level.traces_adjustments() {
        AccountOutcome::Booked(Box::new(booked))
    } else {
        AccountOutcome::Adjusted { period: booked.period.map(Box::new), is_repeated: booked.is_repeated }
    })
}

/// A client gets the accounts of all limits together, and all of them get the adjustment's keys. `entry` is where the adjustment
/// will be stored.
fn plan_writes(
    state: &ReplicatedState,
    row: &PolicyRow,
    adjust: &Adjust,
    entry: CounterId,
    note: Option<&str>,
) -> Result<AdjustmentWrites, AccountOutcome> {
    let (context, charge) = (state.decision_context(state.now), &adjust.charge);
    let (mut accounts, mut growth, mut adjusted, mut unresolved) = (Vec::new(), 0, None, Vec::new());
    for (limit, id) in context.limits_of(row, charge) {
        let target = AccountTarget { row, charge, limit: &limit, id };
        let Some(mut open) = context.open_account(target, Purpose::Adjust) else { continue };
        let OpenAccount { book, novelty, weight, .. } = open;
        if limit.name == adjust.limit || novelty.is_new_account() {
            unresolved.extend(open.unresolved.take().map(|calendar| (id, calendar)));
        }
        let (account, novelty) = if limit.name == adjust.limit {
            adjusted = Some(book_adjustment(state, &mut open.account, book, adjust, entry, note)?);
            (open.account, novelty)
        } else if novelty.is_new_account() {
            (open.account, novelty)
        } else if let Some(account) = charge.terms().and_then(|_| context.without_new_period(row, charge, open)) {
            (account, Novelty::None)
        } else {
            continue;
        };
        let account = Changed::new(account, book);
        growth += account.2.weight().saturating_sub(weight);
        accounts.push((account, novelty));
    }
    Ok(AdjustmentWrites { accounts, growth, adjusted: adjusted.ok_or(AccountOutcome::NoAccounts)?, unresolved })
}

/// Changes the newest period of an account, and links the adjustment to it.
fn book_adjustment(
    state: &ReplicatedState,
    account: &mut Account,
    book: &Book,
    adjust: &Adjust,
    entry: CounterId,
    note: Option<&str>,
) -> Result<Adjusted, AccountOutcome> {
    let (clock, period) = (state.account_clock(), account.id_of(account.newest()));
    let trace = state.level.traces_adjustments().then(|| {
        let before = account.show(account.newest(), account.client(book), book, clock);
        Trace { note: note.map(ToOwned::to_owned), before: before.figures(), start: before.start, end: before.end }
    });
    change(account, adjust.change, clock)?;
    let (before, traced_period) = (trace.as_ref().map(|trace| trace.before), trace.as_ref().map(|_| period));
    let (id, by, name) = (adjust.id.clone(), adjust.by.clone(), book.name.clone());
    let stored = StoredAdjustment {
        shown: Adjustment { id, name, change: adjust.change, at: clock.today, by, trace, client: None },
        fingerprint: adjust.fingerprint,
        account: account.id,
        previous: account.adjustments(),
        period: traced_period,
    };
    account.add_adjustment(entry);
    Ok(Adjusted { id: account.id, period, before, record: stored.store(book, state.now) })
}

fn change(account: &mut Account, change: AccountChange, clock: AccountClock<'_>) -> Result<(), AccountOutcome> {
    let mut tally = account.newest().clone();
    let open = account.open_charges(&tally, clock);
    if clock.has_terms() {
        tally.follow_plan(open);
        match change {
            AccountChange::Grant(amount) => {
                if !tally.grant(amount, open) {
                    return Err(AccountOutcome::OutOfBounds);
                }
            }
            AccountChange::Used(amount) => tally.correct(amount, open),
        }
    } else {
        tally.legacy_adjust(change, open);
    }
    account.set_newest(tally);
    Ok(())
}

fn open_period(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<AccountPeriod> {
    let ((mut account, book), clock) = (load(state, policy, id)?, state.account_clock());
    if let Some(calendar) = book.calendar.as_ref().filter(|_| account.has_ended(clock)) {
        account.enter((account.estimate_period(calendar, clock), false), calendar, book, clock);
    }
    update_terms(state, policy, &mut account, book)?;
    Some(account.show(account.newest(), account.client(book), book, clock))
}

/// `None` if the policy has no accounts. The client's adjustments stay, so that none counts again; they have no name in them.
fn forget(state: &mut ReplicatedState, policy: &PolicyName, client: &[(String, String)]) -> Option<AccountOutcome> {
    let (policy, row) = state.table.find_accounts(policy, state.now)?;
    // Only by the values as they are shown. An address must not delete the account of its whole network.
    let ids = ids_of(state, row, client).map(|[own, _]| own);
    let ids: Vec<_> = ids.filter(|id| stored_book(state, policy, *id).is_some()).collect();
    Some(remove(state, policy, &ids))
}

fn forget_retired(state: &mut ReplicatedState, policy: &PolicyName, accounts: &[[u8; 16]]) -> Option<AccountOutcome> {
    let (policy, _) = state.table.find_accounts(policy, state.now)?;
    let ids = accounts.iter().copied().map(CounterId);
    let ids: Vec<_> = ids.filter(|id| stored_book(state, policy, *id).is_some_and(Book::is_retired)).collect();
    Some(remove(state, policy, &ids))
}

/// The book of an account, even of an idle one that awaits the sweep. A longer period or `keepPeriods` would bring that back.
fn stored_book(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<&Book> {
    let account = Account::decode(id, &state.counters.get(id, policy)?)?;
    state.table.row(policy)?.books.kept(state.now).find(|book| account.is_in(book))
}

fn remove(state: &mut ReplicatedState, policy: PolicyId, ids: &[CounterId]) -> AccountOutcome {
    let was_listed = ids.iter().any(|id| load(state, policy, *id).is_some());
    for id in ids {
        note_deletion(state, policy, *id);
        state.counters.remove(*id, policy);
    }
    AccountOutcome::Forgotten(was_listed)
}
