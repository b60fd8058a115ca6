//! What the policies of a request require if there is no decision.

use quorate_limits::{Charge, Enforcement, OnUnavailable, Policy, Rules};

use crate::admission::{Unavailable, UnavailableReason};

/// Whether a request is admitted if there is no decision in time.
pub(super) fn fails_open(rules: &Rules, charges: &[Charge]) -> bool {
    unavailable(UnavailableReason::Deadline, rules, charges).on_unavailable == OnUnavailable::Allow
}

/// Allows the request only if at least one enforced policy matches, and all of them set `Allow`. A report must be sent again, and
/// a client for whose account there is no room would never be billed.
pub(super) fn unavailable(reason: UnavailableReason, rules: &Rules, charges: &[Charge]) -> Unavailable {
    let mut policies = charges
        .iter()
        .filter_map(|charge| rules.policy(charge.policy))
        .filter(|policy| policy.enforcement == Enforcement::Enforce)
        .peekable();
    let allows = |policy: &Policy| {
        policy.on_unavailable == OnUnavailable::Allow
            && (reason != UnavailableReason::CountersFull || policy.options.accounts.is_none())
    };
    let allow = policies.peek().is_some() && policies.all(allows) && !charges.iter().all(Charge::is_report);
    Unavailable { reason, on_unavailable: if allow { OnUnavailable::Allow } else { OnUnavailable::Deny } }
}
