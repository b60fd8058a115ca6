//! Hints for somebody who expects another answer, such as one for the request that the client really sends. Each sentence for
//! the summary follows a space.

use std::collections::BTreeSet;

use quorate_api::http::policy_ref;
use quorate_api::usage::OTHER_DOMAINS_MAX;
use quorate_limits::{AppliedOverride, Descriptor, Policy, QuotaOverride, Request, Rules};
use quorate_node_replica::built_in_policies::shown_value;

use crate::access::Sender;

const UNUSED_OVERRIDES_MAX: usize = 3;

/// The sender's other domains in which a policy would apply to the descriptors of the request, by name.
pub(super) fn other_domains(rules: &Rules, request: &Request, sender: &Sender) -> Vec<String> {
    let domains: BTreeSet<_> = rules.policies().map(|(.., policy)| &policy.domain).collect();
    let others = domains.into_iter().filter(|domain| **domain != request.domain && sender.check_domain(domain).is_ok());
    let mut elsewhere = request.clone();
    let matching = others.filter(|domain| {
        elsewhere.domain.clone_from(domain);
        !rules.match_request(&elsewhere).charges.is_empty()
    });
    matching.take(OTHER_DOMAINS_MAX).cloned().collect()
}

pub(super) fn about_domains(domain: &str, others: &[String]) -> Option<String> {
    let others: Vec<_> = others.iter().map(|other| format!("{other:?}")).collect();
    (!others.is_empty())
        .then(|| format!(" This holds for the domain {domain:?}; the client also has limits in {}.", others.join(", ")))
}

/// An id such as `dGVhbQ==` looks like a key with a value to programs that accept both. This notices if a policy would
/// apply to the only entry of a request as a whole.
pub(super) fn about_id_with_equals_sign(rules: &Rules, request: &Request) -> Option<String> {
    let [Descriptor { entries, .. }] = &request.descriptors[..] else { return None };
    let [(key, value)] = &entries[..] else { return None };
    let id = format!("{key}={}", shown_value(&request.domain, key, value));
    let as_id = Request { domain: request.domain.clone(), ..Request::of_client(&id) };
    // A key that a policy counts by was meant as a key.
    let is_key = rules.policies().any(|(.., policy)| policy.count_by.contains(key));
    (!is_key && !rules.match_request(&as_id).charges.is_empty())
        .then(|| format!(" No policy counts by {key:?}; if {id:?} is the client's id, write client_id= before it."))
}

/// Why the first few `QuotaOverride`s that match a request do not apply to it.
pub(super) fn about_unused_overrides(
    policy: &Policy,
    applied: Option<&AppliedOverride<'_>>,
    matching: impl Iterator<Item = QuotaOverride>,
) -> Vec<String> {
    let is_applied = |it: &QuotaOverride| matches!(applied, Some(AppliedOverride::Object(own)) if own.name == it.name);
    let unused = matching.filter(|it| !is_applied(it)).take(UNUSED_OVERRIDES_MAX).map(|it| {
        let why = it.limits_in(policy).map_or_else(
            |misfit| misfit.to_string(),
            |_| "another override takes precedence; to prefer this one, give it more exact conditions".to_owned(),
        );
        format!("the override {} matches too, but does not apply: {why}", policy_ref(&it.name))
    });
    let mut hints: Vec<_> = unused.collect();
    hints.sort();
    hints.dedup();
    hints
}
