//! Converts limits, and the values that overrides replace in them.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_limits::calendar::time_zone_name;
use quorate_limits::{Algorithm, Calendar, Limit, Period, Policy};

use super::checks::{Errors, check_limit_name, check_unit};
use crate::duration::Duration;
use crate::error::quoted;
use crate::spec::{DEFAULT_LIMIT_NAME, LimitSpec, TWO_UNNAMED};

pub(super) const LIMITS_MAX: usize = 16;
const HOLD_TIMEOUT_NS: std::ops::RangeInclusive<u64> = 1_000_000_000..=24 * 3600 * 1_000_000_000;
const TIME_ZONE_DEFAULT: &str = "UTC";

/// One entry for each limit of the spec, so that overrides find theirs; `None` for an invalid limit.
pub(super) fn limits(given: &[LimitSpec], errors: &mut Errors) -> Vec<Option<Limit>> {
    errors.check_count("spec.limits", given.len(), 1, LIMITS_MAX);
    let mut names = BTreeSet::new();
    let mut parsed = Vec::with_capacity(given.len());
    for (i, spec) in given.iter().enumerate() {
        let path = format!("spec.limits[{i}]");
        let name_path = format!("{path}.name");
        let name = quoted(&spec.name);
        check_limit_name(&name_path, &spec.name, errors);
        if !names.insert(&spec.name) {
            let duplicate = format!("{name} is a duplicate; give each limit its own name");
            errors.add(&name_path, if spec.name == DEFAULT_LIMIT_NAME { TWO_UNNAMED } else { &duplicate });
        }
        parsed.push(limit(&path, spec, errors));
    }
    parsed
}

fn limit(path: &str, spec: &LimitSpec, errors: &mut Errors) -> Option<Limit> {
    let algorithm = spec.algorithm;
    let limit = hits(&format!("{path}.limit"), spec.limit, errors);
    refuse_fields_of_others(path, spec, errors);
    let (window_ns, calendar) = if algorithm == Algorithm::CalendarWindow {
        calendar(path, spec, errors).map(|calendar| (calendar.period.nominal_ns(), calendar)).unzip()
    } else {
        (span_ns(path, spec, errors), None)
    };
    let unit = spec.unit.as_deref().and_then(|given| unit(path, algorithm, given, errors));
    let soft = soft(path, algorithm, spec.soft, errors);
    let limit = limit?;
    let window_ns = window_ns?;
    let given_burst = spec.burst.filter(|_| algorithm == Algorithm::TokenBucket);
    let burst = burst(path, algorithm, given_burst, limit, limit, errors)?;
    let block_ns = spec.block_for.map_or(0, Duration::as_nanos);
    Some(Limit { name: spec.name.clone(), algorithm, limit, window_ns, burst, calendar, unit, soft, block_ns })
}

/// The algorithm has a default, so the likely mistake is that it was left out.
fn refuse_fields_of_others(path: &str, spec: &LimitSpec, errors: &mut Errors) {
    for (field, is_given, owner) in [
        ("holdTimeout", spec.hold_timeout.is_some(), Algorithm::Concurrency),
        ("burst", spec.burst.is_some(), Algorithm::TokenBucket),
        ("period", spec.period.is_some(), Algorithm::CalendarWindow),
        ("timeZone", spec.time_zone.is_some(), Algorithm::CalendarWindow),
        ("startsOn", spec.starts_on.is_some(), Algorithm::CalendarWindow),
    ] {
        if is_given && spec.algorithm != owner {
            let message = format!("is only valid for {owner:?}; write algorithm: {owner:?}, or leave it out");
            errors.add(&format!("{path}.{field}"), message);
        }
    }
}

fn unit(path: &str, algorithm: Algorithm, given: &str, errors: &mut Errors) -> Option<Arc<str>> {
    let path = format!("{path}.unit");
    if algorithm == Algorithm::Concurrency {
        errors.add(&path, "is not valid for Concurrency, which counts slots; leave it out");
        return None;
    }
    check_unit(&path, given, errors).then(|| given.into())
}

pub(super) fn soft(path: &str, algorithm: Algorithm, given: bool, errors: &mut Errors) -> bool {
    if given && !has_periods(algorithm) {
        let message = format!("is only valid for CalendarWindow and Balance; leave it out of a {algorithm:?}");
        errors.add(&format!("{path}.soft"), message);
    }
    given
}

/// The `window`, or the `holdTimeout` of a limit on slots. A `Balance` has 0.
fn span_ns(path: &str, spec: &LimitSpec, errors: &mut Errors) -> Option<u64> {
    let algorithm = spec.algorithm;
    if algorithm == Algorithm::Balance {
        refuse_window(path, spec, "is not valid for Balance, which never resets; leave it out", errors);
        return Some(0);
    }
    if algorithm == Algorithm::Concurrency {
        let Some(timeout) = spec.hold_timeout else {
            let message = "is required for Concurrency; give the longest time of a reservation that is not renewed, and no window";
            errors.add(&format!("{path}.holdTimeout"), message);
            return None;
        };
        refuse_window(path, spec, "is not valid for Concurrency; leave it out", errors);
        return hold_timeout_ns(path, timeout, errors);
    }
    // The errors of `period` and `holdTimeout` name an algorithm that needs no window.
    if spec.window.is_none() && spec.period.is_none() && spec.hold_timeout.is_none() {
        let message = format!("is required for {algorithm:?}; give the time within which the limit counts");
        errors.add(&format!("{path}.window"), message);
    }
    window_ns(path, spec.window?, errors)
}

fn refuse_window(path: &str, spec: &LimitSpec, message: &str, errors: &mut Errors) {
    if spec.window.is_some() {
        errors.add(&format!("{path}.window"), message);
    }
}

fn calendar(path: &str, spec: &LimitSpec, errors: &mut Errors) -> Option<Calendar> {
    refuse_window(path, spec, "is not valid for CalendarWindow; give period instead", errors);
    let Some(period) = spec.period else {
        let message = "is required for CalendarWindow; give Minute, Hour, Day, Week, Month or Year";
        errors.add(&format!("{path}.period"), message);
        return None;
    };
    let mut calendar = Calendar { period, time_zone: TIME_ZONE_DEFAULT.into(), starts_on: 1 };
    change_calendar(path, &mut calendar, spec.time_zone.as_deref(), spec.starts_on, errors);
    Some(calendar)
}

/// Sets the values that are given and valid.
pub(super) fn change_calendar(
    path: &str,
    calendar: &mut Calendar,
    zone: Option<&str>,
    day: Option<i64>,
    errors: &mut Errors,
) {
    if let Some(zone) = zone.and_then(|zone| time_zone(path, zone, errors)) {
        calendar.time_zone = zone;
    }
    if let Some(day) = day.and_then(|day| starts_on(path, calendar.period, day, errors)) {
        calendar.starts_on = day;
    }
}

pub(super) fn time_zone(path: &str, given: &str, errors: &mut Errors) -> Option<Arc<str>> {
    let name = time_zone_name(given);
    if name.is_none() {
        let message =
            format!("{} is not a known time zone; give an IANA name such as Europe/Berlin or UTC", quoted(given));
        errors.add(&format!("{path}.timeZone"), message);
    }
    name.map(Arc::from)
}

pub(super) fn starts_on(path: &str, period: Period, given: i64, errors: &mut Errors) -> Option<u8> {
    let path = format!("{path}.startsOn");
    let Some(max) = period.starts_on_max() else {
        errors.add(&path, format!("is only valid for the periods Week and Month; leave it out for {period:?}"));
        return None;
    };
    let day = u8::try_from(given).ok().filter(|day| (1..=max).contains(day));
    if day.is_none() {
        let range = match period {
            Period::Week => "1 (Monday) to 7 (Sunday)",
            _ => "1 to 31; a shorter month uses its last day",
        };
        errors.add(&path, format!("{given} is out of bounds; give {range}"));
    }
    day
}

pub(super) fn hits(path: &str, given: i64, errors: &mut Errors) -> Option<u64> {
    let parsed = u64::try_from(given).ok().filter(|hits| *hits <= Limit::LIMIT_MAX);
    if parsed.is_none() {
        errors.add(path, format!("{given} is out of bounds; give 0 to {}", Limit::LIMIT_MAX));
    }
    parsed
}

pub(super) fn window_ns(path: &str, given: Duration, errors: &mut Errors) -> Option<u64> {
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

pub(super) fn burst(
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

pub(super) fn limit_spec(limit: &Limit, policy: &Policy) -> LimitSpec {
    let has_burst = limit.algorithm == Algorithm::TokenBucket && limit.burst != limit.limit;
    let span = || window_spec(limit.window_ns);
    let calendar = limit.calendar.as_ref();
    LimitSpec {
        name: limit.name.clone(),
        algorithm: limit.algorithm,
        limit: hits_spec(limit.limit),
        window: has_window(limit.algorithm).then(span),
        hold_timeout: (limit.algorithm == Algorithm::Concurrency).then(span),
        burst: has_burst.then(|| hits_spec(limit.burst)),
        period: calendar.map(|calendar| calendar.period),
        time_zone: calendar.map(|it| &*it.time_zone).filter(|zone| *zone != TIME_ZONE_DEFAULT).map(str::to_owned),
        starts_on: calendar.map(|calendar| i64::from(calendar.starts_on)).filter(|day| *day != 1),
        unit: limit.unit.as_deref().map(str::to_owned),
        soft: limit.soft,
        overflow_to: policy.overflow_target(&limit.name).map(|target| target.name.clone()),
        block_for: (limit.block_ns > 0).then(|| window_spec(limit.block_ns)),
    }
}

/// Whether the spec of such a limit has the field `window`.
pub(super) fn has_window(algorithm: Algorithm) -> bool {
    !matches!(algorithm, Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance)
}

/// As [`Limit::has_periods`], for a limit that may be invalid.
pub(super) fn has_periods(algorithm: Algorithm) -> bool {
    matches!(algorithm, Algorithm::CalendarWindow | Algorithm::Balance)
}

pub(super) fn hits_spec(hits: u64) -> i64 {
    debug_assert!(hits <= Limit::LIMIT_MAX, "the values of a policy are within their bounds");
    i64::try_from(hits).unwrap_or(i64::MAX)
}

pub(super) fn window_spec(nanos: u64) -> Duration {
    debug_assert!(
        (Limit::WINDOW_NS_MIN..=Limit::WINDOW_NS_MAX).contains(&nanos),
        "the windows of a policy are within their bounds"
    );
    Duration::from_nanos(nanos).unwrap_or(Duration::MAX)
}
