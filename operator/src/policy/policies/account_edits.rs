//! The warnings about edits and deletions that take accounts or overrides away. They have to be found before the write, because afterwards
//! neither the resource nor the cluster has the previous version. Pure.

use std::collections::HashMap;

use quorate_api::account_warnings::edit_warnings;
use quorate_api::account_warnings::unfit_overrides::UnfitOverrides;
use quorate_api::http::policy_ref;
use quorate_api::spec::PolicyDocument;
use quorate_crds::{StatusWarning, WarningReason};
use quorate_limits::{Algorithm, Policy, PolicyName};
use serde_json::value::RawValue;

use super::change::{Change, Changes};
use super::outlines::Outlines;
use crate::policy::cache::ObjectCache;
use crate::policy::cache::override_summary::OverrideContent;
use crate::policy::cache::policy_summary::PolicySummary;

/// How many deleted policies one Event names.
const NAMED_MAX: usize = 3;

/// The edits that this process has announced. An older CRD cannot store their warnings.
#[derive(Debug, Default)]
pub struct AccountEdits {
    edited: HashMap<PolicyName, Edit>,
}

/// The warnings of one generation of a resource.
#[derive(Debug)]
struct Edit {
    uid: Option<String>,
    generation: Option<i64>,
    warnings: Vec<StatusWarning>,
}

impl AccountEdits {
    pub fn note(&mut self, policy: &PolicySummary, warnings: Vec<StatusWarning>) {
        let edit = Edit { uid: policy.uid.clone(), generation: policy.generation, warnings };
        self.edited.insert(policy.name.clone(), edit);
    }

    /// The warnings about the edit that has led to this generation. After a restart, only its status has them.
    pub fn warnings(&self, policy: &PolicySummary) -> Vec<StatusWarning> {
        let is_current = |edit: &&Edit| (&edit.uid, edit.generation) == (&policy.uid, policy.generation);
        let noted = self.edited.get(&policy.name).filter(is_current);
        noted.map_or_else(|| warnings_in_status(policy), |edit| edit.warnings.clone())
    }

    /// Call it when the resource is gone.
    pub fn forget(&mut self, name: &PolicyName) {
        self.edited.remove(name);
    }
}

/// The warnings about an edit that the status of this generation has.
pub fn warnings_in_status(policy: &PolicySummary) -> Vec<StatusWarning> {
    let current = policy.status.iter().filter(|status| status.observed_generation == policy.generation);
    current.flat_map(|status| &status.warnings).filter(|it| it.is_about_an_edit()).cloned().collect()
}

/// The warnings about replacing `before` by the policy in `document`.
pub fn warnings_of_edit(before: &Policy, document: &RawValue, cache: &ObjectCache) -> Vec<StatusWarning> {
    let Some(after) = policy_in(document) else { return Vec::new() };
    let of_accounts = edit_warnings(before, Some(&after)).into_iter().map(|it| (WarningReason::AccountsRetired, it));
    let of_overrides = UnfitOverrides::of_edit(before, &after).and_then(|mut unfit| {
        let index = cache.overrides();
        let summaries = index.names(&after.name).filter_map(|name| index.get(name));
        for summary in summaries.filter(|summary| !summary.is_reported_as_expired()) {
            if let Some(definition) = summary.content.as_ref().ok().and_then(OverrideContent::definition) {
                unfit.check(&definition);
            }
        }
        Some((WarningReason::OverridesStopApplying, unfit.warning()?))
    });
    of_accounts.chain(of_overrides).map(|(reason, warning)| StatusWarning::new(reason, &warning.to_string())).collect()
}

fn policy_in(document: &RawValue) -> Option<Policy> {
    Policy::try_from(&serde_json::from_str::<PolicyDocument>(document.get()).ok()?).ok()
}

/// The names of a policy's `Balance` limits.
pub fn balances(policy: &Policy) -> impl Iterator<Item = &String> {
    policy.limits.iter().filter(|limit| limit.algorithm == Algorithm::Balance).map(|limit| &limit.name)
}

/// The warning about a new policy that repeats a `Balance` of one of `others` for the same requests. Kubernetes has no
/// rename: tools create the new object, and then delete the old one.
pub fn warning_of_rename(others: &[&Policy], document: &RawValue) -> Option<StatusWarning> {
    let new = policy_in(document)?;
    let is_alike = |old: &&&Policy| {
        old.domain == new.domain
            && old.matches == new.matches
            && old.count_by == new.count_by
            && balances(old).any(|name| balances(&new).any(|other| other == name))
    };
    let old = policy_ref(others.iter().filter(is_alike).map(|old| &old.name).min()?);
    let message = format!(
        "metadata.name: the policy repeats a Balance of {old} without its accounts, so clients lack their grants and can be \
         locked out; if you have renamed that policy, undo the rename"
    );
    Some(StatusWarning::new(WarningReason::AccountsRetired, &message))
}

/// The note of an Event about the deletions among `changes`; `None` if none of these policies has accounts.
pub fn note_of_deletions(stored: &Outlines, changes: &Changes) -> Option<String> {
    let deleted = changes.iter().filter(|(_, change)| **change == Change::Delete);
    let mut texts = Vec::new();
    for before in deleted.filter_map(|(name, _)| stored.limits_of(name)) {
        let warnings = edit_warnings(before, None).into_iter();
        texts.extend(warnings.map(|warning| format!("{}: {}", policy_ref(&before.name), warning.message)));
    }
    if texts.len() > NAMED_MAX {
        let others = texts.split_off(NAMED_MAX).len();
        texts.push(format!("{others} more policies with accounts were deleted"));
    }
    (!texts.is_empty()).then(|| texts.join(". "))
}
