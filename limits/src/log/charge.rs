//! What a request charges to one policy.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::date::SpentAt;
use crate::base::small_vec;
use crate::log::counter_id::CounterId;
use crate::log::resolved::Resolved;
use crate::log::spending::ChargeTerms;
use crate::policy::calendar::Bounds;
use crate::policy::request::GivenLimit;
use crate::policy::{Limit, Policy, PolicyId};

/// The charge of one matching policy for one descriptor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    pub policy: PolicyId,
    pub resolved: Resolved,
    /// How much to charge. 0 only reads, and a negative number is a refund.
    pub hits: i64,
    /// One for each limit of the policy, in its order. None if the request is exempt.
    #[serde(with = "small_vec")]
    pub counters: SmallVec<CounterId, 2>,
    pub given: Option<GivenLimit>,
}

impl Charge {
    /// What it charges to the limit at this position in its policy: its hits, or its cost in the limit's unit.
    pub fn amount(&self, limit: &Limit, at: usize) -> i64 {
        if limit.unit.is_none() {
            self.hits
        } else {
            self.costs().get(at).map_or(0, |cost| Limit::LIMIT_MAX.min(*cost).cast_signed())
        }
    }

    fn costs(&self) -> &[u64] {
        self.resolved.spending.as_ref().map_or(&[], |spending| &spending.costs)
    }

    /// Whether its request names a cost, even 0 or one in a unit that the policy does not have.
    pub(crate) fn names_costs(&self) -> bool {
        !self.costs().is_empty()
    }

    /// Whether a limit of its policy gets a cost above 0.
    pub fn has_cost(&self) -> bool {
        self.costs().iter().any(|cost| *cost > 0)
    }

    pub fn is_report(&self) -> bool {
        self.resolved.spending.as_ref().is_some_and(|spending| spending.is_report)
    }

    pub fn terms(&self) -> Option<&ChargeTerms> {
        self.resolved.spending.as_ref()?.terms.as_ref()
    }

    /// `None` also if its policy has no accounts, because only they look at it.
    pub fn time(&self) -> Option<SpentAt> {
        self.terms()?.time
    }

    /// For the charge of an [`Adjust`](crate::Adjust).
    pub fn set_time(&mut self, time: Option<SpentAt>) {
        if let Some(terms) = self.resolved.spending.as_mut().and_then(|it| Arc::make_mut(it).terms.as_mut()) {
            terms.time = time;
        }
    }

    /// Its [lead](ChargeTerms::lead) among the charges of its request, if that is another charge.
    pub(crate) fn lead_in<'a>(&self, charges: &'a [Self]) -> Option<&'a Self> {
        let lead = charges.get(self.terms()?.lead? as usize)?;
        (lead.policy == self.policy && lead.counters == self.counters).then_some(lead)
    }

    /// Whether an earlier charge of its request brings the same cost to the account of this limit.
    pub(crate) fn repeats_cost(&self, limit: &Limit) -> bool {
        limit.unit.is_some() && self.terms().is_some_and(|terms| terms.repeats_costs)
    }

    /// Whether it gives its accounts its keys. One that only reads or refunds does not. One with a cost of 0 does, because
    /// clients ask so before they know the cost.
    pub(crate) fn sets_keys(&self) -> bool {
        self.terms().is_some() && (self.hits > 0 || self.names_costs())
    }

    /// Whether any limit of its policy gets more than 0.
    pub(crate) fn spends_in(&self, policy: &Policy) -> bool {
        self.has_cost() || (self.hits > 0 && policy.limits.iter().any(|limit| limit.unit.is_none()))
    }

    /// The present period of one of its policy's calendar limits.
    pub(crate) fn period_of(&self, policy: &Policy, limit: &Limit) -> Option<Bounds> {
        let calendars = policy.limits.iter().filter(|it| it.calendar.is_some());
        calendars.zip(&self.resolved.periods).find(|(it, _)| it.name == limit.name).map(|(_, bounds)| *bounds)
    }

    /// A limit of the charge's policy, with the number that the request itself sets, if there is one.
    pub fn effective_limit<'a>(&self, limit: &'a Limit) -> Cow<'a, Limit> {
        self.counted_limit(limit, limit)
    }

    /// The same for a limit that is `counted` with another window than the policy has `stated`.
    pub(crate) fn counted_limit<'a>(&self, stated: &Limit, counted: &'a Limit) -> Cow<'a, Limit> {
        match self.given {
            Some(given) if given.replaces(stated) => Cow::Owned(Limit { limit: given.hits, ..counted.clone() }),
            _ => Cow::Borrowed(counted),
        }
    }
}
