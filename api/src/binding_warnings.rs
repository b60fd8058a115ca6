//! Finds what is valid in a binding, but most likely counts nothing, denies everything or charges too much.

use std::fmt;

use quorate_limits::binding::{Binding, BindingKey, CostSource, KeySource, Measure, ModelUsage, Weights};
use quorate_limits::{Algorithm, Enforcement, KeyMatch, Limit, OnExpiry, Overdraft, Policy, ValueMatch};

use crate::error::{FieldError, quoted};
use crate::http::policy_ref;
use crate::warnings::{odd_key, odd_value};

const DIGEST: &str = "is a digest: the first 32 hex digits of the SHA-256 of the secret, in lower case";
const ROUNDED_UP: &str = "1000 tokens cost less than 1, but the cost of each call is rounded up to a whole number; use a \
    smaller unit, such as millionths of a dollar";

/// Request headers that usually have a secret.
const SECRET_HEADERS: [&str; 11] = [
    "api-key",
    "api_key",
    "apikey",
    "authorization",
    "cookie",
    "ocp-apim-subscription-key",
    "proxy-authorization",
    "x-access-token",
    "x-api-key",
    "x-auth-token",
    "x-goog-api-key",
];

/// What a likely mistake does to the requests of a binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MistakeEffect {
    CountsNothing,
    /// Except for the clients of overrides.
    DeniesEverything,
    /// It affects only some requests or limits, or that is unknown.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindingWarning {
    pub effect: MistakeEffect,
    pub mistake: FieldError,
}

impl From<FieldError> for BindingWarning {
    fn from(mistake: FieldError) -> Self {
        Self { effect: MistakeEffect::Other, mistake }
    }
}

impl fmt::Display for BindingWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.mistake, f)
    }
}

/// The likely mistakes of a binding, alone and together with the `policies` of its cluster. Those of other domains are
/// ignored. It returns at most one warning for each field, and its time is linear in the policies and their inline overrides.
pub fn binding_warnings<'a>(binding: &Binding, policies: impl IntoIterator<Item = &'a Policy>) -> Vec<BindingWarning> {
    own_warnings(binding).into_iter().map(BindingWarning::from).chain(policy_warnings(binding, policies)).collect()
}

/// The warnings that depend on no policy.
pub(crate) fn own_warnings(binding: &Binding) -> Vec<FieldError> {
    let mut found = vec![("spec.domain".to_owned(), odd_value(&binding.domain))];
    for (i, BindingKey { key, source }) in binding.keys.iter().enumerate() {
        found.push((format!("spec.keys[{i}].key"), odd_key(key)));
        found.push(match source {
            KeySource::Constant(value) => (format!("spec.keys[{i}].value"), odd_value(value)),
            KeySource::Claim(name) => (format!("spec.keys[{i}].name"), odd_value(name)),
            KeySource::Header(name) if name == "x-forwarded-for" => {
                let text = "X-Forwarded-For is a list whose start the client chooses, so it can get a new counter for \
                            each request; use from: Address, or a header that the gateway sets to one address";
                (format!("spec.keys[{i}].name"), Some(text.to_owned()))
            }
            KeySource::Header(name) if name == "host" => {
                let text = "behind nginx and Traefik, Host names Quorate and not the site; use from: Host with Envoy, and otherwise \
                            the header X-Forwarded-Host";
                (format!("spec.keys[{i}].name"), Some(text.to_owned()))
            }
            KeySource::Header(name) if SECRET_HEADERS.contains(&name.as_str()) => {
                let text = "this header is usually a secret, and lists, logs and backups would show it; use from: \
                            HeaderDigest, which counts by its hash";
                (format!("spec.keys[{i}].name"), Some(text.to_owned()))
            }
            _ => continue,
        });
    }
    for (i, cost) in binding.costs.iter().enumerate() {
        match &cost.source {
            CostSource::ResponseJson(pointer) => found.push((format!("spec.costs[{i}].name"), odd_pointer(pointer))),
            CostSource::ModelUsage(ModelUsage { measure: Measure::Weights(rows), .. }) => {
                let models = rows.iter().enumerate().filter(|(_, row)| !row.model.is_empty());
                found.extend(
                    models.map(|(at, row)| (format!("spec.costs[{i}].weights[{at}].model"), odd_model(&row.model))),
                );
                let cheap = rows.iter().position(is_far_below_unit);
                found.extend(cheap.map(|at| (format!("spec.costs[{i}].weights[{at}]"), Some(ROUNDED_UP.to_owned()))));
            }
            _ => {}
        }
    }
    found.into_iter().filter_map(|(path, message)| Some(FieldError::new(path, message?))).collect()
}

fn odd_pointer(pointer: &str) -> Option<String> {
    let text = if pointer.contains('.') {
        "a dot is part of a field's name in a JSON pointer; separate fields with /, as in /usage/total_tokens"
    } else if pointer.split('/').any(|segment| segment == "-" || segment == "*") {
        "* and - match no element of an array; give its position, or leave that part out for a streamed array"
    } else {
        return None;
    };
    Some(text.to_owned())
}

fn is_far_below_unit(row: &Weights) -> bool {
    let highest = row.input.max(row.output).max(row.cached).max(row.cache_write);
    (1..Weights::ONE / 1000).contains(&highest)
}

fn odd_model(model: &str) -> Option<String> {
    let text = "* is no wildcard, so this row applies to no model; give the start of the names without it";
    if model.contains('*') { Some(text.to_owned()) } else { odd_value(model) }
}

/// The warnings that depend on the policies.
pub(crate) fn policy_warnings<'a>(
    binding: &Binding,
    policies: impl IntoIterator<Item = &'a Policy>,
) -> Vec<BindingWarning> {
    let mut in_domain: Vec<_> = policies.into_iter().filter(|policy| policy.domain == binding.domain).collect();
    // The same policies give the same text, in whichever order they come.
    in_domain.sort_by_key(|policy| &policy.name);
    let domain = quoted(&binding.domain);
    let Some(first) = in_domain.first() else {
        let message = format!("no policy has the domain {domain}, so nothing is counted; correct it, or add a policy");
        return vec![BindingWarning {
            effect: MistakeEffect::CountsNothing,
            mistake: FieldError::new("spec.domain", message),
        }];
    };
    let matching: Vec<_> = in_domain.iter().copied().filter(|policy| obstacle(binding, policy).is_none()).collect();
    if let Some(obstacle) = obstacle(binding, first).filter(|_| matching.is_empty()) {
        let name = policy_ref(&first.name);
        let why = obstacle.text();
        let other = if first.name.namespace == binding.name.namespace { "" } else { ", or correct the domain" };
        let message = format!("no policy of the domain {domain} can match, so nothing is counted: {name} {why}{other}");
        return vec![BindingWarning {
            effect: MistakeEffect::CountsNothing,
            mistake: FieldError::new("spec.keys", message),
        }];
    }
    let without_key = policy_that_never_applies(binding, &in_domain)
        .or_else(|| override_without_key(binding, &matching))
        .or_else(|| override_with_secret(binding, &matching));
    without_key.into_iter().map(BindingWarning::from).chain(cost_warnings(binding, &matching)).collect()
}

/// The policies of other namespaces are meant for other callers. So is one that asks for another constant or route, or for a key
/// that it neither counts by nor has a template for.
fn policy_that_never_applies(binding: &Binding, in_domain: &[&Policy]) -> Option<FieldError> {
    let selects_others = |condition: &KeyMatch| {
        binding.keys.iter().filter(|key| key.key == condition.key).any(|key| match &key.source {
            KeySource::Constant(value) => !condition.holds(Some(value)),
            KeySource::Route if !binding.routes.is_empty() && may_hold(condition, &key.source) => {
                !binding.route_names().any(|route| condition.holds(Some(&policy_ref(&route))))
            }
            _ => false,
        })
    };
    let is_meant = |policy: &&&Policy| {
        policy.name.namespace == binding.name.namespace
            && !policy.options.fallback
            && !policy.matches.iter().any(selects_others)
    };
    in_domain.iter().filter(is_meant).find_map(|policy| {
        let is_mistake = |obstacle: &Obstacle<'_>| match obstacle {
            Obstacle::Disabled => false,
            Obstacle::NoKey(key) => {
                policy.count_by.iter().any(|counted| counted == key) || policy.templates().any(|(own, _)| own == *key)
            }
            Obstacle::NoValue(_) => true,
        };
        let why = obstacle(binding, policy).filter(is_mistake)?.text();
        Some(FieldError::new(
            "spec.keys",
            format!("{} counts none of its requests: it {why}", policy_ref(&policy.name)),
        ))
    })
}

fn override_without_key(binding: &Binding, matching: &[&Policy]) -> Option<FieldError> {
    let is_missing =
        |condition: &&KeyMatch| !condition.holds(None) && binding.keys.iter().all(|it| it.key != condition.key);
    matching.iter().find_map(|policy| {
        let missing = policy.overrides.iter().flat_map(|it| &it.matches).find(is_missing)?;
        let name = policy_ref(&policy.name);
        let key = quoted(&missing.key);
        Some(FieldError::new(
            "spec.keys",
            format!("an override of {name} never applies: it needs the key {key}; add it to keys"),
        ))
    })
}

fn override_with_secret(binding: &Binding, matching: &[&Policy]) -> Option<FieldError> {
    let is_digest = |key: &str| binding.keys.iter().any(|it| it.key == key && it.source.digested_headers().is_some());
    let has_other_value = |condition: &&KeyMatch| match &condition.value {
        _ if !is_digest(&condition.key) => false,
        ValueMatch::Exact(value) => !KeySource::is_digest(value),
        ValueMatch::In(values) => !values.iter().all(|value| KeySource::is_digest(value)),
        _ => false,
    };
    matching.iter().find_map(|policy| {
        let condition = policy.overrides.iter().flat_map(|it| &it.matches).find(has_other_value)?;
        let name = policy_ref(&policy.name);
        let key = quoted(&condition.key);
        let message =
            format!("an override of {name} has a value for {key} that never matches, because that key {DIGEST}");
        Some(FieldError::new("spec.keys", message))
    })
}

fn cost_warnings(binding: &Binding, matching: &[&Policy]) -> Vec<BindingWarning> {
    let limits = || matching.iter().flat_map(|policy| policy.limits.iter().map(move |limit| (*policy, limit)));
    let overridden = || {
        matching
            .iter()
            .flat_map(|policy| policy.overrides.iter().flat_map(|it| &it.limits).map(move |limit| (*policy, limit)))
    };
    let name = |policy: &Policy, limit: &Limit| format!("the limit {} of {}", limit.name, policy_ref(&policy.name));
    let mut found = Vec::new();
    for (i, cost) in binding.costs.iter().enumerate() {
        let has_unit = |limit: &Limit| limit.unit.as_deref() == Some(&cost.unit);
        let is_too_low =
            |(policy, limit): &(&Policy, &Limit)| has_unit(limit) && never_admits(policy, limit, cost.reserve);
        let (field, remedy) = if cost.is_settled() { ("reserve", "reserve less") } else { ("value", "charge less") };
        if !limits().any(|(_, limit)| has_unit(limit)) {
            let unit = quoted(&cost.unit);
            let message = format!(
                "no matching limit has the unit {unit}, so the cost is not counted; correct it, or add a limit"
            );
            found.push(FieldError::new(format!("spec.costs[{i}].unit"), message).into());
        } else if let Some((policy, limit)) = limits().find(is_too_low) {
            let message = format!(
                "{} is more than {} ever admits ({}), so it denies every request without an override; {remedy}",
                cost.reserve,
                name(policy, limit),
                limit.capacity()
            );
            let mistake = FieldError::new(format!("spec.costs[{i}].{field}"), message);
            found.push(BindingWarning { effect: MistakeEffect::DeniesEverything, mistake });
        } else if let Some((policy, limit)) = overridden().find(is_too_low) {
            let message = format!(
                "{} is more than an override of {} ever admits ({}), so it denies all its requests; {remedy}",
                cost.reserve,
                name(policy, limit),
                limit.capacity()
            );
            found.push(FieldError::new(format!("spec.costs[{i}].{field}"), message).into());
        }
    }
    let uncharged = limits().find_map(|(policy, limit)| {
        let unit = limit.unit.as_deref().filter(|unit| binding.costs.iter().all(|cost| cost.unit != *unit))?;
        Some(format!(
            "has no cost in {}, so requests take nothing from {}; add one, unless your service reports it",
            quoted(unit),
            name(policy, limit)
        ))
    });
    found.extend(uncharged.map(|message| BindingWarning::from(FieldError::new("spec.costs", message))));
    found.extend(reserve_kept_at_expiry(binding, matching).map(BindingWarning::from));
    found
}

/// A node renews the reservations of its open responses, so they expire only if it fails. That matters where a `reserve` is
/// billed, and for a model, where it is far above the usual cost.
fn reserve_kept_at_expiry(binding: &Binding, matching: &[&Policy]) -> Option<FieldError> {
    binding.costs.iter().enumerate().filter(|(_, cost)| cost.is_settled()).find_map(|(i, cost)| {
        let policy = matching.iter().find(|policy| {
            policy.options.on_expiry == OnExpiry::Keep
                && (policy.options.accounts.is_some() || matches!(cost.source, CostSource::ModelUsage(_)))
                && policy.limits.iter().any(|limit| limit.unit.as_deref() == Some(&cost.unit))
        })?;
        let message = format!(
            "if a node fails, {} charges each of its open responses the whole reserve; set onExpiry: Refund in that policy",
            policy_ref(&policy.name)
        );
        Some(FieldError::new(format!("spec.costs[{i}]"), message))
    })
}

/// Grants raise a `Balance`, credit adds to a limit that overflows, and a limit of 0 is meant to deny.
fn never_admits(policy: &Policy, limit: &Limit, amount: u64) -> bool {
    let denies = policy.enforcement == Enforcement::Enforce && policy.options.overdraft == Overdraft::Deny;
    let can_grow = limit.algorithm == Algorithm::Balance || policy.overflow_target(&limit.name).is_some();
    denies && !limit.soft && !can_grow && (1..amount).contains(&limit.capacity())
}

/// Why a policy matches no request of a binding.
enum Obstacle<'a> {
    Disabled,
    /// It needs a key that the binding lacks.
    NoKey(&'a str),
    /// Its condition on this key holds for no value that the source gives.
    NoValue(&'a BindingKey),
}

impl Obstacle<'_> {
    fn text(&self) -> String {
        match self {
            Self::Disabled => "is disabled; change its enforcement".to_owned(),
            Self::NoKey(key) => format!("needs the key {}; add it to keys", quoted(key)),
            Self::NoValue(BindingKey { key, source }) => {
                let values = match source {
                    KeySource::Constant(value) => format!("is always {}", quoted(value)),
                    KeySource::Path => "is a path such as /search, without the query".to_owned(),
                    KeySource::HeaderDigest(_) | KeySource::AnyHeaderDigest(_) => DIGEST.to_owned(),
                    KeySource::Method => "is a method such as GET".to_owned(),
                    KeySource::Host => "is a host in lower case, without the port".to_owned(),
                    _ => "is a route as namespace/name".to_owned(),
                };
                format!("has a condition on {} that never holds, because that key {values}; change one", quoted(key))
            }
        }
    }
}

fn obstacle<'a>(binding: &'a Binding, policy: &'a Policy) -> Option<Obstacle<'a>> {
    if policy.enforcement == Enforcement::Disabled {
        return Some(Obstacle::Disabled);
    }
    let find = |key: &str| binding.keys.iter().find(|own| own.key == key);
    if let Some(key) = policy.count_by.iter().find(|key| find(key).is_none()) {
        return Some(Obstacle::NoKey(key));
    }
    policy.matches.iter().find_map(|condition| match find(&condition.key) {
        None => (!condition.holds(None)).then_some(Obstacle::NoKey(&condition.key)),
        Some(key) => (!may_hold(condition, &key.source)).then_some(Obstacle::NoValue(key)),
    })
}

/// `false` only if no usual request fulfils the condition.
fn may_hold(condition: &KeyMatch, source: &KeySource) -> bool {
    let can_be = |value: &String| match source {
        _ if value.is_empty() => true,
        KeySource::Path => value.starts_with('/') && !value.contains('?'),
        KeySource::Method => !value.contains(char::is_lowercase),
        KeySource::Host => {
            let has_port = value.contains("]:") || (value.contains(':') && !value.contains(['[', ']']));
            !value.contains(char::is_uppercase) && !has_port
        }
        KeySource::Route => value.contains('/'),
        KeySource::HeaderDigest(_) | KeySource::AnyHeaderDigest(_) => KeySource::is_digest(value),
        _ => true,
    };
    match (source, &condition.value) {
        (KeySource::Constant(value), _) => condition.holds(Some(value)),
        (_, ValueMatch::Exact(value))
        | (KeySource::Path, ValueMatch::Prefix(value))
        | (KeySource::Host, ValueMatch::Prefix(value) | ValueMatch::Suffix(value)) => can_be(value),
        (_, ValueMatch::In(values)) => values.iter().any(can_be),
        _ => true,
    }
}
