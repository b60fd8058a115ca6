//! Applies the commands for keys. They never read or change the counters of a policy.

mod entry;
#[cfg(test)]
mod tests;
mod throttle;

use std::sync::Arc;

pub(crate) use self::entry::KeyEntry;
use self::entry::{KeyValue, millis};
use self::throttle::throttle;
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::log::keys::{ExpiryChange, ExpiryCondition, KeyCommand, KeyOperation, KeyReply};
use crate::policy::PolicyId;
use crate::state::ReplicatedState;

pub(crate) fn apply(state: &mut ReplicatedState, &KeyCommand { domain, operation }: &KeyCommand) -> KeyReply {
    let owner = state.keyspaces.id_of(domain);
    let Some(key) = operation.key() else {
        let count = owner.map_or(0, |owner| state.counters.weights.of(owner).own);
        if operation == KeyOperation::Count {
            return KeyReply::Value(count.try_into().unwrap_or(i64::MAX));
        }
        if count > 0 {
            Arc::make_mut(&mut state.keyspaces).remove(domain);
            state.fast_sweep_steps = state.counters.round_steps();
        }
        return KeyReply::Done(true);
    };
    let stored = owner.and_then(|owner| state.counters.get(key, owner)).map(|value| KeyEntry::from(value.words));
    let (reply, after) = evaluate(&operation, stored.filter(|entry| !entry.has_ended(state.now)), state.now);
    match (owner.filter(|_| stored.is_some()), after) {
        _ if after == stored => {}
        (Some(owner), Some(after)) => state.counters.put_key(key, owner, after.into()),
        (Some(owner), None) => state.counters.remove(key, owner),
        (None, Some(after)) if create(state, (domain, owner), key, after) => {}
        (None, _) => return KeyReply::Full,
    }
    reply
}

/// Stores a new key, if the domain's share has room for it.
fn create(
    state: &mut ReplicatedState,
    (domain, owner): (u64, Option<PolicyId>),
    key: CounterId,
    entry: KeyEntry,
) -> bool {
    let ReplicatedState { keyspaces, counters, .. } = state;
    let owner = owner.or_else(|| Arc::make_mut(keyspaces).add(domain, |id| counters.weights.of(id).own > 0));
    let owner = owner.filter(|owner| state.decision_context(state.now).room(*owner) > 0);
    match owner {
        Some(owner) => state.counters.put_key(key, owner, entry.into()),
        None => state.fast_sweep_steps = state.counters.round_steps(),
    }
    owner.is_some()
}

/// The reply to an operation on one key, and the key afterwards.
fn evaluate(operation: &KeyOperation, entry: Option<KeyEntry>, now: ClusterTime) -> (KeyReply, Option<KeyEntry>) {
    let unchanged = |reply| (reply, entry);
    match (*operation, entry.map(|entry| entry.value)) {
        (KeyOperation::Add { .. } | KeyOperation::Get(_), Some(KeyValue::Throttle(_)))
        | (KeyOperation::Throttle { .. }, Some(KeyValue::Integer(_))) => unchanged(KeyReply::WrongType),
        (KeyOperation::Add { by, .. }, value) => {
            let before = if let Some(KeyValue::Integer(before)) = value { before } else { 0 };
            let Some(sum) = before.checked_add(by) else { return unchanged(KeyReply::Overflow) };
            let ttl_ms = entry.and_then(|entry| entry.ttl_ms(now));
            (KeyReply::Value(sum), Some(KeyEntry::integer(sum, now, ttl_ms)))
        }
        (KeyOperation::Get(_), Some(KeyValue::Integer(value))) => unchanged(KeyReply::Value(value)),
        (KeyOperation::Get(_) | KeyOperation::Ttl(_), None) | (KeyOperation::Count | KeyOperation::Flush, _) => {
            unchanged(KeyReply::Missing)
        }
        (KeyOperation::Ttl(_), Some(_)) => {
            let ttl_ms = entry.and_then(|entry| entry.ttl_ms(now));
            unchanged(ttl_ms.map_or(KeyReply::NoExpiry, |ms| KeyReply::Value(ms.try_into().unwrap_or(i64::MAX))))
        }
        (KeyOperation::Set { only_new: true, .. }, Some(_)) => unchanged(KeyReply::Done(false)),
        (KeyOperation::Set { value, ttl_ms, .. }, _) => {
            (KeyReply::Done(true), Some(KeyEntry::integer(value, now, ttl_ms)))
        }
        (KeyOperation::Delete(_), value) => (KeyReply::Done(value.is_some()), None),
        (KeyOperation::Expire { ttl_ms, only, .. }, _) => {
            let Some(entry) = entry.filter(|entry| holds(only, entry.ttl_ms(now), ttl_ms)) else {
                return unchanged(KeyReply::Done(false));
            };
            let end_ms = millis(now).saturating_add_signed(ttl_ms);
            (KeyReply::Done(true), (ttl_ms > 0).then_some(KeyEntry { end_ms, has_expiry: true, ..entry }))
        }
        (KeyOperation::Throttle { limit, interval_ns, quantity, .. }, value) => {
            let before = if let Some(KeyValue::Throttle(full_at)) = value { full_at } else { now };
            let (reply, full_at) = throttle(before, now, (limit, interval_ns), quantity);
            let after = if reply.is_limited { entry } else { (full_at > now).then(|| KeyEntry::throttle(full_at)) };
            (KeyReply::Throttled(reply), after)
        }
    }
}

fn holds(ExpiryCondition { has_expiry, change }: ExpiryCondition, present_ms: Option<u64>, new_ms: i64) -> bool {
    let (present, new) = (present_ms.map_or(i128::MAX, i128::from), i128::from(new_ms));
    has_expiry.is_none_or(|wanted| wanted == present_ms.is_some())
        && change.is_none_or(|change| match change {
            ExpiryChange::Later => new > present,
            ExpiryChange::Earlier => new < present,
        })
}
