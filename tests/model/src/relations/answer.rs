//! What a client learns, without revisions, reservation ids and fencing tokens.

use std::fmt;

use quorate_limits::{Algorithm, Charge, Decision, Enforcement, LimitState, Rules};

use super::story::Span;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    pub verdict: String,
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
        self.algorithm != Algorithm::Concurrency && self.state.remaining < self.capacity && self.state.reset_ns > 0
    }
}

impl Answer {
    pub fn of(verdict: impl Into<String>) -> Self {
        Self { verdict: verdict.into(), ..Self::default() }
    }

    pub fn granted(left_ns: u64) -> Self {
        Self { granted_ns: Some(left_ns), ..Self::of("granted") }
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
        write!(f, "{}", self.verdict)?;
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
            if state.retry_ns > 0 {
                write!(f, ", retry in {}", Span(state.retry_ns))?;
            }
        }
        Ok(())
    }
}
