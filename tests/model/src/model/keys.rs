//! Keys: what Redis documents for its commands, and redis-cell for `CL.THROTTLE`. All times are in nanoseconds.

use std::collections::BTreeMap;

use quorate_limits::{CounterId, ExpiryChange, KeyCommand, KeyOperation, KeyReply, Throttled};

use super::{Checked, ensure};
use crate::SECOND;

const MILLISECOND: i128 = 1_000_000;
const UNCHANGED: i128 = 366 * 86_400 * SECOND as i128;

#[derive(Clone, Copy, Debug)]
struct Key {
    value: Value,
    expires: Option<i128>,
    changed: i128,
}

#[derive(Clone, Copy, Debug)]
enum Value {
    Integer(i64),
    /// The theoretical arrival time.
    Throttle(i128),
}

/// Expiries have whole milliseconds, and are never early.
fn rounded_up(time: i128) -> i128 {
    (time + MILLISECOND - 1).div_euclid(MILLISECOND) * MILLISECOND
}

impl Key {
    fn exists(&self, now: i128) -> bool {
        now < self.expires.unwrap_or(rounded_up(self.changed) + UNCHANGED)
    }
}

/// The keys of each domain. Expired ones stay until they are used, as the product may still count them.
#[derive(Default)]
pub(super) struct Keys(BTreeMap<u64, BTreeMap<CounterId, Key>>);

impl Keys {
    pub fn apply(&mut self, now: u64, command: &KeyCommand, reply: KeyReply) -> Checked {
        let (keys, now) = (self.0.entry(command.domain).or_default(), i128::from(now));
        let Some(id) = command.operation.key() else {
            let counts = keys.values().filter(|key| key.exists(now)).count()..=keys.len();
            let is_right = if command.operation == KeyOperation::Flush {
                keys.clear();
                reply == KeyReply::Done(true)
            } else {
                matches!(reply, KeyReply::Value(count) if counts.contains(&count.try_into().unwrap()))
            };
            return ensure(is_right, "a wrong number of keys", || format!("{reply:?} for {command:?} of {counts:?}"));
        };
        let before = keys.remove(&id).filter(|key| key.exists(now));
        let mut key = before;
        let expected = change(&mut key, command.operation, now);
        keys.extend(key.map(|key| (id, key)));
        ensure(reply == expected, "a wrong reply about a key", || {
            format!("{reply:?} instead of {expected:?} for {command:?} on {before:?} at {now}")
        })
    }
}

fn change(key: &mut Option<Key>, operation: KeyOperation, now: i128) -> KeyReply {
    let after = |ms: i128| rounded_up(now) + ms * MILLISECOND;
    let (value, expires) = (key.map(|key| key.value), key.and_then(|key| key.expires));
    match operation {
        KeyOperation::Get(_) => match value {
            None => KeyReply::Missing,
            Some(Value::Integer(value)) => KeyReply::Value(value),
            Some(Value::Throttle(_)) => KeyReply::WrongType,
        },
        KeyOperation::Add { by, .. } => {
            let Value::Integer(value) = value.unwrap_or(Value::Integer(0)) else { return KeyReply::WrongType };
            let Ok(sum) = i64::try_from(i128::from(value) + i128::from(by)) else { return KeyReply::Overflow };
            *key = Some(Key { value: Value::Integer(sum), expires, changed: now });
            KeyReply::Value(sum)
        }
        KeyOperation::Set { value, only_new, ttl_ms, .. } => {
            let is_set = key.is_none() || !only_new;
            if is_set {
                let expires = ttl_ms.map(|ms| after(ms.into()));
                *key = Some(Key { value: Value::Integer(value), expires, changed: now });
            }
            KeyReply::Done(is_set)
        }
        KeyOperation::Delete(_) => KeyReply::Done(key.take().is_some()),
        KeyOperation::Expire { ttl_ms, only, .. } => {
            let new = after(ttl_ms.into());
            let is_refused = key.is_none()
                || only.has_expiry == Some(expires.is_none())
                || (only.change == Some(ExpiryChange::Later) && expires.is_none_or(|old| new <= old))
                || (only.change == Some(ExpiryChange::Earlier) && expires.is_some_and(|old| new >= old));
            if !is_refused {
                *key = key.filter(|_| ttl_ms > 0).map(|key| Key { expires: Some(new), ..key });
            }
            KeyReply::Done(!is_refused)
        }
        KeyOperation::Ttl(_) => match (value, expires) {
            (None, _) => KeyReply::Missing,
            (_, None) => KeyReply::NoExpiry,
            (_, Some(expires)) => KeyReply::Value(((expires - now) / MILLISECOND).try_into().unwrap()),
        },
        KeyOperation::Throttle { limit, interval_ns, quantity, .. } => {
            let Value::Throttle(arrival) = value.unwrap_or(Value::Throttle(now)) else { return KeyReply::WrongType };
            let (arrival, interval) = (arrival.max(now), i128::from(interval_ns));
            let next = (arrival + interval * i128::from(quantity)).max(now);
            let allowed_at = next - interval * i128::from(limit);
            let is_limited = now < allowed_at;
            if !is_limited {
                let expires = Some(rounded_up(next));
                *key = (next > now).then_some(Key { value: Value::Throttle(next), expires, changed: now });
            }
            let reset = if is_limited { arrival } else { next } - now;
            let can_fit = i128::from(quantity) <= limit.into();
            KeyReply::Throttled(Throttled {
                is_limited,
                remaining: limit.saturating_sub(u64::try_from(reset).unwrap().div_ceil(interval_ns)),
                retry_ns: (is_limited && can_fit).then(|| (allowed_at - now).try_into().unwrap()),
                reset_ns: reset.try_into().unwrap(),
            })
        }
        KeyOperation::Count | KeyOperation::Flush => unreachable!("they have no key"),
    }
}
