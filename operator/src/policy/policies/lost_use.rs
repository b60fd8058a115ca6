//! Describes the use that a deletion of policies resets. Pure.

use quorate_api::http::policy_ref;
use quorate_api::long_limit;
use quorate_api::spec::{Enforcement, QuotaPolicySpec};

use super::change::{Change, Changes};
use crate::limiter::PolicyRow;
use crate::policy::cache::describe::limits_text;

/// How many policies one Event names.
const NAMED_MAX: usize = 3;

/// The deleted policies that had neither `keepUseFor` nor `accounts`: whether each had a limit longer than a day, and its description.
#[derive(Debug)]
pub struct LostUse(Vec<(bool, String)>);

pub struct LostUseReport {
    pub note: String,
    /// Whether a limit was longer than a day.
    pub is_serious: bool,
}

impl LostUse {
    /// `rows` are the cluster's policies before the changes.
    pub fn of(rows: &[PolicyRow], changes: &Changes) -> Self {
        let lost = |row: &PolicyRow| {
            let name = Some(row.name()).filter(|name| changes.get(name) == Some(&Change::Delete))?;
            // A policy with fields of a newer version may have its own rules.
            let spec: QuotaPolicySpec = serde_json::from_str(row.spec.get()).ok()?;
            let spec = QuotaPolicySpec { enforcement: Enforcement::Enforce, ..spec };
            let text = format!("{}: {}", policy_ref(&name), limits_text(&spec));
            spec.kept_use().is_none().then(|| (long_limit(&spec).is_some(), text))
        };
        Self(rows.iter().filter_map(lost).collect())
    }

    /// `None` if nothing was lost. The policies with long limits come first.
    pub fn report(mut self) -> Option<LostUseReport> {
        self.0.sort_by_key(|(is_long, _)| !is_long);
        let is_serious = self.0.first()?.0;
        let mut named: Vec<_> = self.0.iter().take(NAMED_MAX).map(|(_, text)| text.clone()).collect();
        named.extend((self.0.len() > NAMED_MAX).then(|| format!("and {} more", self.0.len() - NAMED_MAX)));
        let note = format!(
            "Policies without spec.keepUseFor were deleted, so their clients start from zero if they are created again; \
             only a backup has their use. {}",
            named.join("; ")
        );
        Some(LostUseReport { note, is_serious })
    }
}
