//! A history of given policies and checks, with which other tests compare the decisions of a program.

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    Charge, ClusterTime, Command, Date, LimitState, Outcome, Overridden, OverrideChange, Owner, Part, Policy,
    PolicyChange, PolicyName, QuotaOverride, Request,
};

use super::History;
use crate::model::{Violation, ensure};

/// A decision that the model has checked.
#[derive(Debug)]
pub struct Verdict {
    pub admitted: bool,
    /// Empty if the request is unmatched.
    pub policies: Vec<Applied>,
}

/// What one policy says about a request.
#[derive(Debug)]
pub struct Applied {
    pub policy: PolicyName,
    pub overridden: Overridden,
    /// When its override expires.
    pub expires_at: Option<Date>,
    /// Empty if the request is exempt.
    pub limits: Vec<LimitState>,
}

impl Applied {
    pub fn is_exceeded(&self) -> bool {
        self.limits.iter().any(|state| state.exceeded)
    }
}

impl History {
    /// All policies must have the domain `default`.
    pub fn given(policies: Vec<Policy>, overrides: Vec<QuotaOverride>, start: Date) -> Result<Self, Violation> {
        let mut history = Self::new(0, LATEST);
        history.apply_parts(vec![Part::SetDate(Some(start.offset_from(ClusterTime(0))))], None)?;
        history.apply(Some(Command::ChangePolicies(PolicyChange::Put(Owner::Files, policies))))?;
        let change = OverrideChange { owner: Owner::Files, put: overrides, delete: Vec::new() };
        history.apply(Some(Command::ChangeOverrides(change)))?;
        Ok(history)
    }

    pub fn wait(&mut self, span_ns: u64) -> Result<(), Violation> {
        self.now += span_ns;
        self.apply(None)
    }

    pub fn decide(&mut self, request: &Request) -> Result<Verdict, Violation> {
        let rules = self.machine.rules();
        let now = ClusterTime(self.now);
        let mut matched = rules.match_request(request);
        rules.resolve_periods(&mut matched, rules.date(now).unwrap());
        self.model.check_match(request, &matched)?;
        self.apply(Some(Command::Decide { revision: matched.revision, charges: matched.charges.clone() }))?;
        ensure(self.accounts.is_exact(), "the model is no longer exact", || format!("{request:?}"))?;
        let Some(Outcome::Decided(decision)) = &self.memory.outcome else {
            panic!("a request that was just matched got {:?}", self.memory.outcome);
        };
        let mut states = decision.limits.iter().copied();
        let applied = |charge: &Charge| Applied {
            policy: rules.policy(charge.policy).unwrap().name.clone(),
            overridden: charge.resolved.overridden,
            expires_at: self.model.expiry_of(charge),
            limits: states.by_ref().take(charge.counters.len()).collect(),
        };
        Ok(Verdict { admitted: decision.admitted, policies: matched.charges.iter().map(applied).collect() })
    }
}
