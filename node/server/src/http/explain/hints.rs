//! Hints for somebody who expects another answer, such as one for the request that the client really sends. Each sentence for
//! the summary follows a space.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_api::http::policy_ref;
use quorate_api::usage::{ExplainedLimit, OTHER_DOMAINS_MAX};
use quorate_limits::{AppliedOverride, Descriptor, Policy, QuotaOverride, Request, Rules};
use quorate_node_replica::admission::Verdict;
use quorate_node_replica::built_in_policies::shown_value;

use crate::access::Sender;
use crate::address_list::{REMEDY, is_address, is_list};
use crate::http::check_json::denied_by;

const UNUSED_OVERRIDES_MAX: usize = 3;

/// The sender's other domains in which a policy would apply to the descriptors of the request, by name.
pub(super) fn other_domains(rules: &Rules, request: &Request, sender: &Sender) -> Vec<String> {
    let domains: BTreeSet<_> = rules.policies().map(|(.., policy)| &policy.domain).collect();
    let others = domains.into_iter().filter(|domain| **domain != request.domain && sender.check_domain(domain).is_ok());
    let mut elsewhere = request.clone();
    let matching = others.filter(|domain| {
        elsewhere.domain = domain.as_str().into();
        !rules.match_request(&elsewhere).charges.is_empty()
    });
    matching.take(OTHER_DOMAINS_MAX).cloned().collect()
}

pub(super) fn about_domains(domain: &str, others: &[String]) -> Option<String> {
    let others: Vec<_> = others.iter().map(|other| format!("{other:?}")).collect();
    (!others.is_empty())
        .then(|| format!(" This holds for the domain {domain:?}; the client also has limits in {}.", others.join(", ")))
}

/// A client may be denied although it has sent nothing.
pub(super) fn about_shared_counter(verdict: &Verdict) -> Option<String> {
    let (.., policy) = verdict.rules().find(denied_by(verdict)?.policy)?;
    policy
        .count_by
        .is_empty()
        .then(|| format!(" All clients share that limit, because {} has countBy: [].", policy_ref(&policy.name)))
}

/// An id such as `dGVhbQ==` looks like a key with a value to programs that accept both. This notices if a policy would
/// apply to the only entry of a request as a whole.
pub(super) fn about_id_with_equals_sign(rules: &Rules, request: &Request, sender: &Sender) -> Option<String> {
    let [Descriptor { entries, .. }] = &request.descriptors[..] else { return None };
    let [(key, value)] = &entries[..] else { return None };
    let id = format!("{key}={}", shown_value(&request.domain, key, value));
    let as_id = Request { domain: request.domain.clone(), ..Request::of_client(&id) };
    // A key that a policy counts by was meant as a key.
    let mut visible = rules.policies().filter(|(.., policy)| sender.may_use(|domain| domain == policy.domain));
    let is_key = visible.any(|(.., policy)| policy.count_by.iter().any(|counted| counted == key));
    (!is_key && !rules.match_request(&as_id).charges.is_empty())
        .then(|| format!(" No policy counts by {key:?}; if {id:?} is the client's id, write client_id= before it."))
}

/// The first value that does not identify a client by its address, although it is meant to.
pub(super) fn about_addresses(request: &Request, verdict: &Verdict) -> Option<String> {
    let mut entries = request.descriptors.iter().flat_map(|descriptor| &descriptor.entries);
    if let Some((key, _)) = entries.find(|(_, value)| is_list(value)) {
        return Some(format!(" Warning: {key} is a list of addresses, which is counted as text; {REMEDY}."));
    }
    if let Some((key, value)) = verdict.invalid_addresses(request).first() {
        let remedy = if is_address(value) { "this form needs feature level 4" } else { "send one address" };
        let value = shown_value(&request.domain, key, value);
        return Some(format!(
            " Warning: {key} is {value:?}, which is not an IP address, so it is counted as text and matches no cidr; {remedy}."
        ));
    }
    verdict.policies().find_map(|(policy, descriptor, _)| {
        let descriptor = request.descriptors.get(descriptor)?;
        let mut as_text =
            policy.count_by.iter().filter(|key| policy.options.addresses.iter().all(|it| it.key != **key));
        let key = as_text.find(|key| descriptor.value(key).is_some_and(|value| value.parse::<SocketAddr>().is_ok()))?;
        let name = policy_ref(&policy.name);
        Some(format!(
            " Warning: {name} counts each port in {key} separately; to count by address, list the key in addresses."
        ))
    })
}

/// A client's real requests may have a key, such as its plan, that selects an override with a higher limit.
pub(super) fn about_missing_keys(override_keys: &[String], descriptor: &Descriptor) -> Option<String> {
    let missing: Vec<_> =
        override_keys.iter().map(String::as_str).filter(|key| descriptor.value(key).is_none()).collect();
    (!missing.is_empty()).then(|| {
        format!("its overrides depend on {}, which this request lacks; add what the client sends", missing.join(", "))
    })
}

/// A limit with a unit denies every request once nothing is left, which surprises those who meant it for some.
pub(super) fn about_missing_cost(limits: &[ExplainedLimit], descriptor: &Descriptor) -> Option<String> {
    limits.iter().filter(|limit| limit.exceeded && !limit.soft).find_map(|ExplainedLimit { name, unit, .. }| {
        let unit = unit.as_ref().filter(|unit| descriptor.costs.get(unit).unwrap_or(0) == 0)?;
        Some(format!(
            "the limit {name} has no {unit} left, so it also denies requests without a cost in {unit}; to limit only some \
             requests, move it to a policy whose match selects them"
        ))
    })
}

/// For a descriptor that names the same client of a policy with accounts as an earlier one.
pub(super) fn about_repeated_hits(policy: &Policy, hits: i64) -> Option<String> {
    let name = &policy.limits.iter().find(|limit| hits > 0 && limit.has_periods() && limit.unit.is_none())?.name;
    Some(format!(
        "an earlier descriptor names the same account, so the limit {name} bills the hits twice; send the client in one \
         descriptor, or give the limit a unit, because costs are billed once"
    ))
}

/// Why the first few `QuotaOverride`s that match a request do not apply to it.
pub(super) fn about_unused_overrides(
    policy: &Policy,
    applied: Option<&AppliedOverride<'_>>,
    matching: impl Iterator<Item = QuotaOverride>,
) -> Vec<String> {
    let is_applied = |it: &QuotaOverride| matches!(applied, Some(AppliedOverride::Object(own)) if own.name == it.name);
    let unused = matching.filter(|it| !is_applied(it)).take(UNUSED_OVERRIDES_MAX).map(|it| {
        let why = it.limits_in(policy).map_or_else(|misfit| misfit.to_string(), |_| outranked(&it, applied));
        format!("the override {} matches too, but does not apply: {why}", policy_ref(&it.name))
    });
    let mut hints: Vec<_> = unused.collect();
    hints.sort();
    hints.dedup();
    hints
}

fn outranked(loser: &QuotaOverride, applied: Option<&AppliedOverride<'_>>) -> String {
    let priority = match applied {
        Some(AppliedOverride::Inline(_, inline)) => inline.priority,
        Some(AppliedOverride::Object(object)) => object.priority,
        None => loser.priority,
    };
    let conditions = if priority > loser.priority { "" } else { "more exact conditions, or " };
    format!("another override takes precedence; to prefer this one, give it {conditions}a priority above {priority}")
}
