//! Finds the counters of a client that a person has named.

use std::borrow::Cow;

use crate::log::command::CounterId;
use crate::policy::conditions::value_of;
use crate::state::ReplicatedState;
use crate::tables::accounts::Book;
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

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
) -> impl Iterator<Item = (&'a Book, [CounterId; 2])> {
    let values =
        |book: &Book| book.keys.iter().map(|key| value_of(client, key).map(Cow::Borrowed)).collect::<Option<Vec<_>>>();
    let most = row.books.kept(state.now).filter_map(values).map(|values| values.len()).max();
    row.books.kept(state.now).filter(move |book| Some(book.keys.len()) == most).filter_map(move |book| {
        let given = values(book)?;
        let counted =
            book.keys.iter().zip(&given).map(|(key, value)| row.policy.counted_value(key, value, state.level));
        let identity = CounterIdentity::of_book(&state.settings.secret, &row.policy.name, book);
        Some((book, [identity.with(&given), identity.with(&counted.collect::<Vec<_>>())]))
    })
}
