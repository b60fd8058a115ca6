//! Finds the stored overrides that stop applying because an edit of their policy, such as a renamed limit, makes them invalid.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Limit, Misfit, OverrideFilter, Policy, QuotaOverride, Rules, StoredOverride};

use super::NAMED_MAX;
use crate::error::FieldError;
use crate::http::{Warning, policy_ref};

/// The overrides that fit one version of a policy, but not the next.
#[derive(Debug)]
pub struct UnfitOverrides<'a> {
    before: &'a Policy,
    after: &'a Policy,
    count: usize,
    first_names: Vec<String>,
    first_misfit: Option<Misfit>,
}

impl<'a> UnfitOverrides<'a> {
    /// `None` if every override that fits `before` also fits `after`, so that none has to be read.
    pub fn of_edit(before: &'a Policy, after: &'a Policy) -> Option<Self> {
        let kind = |limit: &Limit| (limit.algorithm, limit.calendar.as_ref().map(|it| it.period), limit.limit == 0);
        let stays = |limit: &Limit| after.limits.iter().any(|it| it.name == limit.name && kind(it) == kind(limit));
        let is_safe = before.options.consistency == after.options.consistency && before.limits.iter().all(stays);
        (!is_safe).then_some(Self { before, after, count: 0, first_names: Vec::new(), first_misfit: None })
    }

    /// Checks an override of this policy that has not expired, and that the same write does not change.
    pub fn check(&mut self, object: &QuotaOverride) {
        let Err(misfit) = object.limits_in(self.after) else { return };
        if object.limits_in(self.before).is_ok() {
            self.count += 1;
            self.first_misfit.get_or_insert(misfit);
            self.first_names.extend((self.count <= NAMED_MAX).then(|| policy_ref(&object.name)));
        }
    }

    /// `None` if all that were checked still fit.
    pub fn warning(self) -> Option<FieldError> {
        let misfit = self.first_misfit?;
        let first = self.first_names.first()?;
        let more = if self.count > NAMED_MAX { format!(" and {} more", self.count - NAMED_MAX) } else { String::new() };
        let names = self.first_names.join(" and ");
        let message = format!(
            "these overrides stop applying, with all their limits: {names}{more}. {first} is invalid because {misfit}"
        );
        Some(FieldError::new("spec.limits", message))
    }
}

/// A warning for each of `policies` whose edit makes stored overrides stop applying. `is_replaced` holds for those that the
/// same write changes or deletes. It reads the overrides of a namespace at most once.
pub fn unfit_override_warnings(
    policies: &[Policy],
    is_replaced: impl Fn(&StoredOverride) -> bool,
    rules: &Rules,
) -> Vec<Warning> {
    let mut edits = BTreeMap::new();
    for after in policies.iter().filter(|policy| rules.overrides().count_of(&policy.name) > 0) {
        let edit = rules.find(&after.name).and_then(|(.., before)| UnfitOverrides::of_edit(before, after));
        edits.extend(edit.map(|edit| (after.name.clone(), edit)));
    }
    let namespaces: BTreeSet<_> = edits.keys().map(|name| name.namespace.clone()).collect();
    for namespace in &namespaces {
        let filter = OverrideFilter { namespace: Some(namespace), ..OverrideFilter::default() };
        for stored in rules.overrides().list(&filter).filter(|it| !it.is_expired && !is_replaced(it)) {
            if let Some(edit) = edits.get_mut(&stored.definition.policy_name()) {
                edit.check(&stored.definition);
            }
        }
    }
    let warnings = edits.into_iter().filter_map(|(name, edit)| Some((name, edit.warning()?)));
    warnings.map(|(name, FieldError { path, message })| Warning { name: policy_ref(&name), path, message }).collect()
}
