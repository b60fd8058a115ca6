//! The ids of counters: keyed hashes of what they belong to. Each text follows its length, so that two different identities never
//! give the same input.

use std::borrow::Cow;
use std::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::log::command::CounterId;
use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, Limit, Policy, PolicyName};
use crate::tables::accounts::AccountBook;
use crate::tables::text_hash::absorb;

/// Marks what follows the name of a limit in place of an algorithm.
const UNIT: u8 = 128;
const ADJUSTMENT: u8 = 129;

/// Everything of a counter's identity except the values of the keys: policy, limit name, unit, algorithm, period, keys.
#[derive(Clone, Copy)]
pub(crate) struct CounterIdentity(SipHasher13);

impl CounterIdentity {
    pub fn of_limit(secret: &[u8; 16], policy: &Policy, limit: &Limit) -> Self {
        let counting = (limit.unit.as_deref(), limit.algorithm, limit.calendar.as_ref());
        Self::new(named(secret, &policy.name, &limit.name), counting, &policy.count_by)
    }

    pub fn of_book(secret: &[u8; 16], policy: &PolicyName, book: &AccountBook) -> Self {
        let counting = (book.unit.as_deref(), book.algorithm(), book.calendar.as_ref());
        Self::new(named(secret, policy, &book.name), counting, &book.keys)
    }

    fn new(
        mut hasher: SipHasher13,
        (unit, algorithm, calendar): (Option<&str>, Algorithm, Option<&Calendar>),
        keys: &[String],
    ) -> Self {
        if let Some(unit) = unit {
            hasher.write_u8(UNIT);
            absorb(&mut hasher, unit);
        }
        hasher.write_u8(algorithm as u8);
        if let Some(calendar) = calendar {
            hasher.write_u8(calendar.period as u8);
        }
        hasher.write_u64(keys.len() as u64);
        for key in keys {
            absorb(&mut hasher, key);
        }
        Self(hasher)
    }

    /// The counter of the client whose keys have these values.
    #[inline]
    pub fn with(&self, values: &[Cow<'_, str>]) -> CounterId {
        let mut hasher = self.0;
        for value in values {
            absorb(&mut hasher, value);
        }
        CounterId(hasher.finish128().as_bytes())
    }
}

/// Where the adjustment with this id is stored.
pub(crate) fn adjustment_id(secret: &[u8; 16], policy: &PolicyName, id: &str) -> CounterId {
    let mut hasher = named(secret, policy, id);
    hasher.write_u8(ADJUSTMENT);
    CounterId(hasher.finish128().as_bytes())
}

fn named(secret: &[u8; 16], policy: &PolicyName, name: &str) -> SipHasher13 {
    let mut hasher = SipHasher13::new_with_key(secret);
    absorb(&mut hasher, &policy.namespace);
    absorb(&mut hasher, &policy.name);
    absorb(&mut hasher, name);
    hasher
}
