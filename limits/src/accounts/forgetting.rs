//! Deletes the accounts of a client on request.

use super::lookup::ids_of;
use super::{load, note_deletion};
use crate::log::accounts::AccountOutcome;
use crate::log::command::CounterId;
use crate::policy::{PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook};

/// `None` if the policy has no accounts. The client's adjustments stay, so that none counts again; they have no name in them.
pub(super) fn forget(
    state: &mut ReplicatedState,
    policy: &PolicyName,
    client: &[(String, String)],
) -> Option<AccountOutcome> {
    let (policy, row) = state.table.find_accounts(policy, state.now)?;
    // Only by the values as they are shown. An address must not delete the account of its whole network.
    let ids = ids_of(state, row, client).map(|[own, _]| own);
    let is_corrupt = |id| state.counters.get(id, policy).is_some_and(|value| Account::is_corrupt(&value));
    let ids: Vec<_> = ids.filter(|id| stored_book(state, policy, *id).is_some() || is_corrupt(*id)).collect();
    Some(remove(state, policy, &ids))
}

pub(super) fn forget_retired(
    state: &mut ReplicatedState,
    policy: &PolicyName,
    accounts: &[[u8; 16]],
) -> Option<AccountOutcome> {
    let (policy, _) = state.table.find_accounts(policy, state.now)?;
    let ids = accounts.iter().copied().map(CounterId);
    let ids: Vec<_> = ids.filter(|id| stored_book(state, policy, *id).is_some_and(AccountBook::is_retired)).collect();
    Some(remove(state, policy, &ids))
}

/// The book of an account, even of an idle one that awaits the sweep. A longer period or `keepPeriods` would bring that back.
fn stored_book(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<&AccountBook> {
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
