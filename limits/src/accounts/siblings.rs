//! Finds the other account of an overflow, and shows a balance with the credit that is reserved of it.

use std::borrow::Cow;

use super::{load, update_terms};
use crate::log::accounts::AccountPeriod;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, Tally};
use crate::tables::identity::CounterIdentity;

/// The account that the client of this one has in the book with that number.
pub(super) fn sibling<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    account: &Account,
    book: u64,
) -> Option<(Account, &'a AccountBook)> {
    let row = state.table.row(policy)?;
    let client = account.client_values();
    let values: Vec<_> = client.iter().map(Cow::Borrowed).collect();
    let identity = CounterIdentity::of_book(&state.settings.secret, &row.policy.name, row.books.get(book, state.now)?);
    load(state, policy, identity.with(&values)).filter(|(_, found)| found.number == book)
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
pub(super) fn reserved_of(state: &ReplicatedState, policy: PolicyId, balance: &Account, book: &AccountBook) -> u64 {
    let source = source_of(state, policy, book).and_then(|source| sibling(state, policy, balance, source.number));
    let Some((mut account, book)) = source else { return 0 };
    update_terms(state, policy, &mut account, book);
    account.reserved_credit(state.account_clock())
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
    period.with_reserved_credit(reserved_of(state, policy, account, book))
}
