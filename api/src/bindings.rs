//! The types of the HTTP API under `/v1/bindings`, and what `/v1/explain` says about a binding.

use quorate_limits::Owner;
use serde::{Deserialize, Serialize};

use crate::spec::{BindingDocument, CostSpec, KeyFrom};

/// A binding as `GET /v1/bindings/{ns}/{name}` returns it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BindingView {
    #[serde(flatten)]
    pub document: BindingDocument,
    /// The revision at which it took effect.
    pub revision: u64,
    /// Only the owner may change it.
    pub owner: Owner,
}

/// The answer of `GET /v1/bindings`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BindingList {
    pub revision: u64,
    /// Sorted by name.
    pub bindings: Vec<BindingView>,
}

/// A body of `POST /v1/policies:apply` that has only bindings, and so leaves policies and overrides unchanged. A node parses it
/// with [`crate::parse_policy_set`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BindingSet<B = BindingDocument> {
    /// Defaults to `api`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// The cluster that the set is for; a node of another cluster rejects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    pub bindings: Vec<B>,
    /// Whether the owner's other bindings are deleted. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prune: Option<bool>,
}

/// The binding by which `/v1/explain` has made its request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedBinding {
    /// `namespace/name`.
    pub name: String,
    /// All its routes, each as `namespace/name`.
    pub routes: Vec<String>,
    /// The entries of the descriptor.
    pub keys: Vec<ExplainedKey>,
    pub costs: Vec<CostSpec>,
    /// Its likely mistakes, as human-readable text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedKey {
    pub key: String,
    pub from: KeyFrom,
    /// The name of the claim or header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Empty if the caller gave none, as for a request that lacks the claim or header.
    pub value: String,
}
