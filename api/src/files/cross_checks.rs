//! Finds what is valid in each document, but has no effect together with the others.

use std::cell::Cell;
use std::cmp::min_by_key;
use std::collections::BTreeMap;

use quorate_limits::{Override, Policy, PolicyName, QuotaOverride};

use crate::conditions::may_overlap;
use crate::error::FieldError;
use crate::hidden::{Hidden, TWINS_MAX, hides, twin_order};
use crate::http::policy_ref;
use crate::override_mistakes::override_mistakes;
use crate::replaced_limits::replaces_twin;
use crate::unreachable::{PolicyIndex, unreachable_limits};

/// How many pairs of a policy and an override are compared. Beyond that, an override is assumed to apply.
const COMPARISONS_MAX: usize = 5_000_000;

/// The overrides by the policy that they name.
pub(super) type ByPolicy<'a> = BTreeMap<PolicyName, Vec<&'a QuotaOverride>>;

pub(super) fn by_policy(overrides: &[QuotaOverride]) -> ByPolicy<'_> {
    let mut found = ByPolicy::new();
    for object in overrides {
        found.entry(object.policy_name()).or_default().push(object);
    }
    found
}

/// Visits each unreachable limit with its policy, until `visit` returns false.
pub(super) fn unreachable(
    policies: &[Policy],
    overrides: &ByPolicy<'_>,
    mut visit: impl FnMut(&Policy, FieldError) -> bool,
) {
    let index = PolicyIndex::new(policies.iter());
    let compared = Cell::new(0);
    for policy in policies {
        let may_apply = |object: &&QuotaOverride| {
            compared.replace(compared.get() + 1) > COMPARISONS_MAX || may_overlap(&object.matches, &policy.matches)
        };
        let raises = |general: &Policy| overrides.get(&general.name).is_some_and(|all| all.iter().any(may_apply));
        if !unreachable_limits(policy, index.candidates(policy), raises).into_iter().all(|found| visit(policy, found)) {
            return;
        }
    }
}

/// The first override of each policy with a limit that another policy makes unreachable.
pub(super) fn unreachable_overrides<'a>(
    policies: &[Policy],
    overrides: &ByPolicy<'a>,
) -> Vec<(&'a QuotaOverride, FieldError)> {
    let index = PolicyIndex::new(policies.iter());
    let compared = Cell::new(0);
    let is_affordable = || compared.replace(compared.get() + 1) <= COMPARISONS_MAX;
    let first_of = |policy: &Policy| {
        let objects = overrides.get(&policy.name)?;
        let mut with_one = policy.clone();
        objects.iter().take_while(|_| is_affordable()).find_map(|object| {
            with_one.overrides = vec![Override {
                matches: object.matches.clone(),
                limits: object.limits_in(policy).ok()?,
                priority: object.priority,
            }];
            let may_apply = |other: &&QuotaOverride| !is_affordable() || may_overlap(&other.matches, &object.matches);
            let raises = |general: &Policy| overrides.get(&general.name).is_some_and(|all| all.iter().any(may_apply));
            let others = index.candidates(policy).take_while(|_| is_affordable());
            let own = unreachable_limits(&with_one, others, raises)
                .into_iter()
                .find(|it| it.path.starts_with("spec.overrides"));
            Some((*object, FieldError::new("spec.limits", own?.message)))
        })
    };
    policies.iter().filter_map(first_of).collect()
}

/// The overrides of a policy that have no effect: the first one for each cause.
pub(super) fn ineffective<'a>(
    policy: &Policy,
    overrides: &[&'a QuotaOverride],
) -> Vec<(&'a QuotaOverride, FieldError)> {
    let causes = by_cause(overrides, |object| match object.limits_in(policy) {
        Err(misfit) => Some(FieldError::new("spec.limits", misfit.to_string())),
        Ok(_) if may_overlap(&object.matches, &policy.matches) => None,
        Ok(_) => Some(FieldError::new("spec.match", "its conditions exclude those of the policy; change one of them")),
    });
    let name = policy_ref(&policy.name);
    first_of_each(causes, |why, others| format!("has no effect on {name}{others}: {why}"))
}

/// The overrides of a policy that probably do not count as intended: the first one for each cause.
pub fn likely_mistakes<'a>(policy: &Policy, overrides: &[&'a QuotaOverride]) -> Vec<(&'a QuotaOverride, FieldError)> {
    let compared = overrides.get(..COMPARISONS_MAX / policy.overrides.len().max(1)).unwrap_or(overrides);
    let causes = by_cause(compared, |object| override_mistakes(object, policy));
    first_of_each(causes, |why, others| format!("{why}{others}"))
}

/// The overrides of a policy over which others take precedence. An inline override may hide thousands for some of their
/// requests, so only the first is returned for each cause. `stored` returns the twins of an override that are not among them.
pub(super) fn hidden<'a>(
    policy: &Policy,
    overrides: &[&'a QuotaOverride],
    stored: impl Fn(&QuotaOverride) -> Vec<QuotaOverride>,
) -> Vec<(&'a QuotaOverride, FieldError)> {
    let mut twins = BTreeMap::<_, BTreeMap<_, _>>::new();
    let compared = overrides.iter().take(COMPARISONS_MAX / policy.overrides.len().max(1));
    for object in compared.filter(|it| it.limits_in(policy).is_ok() && may_overlap(&it.matches, &policy.matches)) {
        twins.entry(object.match_digest()).or_default().insert(twin_order(object), *object);
    }
    let mut causes = BTreeMap::new();
    for (object, written) in twins.values().flat_map(|twins| twins.values().map(move |object| (*object, twins))) {
        let stored = stored(object);
        let hidden = Hidden::of(object, policy, written.values().copied().take(TWINS_MAX).chain(&stored), true);
        let later = stored.iter().find_map(|twin| hides(object, twin));
        let replaced = stored.iter().find_map(|twin| replaces_twin(object, twin, policy));
        for FieldError { path, message } in hidden.map(Hidden::into_warning).into_iter().chain(later).chain(replaced) {
            let (first, count) = causes.entry((path, message)).or_insert((object, 0));
            (*first, *count) = (min_by_key(*first, object, |it| &it.name), *count + 1);
        }
    }
    first_of_each(causes, |why, others| format!("{why}{others}"))
}

/// For each path and message, the first override that has it, and the number of all that do.
type Causes<'a> = BTreeMap<(String, String), (&'a QuotaOverride, usize)>;

fn by_cause<'a, Found: IntoIterator<Item = FieldError>>(
    overrides: &[&'a QuotaOverride],
    causes_of: impl Fn(&QuotaOverride) -> Found,
) -> Causes<'a> {
    let mut causes = Causes::new();
    for object in overrides {
        for FieldError { path, message } in causes_of(object) {
            causes.entry((path, message)).or_insert((*object, 0)).1 += 1;
        }
    }
    causes
}

/// One warning for each cause. `message` joins the cause and the text that counts the other overrides.
fn first_of_each(causes: Causes<'_>, message: impl Fn(&str, &str) -> String) -> Vec<(&QuotaOverride, FieldError)> {
    let mut warnings = Vec::new();
    for ((path, why), (first, count)) in causes {
        warnings.push((first, FieldError::new(path, message(&why, &and_others(count)))));
    }
    warnings
}

/// The warning for `count` overrides of a policy that no file contains.
pub(super) fn policy_not_found(policy: &PolicyName, count: usize) -> FieldError {
    let name = policy_ref(policy);
    let others = and_others(count);
    FieldError::new(
        "spec.policyRef.name",
        format!("{name} is not in these files; unless the cluster has that policy, the override has no effect{others}"),
    )
}

pub(super) fn and_others(count: usize) -> String {
    if count > 1 { format!(" (the same for {} more)", count - 1) } else { String::new() }
}
