//! The texts about a policy's spec in its status. Pure.

use std::fmt::Write as _;

use quorate_api::spec::{Algorithm, Enforcement, LimitSpec};
use quorate_crds::{FieldError, QuotaPolicySpec};

/// Maximum length of the column LIMITS in characters, without the notes at its end.
const LIMITS_CHARS_MAX: usize = 200;
/// Maximum number of likely mistakes in the condition `Accepted`.
const WARNINGS_MAX: usize = 3;
/// Behind a gateway alone, a `Concurrency` limit would silently limit nothing.
const SLOTS_WARNING: &str = ". Only reservations take slots of its Concurrency limit. Requests that cannot release a slot \
                             (increment, check, Envoy and other gateways) take none, and are denied while all are taken";

/// Sentences about likely mistakes, to follow another sentence; empty if there are none.
pub fn warnings_text(spec: &QuotaPolicySpec) -> String {
    let mut text = mistakes_text(&quorate_api::warnings(spec));
    if spec.limits.iter().any(|limit| limit.algorithm == Algorithm::Concurrency) {
        text += SLOTS_WARNING;
    }
    text
}

/// The first of these warnings, to follow another sentence.
pub fn mistakes_text(mistakes: &[FieldError]) -> String {
    let mut text = String::new();
    for mistake in mistakes.iter().take(WARNINGS_MAX) {
        let _ = write!(text, ". Warning: {mistake}");
    }
    text
}

/// A summary of the limits: `100/1m, 10000/Month, 10/1s burst 20 (2 overrides, shadow)`.
pub fn limits_text(spec: &QuotaPolicySpec) -> String {
    let mut text = String::new();
    for (i, limit) in spec.limits.iter().enumerate() {
        let next = limit_text(limit);
        if text.len() + next.len() > LIMITS_CHARS_MAX {
            let _ = write!(text, ", {} more", spec.limits.len() - i);
            break;
        }
        let _ = write!(text, "{}{next}", if i == 0 { "" } else { ", " });
    }
    let mut notes = Vec::new();
    match spec.overrides.len() {
        0 => {}
        1 => notes.push("1 override".to_owned()),
        count => notes.push(format!("{count} overrides")),
    }
    notes.extend(spec.accounts.as_ref().map(|_| "accounts".to_owned()));
    match spec.enforcement {
        Enforcement::Enforce => {}
        Enforcement::Shadow => notes.push("shadow".to_owned()),
        Enforcement::Disabled => notes.push("disabled".to_owned()),
    }
    if !notes.is_empty() {
        let _ = write!(text, " ({})", notes.join(", "));
    }
    text
}

fn limit_text(limit: &LimitSpec) -> String {
    let mut text = limit.limit.to_string();
    if let Some(unit) = &limit.unit {
        let _ = write!(text, " {}", unit.escape_debug());
    }
    let _ = match (limit.algorithm, limit.period, limit.window) {
        (Algorithm::Concurrency, ..) => write!(text, " at once"),
        (Algorithm::Balance, ..) => write!(text, " balance"),
        (Algorithm::CalendarWindow, Some(period), _) => write!(text, "/{period:?}"),
        (_, _, Some(window)) => write!(text, "/{window}"),
        // It is invalid, and its condition says why.
        (_, _, None) => Ok(()),
    };
    if let Some(burst) = limit.burst.filter(|burst| *burst != limit.limit) {
        let _ = write!(text, " burst {burst}");
    }
    if let Some(zone) = limit.time_zone.as_ref().filter(|zone| *zone != "UTC") {
        let _ = write!(text, " {}", zone.escape_debug());
    }
    if let Some(day) = limit.starts_on.filter(|day| *day != 1) {
        let _ = write!(text, " from day {day}");
    }
    if limit.soft {
        text += " soft";
    }
    text
}
