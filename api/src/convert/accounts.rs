//! Converts the field `accounts`, and checks what accounts, units and soft limits require of their policy.

use std::collections::BTreeSet;

use quorate_limits::{AccountOptions, Algorithm, Consistency};

use super::checks::Errors;
use super::limits::has_periods;
use crate::spec::{AccountsSpec, NO_ACCOUNT_LIMIT, NO_ACCOUNTS, QuotaPolicySpec};

pub(super) fn account_options(spec: &QuotaPolicySpec, errors: &mut Errors) -> Option<AccountOptions> {
    let Some(given) = &spec.accounts else {
        if spec.limits.iter().any(|limit| limit.algorithm == Algorithm::Balance) {
            errors.add("spec.accounts", NO_ACCOUNTS);
        }
        return None;
    };
    if !spec.limits.iter().any(|limit| has_periods(limit.algorithm)) {
        errors.add("spec.accounts", NO_ACCOUNT_LIMIT);
    }
    let thresholds = thresholds(&given.thresholds, errors);
    let keep_periods = given.keep_periods.and_then(|count| keep_periods(count, errors));
    Some(AccountOptions { thresholds, keep_periods: keep_periods.unwrap_or(AccountOptions::KEEP_PERIODS_DEFAULT) })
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
    }
}
