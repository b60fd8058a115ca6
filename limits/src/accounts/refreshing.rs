//! Stores the plan that the keys of an account select, after overrides or policies have changed. It writes no events.

mod legacy;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use super::draft::Draft;
use super::statement::note_unknown_keys;
use super::{inherit_keys, terms_source};
use crate::base::date::Date;
use crate::log::command::CounterId;
use crate::log::overrides::OverrideChange;
use crate::policy::quota_override::QuotaOverride;
use crate::policy::{PolicyId, ValueMatch};
use crate::state::ReplicatedState;
use crate::tables::accounts::{AccountClock, EndRange, Lag, PlanLag};
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

/// A change of more overrides is left to the pass, so that it delays no decision.
const QUEUED_OVERRIDES_MAX: usize = 128;

/// Notes which accounts a change of overrides concerns. Must precede the change.
pub(crate) fn note_overrides(state: &mut ReplicatedState, change: &OverrideChange) {
    if state.register.opened == 0 {
        return;
    }
    let mut changed = Vec::new();
    let deletions = change.delete.iter().map(|name| (name, None));
    for (name, new) in deletions.chain(change.put.iter().map(|it| (&it.name, Some(it)))) {
        let old = state.overrides.find(name).map(|stored| stored.definition);
        if old.as_ref() != new {
            changed.extend(old.into_iter().chain(new.cloned()));
        }
    }
    note_edit(state, policies_of(state, &changed));
    let is_large = change.put.len() + change.delete.len() > QUEUED_OVERRIDES_MAX;
    if !changed.iter().all(|definition| enqueue_accounts(state, definition, is_large)) {
        state.terms_pass.start();
    }
}

fn policies_of(state: &ReplicatedState, overrides: &[QuotaOverride]) -> BTreeSet<PolicyId> {
    overrides.iter().filter_map(|it| Some(state.table.find(&it.policy_name())?.0)).collect()
}

/// Notes that the plans of these policies change now. The caller queues the accounts, or starts the pass.
pub(crate) fn note_edit(state: &mut ReplicatedState, policies: BTreeSet<PolicyId>) {
    if state.level.catches_up_plans() {
        let lag = Lag::new(state.overrides.revision(), policies, state.account_clock());
        state.plan_lag.note(&lag);
    }
}

/// Notes which accounts the overrides concern that are about to expire. The date was `before` until this log entry.
pub(crate) fn note_expiries(state: &mut ReplicatedState, before: Option<Date>) {
    let mut date = state.date.at(state.now);
    let mut since = None;
    if let Some(before) = before {
        let today = state.account_clock().today;
        if !state.level.catches_up_plans() {
            legacy::store_last_plans(state, before);
        } else if let Some(expiry) = state.overrides.next_expiry() {
            // Periods end at whole minutes, even if the date is not confirmed.
            date = date.or((before.seconds() / 60 < today.seconds() / 60).then_some(today));
            since = Some(before.max(expiry));
        }
    }
    let due: Vec<_> = state.overrides.due(date).take(QUEUED_OVERRIDES_MAX + 1).collect();
    if let Some(since) = since.filter(|_| !due.is_empty()) {
        let then = AccountClock { today: since, ..state.account_clock() };
        let lag = Lag::new(state.overrides.revision(), policies_of(state, &due), then);
        state.plan_lag.note(&lag);
    }
    // Those beyond the bound lose their effect now too, and may be of any policy.
    if due.len() > QUEUED_OVERRIDES_MAX || !due.iter().all(|definition| enqueue_accounts(state, definition, false)) {
        state.terms_pass.start();
    }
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
    // Overrides that have lost their effect in this lag may still have to name their policies.
    if !state.terms_pass.is_running() && !state.overrides.has_unmarked_expiries() {
        state.plan_lag = PlanLag::default();
    }
}

fn refresh_next(state: &mut ReplicatedState) {
    // Accounts that do not know their keys no longer need them.
    for policy in state.terms_pass.take_doubted() {
        if terms_source(state, policy).is_some_and(|source| !source.tests_other_keys()) {
            state.terms_pass.start();
        }
    }
    let had_wrapped = state.terms_pass.has_wrapped();
    for (policy, id) in state.terms_pass.take_accounts(&state.counters) {
        refresh(state, policy, id);
    }
    if !had_wrapped && state.terms_pass.has_wrapped() && !state.overrides.has_unmarked_expiries() {
        state.plan_lag.begin_lap();
    }
}

/// `None` if the account has gone.
fn refresh(state: &mut ReplicatedState, policy: PolicyId, id: CounterId) -> Option<()> {
    note_forgotten_plans(state, policy, id);
    let context = state.decision_context(state.now);
    let (mut account, book) = context.account_as_stored(policy, id)?;
    let before = account.newest().clone();
    context.catch_up(policy, &mut account, book);
    let has_new_mark = context.mark_if_change_needs_keys(policy, &mut account, book);
    let has_new_keys = inherit_keys(state, policy, &mut account, book);
    terms_source(state, policy)?.update(&mut account, book, state.account_clock());
    let has_marks = account.periods_that_lacked_keys().next().is_some();
    if has_new_mark || has_new_keys || *account.newest() != before {
        Draft::new(state, policy, account, book).finish().commit(state);
    }
    if has_marks {
        note_unknown_keys(state, policy, id);
    }
    Some(())
}

fn note_forgotten_plans(state: &mut ReplicatedState, policy: PolicyId, id: CounterId) {
    for end in state.decision_context(state.now).ends_with_forgotten_plans(policy, id) {
        Arc::make_mut(&mut state.statements).stale_plans.entry(policy).or_default().forgotten.add(EndRange::only(end));
    }
}
