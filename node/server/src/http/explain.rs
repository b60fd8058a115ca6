//! `/v1/explain`: what would be decided about a request, by which policies, and why others do not apply. It changes
//! nothing.

mod binding;
mod blocks;
mod conditions;
mod hints;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use quorate_api::http::{CheckBody, CostsBody, Entry, parse_body, policy_ref};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_api::unreachable_limits;
use quorate_api::usage::{AppliedPolicy, ExplainAnswer, ExplainedLimit, OTHER_POLICIES_MAX, OtherPolicy};
use quorate_limits::Consistency::Leased;
use quorate_limits::leases::{counted, lease_ns};
use quorate_limits::{AppliedOverride, Descriptor, Enforcement, Level, Limit, Miss, Policy, Request, Rules};
use quorate_node_replica::admission::{Consistency, LimitReport, Verdict};
use quorate_node_replica::built_in_policies::shown_value;

use super::answer::{BadRequest, BoundedBody, HandlerResult, bad_request};
use super::check_json::{bounded, denied_by};
use super::guard::{Callers, refuse};
use super::masked_ids::unmask;
use super::query::{BadEncoding, parameters};
use super::{CHECK_BODY_BYTES_MAX, DECISION_DEADLINE, HttpState, SharedHttpState, answer};
use crate::access::Sender;
use crate::headers::whole_seconds;

/// How many policies are compared with each other for warnings. Thousands may apply to one request.
const COMPARED_POLICIES_MAX: usize = 32;
/// A descriptor has no more entries.
const OVERRIDE_KEYS_MAX: usize = quorate_api::http::ENTRIES_MAX;

/// The query of `GET /v1/explain`. The parameters `domain` and `hits` are those of a check, and `cost.tokens` is a cost. All
/// others are entries.
struct Question {
    domain: Option<String>,
    hits: i64,
    costs: CostsBody,
    entries: Vec<Entry>,
}

impl Question {
    fn parse(query: Option<&str>, level: Level) -> Result<Self, BadRequest> {
        let parameters =
            parameters(query).map_err(|BadEncoding| bad_request("the query is not percent-encoded UTF-8"))?;
        let mut domain = None;
        let mut hits = 1;
        let mut entries = Vec::new();
        let mut costs = serde_json::Map::new();
        for (key, value) in parameters {
            match key.as_str() {
                // Below this level it is a key like any other.
                _ if let Some(unit) = key.strip_prefix("cost.").filter(|_| level.has_accounts()) => {
                    let cost = value.parse().map_err(|_| bad_request(format!("{key:?}: {value:?} is not a number")))?;
                    costs.insert(unit.to_owned(), serde_json::Value::Number(cost));
                }
                "domain" => domain = Some(value),
                "hits" => hits = value.parse().map_err(|_| bad_request(format!("hits: {value:?} is not a number")))?,
                _ => entries.push(Entry { key, value }),
            }
        }
        if entries.is_empty() {
            return Err(bad_request("name the client, as in /v1/explain?client_id=alice"));
        }
        let costs = serde_json::from_value(costs.into()).map_err(|error| bad_request(format!("cost: {error}")))?;
        Ok(Self { domain, hits, costs, entries })
    }

    fn domain(&self) -> &str {
        self.domain.as_deref().unwrap_or(DEFAULT_DOMAIN)
    }
}

/// `GET /v1/explain?client_id=a`: the entries are one descriptor, unless one of them names a [`binding`].
pub(super) async fn explain_client(State(http_state): SharedHttpState, sender: Sender, uri: Uri) -> HandlerResult {
    let question = Question::parse(uri.query(), http_state.node.feature_level())?;
    if let Some(answer) = binding::explain(&http_state, &sender, &question).await {
        return answer;
    }
    let domain = question.domain().to_owned();
    let Question { hits, costs, entries, .. } = question;
    let check = CheckBody { hits, costs, ..CheckBody::new(domain, vec![entries]) };
    answer(&http_state, &sender, check).await
}

/// `POST /v1/explain`, with the body of a single check.
pub(super) async fn explain(
    State(http_state): SharedHttpState,
    sender: Sender,
    BoundedBody(body): BoundedBody<CHECK_BODY_BYTES_MAX>,
) -> HandlerResult {
    answer(&http_state, &sender, parse_body(&body).map_err(bad_request)?).await
}

async fn answer(http_state: &HttpState, sender: &Sender, check: CheckBody) -> HandlerResult {
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    explain_request(http_state, sender, bounded(check).map_err(bad_request)?, |_, _| ()).await
}

/// `complete` adds to the answer. The sender's domain is checked already.
async fn explain_request(
    http_state: &HttpState,
    sender: &Sender,
    mut request: Request,
    complete: impl FnOnce(&mut ExplainAnswer, &Rules),
) -> HandlerResult {
    let entries = request.descriptors.iter_mut().flat_map(|descriptor| &mut descriptor.entries);
    unmask(http_state, &request.domain, entries).map_err(bad_request)?;
    Ok(match http_state.node.limiter().check(&request, Consistency::Linearizable, DECISION_DEADLINE).await {
        Ok(verdict) => {
            let mut explained = to_answer(&request, &verdict, sender);
            complete(&mut explained, verdict.rules());
            answer::json(StatusCode::OK, &explained)
        }
        Err(unavailable) => answer::unavailable(unavailable.reason),
    })
}

/// The explanation for a caller who may see every domain.
pub fn explain_verdict(request: &Request, verdict: &Verdict) -> ExplainAnswer {
    to_answer(request, verdict, &Sender::default())
}

fn to_answer(request: &Request, verdict: &Verdict, sender: &Sender) -> ExplainAnswer {
    let domain = &request.domain;
    let policies = applied_policies(request, verdict);
    let mut unmatched = verdict.rules().unmatched(request);
    let others = unmatched.by_ref().take(OTHER_POLICIES_MAX).map(|policy| OtherPolicy {
        policy: policy_ref(&policy.name),
        reason: conditions::reason(domain, &Miss::of(policy, request, verdict.rules().level())),
    });
    let others: Vec<_> = others.collect();
    let mut summary = summary(verdict, request) + &about_leases(verdict);
    summary.extend(blocks::about_new_block(verdict));
    summary.extend(hints::about_shared_counter(verdict));
    let unused = verdict.unused_costs(request);
    summary.extend(unused.iter().map(|unit| format!(" No matching limit has the unit {unit:?}; check its spelling.")));
    if policies.is_empty() && others.is_empty() {
        summary += " No policy has this domain; check its spelling.";
    } else if policies.is_empty() {
        summary.extend(hints::about_id_with_equals_sign(verdict.rules(), request, sender));
    }
    summary.extend(hints::about_addresses(request, verdict));
    let other_domains = hints::other_domains(verdict.rules(), request, sender);
    // Who finds a denial has asked in the right domain.
    if verdict.admitted {
        summary.extend(hints::about_domains(domain, &other_domains));
    }
    ExplainAnswer {
        admitted: verdict.admitted,
        summary,
        policies,
        others,
        others_omitted: unmatched.count(),
        revision: verdict.revision,
        domain: domain.to_string(),
        other_domains,
        binding: None,
    }
}

fn applied_policies(request: &Request, verdict: &Verdict) -> Vec<AppliedPolicy> {
    let mut limits = verdict.limits();
    let mut warnings = warnings(verdict).into_iter();
    let mut charged_accounts = BTreeSet::new();
    let policies = verdict.policies().map(|(policy, descriptor, overridden)| {
        let exempt = overridden.as_ref().is_some_and(AppliedOverride::is_exempt);
        let own_limits = limits.by_ref().take(if exempt { 0 } else { policy.limits.len() });
        let mut warnings = warnings.next().unwrap_or_default();
        let matching = verdict.rules().matching_overrides(policy, &request.descriptors[descriptor]);
        warnings.extend(hints::about_unused_overrides(policy, overridden.as_ref(), matching));
        let limits: Vec<_> = own_limits.zip(&policy.limits).map(|(report, limit)| explained(&report, limit)).collect();
        let override_keys = verdict.rules().override_keys(policy).into_iter();
        let override_keys = override_keys.filter(|key| policy.count_by.iter().all(|counted| counted != key));
        let override_keys: Vec<_> = override_keys.take(OVERRIDE_KEYS_MAX).map(str::to_owned).collect();
        if limits.iter().any(|limit| limit.exceeded) {
            warnings.extend(hints::about_missing_keys(&override_keys, &request.descriptors[descriptor]));
        }
        if policy.enforcement == Enforcement::Enforce {
            warnings.extend(hints::about_missing_cost(&limits, &request.descriptors[descriptor]));
        }
        let client = counted_entries(policy, &request.descriptors[descriptor], verdict.rules().level());
        if !exempt && policy.options.accounts.is_some() && !charged_accounts.insert((&policy.name, client.clone())) {
            warnings.extend(hints::about_repeated_hits(policy, request.hits));
        }
        AppliedPolicy {
            policy: policy_ref(&policy.name),
            client,
            enforcement: policy.enforcement,
            overridden_for: overridden.as_ref().map(|it| conditions::describe(&request.domain, it.matches())),
            quota_override: match &overridden {
                Some(AppliedOverride::Object(definition)) => Some(policy_ref(&definition.name)),
                _ => None,
            },
            exempt,
            warnings,
            limits,
            override_keys,
        }
    });
    policies.collect()
}

fn explained(report: &LimitReport<'_>, limit: &Limit) -> ExplainedLimit {
    ExplainedLimit {
        name: report.name.to_owned(),
        algorithm: limit.algorithm,
        limit: report.limit,
        remaining: report.remaining,
        used: report.total.used(),
        unit: report.unit.map(ToOwned::to_owned),
        soft: report.soft,
        overflow_to: report.overflow_to.map(ToOwned::to_owned),
        exceeded: report.exceeded,
        reset_seconds: whole_seconds(report.reset),
        reset_at: report.reset_at.map(|date| date.to_string()),
        blocked_seconds: report.blocked.map(whole_seconds),
        retry_seconds: report.retry.filter(|retry| !retry.is_zero()).map(whole_seconds),
    }
}

/// For each of the first policies that apply, its limits that this client cannot reach because of another of them.
fn warnings(verdict: &Verdict) -> Vec<Vec<String>> {
    let for_client = |(policy, _, overridden): (&Policy, _, _)| Policy {
        limits: limits_with(policy, overridden),
        overrides: Vec::new(),
        ..policy.clone()
    };
    let applied: Vec<_> = verdict.policies().take(COMPARED_POLICIES_MAX).map(for_client).collect();
    let of = |policy| unreachable_limits(policy, applied.iter(), |_| false).into_iter().map(|it| it.message).collect();
    applied.iter().map(of).collect()
}

fn limits_with(policy: &Policy, overridden: Option<AppliedOverride<'_>>) -> Vec<Limit> {
    match overridden {
        None => policy.limits.clone(),
        Some(AppliedOverride::Inline(_, inline)) => inline.limits.clone(),
        Some(AppliedOverride::Object(definition)) => definition.limits_in(policy).unwrap_or_default(),
    }
}

/// The entries by which a policy counts. An address is shown as the network that shares its counters.
pub fn counted_entries(policy: &Policy, descriptor: &Descriptor, level: Level) -> BTreeMap<String, String> {
    let entry = |key: &String| {
        let counted = policy.counted_value(key, descriptor.value(key)?, level);
        Some((key.clone(), shown_value(&policy.domain, key, &counted)))
    };
    policy.count_by.iter().filter_map(entry).collect()
}

/// The limit that decides: of those that deny the request the one with the longest wait, else the one with the least
/// left.
fn summary(verdict: &Verdict, request: &Request) -> String {
    let unit = |limit: &LimitReport<'_>| limit.unit.map_or_default(|unit| format!(" {unit}"));
    let left = |limit: &LimitReport<'_>| {
        let credit = limit.overflow_to.map_or_default(|name| format!(", with the credit in {name}"));
        format!("{} of {}{} left{credit}", limit.remaining, limit.limit, unit(limit))
    };
    let name = |limit: &LimitReport<'_>| format!("the limit {} of {}", limit.name, policy_ref(limit.policy));
    if verdict.admitted {
        return match verdict
            .quotas()
            .filter(|limit| !limit.shadow)
            .min_by_key(|it| (it.soft, it.unit.is_some(), it.remaining))
        {
            Some(limit @ LimitReport { soft: true, overflow_to: Some(credit), .. }) => {
                format!("Admitted: {} then has {}. Beyond that, {credit} is soft.", name(&limit), left(&limit))
            }
            Some(limit) if limit.soft => {
                let used = limit.total.used().unwrap_or_default();
                format!(
                    "Admitted: {} is soft, and then has {used} of {}{} used.",
                    name(&limit),
                    limit.limit,
                    unit(&limit)
                )
            }
            None => match verdict.policies().find(|(.., used)| used.as_ref().is_some_and(AppliedOverride::is_exempt)) {
                Some((policy, ..)) => format!("Admitted: the client is exempt from {}.", policy_ref(&policy.name)),
                None => "Admitted: no enforced policy applies.".to_owned(),
            },
            Some(limit) => {
                format!("Admitted: {} then has {}.", name(&limit), left(&limit))
            }
        };
    }
    denied_by(verdict).map_or_else(
        || "Denied.".to_owned(),
        |limit| {
            let when = match limit.retry {
                None if limit.is_balance() => "; it admits the request after a grant".to_owned(),
                None if let Some(credit) = limit.overflow_to => {
                    format!("; it admits the request after a grant to {credit}")
                }
                None => {
                    let cost = |unit| request.descriptors.get(limit.descriptor)?.costs.get(unit);
                    let amount = limit.unit.map_or(request.hits, |unit| cost(unit).unwrap_or(0).max(1).cast_signed());
                    format!("; it never admits {amount} at a time")
                }
                Some(_) if limit.window.is_zero() => "; it admits the request when slots are released".to_owned(),
                Some(Duration::ZERO) => String::new(),
                Some(retry) => {
                    let date = limit.reset_at.map_or_default(|date| format!(", at {date}"));
                    format!("; it admits the request in {}{date}", rough(whole_seconds(retry)))
                }
            };
            let state = blocks::state(&limit).unwrap_or_else(|| format!("has {}", left(&limit)));
            format!("Denied: {} {state}{when}.", name(&limit))
        },
    )
}

/// If a policy asks for leases: whether its limits allow them, and what a bucket loses. Each sentence follows a space.
fn about_leases(verdict: &Verdict) -> String {
    if !verdict.policies().any(|(policy, ..)| policy.options.consistency == Leased) {
        return String::new();
    }
    let mut obstacle = None;
    let mut loss = None;
    for (policy, _, overridden) in verdict.policies() {
        let policy_name = policy_ref(&policy.name);
        if !policy.is_leased() {
            obstacle = Some(format!("{policy_name} has Exact, Shadow or overdraft"));
            continue;
        }
        for limit in &limits_with(policy, overridden) {
            let name = format!("the limit {} of {policy_name}", limit.name);
            let burst = counted(limit).burst;
            if lease_ns(limit).is_none() {
                obstacle = Some(format!("{name} counts slots, or its window or burst is too small"));
            } else if burst < limit.burst {
                loss = Some(format!(" With Leased, {name} has a burst of {burst} instead of {}.", limit.burst));
            }
        }
    }
    let leases = obstacle.map_or_else(|| " The policies allow leases.".to_owned(), |why| format!(" No leases: {why}."));
    leases + &loss.unwrap_or_default()
}

/// A time for people, rounded up.
fn rough(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds.div_ceil(60)),
        7200..259_200 => format!("{} h", seconds.div_ceil(3600)),
        _ => format!("{} days", seconds.div_ceil(86_400)),
    }
}

#[cfg(test)]
mod tests;
