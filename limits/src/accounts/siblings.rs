//! Finds the other account of an overflow, and shows a balance with the credit that is reserved of it.

use crate::log::accounts::AccountPeriod;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, Tally};

/// The account that the client of this one has in the book with that number.
pub(super) fn sibling<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    account: &Account,
    book: u64,
) -> Option<(Account, &'a AccountBook)> {
    state.decision_context(state.now).sibling(policy, account, book)
}

/// The book whose periods overflow to this one now.
pub(super) fn source_of<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    book: &AccountBook,
) -> Option<&'a AccountBook> {
    state.table.row(policy)?.books.kept(state.now).find(|other| other.payer() == Some(book.number))
}

/// What reservations need of a balance. 0 for any other account.
pub(super) fn reserved_of(state: &ReplicatedState, policy: PolicyId, balance: &Account) -> u64 {
    state.decision_context(state.now).reserved_credit(policy, balance)
}

/// [`Account::show`], with the credit that is reserved.
pub(super) fn show(
    state: &ReplicatedState,
    policy: PolicyId,
    account: &Account,
    tally: &Tally,
    book: &AccountBook,
) -> AccountPeriod {
    let period = account.show(tally, account.client(book), book, state.account_clock());
    period.with_reserved_credit(reserved_of(state, policy, account))
}
