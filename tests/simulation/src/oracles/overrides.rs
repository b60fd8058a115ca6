//! Checks that a request which is sent after a write of overrides was answered is decided by that write or a later one, and
//! that an override ends when it expires.

use std::collections::BTreeMap;

use quorate_limits::{OverrideChange, PolicyName};

/// The domain of these policies. They never change, and each client has at most one override in each.
pub const DOMAIN: &str = "overridden";
/// The domain of the policy for whose clients overrides are imported. The reference model does not follow its counters.
pub const IMPORT_DOMAIN: &str = "imported";
/// The limit of a client without an override. No override has it.
pub const POLICY_LIMIT: u64 = 6;

/// What a write has made of an override.
#[derive(Clone, Copy, Debug)]
struct Version {
    revision: u64,
    /// `None` if the client is exempt.
    limit: Option<u64>,
    expires_at: Option<u64>,
}

/// Every version of each override, in the order of the log.
#[derive(Default)]
pub struct OverrideVersions(BTreeMap<PolicyName, Vec<Version>>);

impl OverrideVersions {
    pub fn changed(&mut self, change: &OverrideChange, revision: u64) {
        for name in &change.delete {
            self.0.entry(name.clone()).or_default().push(Version::absent(revision));
        }
        for put in &change.put {
            let limit = put.limits.first().and_then(|values| values.limit);
            let version = Version { revision, limit, expires_at: put.expires_at.map(|date| date.0) };
            self.0.entry(put.name.clone()).or_default().push(version);
        }
    }

    /// Checks the limit in a response, which is `None` for an exempt client. Before the request was sent, a write of the
    /// override was answered with the revision `known`. It was decided by a date from `earliest` to `latest`.
    ///
    /// # Errors
    /// No version since that write has this limit at such a date.
    pub fn decided(
        &self,
        name: &PolicyName,
        limit: Option<u64>,
        known: u64,
        (earliest, latest): (u64, u64),
    ) -> Result<(), String> {
        let mut versions = vec![Version::absent(0)];
        versions.extend(self.0.get(name).into_iter().flatten());
        let current = &versions[versions.iter().rposition(|version| version.revision <= known).unwrap_or(0)..];
        let explains = |version: &Version| {
            (limit == version.limit && version.expires_at.is_none_or(|end| earliest < end))
                || (limit == Some(POLICY_LIMIT) && version.expires_at.is_some_and(|end| end <= latest))
        };
        if current.iter().any(explains) {
            return Ok(());
        }
        Err(format!(
            "{name:?}: decided by the limit {limit:?} between {earliest} and {latest}, instead of by {current:?}"
        ))
    }
}

impl Version {
    fn absent(revision: u64) -> Self {
        Self { revision, limit: Some(POLICY_LIMIT), expires_at: None }
    }
}

/// The highest revision with which a write of each override was answered.
#[derive(Default)]
pub struct ObservedOverrides(BTreeMap<PolicyName, u64>);

impl ObservedOverrides {
    pub fn written(&mut self, name: PolicyName, revision: u64) {
        let known = self.0.entry(name).or_default();
        *known = revision.max(*known);
    }

    pub fn known(&self, name: &PolicyName) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }
}
