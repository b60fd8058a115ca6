//! Removes the accounts of a new client whose reservations have all settled to 0, such as a caller with a mistyped API key.
//!
//! The state is then as if the calls had never been made. No complete statement has listed these accounts, so none becomes `lost`.
//! A client whose keys select a plan stays, because a later report may rely on them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::draft::PeriodAddress;
use super::{load, terms_source};
use crate::log::command::CounterId;
use crate::policy::conditions::value_of;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook};
use crate::tables::identity::CounterIdentity;

/// `ended` are the periods of the reservations that have just ended.
pub(super) fn remove_unused(state: &mut ReplicatedState, ended: &[PeriodAddress]) {
    if !state.level.removes_unused_accounts() {
        return;
    }
    let ended: BTreeSet<_> = ended.iter().copied().collect();
    for address in &ended {
        for id in unused_accounts(state, *address, &ended).unwrap_or_default() {
            state.counters.remove(id, address.policy);
        }
    }
}

/// All accounts of the period's client, or `None` if one is in use. A used month needs its untouched balance, and a used retired
/// account would bring its old keys back.
fn unused_accounts(
    state: &ReplicatedState,
    address: PeriodAddress,
    ended: &BTreeSet<PeriodAddress>,
) -> Option<Vec<CounterId>> {
    let policy = address.policy;
    let terms = terms_source(state, policy)?;
    let is_unused = |account: &Account, book: &AccountBook| {
        let was_reserved = |period| ended.contains(&PeriodAddress { policy, account: account.id, period });
        account.is_unused(book, state.account_clock(), was_reserved)
    };
    let (account, book) = load(state, policy, address.account)?;
    if !is_unused(&account, book) || account.period(address.period).is_none() {
        return None;
    }
    let row = terms.row;
    let client = account.client(book);
    let account_in = |other: &AccountBook| {
        let values: Option<Vec<_>> = other.keys.iter().map(|key| value_of(&client, key).map(Cow::Borrowed)).collect();
        let identity = CounterIdentity::of_book(&state.settings.secret, &row.policy.name, other);
        load(state, policy, identity.with(&values?))
    };
    let mut accounts = Vec::new();
    let books =
        row.books.kept(state.now).filter(|other| other.number != book.number && other.keys.len() == book.keys.len());
    for (other, its_book) in books.filter_map(account_in) {
        if !is_unused(&other, its_book) {
            return None;
        }
        accounts.push((other, its_book));
    }
    accounts.push((account, book));
    // A retired account may have keys that its client has replaced since.
    let latest = accounts.iter().map(|(account, _)| account.keys_revision()).max()?;
    let is_needed =
        accounts.iter().any(|(account, book)| account.keys_revision() == latest && terms.needs_keys(account, book));
    (!is_needed).then(|| accounts.iter().map(|(account, _)| account.id).collect())
}
