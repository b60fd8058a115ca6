//! Up to which date the [history](super::history) has lost versions. All dates are in seconds.
//!
//! A *scope* is the hash of what has lost one: a policy, or some values within a policy.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::base::codec;
use crate::policy::quota_override::digest;

/// They take about 1 MiB. With more, the earliest horizon applies to [`EVERYTHING`].
const SCOPES_MAX: usize = 16_384;
const EVERYTHING: u64 = 0;

/// When the latest lost version ended. The fields differ once the date has gone back: either date may be the wrong one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Horizon {
    as_recorded: u64,
    /// Applies while the other is in the future.
    after_rewind: u64,
}

pub(super) type StoredHorizons = Vec<(u64, Horizon)>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Horizons {
    by_scope: OrdMap<u64, Horizon>,
    /// The scopes by [`Horizon::after_rewind`].
    by_date: OrdSet<(u64, u64)>,
    sum: u64,
}

impl Horizons {
    /// A hash of all horizons.
    pub fn sum(&self) -> u64 {
        self.sum
    }

    pub fn to_stored(&self) -> StoredHorizons {
        self.by_scope.iter().map(|(scope, horizon)| (*scope, *horizon)).collect()
    }

    pub fn from_stored(stored: StoredHorizons) -> Self {
        let mut horizons = Self::default();
        for (scope, horizon) in stored {
            horizons.merge(scope, horizon);
        }
        horizons
    }

    /// The date since which none of these scopes has lost a version.
    pub fn latest(&self, scopes: impl Iterator<Item = u64>, reached: u64) -> u64 {
        let horizons = scopes.chain([EVERYTHING]).filter_map(|scope| self.by_scope.get(&scope));
        horizons.map(|it| if it.as_recorded <= reached { it.as_recorded } else { it.after_rewind }).max().unwrap_or(0)
    }

    /// Notes the loss of a version with this end.
    pub fn advance(&mut self, scope: u64, end: u64) {
        self.merge(scope, Horizon { as_recorded: end, after_rewind: end });
        while self.by_scope.len() > SCOPES_MAX {
            let Some(&(_, earliest)) = self.by_date.iter().find(|(_, scope)| *scope != EVERYTHING) else { break };
            let horizon = self.take(earliest);
            self.merge(EVERYTHING, horizon);
        }
    }

    /// No version has ended later than now.
    pub fn rewind_to(&mut self, reached: u64) {
        while let Some(&(_, scope)) = self.by_date.get_max().filter(|(date, _)| *date > reached) {
            let horizon = self.take(scope);
            self.merge(scope, Horizon { after_rewind: reached, ..horizon });
        }
    }

    fn merge(&mut self, scope: u64, added: Horizon) {
        let known = self.take(scope);
        let horizon = Horizon {
            as_recorded: known.as_recorded.max(added.as_recorded),
            after_rewind: known.after_rewind.max(added.after_rewind),
        };
        self.by_scope.insert(scope, horizon);
        self.by_date.insert((horizon.after_rewind, scope));
        self.sum ^= digest(&codec::encode(&(scope, horizon)));
    }

    fn take(&mut self, scope: u64) -> Horizon {
        let Some(horizon) = self.by_scope.remove(&scope) else { return Horizon::default() };
        self.by_date.remove(&(horizon.after_rewind, scope));
        self.sum ^= digest(&codec::encode(&(scope, horizon)));
        horizon
    }
}

#[cfg(test)]
mod tests {
    use std::iter::once;

    use super::*;

    #[test]
    fn earliest_of_too_many_horizons_apply_to_everything() {
        let mut horizons = Horizons::default();
        for scope in (1..).take(SCOPES_MAX + 1) {
            horizons.advance(scope, 10 * scope);
        }
        assert_eq!(horizons.to_stored().len(), SCOPES_MAX);
        assert_eq!([1, 3, u64::MAX].map(|scope| horizons.latest(once(scope), u64::MAX)), [20, 30, 20]);
    }

    #[test]
    fn horizon_follows_the_date_back_and_returns_with_it() {
        let mut horizons = Horizons::default();
        horizons.advance(1, 900);
        horizons.rewind_to(100);
        assert_eq!(Horizons::from_stored(horizons.to_stored()), horizons);
        assert_eq!([899, 900].map(|reached| horizons.latest(once(1), reached)), [100, 900]);
    }
}
