//! Remembers which limits a request was charged to, because a later reservation or report is matched by the policies of its own time.

use quorate_limits::{Costs, OnExpiry, PolicyName};
use quorate_node_replica::admission::Verdict;

/// It holds names, because a verdict would keep an old version of all policies in memory for as long as its response runs.
pub(super) struct ChargedLimits(Vec<ChargedLimit>);

#[derive(Clone)]
struct ChargedLimit {
    policy: PolicyName,
    name: String,
    counts: Counted,
    on_expiry: OnExpiry,
}

#[derive(Clone, PartialEq, Eq)]
enum Counted {
    Hits,
    Slots,
    Unit(String),
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the reservation expired, and limit {name:?} of policy {}/{} no longer applies to the request",
    .policy.namespace,
    .policy.name
)]
pub(super) struct LimitGone {
    policy: PolicyName,
    name: String,
}

impl ChargedLimits {
    pub fn of(verdict: &Verdict) -> Self {
        let limits = verdict.limits().map(|limit| ChargedLimit {
            policy: limit.policy.clone(),
            name: limit.name.to_owned(),
            counts: match limit.unit {
                Some(unit) => Counted::Unit(unit.to_owned()),
                None if limit.is_slots() => Counted::Slots,
                None => Counted::Hits,
            },
            on_expiry: verdict.rules().find(limit.policy).map_or(OnExpiry::Keep, |(.., it)| it.options.on_expiry),
        });
        Self(limits.collect())
    }

    pub fn with(&self, on_expiry: OnExpiry) -> Self {
        Self(self.0.iter().filter(|limit| limit.on_expiry == on_expiry).cloned().collect())
    }

    pub fn policies(&self) -> Vec<PolicyName> {
        let mut policies: Vec<_> = self.0.iter().map(|limit| limit.policy.clone()).collect();
        policies.dedup();
        policies
    }

    pub fn units(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|limit| match &limit.counts {
            Counted::Unit(unit) => Some(unit.as_str()),
            Counted::Hits | Counted::Slots => None,
        })
    }

    /// Finds the first of these limits that counts something of a charge, but is not among those that it has `reached`.
    pub fn check_reached(&self, reached: &Self, hits: i64, costs: &Costs) -> Result<(), LimitGone> {
        let mut owed = self.0.iter().filter(|limit| match &limit.counts {
            Counted::Hits => hits > 0,
            Counted::Slots => false,
            Counted::Unit(unit) => costs.get(unit).is_some_and(|cost| cost > 0),
        });
        match owed.find(|limit| !reached.0.iter().any(|other| other.is_same(limit))) {
            Some(gone) => Err(LimitGone { policy: gone.policy.clone(), name: gone.name.clone() }),
            None => Ok(()),
        }
    }
}

impl ChargedLimit {
    fn is_same(&self, other: &Self) -> bool {
        self.policy == other.policy && self.name == other.name && self.counts == other.counts
    }
}
