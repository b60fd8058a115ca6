//! The correction of ended periods at feature level 5, which has no [history](crate::base::level::Level::catches_up_plans) of plans.

use super::{QUEUED_OVERRIDES_MAX, accounts_of, may_match_earlier_accounts};
use crate::accounts::draft::Draft;
use crate::accounts::{TermsSource, load, terms_source};
use crate::base::date::Date;
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{AccountClock, TermsPass};

/// Gives the periods that have ended since the date `before` the plan of their last moment, if an override has expired in between.
/// Must precede that expiry and those after the end. It cannot continue in later entries, because the periods may be final.
pub(super) fn store_last_plans(state: &mut ReplicatedState, before: Date) {
    // Periods end at whole minutes.
    let last_end = Date::from_seconds(state.account_clock().today.seconds() / 60 * 60);
    if last_end <= before || state.overrides.next_expiry().is_none_or(|expiry| last_end <= expiry) {
        return;
    }
    let mut concerned = TermsPass::default();
    for (earlier, definition) in state.overrides.due(Some(last_end)).take(QUEUED_OVERRIDES_MAX + 1).enumerate() {
        if earlier == QUEUED_OVERRIDES_MAX {
            concerned.start();
        }
        let found = state.table.find(&definition.policy_name());
        let Some((policy, row)) = found.filter(|(_, row)| !row.books.is_empty()) else { continue };
        let ids = accounts_of(state, row, &definition);
        if ids.is_none() || may_match_earlier_accounts(row, &definition) {
            concerned.start();
        }
        for id in ids.into_iter().flatten() {
            concerned.enqueue(policy, id);
        }
    }
    for (policy, id) in concerned.take_accounts(&state.counters) {
        store_last_plan(state, policy, id, before);
    }
}

/// `None` if the account has gone, or stays unchanged.
fn store_last_plan(state: &mut ReplicatedState, policy: PolicyId, id: CounterId, before: Date) -> Option<()> {
    let (mut account, book) = load(state, policy, id)?;
    let clock = state.account_clock();
    if book.is_retired() || !account.has_ended(clock) || account.has_ended(AccountClock { today: before, ..clock }) {
        return None;
    }
    let last_moment = Date(Date::from_seconds(account.newest().end()).0.saturating_sub(1));
    let source = TermsSource { after: Some(last_moment), ..terms_source(state, policy)? };
    let plan = Some(source.resolve(&account, book).plan).filter(|plan| *plan != account.newest().plan())?;
    account.set_plan(plan, clock);
    Draft::new(state, policy, account, book).finish().commit(state);
    Some(())
}
