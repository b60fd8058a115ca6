//! Converts a `QuotaPolicy` resource to the policy by which the limiter decides, and back. All validation rules of a
//! policy are here. The conversion reports every violation, not only the first.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Algorithm, KeyMatch, Limit, Override, Policy, PolicyName, PolicyOptions, ValueMatch};

use crate::duration::Duration;
use crate::error::{FieldError, InvalidPolicy, quoted};
use crate::spec::{
    DEFAULT_NAMESPACE, LimitSpec, Match, OverrideLimit, OverrideSpec, PolicyDocument, PolicyMetadata, QuotaPolicySpec,
};

/// Fallback policies, which the bootstrap creates. They apply only to requests that no other policy of their domain
/// matches.
const FALLBACKS: [(&str, &str); 2] = [("quorate", "default"), ("quorate", "bucket")];
const NAME_BYTES_MAX: usize = 253;
const DOMAIN_BYTES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 256;
const LIMIT_NAME_BYTES_MAX: usize = 63;
const LIMITS_MAX: usize = 16;
const MATCHES_MAX: usize = 16;
const COUNT_BY_MAX: usize = 8;
const OVERRIDES_MAX: usize = 256;
const HOLD_TIMEOUT_NS: std::ops::RangeInclusive<u64> = 1_000_000_000..=24 * 3600 * 1_000_000_000;

impl TryFrom<&PolicyDocument> for Policy {
    type Error = InvalidPolicy;

    fn try_from(resource: &PolicyDocument) -> Result<Self, InvalidPolicy> {
        let mut errors = Errors::default();
        let spec = &resource.spec;
        let name = policy_name(&resource.metadata, &mut errors);
        errors.check_text("spec.domain", &spec.domain, 1, DOMAIN_BYTES_MAX);
        let matches = key_matches("spec.match", &spec.matches, &mut errors);
        check_count_by(&spec.count_by, &mut errors);
        let limits = limits(&spec.limits, &mut errors);
        let overrides = overrides(&spec.overrides, &spec.limits, &limits, &mut errors);
        if !errors.0.is_empty() {
            return Err(InvalidPolicy(errors.0));
        }
        let fallback = FALLBACKS.contains(&(&name.namespace, &name.name));
        Ok(Self {
            name,
            domain: spec.domain.clone(),
            matches,
            count_by: spec.count_by.clone(),
            limits: limits.into_iter().flatten().collect(),
            overrides,
            enforcement: spec.enforcement,
            on_unavailable: spec.on_unavailable,
            options: PolicyOptions {
                fallback,
                overdraft: spec.overdraft,
                on_expiry: spec.on_expiry,
                consistency: spec.consistency,
            },
        })
    }
}

/// The errors found so far. After an error, parsing continues with a placeholder value, which is never returned.
#[derive(Default)]
struct Errors(Vec<FieldError>);

impl Errors {
    fn add(&mut self, path: &str, message: impl Into<String>) {
        self.0.push(FieldError::new(path, message));
    }

    fn check_text(&mut self, path: &str, text: &str, bytes_min: usize, bytes_max: usize) {
        if text.len() < bytes_min {
            self.add(path, format!("is empty; give 1 to {bytes_max} bytes"));
        } else if text.len() > bytes_max {
            self.add(path, format!("{} has {} bytes; give at most {bytes_max}", quoted(text), text.len()));
        }
    }

    fn check_count(&mut self, path: &str, count: usize, min: usize, max: usize) {
        if !(min..=max).contains(&count) {
            let from = if min == 0 { "at most".to_owned() } else { format!("{min} to") };
            self.add(path, format!("has {count} entries; give {from} {max}"));
        }
    }
}

fn policy_name(metadata: &PolicyMetadata, errors: &mut Errors) -> PolicyName {
    let namespace = metadata.namespace.clone().unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned());
    check_dns_subdomain("metadata.namespace", &namespace, errors);
    let name = metadata.name.clone().unwrap_or_default();
    if metadata.name.is_none() {
        errors.add("metadata.name", "is missing; name the policy");
    } else {
        check_dns_subdomain("metadata.name", &name, errors);
    }
    PolicyName { namespace, name }
}

fn is_dns_label(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    !text.is_empty() && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

fn check_dns_subdomain(path: &str, text: &str, errors: &mut Errors) {
    if text.len() > NAME_BYTES_MAX || !text.split('.').all(is_dns_label) {
        let message = format!(
            "{} is not a DNS name; use at most {NAME_BYTES_MAX} lower case letters, digits, '-' and '.', with a letter \
             or digit at both ends of each part",
            quoted(text)
        );
        errors.add(path, message);
    }
}

fn check_count_by(keys: &[String], errors: &mut Errors) {
    errors.check_count("spec.countBy", keys.len(), 1, COUNT_BY_MAX);
    let mut seen = BTreeSet::new();
    for (i, key) in keys.iter().enumerate() {
        let path = format!("spec.countBy[{i}]");
        errors.check_text(&path, key, 1, TEXT_BYTES_MAX);
        if !seen.insert(key) {
            errors.add(&path, format!("{} is a duplicate; name each key once", quoted(key)));
        }
    }
}

fn key_matches(path: &str, matches: &[Match], errors: &mut Errors) -> Vec<KeyMatch> {
    errors.check_count(path, matches.len(), 0, MATCHES_MAX);
    let mut parsed: Vec<KeyMatch> = Vec::with_capacity(matches.len());
    for (i, given) in matches.iter().enumerate() {
        let path = format!("{path}[{i}]");
        errors.check_text(&format!("{path}.key"), &given.key, 1, TEXT_BYTES_MAX);
        let Some(value) = value_match(&path, given, errors) else { continue };
        let key_match = KeyMatch { key: given.key.clone(), value };
        if parsed.contains(&key_match) {
            errors.add(&path, "is a duplicate; remove one of them");
        }
        parsed.push(key_match);
    }
    parsed
}

fn value_match(path: &str, given: &Match, errors: &mut Errors) -> Option<ValueMatch> {
    match (&given.exact, &given.prefix, given.any) {
        (Some(value), None, None) => {
            errors.check_text(&format!("{path}.exact"), value, 0, TEXT_BYTES_MAX);
            Some(ValueMatch::Exact(value.clone()))
        }
        (None, Some(prefix), None) => {
            if prefix.is_empty() {
                errors.add(&format!("{path}.prefix"), "is empty; write any: true for every value");
            }
            errors.check_text(&format!("{path}.prefix"), prefix, 0, TEXT_BYTES_MAX);
            Some(ValueMatch::Prefix(prefix.clone()))
        }
        (None, None, Some(true)) => Some(ValueMatch::Any),
        (None, None, Some(false)) => {
            errors.add(&format!("{path}.any"), "can only be true; leave the entry out to match without this key");
            None
        }
        (None, None, None) => {
            errors.add(path, "has no value; give one of exact, prefix or any: true");
            None
        }
        _ => {
            errors.add(path, "has more than one value; give only one of exact, prefix and any: true");
            None
        }
    }
}

/// One entry for each limit of the spec, so that overrides find theirs; `None` for an invalid limit.
fn limits(given: &[LimitSpec], errors: &mut Errors) -> Vec<Option<Limit>> {
    errors.check_count("spec.limits", given.len(), 1, LIMITS_MAX);
    let mut names = BTreeSet::new();
    let mut parsed = Vec::with_capacity(given.len());
    for (i, spec) in given.iter().enumerate() {
        let path = format!("spec.limits[{i}]");
        let (name_path, name) = (format!("{path}.name"), quoted(&spec.name));
        if !is_dns_label(&spec.name) || spec.name.len() > LIMIT_NAME_BYTES_MAX {
            let message = format!(
                "{name} is not a limit's name; use at most {LIMIT_NAME_BYTES_MAX} lower case letters, digits and '-', \
                 with a letter or digit at both ends"
            );
            errors.add(&name_path, message);
        }
        if !names.insert(&spec.name) {
            errors.add(&name_path, format!("{name} is a duplicate; give each limit its own name"));
        }
        parsed.push(limit(&path, spec, errors));
    }
    parsed
}

fn limit(path: &str, spec: &LimitSpec, errors: &mut Errors) -> Option<Limit> {
    let algorithm = spec.algorithm;
    let limit = hits(&format!("{path}.limit"), spec.limit, errors);
    let window_ns = match (spec.window, spec.hold_timeout) {
        (Some(window), None) if algorithm != Algorithm::Concurrency => window_ns(path, window, errors),
        (None, Some(timeout)) if algorithm == Algorithm::Concurrency => hold_timeout_ns(path, timeout, errors),
        (Some(_), Some(_)) => {
            let extra = if algorithm == Algorithm::Concurrency { "window" } else { "holdTimeout" };
            errors.add(&format!("{path}.{extra}"), format!("is not valid for {algorithm:?}; leave it out"));
            None
        }
        _ => {
            let (missing, why) = if algorithm == Algorithm::Concurrency {
                ("holdTimeout", "the longest time of a reservation that is not renewed, and no window")
            } else {
                ("window", "the time within which the limit counts, and no holdTimeout")
            };
            errors.add(&format!("{path}.{missing}"), format!("is required for {algorithm:?}; give {why}"));
            None
        }
    };
    let (limit, window_ns) = (limit?, window_ns?);
    let burst = burst(path, algorithm, spec.burst, limit, limit, errors)?;
    Some(Limit { name: spec.name.clone(), algorithm, limit, window_ns, burst })
}

fn hits(path: &str, given: i64, errors: &mut Errors) -> Option<u64> {
    let parsed = u64::try_from(given).ok().filter(|hits| *hits <= Limit::LIMIT_MAX);
    if parsed.is_none() {
        errors.add(path, format!("{given} is out of bounds; give 0 to {}", Limit::LIMIT_MAX));
    }
    parsed
}

fn window_ns(path: &str, given: Duration, errors: &mut Errors) -> Option<u64> {
    let problem = match given.as_nanos() {
        ..Limit::WINDOW_NS_MIN => "too short; give at least 1ms",
        nanos @ ..=Limit::WINDOW_NS_MAX => return Some(nanos),
        _ => "too long; give at most 8784h (366 days)",
    };
    errors.add(&format!("{path}.window"), format!("{given} is {problem}"));
    None
}

fn hold_timeout_ns(path: &str, given: Duration, errors: &mut Errors) -> Option<u64> {
    let nanos = Some(given.as_nanos()).filter(|nanos| HOLD_TIMEOUT_NS.contains(nanos));
    if nanos.is_none() {
        errors.add(&format!("{path}.holdTimeout"), format!("{given} is out of bounds; give 1s to 24h"));
    }
    nanos
}

fn burst(
    path: &str,
    algorithm: Algorithm,
    given: Option<i64>,
    default: u64,
    limit: u64,
    errors: &mut Errors,
) -> Option<u64> {
    let Some(given) = given else { return Some(default) };
    let path = format!("{path}.burst");
    if algorithm != Algorithm::TokenBucket {
        errors.add(&path, format!("is only valid for TokenBucket; leave it out of a {algorithm:?}"));
        return None;
    }
    let burst = hits(&path, given, errors)?;
    if burst == 0 && limit > 0 {
        errors.add(&path, "0 would admit nothing; give at least 1, or set limit to 0 to deny everything");
        return None;
    }
    Some(burst)
}

fn overrides(
    given: &[OverrideSpec],
    limit_specs: &[LimitSpec],
    limits: &[Option<Limit>],
    errors: &mut Errors,
) -> Vec<Override> {
    errors.check_count("spec.overrides", given.len(), 0, OVERRIDES_MAX);
    let mut seen = BTreeMap::new();
    let mut parsed = Vec::with_capacity(given.len());
    for (i, spec) in given.iter().enumerate() {
        let path = format!("spec.overrides[{i}]");
        let match_path = format!("{path}.match");
        if spec.matches.is_empty() {
            errors.add(&match_path, "is empty; name the entries that it applies to");
        }
        let matches = key_matches(&match_path, &spec.matches, errors);
        if matches.len() == spec.matches.len() && !matches.is_empty() {
            let first = *seen.entry(sorted(&matches)).or_insert(i);
            if first != i {
                errors
                    .add(&match_path, format!("is the same as in spec.overrides[{first}]; make one override of them"));
            }
        }
        let limits = override_limits(&path, &spec.limits, limit_specs, limits, errors);
        parsed.push(Override { matches, limits });
    }
    parsed
}

/// The matches, sorted so that their order in the spec does not matter.
fn sorted(matches: &[KeyMatch]) -> Vec<KeyMatch> {
    let mut sorted = matches.to_vec();
    sorted.sort();
    sorted
}

/// The policy's limits with the override's values applied.
fn override_limits(
    path: &str,
    given: &[OverrideLimit],
    limit_specs: &[LimitSpec],
    limits: &[Option<Limit>],
    errors: &mut Errors,
) -> Vec<Limit> {
    if given.is_empty() {
        errors.add(&format!("{path}.limits"), "is empty; name the limits that differ");
    }
    let mut limits = limits.to_vec();
    let mut seen = BTreeSet::new();
    for (i, spec) in given.iter().enumerate() {
        let path = format!("{path}.limits[{i}]");
        let (name_path, name) = (format!("{path}.name"), quoted(&spec.name));
        let Some(index) = limit_specs.iter().position(|limit| limit.name == spec.name) else {
            let names: Vec<_> = limit_specs.iter().take(LIMITS_MAX).map(|limit| quoted(&limit.name)).collect();
            let message = format!("{name} is not a limit of this policy; its limits are {}", names.join(", "));
            errors.add(&name_path, message);
            continue;
        };
        if !seen.insert(&spec.name) {
            errors.add(&name_path, format!("{name} is a duplicate; name each limit once"));
        } else if (spec.limit, spec.window, spec.burst) == (None, None, None) {
            errors.add(&path, "changes nothing; give limit, window or burst");
        } else if let Some(limit) = &mut limits[index] {
            override_limit(&path, spec, limit, errors);
        }
    }
    limits.into_iter().flatten().collect()
}

fn override_limit(path: &str, spec: &OverrideLimit, limit: &mut Limit, errors: &mut Errors) {
    let mut burst_default = limit.burst;
    if let Some(given) = spec.limit {
        let Some(hits) = hits(&format!("{path}.limit"), given, errors) else { return };
        limit.limit = hits;
        burst_default = hits;
    }
    if let Some(given) = spec.window {
        if limit.algorithm == Algorithm::Concurrency {
            errors.add(&format!("{path}.window"), "is not valid for Concurrency; only its limit can be changed");
        } else if let Some(window_ns) = window_ns(path, given, errors) {
            limit.window_ns = window_ns;
        }
    }
    if let Some(burst) = burst(path, limit.algorithm, spec.burst, burst_default, limit.limit, errors) {
        limit.burst = burst;
    }
}

/// The resource that parses to this policy. Windows are in whole milliseconds, the finest unit that a resource can
/// express.
impl From<&Policy> for PolicyDocument {
    fn from(policy: &Policy) -> Self {
        let metadata =
            PolicyMetadata { name: Some(policy.name.name.clone()), namespace: Some(policy.name.namespace.clone()) };
        let spec = QuotaPolicySpec {
            cluster_ref: None,
            domain: policy.domain.clone(),
            matches: policy.matches.iter().map(match_spec).collect(),
            count_by: policy.count_by.clone(),
            limits: policy.limits.iter().map(limit_spec).collect(),
            overrides: policy.overrides.iter().map(|o| override_spec(o, &policy.limits)).collect(),
            enforcement: policy.enforcement,
            on_unavailable: policy.on_unavailable,
            overdraft: policy.options.overdraft,
            on_expiry: policy.options.on_expiry,
            consistency: policy.options.consistency,
        };
        Self::new(metadata, spec)
    }
}

fn match_spec(key_match: &KeyMatch) -> Match {
    let mut spec = Match { key: key_match.key.clone(), ..Match::default() };
    match &key_match.value {
        ValueMatch::Exact(value) => spec.exact = Some(value.clone()),
        ValueMatch::Prefix(prefix) => spec.prefix = Some(prefix.clone()),
        ValueMatch::Any => spec.any = Some(true),
    }
    spec
}

fn limit_spec(limit: &Limit) -> LimitSpec {
    let has_burst = limit.algorithm == Algorithm::TokenBucket && limit.burst != limit.limit;
    let (span, has_window) = (window_spec(limit.window_ns), limit.algorithm != Algorithm::Concurrency);
    LimitSpec {
        name: limit.name.clone(),
        algorithm: limit.algorithm,
        limit: hits_spec(limit.limit),
        window: has_window.then_some(span),
        hold_timeout: (!has_window).then_some(span),
        burst: has_burst.then(|| hits_spec(limit.burst)),
    }
}

fn override_spec(given: &Override, base: &[Limit]) -> OverrideSpec {
    let mut limits: Vec<_> = given
        .limits
        .iter()
        .zip(base)
        .filter(|(own, base)| own != base)
        .map(|(own, base)| override_limit_spec(own, base))
        .collect();
    // An override must name a limit, even if its values equal the policy's.
    if let (true, Some(same)) = (limits.is_empty(), base.first()) {
        let same_spec = override_limit_spec(same, same);
        limits.push(if same.algorithm == Algorithm::Concurrency {
            OverrideLimit { limit: Some(hits_spec(same.limit)), ..same_spec }
        } else {
            OverrideLimit { window: Some(window_spec(same.window_ns)), ..same_spec }
        });
    }
    OverrideSpec { matches: given.matches.iter().map(match_spec).collect(), limits }
}

fn override_limit_spec(own: &Limit, base: &Limit) -> OverrideLimit {
    let limit = (own.limit != base.limit).then_some(own.limit);
    let burst_default = limit.unwrap_or(base.burst);
    let has_burst = own.algorithm == Algorithm::TokenBucket && own.burst != burst_default;
    OverrideLimit {
        name: own.name.clone(),
        limit: limit.map(hits_spec),
        window: (own.window_ns != base.window_ns).then(|| window_spec(own.window_ns)),
        burst: has_burst.then(|| hits_spec(own.burst)),
    }
}

fn hits_spec(hits: u64) -> i64 {
    debug_assert!(hits <= Limit::LIMIT_MAX, "the values of a policy are within their bounds");
    i64::try_from(hits).unwrap_or(i64::MAX)
}

fn window_spec(nanos: u64) -> Duration {
    debug_assert!(
        (Limit::WINDOW_NS_MIN..=Limit::WINDOW_NS_MAX).contains(&nanos),
        "the windows of a policy are within their bounds"
    );
    Duration::from_nanos(nanos).unwrap_or(Duration::MAX)
}

#[cfg(test)]
mod tests;
