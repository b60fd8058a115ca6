//! Converts the overrides in the spec of a policy.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Algorithm, KeyMatch, Limit, Override};

use super::checks::Errors;
use super::limits::{LIMITS_MAX, burst, change_calendar, has_window, hits, hits_spec, soft, window_ns, window_spec};
use super::matches::{key_matches, match_spec};
use super::templates::refuse_templates;
use crate::error::quoted;
use crate::spec::lockouts::BLOCK_IN_OVERRIDE;
use crate::spec::{LimitSpec, OverrideLimit, OverrideSpec};

const OVERRIDES_MAX: usize = 256;

pub(super) fn overrides(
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
        refuse_templates(&match_path, &spec.matches, errors);
        if matches.len() == spec.matches.len() && !matches.is_empty() {
            let first = *seen.entry((spec.priority, sorted(&matches))).or_insert(i);
            if first != i {
                errors
                    .add(&match_path, format!("is the same as in spec.overrides[{first}]; make one override of them"));
            }
        }
        check_limits_or_exempt(&path, !spec.limits.is_empty(), spec.exempt, errors);
        let limits =
            if spec.exempt { Vec::new() } else { override_limits(&path, &spec.limits, limit_specs, limits, errors) };
        parsed.push(Override { matches, limits, priority: spec.priority });
    }
    parsed
}

pub(super) fn check_limits_or_exempt(path: &str, has_limits: bool, is_exempt: bool, errors: &mut Errors) {
    if has_limits && is_exempt {
        errors.add(&format!("{path}.exempt"), "cannot be combined with limits; give only one of them");
    } else if !has_limits && !is_exempt {
        errors.add(&format!("{path}.limits"), "is empty; name the limits that differ, or write exempt: true");
    }
}

/// The matches, sorted so that their order in the spec does not matter.
pub(super) fn sorted(matches: &[KeyMatch]) -> Vec<KeyMatch> {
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
    let mut limits = limits.to_vec();
    let mut seen = BTreeSet::new();
    for (i, spec) in given.iter().enumerate() {
        let path = format!("{path}.limits[{i}]");
        let name_path = format!("{path}.name");
        let name = quoted(&spec.name);
        if spec.block_for.is_some() {
            errors.add(&format!("{path}.blockFor"), BLOCK_IN_OVERRIDE);
        }
        let Some(index) = limit_specs.iter().position(|limit| limit.name == spec.name) else {
            let names: Vec<_> = limit_specs.iter().take(LIMITS_MAX).map(|limit| quoted(&limit.name)).collect();
            let message = format!("{name} is not a limit of this policy; its limits are {}", names.join(", "));
            errors.add(&name_path, message);
            continue;
        };
        if !seen.insert(&spec.name) {
            errors.add(&name_path, format!("{name} is a duplicate; name each limit once"));
        } else if *spec == (OverrideLimit { name: spec.name.clone(), ..OverrideLimit::default() }) {
            errors.add(&path, "changes nothing; give limit, window, burst, timeZone, startsOn or soft");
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
        } else if limit.algorithm == Algorithm::CalendarWindow {
            let message = "is not valid for CalendarWindow; only its limit, timeZone, startsOn and soft can be changed";
            errors.add(&format!("{path}.window"), message);
        } else if limit.algorithm == Algorithm::Balance {
            errors.add(&format!("{path}.window"), "is not valid for Balance; only its limit and soft can be changed");
        } else if let Some(window_ns) = window_ns(path, given, errors) {
            limit.window_ns = window_ns;
        }
    }
    if let Some(burst) = burst(path, limit.algorithm, spec.burst, burst_default, limit.limit, errors) {
        limit.burst = burst;
    }
    if let Some(calendar) = &mut limit.calendar {
        change_calendar(path, calendar, spec.time_zone.as_deref(), spec.starts_on, errors);
    } else {
        let given = [("timeZone", spec.time_zone.is_some()), ("startsOn", spec.starts_on.is_some())];
        refuse_calendar_fields(path, limit.algorithm, &given, errors);
    }
    if let Some(given) = spec.soft {
        limit.soft = soft(path, limit.algorithm, given, errors);
    }
}

/// `fields` has the name of each field, and whether it is given.
fn refuse_calendar_fields(path: &str, algorithm: Algorithm, fields: &[(&str, bool)], errors: &mut Errors) {
    for (field, _) in fields.iter().filter(|(_, is_given)| *is_given) {
        let message = format!("is only valid for CalendarWindow; leave it out of a {algorithm:?}");
        errors.add(&format!("{path}.{field}"), message);
    }
}

pub(super) fn override_spec(given: &Override, base: &[Limit]) -> OverrideSpec {
    let mut limits: Vec<_> = given
        .limits
        .iter()
        .zip(base)
        .filter(|(own, base)| own != base)
        .map(|(own, base)| override_limit_spec(own, base))
        .collect();
    // An override must name a limit, even if its values equal the policy's.
    if let (true, Some(same)) = (limits.is_empty() && !given.is_exempt(), base.first()) {
        let same_spec = override_limit_spec(same, same);
        limits.push(if has_window(same.algorithm) {
            OverrideLimit { window: Some(window_spec(same.window_ns)), ..same_spec }
        } else {
            OverrideLimit { limit: Some(hits_spec(same.limit)), ..same_spec }
        });
    }
    OverrideSpec {
        matches: given.matches.iter().map(match_spec).collect(),
        limits,
        exempt: given.is_exempt(),
        priority: given.priority,
    }
}

fn override_limit_spec(own: &Limit, base: &Limit) -> OverrideLimit {
    let limit = (own.limit != base.limit).then_some(own.limit);
    let burst_default = limit.unwrap_or(base.burst);
    let has_burst = own.algorithm == Algorithm::TokenBucket && own.burst != burst_default;
    let calendars = own.calendar.as_ref().zip(base.calendar.as_ref());
    OverrideLimit {
        name: own.name.clone(),
        limit: limit.map(hits_spec),
        window: (own.window_ns != base.window_ns).then(|| window_spec(own.window_ns)),
        burst: has_burst.then(|| hits_spec(own.burst)),
        time_zone: calendars
            .and_then(|(own, base)| (own.time_zone != base.time_zone).then(|| own.time_zone.to_string())),
        starts_on: calendars.and_then(|(own, base)| (own.starts_on != base.starts_on).then_some(own.starts_on.into())),
        soft: (own.soft != base.soft).then_some(own.soft),
        block_for: None,
    }
}
