//! Counts the situations that random cases have met. A comparison proves nothing about one that never occurs.

use std::collections::BTreeMap;

use quorate_limits::{Algorithm, Consistency, Enforcement, Overdraft, Overridden, Policy};
use quorate_model::Applied;

use super::case::{Case, Decided};

#[derive(Default)]
pub struct Coverage(BTreeMap<&'static str, usize>);

impl Coverage {
    pub fn add(&mut self, case: &Case, decided: &[Decided<'_>]) {
        for Decided { request, verdict, .. } in decided {
            self.note("admitted", verdict.admitted);
            self.note("denied", !verdict.admitted);
            self.note("unmatched", verdict.policies.is_empty());
            self.note("a disabled policy", case.policies.iter().any(|it| it.enforcement == Enforcement::Disabled));
            self.note("two exceeded policies", verdict.policies.iter().filter(|it| it.is_exceeded()).count() > 1);
            let is_same = |other: &Decided<'_>| other.request.descriptors[0].entries == request.descriptors[0].entries;
            let returns_after = |end| decided.iter().any(|later| later.date >= end && is_same(later));
            for applied in &verdict.policies {
                let policy = case.policy(&applied.policy);
                self.note("exempt", applied.limits.is_empty());
                self.note("before and after an expiry", applied.expires_at.is_some_and(returns_after));
                self.note("slots", policy.limits.iter().any(|it| it.algorithm == Algorithm::Concurrency));
                self.note("a soft limit", policy.limits.iter().any(|it| it.soft));
                self.add_exceeded(policy, applied);
            }
        }
    }

    /// These options count only where a limit is exceeded.
    fn add_exceeded(&mut self, policy: &Policy, applied: &Applied) {
        for (limit, state) in policy.limits.iter().zip(&applied.limits) {
            for (option, has_it) in [
                ("FixedWindow", limit.algorithm == Algorithm::FixedWindow),
                ("SlidingWindow", limit.algorithm == Algorithm::SlidingWindow),
                ("TokenBucket", limit.algorithm == Algorithm::TokenBucket),
                ("Balance", limit.algorithm == Algorithm::Balance),
                ("a calendar in UTC", limit.calendar.as_ref().is_some_and(|it| &*it.time_zone == "UTC")),
                ("a calendar with a zone", limit.calendar.as_ref().is_some_and(|it| &*it.time_zone != "UTC")),
                ("a unit", limit.unit.is_some()),
                ("a block", state.blocked_seconds > 0),
                ("an inline override", matches!(applied.overridden, Overridden::Inline(_))),
                ("a QuotaOverride", matches!(applied.overridden, Overridden::Object(_))),
                ("a template", policy.templates().next().is_some()),
                ("Shadow", policy.enforcement == Enforcement::Shadow),
                ("Leased", policy.options.consistency == Consistency::Leased),
                ("overdraft", policy.options.overdraft == Overdraft::Allow),
                ("a fallback", policy.options.fallback),
                ("addresses", !policy.options.addresses.is_empty()),
                ("accounts", policy.options.accounts.is_some() && limit.has_periods()),
                ("no keys", policy.count_by.is_empty()),
            ] {
                self.note(option, has_it && state.exceeded);
            }
        }
    }

    fn note(&mut self, situation: &'static str, occurs: bool) {
        *self.0.entry(situation).or_default() += usize::from(occurs);
    }

    pub fn assert_complete_without(&self, optional: &[&str]) {
        println!("figure: {:?}", self.0);
        let missing: Vec<_> = self.0.iter().filter(|(name, count)| **count == 0 && !optional.contains(name)).collect();
        assert!(!self.0.is_empty() && missing.is_empty(), "some never occur: {missing:?}");
    }
}
