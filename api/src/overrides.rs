//! The types of the HTTP API under `/v1/overrides`.

use std::collections::BTreeMap;

use quorate_limits::{Misfit, Owner, Policy, StoredOverride};
use serde::{Deserialize, Serialize};

use crate::hidden::Hidden;
use crate::spec::OverrideDocument;
use crate::warnings::override_warnings;

/// An override as `GET /v1/overrides/{ns}/{name}` returns it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OverrideView {
    #[serde(flatten)]
    pub document: OverrideDocument,
    /// The revision of the overrides at which it was written.
    pub revision: u64,
    /// Only the owner may change it.
    pub owner: Owner,
    pub status: OverrideStatus,
}

impl OverrideView {
    /// `policy` is the one that the override names, if it exists. `twins` are the other overrides with its conditions.
    pub fn of(stored: &StoredOverride, policy: Option<&Policy>, twins: &[StoredOverride]) -> Self {
        let definition = &stored.definition;
        let misfit = policy.map_or(Some(Misfit::NoPolicy), |policy| definition.limits_in(policy).err());
        let mut hidden =
            policy.and_then(|policy| Hidden::of(definition, policy, twins.iter().map(|it| &it.definition), true));
        let (state, message) = match (definition.expires_at.filter(|_| stored.is_expired), misfit) {
            (Some(date), _) => {
                (OverrideState::Expired, Some(format!("it expired at {date}; delete it, or set a later expiresAt")))
            }
            (None, Some(misfit)) => (OverrideState::from(&misfit), Some(misfit.to_string())),
            (None, None) => match hidden.take_if(|hidden| hidden.is_always) {
                Some(hidden) => (OverrideState::Hidden, Some(format!("it {}", hidden.message))),
                None => (OverrideState::Enforced, None),
            },
        };
        let document = OverrideDocument::from(definition);
        let warnings = override_warnings(&document.spec).into_iter().chain(hidden.map(Hidden::into_warning));
        let warnings = warnings.map(|warning| warning.to_string()).collect();
        let status = OverrideStatus { state, message, warnings };
        Self { document, revision: stored.revision, owner: stored.owner, status }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OverrideStatus {
    pub state: OverrideState,
    /// Why it has no effect and what to do, as human-readable text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Why it may not apply, as human-readable text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Only an override that is `Enforced` has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverrideState {
    Enforced,
    Expired,
    PolicyNotFound,
    LimitNotFound,
    /// It sets a value that the algorithm or period of the limit does not have.
    FieldNotValid,
    /// Another override takes precedence for all its requests.
    Hidden,
}

impl From<&Misfit> for OverrideState {
    fn from(misfit: &Misfit) -> Self {
        match misfit {
            Misfit::NoPolicy => Self::PolicyNotFound,
            Misfit::NoLimit(_) => Self::LimitNotFound,
            Misfit::Field { .. } => Self::FieldNotValid,
        }
    }
}

/// The answer of `GET /v1/overrides`: one page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OverrideList {
    pub revision: u64,
    /// Sorted by name.
    pub overrides: Vec<OverrideView>,
    /// The parameter `after` of the next page; absent on the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The body of `POST /v1/overrides:batch`, as a client writes it. A node parses it with [`crate::parse_override_batch`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OverrideBatch<D = OverrideDocument> {
    /// `direct`, which is the default, `api` or `operator`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// The cluster that the batch is for; a node of another cluster rejects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    #[serde(default = "Vec::new")]
    pub put: Vec<D>,
    /// Each as `namespace/name`.
    #[serde(default)]
    pub delete: Vec<String>,
}

/// The answer of `GET /v1/overrides:digests`, by which an owner finds the namespaces that differ from its own state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OverrideDigests {
    pub cluster_id: String,
    pub revision: u64,
    pub namespaces: BTreeMap<String, NamespaceDigest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceDigest {
    pub count: u64,
    /// How many of them have expired.
    pub expired: u64,
    /// The wrapping sum of [`quorate_limits::QuotaOverride::digest`], as 16 hex digits.
    pub digest: String,
}
