//! Keys: what Redis documents for its commands, and redis-cell for `CL.THROTTLE`. All times are in nanoseconds.

use std::collections::BTreeMap;

use quorate_limits::{CounterId, ExpiryChange, ExpiryCondition, KeyCommand, KeyOperation, KeyReply, Throttled};

use super::{Checked, ensure};
use crate::SECOND;

const MILLISECOND: i128 = 1_000_000;
const UNCHANGED: i128 = 366 * 86_400 * SECOND as i128;

#[derive(Clone, Copy, Debug, PartialEq)]
struct Key {
    value: Value,
    expires: Option<Expiry>,
    changed: i128,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Value {
    Integer(i64),
    /// The theoretical arrival time.
    Throttle(i128),
}

/// Expiries have whole milliseconds, and are never early.
fn rounded_up(time: i128) -> i128 {
    (time + MILLISECOND - 1).div_euclid(MILLISECOND) * MILLISECOND
}

/// Cluster time, and the date minus cluster time.
#[derive(Clone, Copy, Debug, Default)]
struct Clock {
    now: i128,
    offset: i128,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Expiry {
    /// A cluster time, which no change of the date moves.
    Time(i128),
    Date(i128),
}

impl Expiry {
    fn left(self, Clock { now, offset }: Clock) -> i128 {
        match self {
            Self::Time(time) => time - now,
            Self::Date(date) => date - (now + offset),
        }
    }

    fn ttl_ms(self, clock: Clock) -> i128 {
        self.left(clock) / MILLISECOND
    }

    fn date_ms(self, clock: Clock) -> i128 {
        rounded_up(clock.now + clock.offset + self.left(clock)) / MILLISECOND
    }
}

impl Key {
    fn exists(&self, clock: Clock) -> bool {
        self.expires.unwrap_or(Expiry::Time(rounded_up(self.changed) + UNCHANGED)).left(clock) > 0
    }
}

/// The keys of each database, with the states that each may have. As in Redis, an expired key may stay in memory. There it
/// still counts, and it is back if its expiry is a date and the date goes back.
#[derive(Default)]
pub(super) struct Keys {
    clock: Clock,
    databases: BTreeMap<u64, BTreeMap<CounterId, Vec<Option<Key>>>>,
}

impl Keys {
    /// Must follow each change of the time or the date.
    pub fn advance(&mut self, now: u64, offset: Option<i64>) {
        self.clock = Clock { now: now.into(), offset: offset.unwrap_or(0).into() };
        for states in self.databases.values_mut().flat_map(BTreeMap::values_mut) {
            if !states.contains(&None) && states.iter().flatten().any(|key| !key.exists(self.clock)) {
                states.push(None);
            }
        }
    }

    pub fn apply(&mut self, command: &KeyCommand, reply: KeyReply) -> Checked {
        let (keys, clock) = (self.databases.entry(command.domain).or_default(), self.clock);
        let Some(id) = command.operation.key() else {
            let counts = keys.values().filter(|states| !states.contains(&None)).count()..=keys.len();
            let is_right = if command.operation == KeyOperation::Flush {
                keys.clear();
                reply == KeyReply::Done(true)
            } else {
                matches!(reply, KeyReply::Value(count) if counts.contains(&count.try_into().unwrap()))
            };
            return ensure(is_right, "a wrong number of keys", || format!("{reply:?} for {command:?} of {counts:?}"));
        };
        let before = keys.remove(&id).unwrap_or(vec![None]);
        let (mut expected, mut after) = (Vec::new(), Vec::new());
        for state in &before {
            let mut key = state.filter(|key| key.exists(clock));
            expected.push(change(&mut key, command.operation, clock));
            if expected.last() == Some(&reply) && !after.contains(&key) {
                after.push(key);
            }
        }
        if after.iter().any(Option::is_some) {
            keys.insert(id, after);
        }
        ensure(expected.contains(&reply), "a wrong reply about a key", || {
            format!("{reply:?} instead of {expected:?} for {command:?} on {before:?} at {clock:?}")
        })
    }
}

/// Whether the options of `EXPIRE` forbid replacing the expiry `old` with `new`.
fn forbids(only: ExpiryCondition, old: Option<i128>, new: i64) -> bool {
    let new = i128::from(new);
    only.has_expiry == Some(old.is_none())
        || (only.change == Some(ExpiryChange::Later) && old.is_none_or(|old| new <= old))
        || (only.change == Some(ExpiryChange::Earlier) && old.is_some_and(|old| new >= old))
}

fn change(key: &mut Option<Key>, operation: KeyOperation, clock: Clock) -> KeyReply {
    let now = clock.now;
    let after = |ms: i128| Expiry::Time(rounded_up(now) + ms * MILLISECOND);
    let at = |ms: i64| Expiry::Date(i128::from(ms) * MILLISECOND);
    let (value, expires) = (key.map(|key| key.value), key.and_then(|key| key.expires));
    let (old_ttl, old_date) = (expires.map(|it| it.ttl_ms(clock)), expires.map(|it| it.date_ms(clock)));
    let report = |ms: Option<i128>| match (value, ms) {
        (None, _) => KeyReply::Missing,
        (_, None) => KeyReply::NoExpiry,
        (_, Some(ms)) => KeyReply::Value(ms.try_into().unwrap()),
    };
    let set = |key: &mut Option<Key>, value, only_new: bool, expires| {
        let is_set = key.is_none() || !only_new;
        if is_set {
            *key = Some(Key { value: Value::Integer(value), expires, changed: now }).filter(|key| key.exists(clock));
        }
        KeyReply::Done(is_set)
    };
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
            set(key, value, only_new, ttl_ms.map(|ms| after(ms.into())))
        }
        KeyOperation::SetUntil { value, only_new, date_ms, .. } => set(key, value, only_new, Some(at(date_ms))),
        KeyOperation::Delete(_) => KeyReply::Done(key.take().is_some()),
        KeyOperation::Expire { ttl_ms, only, .. } if key.is_some() && !forbids(only, old_ttl, ttl_ms) => {
            *key = key.filter(|_| ttl_ms > 0).map(|key| Key { expires: Some(after(ttl_ms.into())), ..key });
            KeyReply::Done(true)
        }
        KeyOperation::ExpireAt { date_ms, only, .. } if key.is_some() && !forbids(only, old_date, date_ms) => {
            *key = key.map(|key| Key { expires: Some(at(date_ms)), ..key }).filter(|key| key.exists(clock));
            KeyReply::Done(true)
        }
        KeyOperation::Expire { .. } | KeyOperation::ExpireAt { .. } => KeyReply::Done(false),
        KeyOperation::Ttl(_) => report(old_ttl),
        KeyOperation::ExpireTime(_) => report(old_date),
        KeyOperation::Throttle { limit, interval_ns, quantity, .. } => {
            let Value::Throttle(arrival) = value.unwrap_or(Value::Throttle(now)) else { return KeyReply::WrongType };
            let (arrival, interval) = (arrival.max(now), i128::from(interval_ns));
            let next = (arrival + interval * i128::from(quantity)).max(now);
            let allowed_at = next - interval * i128::from(limit);
            let is_limited = now < allowed_at;
            if !is_limited {
                let expires = Some(Expiry::Time(rounded_up(next)));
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
