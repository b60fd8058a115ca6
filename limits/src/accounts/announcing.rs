//! What follows a decision or a settlement: the events for the thresholds that a period has reached, and for a denial.

use super::cut_off::note_cut_off;
use super::draft::{Draft, PeriodAddress};
use super::siblings::show;
use crate::log::accounts::{AccountPeriod, Event};
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::announced::USED_UP;

/// The last step of each change of a period: writes the events that are due. `None` if the period is unchanged or has gone.
pub(super) fn announce(state: &mut ReplicatedState, address: PeriodAddress) -> Option<()> {
    let policy = address.policy;
    let mut draft = Draft::load(state, policy, address.account)?;
    let thresholds = state.table.row(policy)?.policy.thresholds();
    let before = draft.account().period(address.period)?;
    let is_too_old = draft.account().is_too_old(&before, draft.book(), state.account_clock());
    let (due, after) = draft.edit_as_step(address.period, |period| {
        if is_too_old {
            period.keep_longer();
        }
        (period.take_due_thresholds(thresholds, state.level), period.tally().clone())
    })?;
    if after == before {
        return None;
    }
    let shown = show(state, policy, draft.account(), &after, draft.book());
    draft.finish().store_as_step(state);
    let is_cut_off = !due.is_empty() && state.level.announces_cut_offs() && note_cut_off(state, address);
    for threshold in due {
        write_event(state, policy, shown.clone(), EventOccasion { threshold, is_denied: false, is_cut_off });
    }
    Some(())
}

/// Why an event is written.
#[derive(Clone, Copy)]
pub(super) struct EventOccasion {
    threshold: u16,
    is_denied: bool,
    is_cut_off: bool,
}

pub(super) const DENIAL: EventOccasion = EventOccasion { threshold: USED_UP, is_denied: true, is_cut_off: true };

pub(super) fn write_event(
    state: &mut ReplicatedState,
    policy: PolicyId,
    period: AccountPeriod,
    occasion: EventOccasion,
) {
    let Some(row) = state.table.row(policy) else { return };
    let name = &row.policy.name;
    let domain = row.policy.domain.clone();
    let at = state.account_clock().today;
    let [_, id] = state.events.span(&state.settings, &name.namespace);
    let EventOccasion { threshold, is_denied, is_cut_off } = occasion;
    let is_cut_off = state.level.announces_cut_offs().then_some(is_cut_off);
    let event = Event { id, at, policy: name.name.clone(), domain, threshold, period, is_denied, is_cut_off };
    state.events.add(&name.namespace, &event);
}
