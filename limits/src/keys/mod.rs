//! Applies the commands for keys. They never read or change the counters of a policy.

mod entry;
#[cfg(test)]
mod tests;
mod throttle;

use std::sync::Arc;

use self::entry::{Expiry, KeyValue};
pub(crate) use self::entry::{KeyClock, KeyEntry};
use self::throttle::throttle;
use crate::log::command::CounterId;
use crate::log::keys::{ExpiryChange, ExpiryCondition, KeyCommand, KeyOperation, KeyReply};
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::counters::PolicyWeight;

pub(crate) fn apply(state: &mut ReplicatedState, &KeyCommand { domain, operation }: &KeyCommand) -> KeyReply {
    if operation.needs_date() && !(state.level.has_key_databases_and_dates() && state.date.offset_ns.is_some()) {
        return KeyReply::NotYet;
    }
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
    let clock = KeyClock::new(state.now, &state.date);
    let (reply, after) = evaluate(&operation, stored.filter(|entry| !entry.has_ended(clock)), clock);
    match (owner.filter(|_| stored.is_some()), after) {
        _ if after == stored => {}
        (Some(owner), Some(after)) => state.counters.put_key(key, owner, after.into()),
        (Some(owner), None) => state.counters.remove(key, owner),
        (None, Some(after)) if create(state, (domain, owner), key, after) => {}
        (None, _) => return KeyReply::Full,
    }
    reply
}

/// The weight of the keys in all databases of the domain that a keyspace belongs to, and that of the whole domain.
pub(crate) fn domain_weight(state: &ReplicatedState, keyspace: u64) -> PolicyWeight {
    let weights = state.keyspaces.ids_in_domain(keyspace).map(|id| state.counters.weights.of(id));
    let (own, domain) = weights.fold((0, 0), |(own, domain), it| (own + it.own, it.domain.max(domain)));
    // The weights add up only a domain that has policies.
    PolicyWeight { own, domain: domain.max(own) }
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
    let owner = owner.filter(|_| state.decision_context(state.now).room_for_weight(domain_weight(state, domain)) > 0);
    match owner {
        Some(owner) => state.counters.put_key(key, owner, entry.into()),
        None => state.fast_sweep_steps = state.counters.round_steps(),
    }
    owner.is_some()
}

/// The reply to an operation on one key, and the key afterwards.
fn evaluate(operation: &KeyOperation, entry: Option<KeyEntry>, clock: KeyClock) -> (KeyReply, Option<KeyEntry>) {
    let now = clock.now;
    let unchanged = |reply| (reply, entry);
    let expiry =
        |ms: Option<u64>| ms.map_or(KeyReply::NoExpiry, |ms| KeyReply::Value(ms.try_into().unwrap_or(i64::MAX)));
    match (*operation, entry.map(|entry| entry.value)) {
        (KeyOperation::Add { .. } | KeyOperation::Get(_), Some(KeyValue::Throttle(_)))
        | (KeyOperation::Throttle { .. }, Some(KeyValue::Integer(_))) => unchanged(KeyReply::WrongType),
        (KeyOperation::Add { by, .. }, value) => {
            let before = if let Some(KeyValue::Integer(before)) = value { before } else { 0 };
            let Some(sum) = before.checked_add(by) else { return unchanged(KeyReply::Overflow) };
            let after = match entry {
                Some(entry) if entry.expiry != Expiry::None => KeyEntry { value: KeyValue::Integer(sum), ..entry },
                _ => KeyEntry::integer(sum, clock, None),
            };
            (KeyReply::Value(sum), Some(after))
        }
        (KeyOperation::Get(_), Some(KeyValue::Integer(value))) => unchanged(KeyReply::Value(value)),
        (KeyOperation::Get(_) | KeyOperation::Ttl(_) | KeyOperation::ExpireTime(_), None)
        | (KeyOperation::Count | KeyOperation::Flush, _) => unchanged(KeyReply::Missing),
        (KeyOperation::Ttl(_), Some(_)) => unchanged(expiry(entry.and_then(|entry| entry.ttl_ms(clock)))),
        (KeyOperation::ExpireTime(_), Some(_)) => unchanged(expiry(entry.and_then(|entry| entry.date_ms(clock)))),
        (KeyOperation::Set { only_new: true, .. } | KeyOperation::SetUntil { only_new: true, .. }, Some(_)) => {
            unchanged(KeyReply::Done(false))
        }
        (KeyOperation::Set { value, ttl_ms, .. }, _) => {
            (KeyReply::Done(true), Some(KeyEntry::integer(value, clock, ttl_ms)))
        }
        (KeyOperation::SetUntil { value, date_ms, .. }, _) => {
            (KeyReply::Done(true), KeyEntry::until(KeyValue::Integer(value), date_ms, clock))
        }
        (KeyOperation::Delete(_), value) => (KeyReply::Done(value.is_some()), None),
        (KeyOperation::Expire { ttl_ms, only, .. }, _) => {
            let Some(entry) = entry.filter(|entry| holds(only, entry.ttl_ms(clock), ttl_ms)) else {
                return unchanged(KeyReply::Done(false));
            };
            let end_ms = clock.millis(Expiry::After).saturating_add_signed(ttl_ms);
            (KeyReply::Done(true), (ttl_ms > 0).then_some(KeyEntry { end_ms, expiry: Expiry::After, ..entry }))
        }
        (KeyOperation::ExpireAt { date_ms, only, .. }, _) => {
            match entry.filter(|entry| holds(only, entry.date_ms(clock), date_ms)) {
                Some(entry) => (KeyReply::Done(true), KeyEntry::until(entry.value, date_ms, clock)),
                None => unchanged(KeyReply::Done(false)),
            }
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
    let present = present_ms.map_or(i128::MAX, i128::from);
    let new = i128::from(new_ms);
    has_expiry.is_none_or(|wanted| wanted == present_ms.is_some())
        && change.is_none_or(|change| match change {
            ExpiryChange::Later => new > present,
            ExpiryChange::Earlier => new < present,
        })
}
