//! Writes the events for the thresholds that a period has reached.

use super::{Changed, load};
use crate::log::accounts::Event;
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::PeriodId;

/// Must follow, in the same log entry, whatever raises a period's `used` or ends one of its reservations.
pub(crate) fn announce(
    state: &mut ReplicatedState,
    (policy, id, period): (PolicyId, CounterId, PeriodId),
) -> Option<()> {
    let (mut account, book) = load(state, policy, id)?;
    let (rules, clock) = (&state.table.row(policy)?.policy, state.account_clock());
    let thresholds = rules.options.accounts.as_ref().map_or(&[][..], |options| &options.thresholds);
    let (mut due, mut is_changed) = (Vec::new(), false);
    let tally = account.change(period, |account, tally| {
        let before = *tally;
        due.extend(tally.due(thresholds, account.used(tally, clock)));
        tally.announced = due.last().copied().unwrap_or(tally.announced);
        tally.is_late |= account.is_too_old(tally, book, clock);
        is_changed = *tally != before;
    })?;
    if !is_changed {
        return None;
    }
    let (shown, at) = (account.show(&tally, account.client(book), book, clock), clock.today);
    let (name, domain) = (rules.name.clone(), rules.domain.clone());
    Changed::new(account, book).write(state, policy);
    for threshold in due {
        let [_, id] = state.events.span(&state.settings, &name.namespace);
        let (policy, domain, period) = (name.name.clone(), domain.clone(), shown.clone());
        state.events.add(&name.namespace, &Event { id, at, policy, domain, threshold, period });
    }
    Some(())
}
