//! Finds the counters of a client that a person has named, or those of one page of a list.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::policy::conditions::value_of;
use crate::state::ReplicatedState;
use crate::tables::accounts::AccountBook;
use crate::tables::counters::{Counter, CounterKind, CounterShard};
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

/// How many counters one page visits, and how many accounts or adjustments it takes.
const VISITED_MAX: usize = 8192;
const ACCOUNTS_MAX: usize = 256;

/// The order of all periods of a policy. It has no meaning, but never changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountPosition {
    pub account: [u8; 16],
    pub period: u32,
}

/// The ids that the accounts of a client may have, in those books of a policy that use the most of its keys. Each book has two:
/// by the values as they are, which is how accounts show them, and as the policy counts them, where an address stands for its
/// network.
pub(super) fn ids_of<'a>(
    state: &'a ReplicatedState,
    row: &'a PolicyRow,
    client: &'a [(String, String)],
) -> impl Iterator<Item = [CounterId; 2]> {
    ids_by_book(state, row, client).map(|(_, ids)| ids)
}

/// The same, each with its book.
pub(super) fn ids_by_book<'a>(
    state: &'a ReplicatedState,
    row: &'a PolicyRow,
    client: &'a [(String, String)],
) -> impl Iterator<Item = (&'a AccountBook, [CounterId; 2])> {
    let values = |book: &AccountBook| {
        book.keys.iter().map(|key| value_of(client, key).map(Cow::Borrowed)).collect::<Option<Vec<_>>>()
    };
    let most = row.books.kept(state.now).filter_map(values).map(|values| values.len()).max();
    row.books.kept(state.now).filter(move |book| Some(book.keys.len()) == most).filter_map(move |book| {
        let given = values(book)?;
        let counted =
            book.keys.iter().zip(&given).map(|(key, value)| row.policy.counted_value(key, value, state.level));
        let identity = CounterIdentity::of_book(&state.settings.secret, &row.policy.name, book);
        Some((book, [identity.with(&given), identity.with(&counted.collect::<Vec<_>>())]))
    })
}

/// The counters of a policy and a kind that one page has, and where the next page begins.
pub(super) fn visit(
    state: &ReplicatedState,
    policy: PolicyId,
    kind: CounterKind,
    from: AccountPosition,
) -> (Vec<(&CounterShard, &Counter)>, Option<AccountPosition>) {
    let mut listed = Vec::new();
    let mut next = None;
    for (visited, (shard, counter)) in state.counters.from(CounterId(from.account)).enumerate() {
        if visited == VISITED_MAX || listed.len() == ACCOUNTS_MAX {
            next = Some(AccountPosition { account: counter.id.0, period: 0 });
            break;
        }
        if counter.policy() == policy && counter.kind() == kind {
            listed.push((shard, counter));
        }
    }
    state.counters.warm_extensions(listed.iter().map(|(_, counter)| counter.id));
    (listed, next)
}

pub(super) fn keys_of<'a>(books: impl Iterator<Item = &'a AccountBook>) -> Vec<String> {
    distinct(books.flat_map(|book| &book.keys).map(String::as_str))
}

/// In the order of their first occurrence.
pub(super) fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(*text)).map(ToOwned::to_owned).collect()
}
