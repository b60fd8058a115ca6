//! Converts a `QuotaOverride`. Whether it fits its policy is not checked here, because either may change later.

use std::collections::BTreeSet;

use quorate_limits::{Algorithm, Date, LimitValues, Period, QuotaOverride};

use super::checks::{Errors, check_dns_subdomain, check_limit_name, metadata, object_name};
use super::inline_overrides::check_limits_or_exempt;
use super::limits::{LIMITS_MAX, burst, hits, hits_spec, starts_on, time_zone};
use super::matches::{key_matches, match_spec};
use super::templates::refuse_templates;
use crate::error::{InvalidPolicy, quoted};
use crate::spec::lockouts::BLOCK_IN_OVERRIDE;
use crate::spec::{NO_WINDOW, ONLY_NEGATED, ObjectLimit, OverrideDocument, PolicyRef, QuotaOverrideSpec};

impl TryFrom<&OverrideDocument> for QuotaOverride {
    type Error = InvalidPolicy;

    fn try_from(resource: &OverrideDocument) -> Result<Self, InvalidPolicy> {
        let mut errors = Errors::default();
        let spec = &resource.spec;
        let name = object_name(&resource.metadata, "override", &mut errors);
        let policy = spec.policy_ref.name.clone();
        if policy.contains('/') {
            let message = format!(
                "{} has a namespace; give only the name, and use the policy's namespace for the override",
                quoted(&policy)
            );
            errors.add("spec.policyRef.name", message);
        } else {
            check_dns_subdomain("spec.policyRef.name", &policy, &mut errors);
        }
        if spec.matches.is_empty() {
            errors.add("spec.match", "is empty; name the entries that it applies to");
        } else if spec.matches.iter().all(|condition| condition.not) {
            errors.add("spec.match", ONLY_NEGATED);
        }
        let matches = key_matches("spec.match", &spec.matches, &mut errors);
        refuse_templates("spec.match", &spec.matches, &mut errors);
        check_limits_or_exempt("spec", !spec.limits.is_empty(), spec.exempt, &mut errors);
        let limits = all_values(&spec.limits, &mut errors);
        let expires_at = spec.expires_at.as_deref().and_then(|text| expiry(text, &mut errors));
        errors.finish()?;
        Ok(Self { name, policy, matches, limits, expires_at, priority: spec.priority })
    }
}

fn all_values(given: &[ObjectLimit], errors: &mut Errors) -> Vec<LimitValues> {
    errors.check_count("spec.limits", given.len(), 0, LIMITS_MAX);
    let mut seen = BTreeSet::new();
    let mut parsed = Vec::with_capacity(given.len());
    for (i, spec) in given.iter().enumerate() {
        let path = format!("spec.limits[{i}]");
        let name_path = format!("{path}.name");
        check_limit_name(&name_path, &spec.name, errors);
        if !seen.insert(&spec.name) {
            errors.add(&name_path, format!("{} is a duplicate; name each limit once", quoted(&spec.name)));
        }
        parsed.push(values(&path, spec, errors));
    }
    parsed
}

fn values(path: &str, spec: &ObjectLimit, errors: &mut Errors) -> LimitValues {
    if spec.block_for.is_some() {
        errors.add(&format!("{path}.blockFor"), BLOCK_IN_OVERRIDE);
    }
    if spec.window.is_some() {
        errors.add(&format!("{path}.window"), NO_WINDOW);
    } else if *spec == (ObjectLimit { name: spec.name.clone(), ..ObjectLimit::default() }) {
        errors.add(path, "changes nothing; give limit, burst, timeZone, startsOn or soft");
    }
    let limit = spec.limit.and_then(|given| hits(&format!("{path}.limit"), given, errors));
    // The policy is unknown, so these are checked for the limit that allows the most: a bucket, and a month.
    let burst =
        spec.burst.and_then(|given| burst(path, Algorithm::TokenBucket, Some(given), 0, limit.unwrap_or(1), errors));
    let time_zone = spec.time_zone.as_deref().and_then(|zone| time_zone(path, zone, errors));
    let starts_on = spec.starts_on.and_then(|day| starts_on(path, Period::Month, day, errors));
    LimitValues { name: spec.name.clone(), limit, burst, time_zone, starts_on, soft: spec.soft }
}

fn expiry(text: &str, errors: &mut Errors) -> Option<Date> {
    let date = Date::parse_any(text);
    if date.is_none() {
        let message = format!(
            "{} is not a time in RFC 3339; write date, time and offset, like 2027-01-31T00:00:00Z, or Unix \
             seconds, like 1801353600",
            quoted(text)
        );
        errors.add("spec.expiresAt", message);
    }
    date
}

/// The resource that parses to this override.
impl From<&QuotaOverride> for OverrideDocument {
    fn from(object: &QuotaOverride) -> Self {
        let limits = object.limits.iter().map(|values| ObjectLimit {
            name: values.name.clone(),
            limit: values.limit.map(hits_spec),
            burst: values.burst.map(hits_spec),
            time_zone: values.time_zone.as_deref().map(str::to_owned),
            starts_on: values.starts_on.map(i64::from),
            soft: values.soft,
            window: None,
            block_for: None,
        });
        let spec = QuotaOverrideSpec {
            policy_ref: PolicyRef { name: object.policy.clone() },
            matches: object.matches.iter().map(match_spec).collect(),
            limits: limits.collect(),
            exempt: object.is_exempt(),
            priority: object.priority,
            expires_at: object.expires_at.map(|date| date.to_string()),
        };
        Self::new(metadata(&object.name), spec)
    }
}
