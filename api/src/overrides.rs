//! The types of the HTTP API under `/v1/overrides`.

use std::collections::BTreeMap;

use quorate_limits::{Misfit, Owner, Policy, StoredOverride};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hidden::Hidden;
use crate::override_mistakes::override_mistakes;
use crate::owners::override_owner;
use crate::spec::OverrideDocument;
use crate::warnings::override_warnings;

/// An override as a node has applied it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverrideView {
    #[serde(flatten)]
    pub document: OverrideDocument,
    /// The revision of the overrides at which it was written.
    pub revision: u64,
    /// Its [owner](../policies.md#owners). Only the owner may change it.
    #[schemars(schema_with = "override_owner")]
    pub owner: Owner,
    /// Whether it has an effect.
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
        let likely_mistakes = policy.into_iter().flat_map(|policy| override_mistakes(definition, policy));
        let warnings = warnings.chain(likely_mistakes).map(|warning| warning.to_string()).collect();
        let status = OverrideStatus { state, message, warnings };
        Self { document, revision: stored.revision, owner: stored.owner, status }
    }
}

/// Whether an override has an effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverrideStatus {
    /// Only an `Enforced` override has an effect.
    pub state: OverrideState,
    /// Unless it is `Enforced`: why it has no effect, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Only if there are any: likely mistakes, such as an invisible character in a condition or a new `limit` for a
    /// `Balance`, and what hides it for some requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Only an override that is `Enforced` has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OverrideState {
    /// It applies to the requests that it matches, unless a more specific override does.
    Enforced,
    /// The cluster's date has reached `expiresAt`. The override remains stored until its owner changes or deletes it.
    Expired,
    /// Its policy does not exist. It takes effect once the policy does.
    PolicyNotFound,
    /// A limit that it names does not exist. It takes effect once the limit does.
    LimitNotFound,
    /// It sets a field that the limit does not have, such as `burst` for a `FixedWindow`.
    FieldNotValid,
    /// Another override [takes precedence](../policies.md#precedence) for all its requests, or its policy matches none
    /// of them.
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

/// A page of overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverrideList {
    /// The revision of the overrides that this node has applied. It is separate from the policy revision.
    pub revision: u64,
    /// The overrides, sorted by namespace and name.
    pub overrides: Vec<OverrideView>,
    /// The parameter `after` for the next page. Absent on the last.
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

/// Digests by which an owner finds the namespaces that differ from its own state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverrideDigests {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The revision of the overrides that this node has applied. It is separate from the policy revision.
    pub revision: u64,
    /// For each namespace, a digest of the owner's overrides in it.
    pub namespaces: BTreeMap<String, NamespaceDigest>,
}

/// A digest of an owner's overrides in one namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceDigest {
    /// The number of overrides.
    pub count: u64,
    /// How many of them have expired.
    pub expired: u64,
    /// A hash of all of them, as 16 hex digits.
    // The wrapping sum of `quorate_limits::QuotaOverride::digest`.
    #[schemars(extend("pattern" = "^[0-9a-f]{16}$"))]
    pub digest: String,
}
