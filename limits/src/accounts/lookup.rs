//! Finds the counters of a client that a person has named.

use std::borrow::Cow;

use crate::log::command::CounterId;
use crate::policy::conditions::value_of;
use crate::state::ReplicatedState;
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

/// The ids that the accounts of a client may have in the books of a policy. A value is tried as it is, which is how accounts
/// show it, and as the policy counts it: an address stands for its network. Other keys than a book's are ignored.
pub(super) fn ids_of(state: &ReplicatedState, row: &PolicyRow, client: &[(String, String)]) -> Vec<CounterId> {
    let mut ids = Vec::new();
    for book in row.books.kept(state.now) {
        let given = book.keys.iter().map(|key| value_of(client, key)).collect::<Option<Vec<_>>>();
        let Some(given) = given else { continue };
        let counted =
            book.keys.iter().zip(&given).map(|(key, value)| row.policy.counted_value(key, value, state.level));
        let identity = CounterIdentity::of_book(&state.settings.secret, &row.policy.name, book);
        let (own, counted) = (
            identity.with(&given.iter().copied().map(Cow::Borrowed).collect::<Vec<_>>()),
            identity.with(&counted.collect::<Vec<_>>()),
        );
        ids.push(own);
        ids.extend((counted != own).then_some(counted));
    }
    ids
}
