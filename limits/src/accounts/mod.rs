//! Everything about [accounts](crate::tables::accounts) but decisions: adjustments, settlements, events and reading.
//!
//! All code here changes an account through a [`Draft`](draft::Draft).

mod adjusting;
mod announcing;
mod commands;
mod credit;
mod cut_off;
mod debt;
mod denying;
mod draft;
mod editing;
mod forgetting;
mod lookup;
mod reading;
mod refreshing;
mod running;
mod settling;
mod siblings;
mod statement;
#[cfg(test)]
mod tests;
mod trail;
mod unused;

pub(crate) use self::commands::apply;
pub(crate) use self::denying::write_denial;
pub(crate) use self::editing::follow_up;
pub use self::reading::{AccountPage, AccountPosition, EventPage, PeriodSpan};
pub(crate) use self::refreshing::{note_edit, note_expiries, note_overrides, refresh_terms};
pub(crate) use self::running::running_period;
pub(crate) use self::settling::{ReservationEnd, settle, settle_earlier, use_forgotten};
pub use self::statement::{Cause, Completeness, Lost, Pending};
pub(crate) use self::statement::{note_deletion, note_period, note_unnamed};
pub use self::trail::AdjustmentPage;
pub(crate) use self::trail::{has_room_for_adjustment, kept_adjustment};
pub(crate) use crate::decide::TermsSource;
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook};
use crate::tables::algorithm::CounterValue;

fn load(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<(Account, &AccountBook)> {
    state.decision_context(state.now).account_with_book(policy, id)
}

fn terms_source(state: &ReplicatedState, policy: PolicyId) -> Option<TermsSource<'_>> {
    Some(TermsSource { row: state.table.row(policy)?, overrides: &state.overrides, level: state.level, after: None })
}

/// Gives an account the keys of another account of its client, if those are newer. Returns whether they are.
fn inherit_keys(state: &ReplicatedState, policy: PolicyId, account: &mut Account, book: &AccountBook) -> bool {
    state.decision_context(state.now).inherit_keys(policy, account, book)
}

/// The counter of an account with the [latest keys](inherit_keys) of its client, for a reader that sees no other counter.
fn with_latest_keys(state: &ReplicatedState, policy: PolicyId, id: CounterId, value: CounterValue) -> CounterValue {
    let books = state.table.row(policy).map(|row| &row.books).filter(|books| books.all().nth(1).is_some());
    let read = books.and_then(|books| Account::read(id, &value, books, state.account_clock()));
    let Some((mut account, book)) = read else { return value };
    if inherit_keys(state, policy, &mut account, book) { account.store(book) } else { value }
}

fn update_terms(state: &ReplicatedState, policy: PolicyId, account: &mut Account, book: &AccountBook) -> Option<()> {
    state.decision_context(state.now).update_terms(policy, account, book)
}
