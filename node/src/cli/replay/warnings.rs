//! Where the report of a replay says less than it seems to.

use quorate_api::http::policy_ref;
use quorate_limits::{Algorithm, Enforcement, Limit, PATH_BYTES_MAX, Settings};

use super::peaks::window_ns;
use super::tally::{PolicyTally, Tally};
use crate::cli::count;

/// Times in whole seconds are too coarse for a limit that recovers in less than this.
const COARSE_BELOW_SECONDS: u64 = 10;

pub(super) fn of(tally: &Tally<'_>) -> Vec<String> {
    let about_key = |key| format!("no request has the key {key}; if the log has its values, add --field {key}=FIELD");
    let mut warnings: Vec<_> = tally.traffic.missing_keys().map(about_key).collect();
    for policy in tally.policies_by_name() {
        warnings.extend(about_policy(policy, tally.traffic.log.has_whole_seconds()));
    }
    if tally.long_paths > 0 {
        warnings.push(format!(
            "{} denied by no limit, but for a path of more than {PATH_BYTES_MAX} bytes, which no template can read",
            count(tally.long_paths, "request was", "requests were")
        ));
    }
    warnings.extend(about_counters(tally.most_counters as u64));
    warnings
}

/// What a limit counts, if a log does not have it.
pub(super) fn unlogged_amount(limit: &Limit) -> Option<&str> {
    limit.unit.as_deref().or((limit.algorithm == Algorithm::Concurrency).then_some("slots"))
}

fn about_policy(tally: &PolicyTally, has_whole_seconds: bool) -> Vec<String> {
    let policy = &tally.policy;
    let name = policy_ref(&policy.name);
    if policy.enforcement == Enforcement::Disabled {
        return vec![format!("{name} matched no request, because it is disabled; to try it, set enforcement: Shadow")];
    }
    let mut warnings = Vec::new();
    if !tally.has_matched {
        warnings.push(format!("{name} matched no request; compare its match and countBy with the log"));
    }
    for (position, limit) in policy.limits.iter().enumerate() {
        let subject = format!("the limit {} of {name}", limit.name);
        let mut overridden = policy.overrides.iter().filter_map(|it| it.limits.get(position));
        if let Some(unit) = unlogged_amount(limit) {
            warnings.push(format!("{subject} counts {unit}, which a log does not have, so nothing was charged to it"));
        } else if has_whole_seconds && (recovers_quickly(limit) || overridden.any(recovers_quickly)) {
            warnings.push(format!(
                "{subject} has a window or refill time under {COARSE_BELOW_SECONDS} s, but the log has whole seconds, so \
                 its numbers are rough; log milliseconds"
            ));
        }
    }
    warnings
}

fn recovers_quickly(limit: &Limit) -> bool {
    let Some(window_ns) = window_ns(limit).map(u128::from) else { return false };
    let coarse_ns = u128::from(COARSE_BELOW_SECONDS) * 1_000_000_000;
    window_ns < coarse_ns || u128::from(limit.capacity()) * window_ns < coarse_ns * u128::from(limit.limit)
}

/// One policy gets at most half of a cluster's counters.
fn about_counters(most: u64) -> Option<String> {
    (2 * most > Settings::COUNTERS_MAX_DEFAULT).then(|| {
        format!(
            "all clients were counted, which took up to {most} counters at a time; a cluster with default settings may \
             refuse some, so set COUNTERS_MAX to at least {}",
            2 * most
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_counters_than_a_default_share_are_reported() {
        assert_eq!(about_counters(2_000_000), None);
        assert!(about_counters(2_000_001).unwrap().ends_with("COUNTERS_MAX to at least 4000002"));
    }
}
