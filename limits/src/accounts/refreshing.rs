//! Stores the plan that the keys of an account select, after overrides or policies have changed. It writes no events.

use std::borrow::Cow;
use std::net::IpAddr;

use super::draft::Draft;
use super::{TermsSource, inherit_keys, load, terms_source};
use crate::base::date::Date;
use crate::log::command::CounterId;
use crate::log::overrides::OverrideChange;
use crate::policy::quota_override::QuotaOverride;
use crate::policy::{PolicyId, ValueMatch};
use crate::state::ReplicatedState;
use crate::tables::accounts::{AccountClock, TermsPass};
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

/// A change of more overrides is left to the pass, so that it delays no decision.
const QUEUED_OVERRIDES_MAX: usize = 128;

/// Notes which accounts a change of overrides concerns. Must precede the change.
pub(crate) fn note_overrides(state: &mut ReplicatedState, change: &OverrideChange) {
    if state.register.opened == 0 {
        return;
    }
    let is_large = change.put.len() + change.delete.len() > QUEUED_OVERRIDES_MAX;
    let deletions = change.delete.iter().map(|name| (name, None));
    for (name, new) in deletions.chain(change.put.iter().map(|it| (&it.name, Some(it)))) {
        let old = state.overrides.find(name).map(|stored| stored.definition);
        if old.as_ref() == new {
            continue;
        }
        if !old.iter().chain(new).all(|definition| enqueue_accounts(state, definition, is_large)) {
            return state.terms_pass.start();
        }
    }
}

/// The same for the overrides that are about to expire.
pub(crate) fn note_expiries(state: &mut ReplicatedState) {
    let date = state.date.at(state.now);
    let due: Vec<_> = state.overrides.due(date).take(QUEUED_OVERRIDES_MAX + 1).collect();
    // Those beyond the bound lose their effect now too, and may be of any policy.
    if due.len() > QUEUED_OVERRIDES_MAX || !due.iter().all(|definition| enqueue_accounts(state, definition, false)) {
        state.terms_pass.start();
    }
}

/// Gives the periods that have ended since the date `before` the plan of their last moment, if an override has expired in between.
/// Must precede that expiry and those after the end. It cannot continue in later entries, because the periods may be final.
pub(crate) fn store_last_plans(state: &mut ReplicatedState, before: Date) {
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

/// Queues the accounts that an override can match. Returns false if only the pass can find them.
fn enqueue_accounts(state: &mut ReplicatedState, definition: &QuotaOverride, is_of_large_change: bool) -> bool {
    let found = state.table.find(&definition.policy_name());
    let Some((policy, row)) = found.filter(|(_, row)| !row.books.is_empty()) else { return true };
    let Some(ids) = accounts_of(state, row, definition).filter(|_| !is_of_large_change) else { return false };
    if !row.splits_counters && state.overrides.splits_counters(row) {
        state.terms_pass.doubt(policy);
    }
    if may_match_earlier_accounts(row, definition) {
        state.terms_pass.start();
    }
    for id in ids {
        state.terms_pass.enqueue(policy, id);
    }
    true
}

/// Whether an override names its client by an address, which may have had other accounts before an edit of `addresses`.
fn may_match_earlier_accounts(row: &PolicyRow, definition: &QuotaOverride) -> bool {
    let mut counted = definition.matches.iter().filter(|condition| row.policy.count_by.contains(&condition.key));
    row.books.all().any(|book| book.revision() != row.revision)
        && counted.any(|it| matches!(&it.value, ValueMatch::Exact(value) if value.parse::<IpAddr>().is_ok()))
}

/// The ids of the accounts of the only client that an override can match. `None` if it can match several.
fn accounts_of(state: &ReplicatedState, row: &PolicyRow, definition: &QuotaOverride) -> Option<Vec<CounterId>> {
    let exact_value = |key: &String| {
        definition.matches.iter().find_map(|condition| match &condition.value {
            ValueMatch::Exact(value) if condition.key == *key => {
                Some(row.policy.counted_value(key, value, state.level))
            }
            _ => None,
        })
    };
    let values: Vec<Cow<'_, str>> = row.policy.count_by.iter().map(exact_value).collect::<Option<_>>()?;
    let limits = row.policy.limits.iter().filter(|limit| limit.has_periods());
    Some(
        limits
            .map(|limit| CounterIdentity::of_limit(&state.settings.secret, &row.policy, limit).with(&values))
            .collect(),
    )
}

/// Refreshes a bounded number of accounts. Must end each log entry.
pub(crate) fn refresh_terms(state: &mut ReplicatedState) {
    if state.terms_pass.has_work() {
        refresh_next(state);
    }
}

fn refresh_next(state: &mut ReplicatedState) {
    // Accounts that do not know their keys no longer need them.
    for policy in state.terms_pass.take_doubted() {
        if terms_source(state, policy).is_some_and(|source| !source.tests_other_keys()) {
            state.terms_pass.start();
        }
    }
    for (policy, id) in state.terms_pass.take_accounts(&state.counters) {
        refresh(state, policy, id);
    }
}

/// `None` if the account has gone, or stays unchanged.
fn refresh(state: &mut ReplicatedState, policy: PolicyId, id: CounterId) -> Option<()> {
    let (mut account, book) = load(state, policy, id)?;
    let before = account.newest().clone();
    let has_new_keys = inherit_keys(state, policy, &mut account, book);
    terms_source(state, policy)?.update(&mut account, book, state.account_clock());
    if !has_new_keys && *account.newest() == before {
        return None;
    }
    Draft::new(state, policy, account, book).finish().commit(state);
    Some(())
}
