//! Whether an event means that its client is cut off. With `overflowTo`, that depends on two accounts.

use super::draft::{Draft, PeriodAddress};
use super::siblings::{sibling, source_of};
use super::{load, update_terms};
use crate::log::command::CounterId;
use crate::policy::{Enforcement, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook};

/// Returns whether the limit of this period denies its client now. If so, the next denial needs no event of its own.
pub(super) fn note_cut_off(state: &mut ReplicatedState, address: PeriodAddress) -> bool {
    let Some(accounts) = denying_accounts(state, address) else { return false };
    let level = state.level;
    for id in accounts {
        if let Some(mut draft) = Draft::load(state, address.policy, id)
            && !draft.account().has_ended(state.account_clock())
        {
            draft.edit_as_step(draft.account().newest_id(), |period| period.note_denial(level));
            draft.finish().store_as_step(state);
        }
    }
    true
}

/// The period's account, and the other one of its overflow. `None` unless they deny every request.
fn denying_accounts(state: &ReplicatedState, address: PeriodAddress) -> Option<Vec<CounterId>> {
    let policy = address.policy;
    let (account, book) = load(state, policy, address.account)?;
    let is_enforced = state.table.row(policy)?.policy.enforcement == Enforcement::Enforce && !book.is_retired();
    let is_open = account.newest_id() == address.period && !account.has_ended(state.account_clock());
    if !is_enforced || !is_open {
        return None;
    }
    let mut accounts = Vec::new();
    if let Some(other) = book.payer().or_else(|| Some(source_of(state, policy, book)?.number)) {
        accounts.push(sibling(state, policy, &account, other)?);
    }
    accounts.push((account, book));
    let ids = accounts.iter().map(|(account, _)| account.id).collect();
    accounts.into_iter().all(|(account, book)| is_used_up(state, policy, account, book)).then_some(ids)
}

/// Whether the present period admits nothing, even if all reservations are released.
fn is_used_up(state: &ReplicatedState, policy: PolicyId, mut account: Account, book: &AccountBook) -> bool {
    let clock = state.account_clock();
    if let Some(calendar) = &book.calendar {
        account.enter(account.estimate_period(calendar, clock), false, calendar, book, clock);
    }
    update_terms(state, policy, &mut account, book);
    let period = account.newest();
    // Of the two limits of an overflow, only the balance can be soft.
    let is_soft = period.plan().soft && book.payer().is_none();
    !is_soft && period.room(account.open_charges(period, clock)).is_empty()
}
