//! Converts the field `accounts`, and checks what accounts, units and soft limits require of their policy.

use std::collections::BTreeSet;

use quorate_limits::{AccountOptions, Algorithm, Consistency};

use super::checks::Errors;
use super::limits::has_periods;
use super::overflows::overflows;
use crate::duration::Duration;
use crate::spec::{AccountsSpec, NO_ACCOUNT_LIMIT, NO_ACCOUNTS, QuotaPolicySpec, SHARED_WITH_ACCOUNTS};

const SECOND_NS: u64 = 1_000_000_000;

pub(super) fn account_options(spec: &QuotaPolicySpec, errors: &mut Errors) -> Option<AccountOptions> {
    let overflows = overflows(spec, errors);
    let Some(given) = &spec.accounts else {
        if spec.limits.iter().any(|limit| limit.algorithm == Algorithm::Balance) {
            errors.add("spec.accounts", NO_ACCOUNTS);
        }
        return None;
    };
    if !spec.limits.iter().any(|limit| has_periods(limit.algorithm)) {
        errors.add("spec.accounts", NO_ACCOUNT_LIMIT);
    }
    if spec.count_by.is_empty() {
        errors.add("spec.countBy", SHARED_WITH_ACCOUNTS);
    }
    let thresholds = thresholds(&given.thresholds, errors);
    let keep_periods = given.keep_periods.and_then(|count| keep_periods(count, errors));
    let keep_periods = keep_periods.unwrap_or(AccountOptions::KEEP_PERIODS_DEFAULT);
    let grace_seconds = given.grace.map_or(0, |grace| grace_seconds(grace, spec, errors));
    Some(AccountOptions { thresholds, keep_periods, grace_seconds, overflows })
}

/// Rounded up.
fn grace_seconds(given: Duration, spec: &QuotaPolicySpec, errors: &mut Errors) -> u32 {
    let seconds = given.as_nanos().div_ceil(SECOND_NS).try_into().unwrap_or(u32::MAX);
    let shortest = spec.limits.iter().filter_map(|limit| limit.period).min_by_key(|period| period.nominal_ns());
    if let Some(period) = shortest.filter(|period| period.nominal_ns() < given.as_nanos()) {
        errors.add(
            "spec.accounts.grace",
            format!("{given} is longer than the period {period:?} of a limit; give at most one period"),
        );
    } else if seconds > AccountOptions::GRACE_SECONDS_MAX {
        errors.add("spec.accounts.grace", format!("{given} is too long; give at most 168h (7 days)"));
    }
    seconds
}

/// In ascending order.
fn thresholds(given: &[i64], errors: &mut Errors) -> Vec<u16> {
    let max = AccountOptions::THRESHOLD_MAX;
    errors.check_count("spec.accounts.thresholds", given.len(), 0, AccountOptions::THRESHOLDS_MAX);
    let mut parsed = BTreeSet::new();
    for (i, percent) in given.iter().enumerate() {
        let path = format!("spec.accounts.thresholds[{i}]");
        let Some(valid) = u16::try_from(*percent).ok().filter(|percent| (1..=max).contains(percent)) else {
            errors.add(&path, format!("{percent} is out of bounds; give a percentage from 1 to {max}"));
            continue;
        };
        if !parsed.insert(valid) {
            errors.add(&path, format!("{percent} is a duplicate; give each threshold once"));
        }
    }
    parsed.into_iter().collect()
}

fn keep_periods(given: i64, errors: &mut Errors) -> Option<u8> {
    let max = AccountOptions::KEEP_PERIODS_MAX;
    let count = u8::try_from(given).ok().filter(|count| (1..=max).contains(count));
    if count.is_none() {
        errors.add("spec.accounts.keepPeriods", format!("{given} is out of bounds; give 1 to {max}"));
    }
    count
}

/// Nobody may be billed for quota that a node leased and lost. A `Balance` is covered by its need for `accounts`.
pub(super) fn check_consistency(spec: &QuotaPolicySpec, errors: &mut Errors) {
    let mut inline = spec.overrides.iter().flat_map(|inline| &inline.limits);
    let fields = [
        ("unit", spec.limits.iter().any(|limit| limit.unit.is_some())),
        ("soft", spec.limits.iter().any(|limit| limit.soft) || inline.any(|limit| limit.soft == Some(true))),
        ("accounts", spec.accounts.is_some()),
    ];
    let used: Vec<_> = fields.into_iter().filter_map(|(field, is_used)| is_used.then_some(field)).collect();
    if spec.consistency == Consistency::Leased && !used.is_empty() {
        let used = used.join(" or ");
        let message = format!("Leased cannot be combined with {used}, because a lost lease counts as used; use Exact");
        errors.add("spec.consistency", message);
    }
}

pub(super) fn accounts_spec(options: &AccountOptions) -> AccountsSpec {
    let is_default = options.keep_periods == AccountOptions::KEEP_PERIODS_DEFAULT;
    AccountsSpec {
        thresholds: options.thresholds.iter().copied().map(i64::from).collect(),
        keep_periods: (!is_default).then_some(options.keep_periods.into()),
        grace: Duration::from_nanos(u64::from(options.grace_seconds) * SECOND_NS).filter(|grace| grace.as_nanos() > 0),
    }
}
