//! Stores the accounts that a denial changes, and writes its events.

use super::announcing::{DENIAL, write_event};
use super::draft::Draft;
use super::editing::commit_all;
use super::load;
use super::siblings::reserved_of;
use crate::decide::{DecisionContext, DeniedAccount};
use crate::log::command::Charge;
use crate::log::outcome::Decision;
use crate::state::ReplicatedState;

/// Stores what a denial changes, which is rarely anything. The `charges` of a partial request must have the fewest hits that it takes.
pub(crate) fn write_denial(state: &mut ReplicatedState, charges: &[Charge], denial: &Decision, is_partial: bool) {
    if charges.iter().any(Charge::sets_keys) {
        write_denied_accounts(state, charges, denial, is_partial);
    }
}

fn write_denied_accounts(state: &mut ReplicatedState, charges: &[Charge], denial: &Decision, is_partial: bool) {
    let forgoes_overdraft = is_partial && charges.iter().any(|charge| charge.hits > 0);
    let context = DecisionContext { forgoes_overdraft, ..state.decision_context(state.now) };
    let mut writes = Vec::new();
    let mut events = Vec::new();
    let clock = context.account_clock();
    let may_be_stale = charges.iter().any(|charge| charge.sets_keys() && context.may_have_stale_plan(charge));
    for denied in context.denied_accounts(charges, denial) {
        let DeniedAccount { policy, account, book, new_part, has_event } = denied;
        let shown = has_event.then(|| account.show(account.newest(), account.client(book), book, clock));
        events.extend(shown.map(|period| (policy, account.id, period)));
        let draft = Draft::new(state, policy, account, book).with_new_part(new_part).with_stale_plan(may_be_stale);
        writes.push(draft.finish());
    }
    commit_all(state, writes);
    // The credit that is reserved depends on the plan that the denial has given to the allowance.
    for (policy, id, period) in events {
        let reserved = load(state, policy, id).map_or(0, |(account, _)| reserved_of(state, policy, &account));
        write_event(state, policy, period.with_reserved_credit(reserved), DENIAL);
    }
}
