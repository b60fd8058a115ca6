//! What reservations have of the periods of accounts. A period is not final while it has any, even of the amount 0.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::base::arithmetic::Minus;
use crate::log::command::CounterId;

/// Identifies a period among all that the counter of its account ever had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PeriodId {
    /// See [`AccountRegister::opened`](super::AccountRegister::opened).
    pub account: u64,
    pub number: u32,
}

/// Some charges of reservations together.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct ChargeSum {
    pub count: u64,
    pub amount: u128,
}

impl ChargeSum {
    pub fn without(self, part: Self) -> Self {
        Self { count: self.count.minus(part.count), amount: self.amount.minus(part.amount) }
    }
}

/// Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct OpenCharges {
    periods: OrdMap<(CounterId, PeriodId), ChargeSum>,
    /// The same by [stint](super::cover). Stint 0 is left out, because most periods have no other.
    stints: OrdMap<((CounterId, PeriodId), u32), ChargeSum>,
    /// The same by the revision of the policies at which they were made.
    revisions: OrdMap<((CounterId, PeriodId), u64), ChargeSum>,
}

impl OpenCharges {
    /// Adds a charge, or removes it.
    pub fn index(&mut self, key: (CounterId, PeriodId), stint: u32, revision: u64, amount: u64, is_added: bool) {
        change(&mut self.periods, key, amount, is_added);
        change(&mut self.revisions, (key, revision), amount, is_added);
        if stint > 0 {
            change(&mut self.stints, (key, stint), amount, is_added);
        }
    }

    /// The reserved amount. `None` if nothing of the period can be settled.
    pub fn of(&self, counter: CounterId, period: PeriodId) -> Option<u128> {
        self.periods.get(&(counter, period)).map(|sum| sum.amount)
    }

    pub fn in_period(&self, counter: CounterId, period: PeriodId) -> PeriodCharges<'_> {
        let key = (counter, period);
        PeriodCharges { all: self.periods.get(&key).copied().unwrap_or_default(), key, open: self }
    }

    /// The reserved amount in the newest period of a counter that has any.
    pub fn newest_of(&self, counter: CounterId) -> u64 {
        let [first, last] =
            [(0, 0), (u64::MAX, u32::MAX)].map(|(account, number)| (counter, PeriodId { account, number }));
        let newest = self.periods.range(first..=last).next_back();
        newest.map_or(0, |(_, sum)| u64::try_from(sum.amount).unwrap_or(u64::MAX))
    }

    /// Whether a period of the same account before this one can be settled.
    pub fn has_any_before(&self, counter: CounterId, period: PeriodId) -> bool {
        let first = (counter, PeriodId { number: 0, ..period });
        !self.periods.is_empty() && self.periods.range(first..(counter, period)).next().is_some()
    }

    /// Whether any period of an account can be settled.
    pub fn has_any(&self, counter: CounterId, account: u64) -> bool {
        let [first, last] = [0, u32::MAX].map(|number| (counter, PeriodId { account, number }));
        self.periods.range(first..=last).next().is_some()
    }
}

fn change<Key: Ord + Clone>(sums: &mut OrdMap<Key, ChargeSum>, key: Key, amount: u64, is_added: bool) {
    let sum = sums.get(&key).copied().unwrap_or_default();
    let amount = u128::from(amount);
    if is_added {
        sums.insert(key, ChargeSum { count: sum.count + 1, amount: sum.amount + amount });
    } else if sum.count > 1 {
        sums.insert(key, sum.without(ChargeSum { count: 1, amount }));
    } else {
        sums.remove(&key);
    }
}

/// The charges of one period that can still be settled.
#[derive(Clone, Copy)]
pub(crate) struct PeriodCharges<'a> {
    pub all: ChargeSum,
    key: (CounterId, PeriodId),
    open: &'a OpenCharges,
}

impl PeriodCharges<'_> {
    /// The amount of those that were made before this revision of the policies.
    pub fn amount_before(&self, revision: u64) -> u128 {
        self.open.revisions.range((self.key, 0)..(self.key, revision)).map(|(_, sum)| sum.amount).sum()
    }

    /// Those that were made in the stint with this number. None for 0.
    pub fn in_stint(&self, number: u32) -> ChargeSum {
        self.open.stints.get(&(self.key, number)).copied().unwrap_or_default()
    }
}
