//! The warnings about edits and deletions that take accounts away. Only the write itself shows that, because afterwards
//! neither the resource nor the cluster has the previous version. Pure.

use std::collections::HashMap;

use quorate_api::account_warnings::edit_warnings;
use quorate_api::http::policy_ref;
use quorate_api::spec::PolicyDocument;
use quorate_crds::{StatusWarning, WarningReason};
use quorate_limits::{Policy, PolicyName};

use super::change::{Change, Changes};
use super::documents::Documents;
use super::outlines::Outlines;
use crate::policy::cache::policy_summary::PolicySummary;

/// How many deleted policies one Event names.
const NAMED_MAX: usize = 3;

#[derive(Debug, Default)]
pub struct AccountEdits {
    edited: HashMap<PolicyName, Edit>,
    /// A text for each deleted policy with accounts, until it is reported.
    deleted: Vec<String>,
}

/// The warnings of one generation of a resource.
#[derive(Debug)]
struct Edit {
    uid: Option<String>,
    generation: Option<i64>,
    warnings: Vec<StatusWarning>,
}

impl AccountEdits {
    /// Compares the new versions with those that the cluster has. Call it before they are sent: the response may get lost.
    pub fn note_edits(&mut self, stored: &Outlines, changes: &Changes, documents: &Documents) {
        for (name, change) in changes {
            let Change::Put(summary, _) = change else { continue };
            let Some(before) = stored.limits_of(name).filter(|it| it.options.accounts.is_some()) else { continue };
            let document = documents.get(name).and_then(|json| serde_json::from_str::<PolicyDocument>(json.get()).ok());
            let Some(after) = document.and_then(|document| Policy::try_from(&document).ok()) else { continue };
            let warnings: Vec<_> = edit_warnings(before, Some(&after))
                .iter()
                .map(|warning| StatusWarning::new(WarningReason::AccountsRetired, &warning.to_string()))
                .collect();
            if !warnings.is_empty() {
                let (uid, generation) = (summary.uid.clone(), summary.generation);
                self.edited.insert(name.clone(), Edit { uid, generation, warnings });
            }
        }
    }

    /// Notes the deletions that the cluster has accepted. `stored` still has their policies.
    pub fn note_deletions(&mut self, stored: &Outlines, changes: &Changes) {
        let deleted = changes.iter().filter(|(_, change)| **change == Change::Delete);
        for before in deleted.filter_map(|(name, _)| stored.limits_of(name)) {
            let warnings = edit_warnings(before, None).into_iter();
            self.deleted.extend(warnings.map(|warning| format!("{}: {}", policy_ref(&before.name), warning.message)));
        }
    }

    /// The warnings about the edit that has led to this generation. After a restart, only its status has them.
    pub fn warnings(&self, policy: &PolicySummary) -> Vec<StatusWarning> {
        let is_current = |edit: &&Edit| (&edit.uid, edit.generation) == (&policy.uid, policy.generation);
        if let Some(edit) = self.edited.get(&policy.name).filter(is_current) {
            return edit.warnings.clone();
        }
        let current = policy.status.iter().filter(|status| status.observed_generation == policy.generation);
        current
            .flat_map(|status| &status.warnings)
            .filter(|it| it.is(WarningReason::AccountsRetired))
            .cloned()
            .collect()
    }

    /// Call it when the resource is gone.
    pub fn forget(&mut self, name: &PolicyName) {
        self.edited.remove(name);
    }

    /// The note of an Event about the deletions since the last call; `None` if no policy among them had accounts.
    pub fn take_deletions(&mut self) -> Option<String> {
        let mut texts = std::mem::take(&mut self.deleted);
        if texts.len() > NAMED_MAX {
            let others = texts.split_off(NAMED_MAX).len();
            texts.push(format!("{others} more policies with accounts were deleted"));
        }
        (!texts.is_empty()).then(|| texts.join(". "))
    }
}
