//! Which policies a reset may touch.

use quorate_limits::{Policy, PolicyName};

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
}
