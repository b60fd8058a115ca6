//! What a client learns, without revisions, reservation ids and fencing tokens.

use std::fmt;
use std::sync::Arc;

use quorate_limits::{AccountPeriod, Algorithm, Charge, Decision, Enforcement, LimitState, Rules, Settled, Total};

use super::story::Span;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    pub verdict: String,
    /// What a settlement has charged beyond the limits.
    pub overdrawn: String,
    /// The enforced limits, by name.
    pub limits: Vec<Quota>,
    /// For how long the client has a reservation or a lock.
    pub granted_ns: Option<u64>,
    /// The policy that has no room for the client.
    pub full: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Quota {
    pub policy: String,
    pub name: String,
    pub algorithm: Algorithm,
    pub capacity: u64,
    pub state: LimitState,
}

impl Quota {
    /// Whether hits of the client count against it.
    pub fn is_in_use(&self) -> bool {
        let has_less = self.state.remaining < self.capacity && self.state.reset_ns > 0;
        self.state.total.used().map_or(self.algorithm != Algorithm::Concurrency && has_less, |used| used > 0)
    }
}

/// A period in words.
pub fn period(period: &AccountPeriod) -> String {
    let AccountPeriod { client, name, unit, start, end, limit, granted, used, reserved, is_final, .. } = period;
    // Which keys are remembered depends on the overrides of other clients, and the name of an override on its form.
    let plan = period.terms.as_ref().map(|terms| (terms.plan_limit, if terms.soft { "soft" } else { "hard" }));
    let drawn = period.drawn().map_or_default(|drawn| format!(", {drawn} drawn"));
    let overdrawn = period.overdrawn().map_or_default(|amount| format!(", {amount} overdrawn"));
    let retired = if period.is_retired { ", retired" } else { "" };
    let (end, state) = (end.map_or_default(|end| end.to_string()), if *is_final { ", final" } else { "" });
    format!(
        "{client:?} {name} {start} to {end}: {used} + {reserved} of {limit} + {granted} {unit:?} on {plan:?}{drawn}{overdrawn}{state}{retired}"
    )
}

impl Answer {
    pub fn of(verdict: impl Into<String>) -> Self {
        Self { verdict: verdict.into(), ..Self::default() }
    }

    pub fn granted(left_ns: u64) -> Self {
        Self { granted_ns: Some(left_ns), ..Self::of("granted") }
    }

    /// Without what only repeats the request, and without the units, which include those of shadow policies.
    pub fn settled(hits: Settled, costs: &[(Arc<str>, Settled)]) -> Self {
        let all = || [("hits", &hits)].into_iter().chain(costs.iter().map(|(unit, settled)| (&**unit, settled)));
        let words = |what: &str, amount: fn(&Settled) -> u64| {
            let changed = all().filter(|(unit, settled)| *unit == "hits" || amount(settled) > 0);
            changed.map(|(unit, settled)| format!(", {what}: {} {unit}", amount(settled))).collect::<Vec<_>>().concat()
        };
        Self {
            overdrawn: words("overdrawn", |it| it.overdrawn),
            ..Self::of("settled".to_owned() + &words("refunded", |it| it.refunded))
        }
    }

    pub fn is_decision(&self) -> bool {
        matches!(&*self.verdict, "admitted" | "denied")
    }

    /// A reset that has skipped accounts has the outcome of a decision. Its client learns only which these are.
    pub fn of_reset(mut self) -> Self {
        self.limits.retain(|quota| matches!(quota.state.total, Total::OfAccount { is_skipped: true, .. }));
        Self { limits: self.limits, ..Self::of("reset") }
    }

    pub fn decided(rules: &Rules, charges: &[Charge], decision: &Decision) -> Self {
        let (mut states, mut limits) = (decision.limits.iter(), Vec::new());
        for charge in charges {
            let (.., policy) = rules.policies().find(|(id, ..)| *id == charge.policy).unwrap();
            for (limit, state) in rules.limits(charge).iter().zip(states.by_ref()) {
                if policy.enforcement == Enforcement::Enforce {
                    limits.push(Quota {
                        policy: policy.name.name.clone(),
                        name: limit.name.clone(),
                        algorithm: limit.algorithm,
                        capacity: charge.effective_limit(limit).capacity(),
                        state: *state,
                    });
                }
            }
        }
        limits.sort_by(|a, b| (&a.policy, &a.name).cmp(&(&b.policy, &b.name)));
        Self { limits, ..Self::of(if decision.admitted { "admitted" } else { "denied" }) }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.verdict, self.overdrawn)?;
        if let Some(granted_ns) = self.granted_ns {
            write!(f, " for {}", Span(granted_ns))?;
        }
        for Quota { policy, name, capacity, state, .. } in &self.limits {
            write!(
                f,
                "; {policy}/{name} has {} of {capacity} left, reset in {}",
                state.remaining,
                Span(state.reset_ns)
            )?;
            if let Some(used) = state.total.used() {
                write!(f, ", {used} used")?;
            }
            if state.blocked_seconds > 0 {
                write!(f, ", blocked for {} s", state.blocked_seconds)?;
            }
            if state.next_hit_seconds > 0 {
                write!(f, ", next hit in {} s", state.next_hit_seconds)?;
            }
            if state.retry_ns > 0 {
                write!(f, ", retry in {}", Span(state.retry_ns))?;
            }
        }
        Ok(())
    }
}
