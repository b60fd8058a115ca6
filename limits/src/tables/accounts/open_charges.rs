//! What reservations have of the periods of accounts. A period is not final while it has any, even of the amount 0.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::log::command::CounterId;

/// Identifies a period among all that the counter of its account ever had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PeriodId {
    /// See [`AccountRegister::opened`](super::AccountRegister::opened).
    pub account: u64,
    pub number: u32,
}

/// The number of charges and their sum. Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct OpenCharges(OrdMap<(CounterId, PeriodId), (u64, u128)>);

impl OpenCharges {
    /// Adds a charge, or removes it.
    pub fn index(&mut self, key: (CounterId, PeriodId), amount: u64, is_added: bool) {
        let (count, sum) = self.0.get(&key).copied().unwrap_or_default();
        if is_added {
            self.0.insert(key, (count + 1, sum + u128::from(amount)));
        } else if count > 1 {
            self.0.insert(key, (count - 1, sum.saturating_sub(amount.into())));
        } else {
            self.0.remove(&key);
        }
    }

    /// The reserved amount. `None` if nothing of the period can be settled.
    pub fn of(&self, counter: CounterId, period: PeriodId) -> Option<u128> {
        self.0.get(&(counter, period)).map(|(_, sum)| *sum)
    }

    /// Whether any period of an account can be settled.
    pub fn has_any(&self, counter: CounterId, account: u64) -> bool {
        let [first, last] = [0, u32::MAX].map(|number| (counter, PeriodId { account, number }));
        self.0.range(first..=last).next().is_some()
    }
}
