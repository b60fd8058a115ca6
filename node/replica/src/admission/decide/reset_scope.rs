//! Which policies a reset may touch.

use std::mem;

use quorate_limits::{Matched, Policy, PolicyName, Rules};

/// The one policy to reset.
#[derive(Clone, Copy, Debug)]
pub struct PolicySelector<'a> {
    /// Without it nothing is reset, and the refusal names the policies that match.
    pub name: Option<&'a PolicyName>,
    /// Whether the caller may reset only policies with `blockFor`.
    pub needs_lockout: bool,
}

/// Which of the matching policies are reset. It is applied in every round, because policies may change in between.
#[derive(Clone, Copy)]
pub enum ResetScope<'a> {
    /// All but those with one counter for everybody.
    Client,
    One(PolicySelector<'a>),
}

impl ResetScope<'_> {
    pub fn contains(self, policy: &Policy) -> bool {
        match self {
            Self::Client => !policy.count_by.is_empty(),
            Self::One(one) => one.name == Some(&policy.name) && (!one.needs_lockout || policy.has_lockout()),
        }
    }

    /// Removes the charges of other policies.
    #[cold]
    pub fn narrow(self, rules: &Rules, matched: &mut Matched) {
        let all = mem::take(&mut matched.charges).into_iter().zip(mem::take(&mut matched.descriptors));
        let own = all.filter(|(charge, _)| rules.policy(charge.policy).is_some_and(|policy| self.contains(policy)));
        (matched.charges, matched.descriptors) = own.unzip();
        if matched.charges.is_empty() {
            matched.revision = rules.revision();
        }
    }
}
