//! Parses one `QuotaPolicy` from text, or a set of them from a request body. JSON and YAML go through the same steps:
//! text, tree, resource, policy.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Owner, Policy, TooLarge};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_yaml::Value;

use crate::error::{FieldError, quoted};
use crate::http::policy_ref;
use crate::spec::{API_VERSION, KIND, PolicyDocument, PolicyMetadata, QuotaPolicySpec};
use crate::tree::{SET_BYTES_MAX, TEXT_BYTES_MAX, json_value, yaml_value};

/// Reads the body of `PUT /v1/policies/{ns}/{name}`: one `QuotaPolicy`, as YAML or as JSON.
///
/// # Errors
/// Every error, with its field.
pub fn parse_policy(body: &[u8], is_yaml: bool) -> Result<Policy, Vec<FieldError>> {
    let value = if is_yaml { yaml_value(body) } else { json_value(body, TEXT_BYTES_MAX) };
    policy_from_value(value.map_err(|error| vec![error])?)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedSet {
    /// The owner of the policies. Defaults to [`Owner::Api`].
    pub owner: Owner,
    /// The cluster that the set is for, if the body names one.
    pub cluster_id: Option<String>,
    pub policies: Vec<Policy>,
}

/// Reads the body of `POST /v1/policies:apply` (JSON).
///
/// # Errors
/// Every error, with its field. Two policies with the same name are an error.
pub fn parse_policy_set(body: &[u8]) -> Result<ParsedSet, SetError> {
    #[derive(Deserialize)]
    #[serde(
        rename_all = "camelCase",
        deny_unknown_fields,
        expecting = "an object with `owner`, `clusterId` and `policies`"
    )]
    struct Set {
        owner: Option<Owner>,
        cluster_id: Option<String>,
        policies: Vec<Value>,
    }

    let value = json_value(body, SET_BYTES_MAX).map_err(|error| SetError::Invalid(vec![error]))?;
    let set: Set =
        serde_path_to_error::deserialize(value).map_err(|e| SetError::Invalid(vec![FieldError::from_serde(&e)]))?;
    let mut errors = Vec::new();
    if set.owner == Some(Owner::Builtin) {
        errors.push(FieldError::new("owner", "builtin is reserved for the limiter; use api, files or operator"));
    }
    let mut names = BTreeSet::new();
    let mut policies = Vec::with_capacity(set.policies.len());
    let (mut bytes, max) = (0, usize::try_from(Policy::TABLE_BYTES_MAX).unwrap_or(usize::MAX));
    for (i, value) in set.policies.into_iter().enumerate() {
        let path = format!("policies[{i}]");
        match policy_from_value(value) {
            Ok(policy) => {
                if !names.insert(policy.name.clone()) {
                    let message = format!("{} is a duplicate; keep one of them", policy_ref(&policy.name));
                    errors.push(FieldError::new("metadata.name", message).within(&path));
                }
                bytes += policy.encoded_bytes();
                // An override of a few bytes can expand to all limits of its policy, so parsing stops here.
                if bytes > max {
                    return Err(SetError::TooLarge(TooLarge { bytes, max }));
                }
                policies.push(policy);
            }
            Err(found) => errors.extend(found.into_iter().map(|error| error.within(&path))),
        }
    }
    let owner = set.owner.unwrap_or(Owner::Api);
    if errors.is_empty() {
        Ok(ParsedSet { owner, cluster_id: set.cluster_id, policies })
    } else {
        Err(SetError::Invalid(errors))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetError {
    Invalid(Vec<FieldError>),
    /// The encoded policies are larger than [`Policy::TABLE_BYTES_MAX`]. The reported size is that of the policies up
    /// to the first that does not fit.
    TooLarge(TooLarge),
}

pub(crate) fn policy_from_value(value: Value) -> Result<Policy, Vec<FieldError>> {
    check_kind(&value)?;
    let document: Document = serde_path_to_error::deserialize(value).map_err(|e| vec![FieldError::from_serde(&e)])?;
    Policy::try_from(&PolicyDocument::from(document)).map_err(|invalid| invalid.0)
}

/// Checked first, so that a document of another kind is reported as such and not for its unknown fields.
fn check_kind(value: &Value) -> Result<(), Vec<FieldError>> {
    let Some(fields) = value.as_mapping() else {
        return Err(vec![FieldError::new(
            "",
            format!("is not an object; write a {KIND} with apiVersion, kind, metadata and spec"),
        )]);
    };
    let errors: Vec<_> = [("apiVersion", API_VERSION), ("kind", KIND)]
        .into_iter()
        .filter_map(|(field, wanted)| match fields.get(field) {
            Some(Value::String(found)) if found == wanted => None,
            Some(Value::String(found)) => {
                Some(FieldError::new(field, format!("{} is not supported here; write {wanted}", quoted(found))))
            }
            Some(_) => Some(FieldError::new(field, format!("is not a string; write {wanted}"))),
            None => Some(FieldError::new(field, format!("is missing; write {wanted}"))),
        })
        .collect();
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// A resource as users write it. Unlike kube's own type, it rejects unknown fields outside `spec` too, so that a typo
/// in `namespace` cannot put a policy into another namespace. `rename_all` drops the underscores of unused fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Document {
    _api_version: IgnoredAny,
    _kind: IgnoredAny,
    metadata: Metadata,
    spec: QuotaPolicySpec,
    _status: Option<IgnoredAny>,
}

/// The fields of an object's metadata. Fields that the API server sets are accepted, so that the output of
/// `kubectl get -o yaml` can be parsed.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name` and `namespace`")]
struct Metadata {
    name: Option<String>,
    namespace: Option<String>,
    _labels: Option<BTreeMap<String, String>>,
    _annotations: Option<BTreeMap<String, String>>,
    _creation_timestamp: Option<IgnoredAny>,
    _finalizers: Option<IgnoredAny>,
    _generation: Option<IgnoredAny>,
    _managed_fields: Option<IgnoredAny>,
    _owner_references: Option<IgnoredAny>,
    _resource_version: Option<IgnoredAny>,
    _uid: Option<IgnoredAny>,
}

impl From<Document> for PolicyDocument {
    fn from(document: Document) -> Self {
        let Metadata { name, namespace, .. } = document.metadata;
        Self::new(PolicyMetadata { name, namespace }, document.spec)
    }
}

#[cfg(test)]
mod tests;
