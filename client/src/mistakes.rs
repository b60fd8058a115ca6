//! Warnings about amounts that were not charged as the caller meant. Such a mistake repeats with each request, so a
//! process logs each kind at most once a minute.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Decision;

const WARN_EVERY: Duration = Duration::from_mins(1);

/// When one kind of warning was last logged.
struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    const fn new() -> Self {
        Self(Mutex::new(None))
    }

    fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= WARN_EVERY);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

pub(crate) fn warn_of_unused_costs(units: &[String]) {
    static THROTTLE: Throttle = Throttle::new();
    if !units.is_empty() && THROTTLE.is_due() {
        tracing::warn!(?units, "costs were not charged, because no matching limit has their unit; check the spelling");
    }
}

pub(crate) fn warn_of_unused_hits(decision: &Decision) {
    static THROTTLE: Throttle = Throttle::new();
    if !decision.limits.is_empty() && decision.limits.iter().all(|limit| limit.unit.is_some()) && THROTTLE.is_due() {
        tracing::warn!("hits were not charged, because every matching limit has a unit; give costs in their units");
    }
}

pub(crate) fn warn_of_unrecorded_report(decision: &Decision) {
    static THROTTLE: Throttle = Throttle::new();
    let reason = decision.reason.as_deref();
    // An exemption is meant to record nothing.
    if !decision.is_recorded && reason != Some("exempt") && THROTTLE.is_due() {
        tracing::warn!(reason, "a report was not recorded, so it is not billed; check its domain, keys and units");
    }
}

pub(crate) fn warn_of_uncounted_units(units: &[&str]) {
    static THROTTLE: Throttle = Throttle::new();
    if !units.is_empty() && THROTTLE.is_due() {
        tracing::warn!(
            ?units,
            "reserved costs were not counted, so they stay charged; count each unit, even if it is 0"
        );
    }
}
