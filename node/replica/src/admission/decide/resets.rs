//! Resets counters and ends their blocks: those of one client, or those of one policy.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_limits::{Algorithm, Outcome, PolicyName, Request, Rules, Total};
use quorate_node_platform::Platform;

use super::action::{Action, Operation, Patience};
use super::reset_scope::{PolicySelector, ResetScope};
use super::round::Evaluated;
use crate::admission::known_denials::FORGOTTEN;
use crate::admission::{Limiter, Unavailable};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitName {
    pub policy: PolicyName,
    pub name: String,
}

/// The limits of a reset, each once. A policy that exempts the client has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResetLimits {
    pub reset: Vec<LimitName>,
    pub skipped: Vec<LimitName>,
}

/// Why nothing was reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetRefusal {
    /// The selector names none of the policies that match. These are sorted.
    NotMatched { matching: Vec<PolicyName> },
    /// The policy has no `blockFor`, which the selector requires.
    NoLockout,
}

impl<P: Platform> Limiter<P> {
    /// Resets the counters that a request matches, as if they had never been used. Accounts and counters for everybody are
    /// skipped.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn reset(&self, request: &Request, deadline: Duration) -> Result<ResetLimits, Unavailable> {
        let scope = ResetScope::Client;
        let read = |evaluated: Evaluated<'_>| {
            let mut limits = self.reset_limits(scope, &evaluated)?;
            let rules = evaluated.rules;
            let charges = rules.match_request(request).charges;
            let counting: BTreeSet<_> =
                charges.iter().filter(|it| !it.counters.is_empty()).map(|it| it.policy).collect();
            for shared in counting.into_iter().filter_map(|id| rules.policy(id)).filter(|it| !scope.contains(it)) {
                let names =
                    shared.limits.iter().map(|it| LimitName { policy: shared.name.clone(), name: it.name.clone() });
                limits.skipped.extend(names);
            }
            Ok(limits)
        };
        let action = Action::new(Operation::Reset(&scope), Patience::WholeDeadline);
        let limits = self.evaluate_single(request, action, deadline, read).await?;
        self.others_forget(FORGOTTEN).await;
        Ok(limits)
    }

    /// Resets the counters of one policy that a request matches. Accounts and slots are skipped.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn reset_policy(
        &self,
        request: &Request,
        selector: PolicySelector<'_>,
        deadline: Duration,
    ) -> Result<Result<ResetLimits, ResetRefusal>, Unavailable> {
        let scope = ResetScope::One(selector);
        let read = |evaluated: Evaluated<'_>| {
            if evaluated.matched.charges.is_empty() {
                return Ok(Err(refusal(evaluated.rules, request, selector)));
            }
            self.reset_limits(scope, &evaluated).map(Ok)
        };
        let action = Action::new(Operation::Reset(&scope), Patience::WholeDeadline);
        let result = self.evaluate_single(request, action, deadline, read).await?;
        if result.is_ok() {
            self.others_forget(FORGOTTEN).await;
        }
        Ok(result)
    }

    fn reset_limits(&self, scope: ResetScope<'_>, evaluated: &Evaluated<'_>) -> Result<ResetLimits, Unavailable> {
        // The outcome has states only if an account was skipped.
        let mut states = match &*evaluated.outcome {
            Outcome::Reset => [].iter(),
            Outcome::Decided(decision) => decision.limits.iter(),
            other => return Err(self.courier.unexpected.note("for a reset", other).into()),
        };
        // No reset frees slots, but the released response for a client does not list them.
        let lists_slots = matches!(scope, ResetScope::One(_));
        let mut limits = ResetLimits::default();
        let mut listed = BTreeSet::new();
        for charge in &evaluated.matched.charges {
            let Some(policy) = evaluated.rules.policy(charge.policy) else { continue };
            for limit in policy.limits.iter().take(charge.counters.len()) {
                let is_account =
                    states.next().is_some_and(|it| matches!(it.total, Total::OfAccount { is_skipped: true, .. }));
                let is_slots = limit.algorithm == Algorithm::Concurrency;
                if (lists_slots || !is_slots) && listed.insert((charge.policy, &limit.name)) {
                    let list = if is_account || is_slots { &mut limits.skipped } else { &mut limits.reset };
                    list.push(LimitName { policy: policy.name.clone(), name: limit.name.clone() });
                }
            }
        }
        Ok(limits)
    }
}

fn refusal(rules: &Rules, request: &Request, selector: PolicySelector<'_>) -> ResetRefusal {
    let charges = rules.match_request(request).charges;
    let matching: BTreeSet<_> = charges.iter().filter_map(|it| Some(&rules.policy(it.policy)?.name)).collect();
    if selector.name.is_some_and(|name| matching.contains(name)) {
        return ResetRefusal::NoLockout;
    }
    ResetRefusal::NotMatched { matching: matching.into_iter().cloned().collect() }
}
