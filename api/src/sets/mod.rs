//! Parses request bodies with many objects: sets and batches. Objects are parsed one at a time, so that no tree of the
//! whole body is built.

mod bodies;

use std::collections::BTreeSet;

use quorate_limits::binding::Binding;
use quorate_limits::{OverrideChange, Owner, Policy, PolicyName, QuotaOverride, TooLarge};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_yaml::Value;

pub use self::bodies::{OverrideBatchBody, SetBody};
use self::bodies::{TOO_MANY_POLICIES, override_list};
use crate::convert::override_name;
use crate::document::{
    ERRORS_MAX, ParsedBinding, binding_from_value, is_binding, is_override, override_from_value, policy_from_value,
};
use crate::error::FieldError;
use crate::http::{Warning, policy_ref};
use crate::spec::PolicyMetadata;
use crate::tree::{SET_BYTES_MAX, invalid_json, json_text, json_value};

const WARNINGS_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedSet {
    /// The owner of the objects. Defaults to [`Owner::Api`].
    pub owner: Owner,
    /// The cluster that the set is for, if the body names one.
    pub cluster_id: Option<String>,
    pub policies: Vec<Policy>,
    /// Those of the field `overrides` and those among `policies`. `None` leaves the owner's overrides unchanged.
    pub overrides: Option<Vec<QuotaOverride>>,
    /// The same for bindings.
    pub bindings: Option<Vec<Binding>>,
    /// Whether the owner's other objects are deleted. Defaults to true.
    pub prune: bool,
    /// Whether the set has overrides or bindings, and neither a policy nor an empty list of them. The owner's policies stay then.
    pub has_only_overrides: bool,
    /// The first 100 of [`ParsedBinding::rounded_weight`].
    pub rounded_weights: Vec<Warning>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetError {
    Invalid(Vec<FieldError>),
    /// The encoded policies are larger than [`Policy::TABLE_BYTES_MAX`]. The reported size is that of the policies up
    /// to the first that does not fit.
    TooLarge(TooLarge),
    /// There are more policies than [`Policy::COUNT_MAX`].
    TooMany,
}

/// Reads the body of `POST /v1/policies:apply` (JSON).
///
/// # Errors
/// Every error, with its field. Two objects of one kind with the same name are an error.
pub fn parse_policy_set(body: &[u8]) -> Result<ParsedSet, SetError> {
    let text = json_text(body, SET_BYTES_MAX).map_err(|error| SetError::Invalid(vec![error]))?;
    // What is missing from a set is deleted, so the sender must say what the list stands for.
    if is_array(&text) {
        let message = r#"is a list; send it as {"policies": […]} or {"overrides": […]}, which replaces all others"#;
        return Err(SetError::Invalid(vec![FieldError::new("", message)]));
    }
    let set: SetBody<'_> = envelope(&text).map_err(|error| {
        if error.message.starts_with(TOO_MANY_POLICIES) { SetError::TooMany } else { SetError::Invalid(vec![error]) }
    })?;
    if set.policies.is_none() && set.overrides.is_none() && set.bindings.is_none() {
        return Err(SetError::Invalid(vec![FieldError::new("", "missing field `policies`")]));
    }
    let mut read = ParsedObjects::default();
    let reserved = match set.owner {
        Some(Owner::Builtin) => Some("builtin is reserved for the limiter"),
        Some(Owner::Direct) => Some("direct is reserved for the routes under /v1/overrides"),
        _ => None,
    };
    read.errors.extend(reserved.map(|why| FieldError::new("owner", format!("{why}; use api, files or operator"))));
    let mut bytes = 0;
    let max = usize::try_from(Policy::TABLE_BYTES_MAX).unwrap_or(usize::MAX);
    for (path, value) in entries("policies", set.policies.as_deref().unwrap_or_default()) {
        match value {
            _ if read.is_full() => break,
            Ok(value) if is_binding(&value) => read.add_binding(&path, Ok(value)),
            Ok(value) if is_override(&value) => read.add_override(&path, Ok(value)),
            value => bytes += read.add_policy(&path, value),
        }
        // An inline override of a few bytes can expand to all limits of its policy, so parsing stops here.
        if bytes > max {
            return Err(SetError::TooLarge(TooLarge { bytes, max }));
        }
    }
    read.add_overrides("overrides", set.overrides.as_deref().unwrap_or_default());
    for (path, entry) in entries("bindings", set.bindings.as_deref().unwrap_or_default()) {
        if read.is_full() {
            break;
        }
        read.add_binding(&path, entry);
    }
    if !read.errors.is_empty() {
        return Err(SetError::Invalid(read.errors));
    }
    Ok(ParsedSet {
        owner: set.owner.unwrap_or(Owner::Api),
        cluster_id: set.cluster_id,
        has_only_overrides: read.policies.is_empty() && set.policies.is_none_or(|list| !list.is_empty()),
        policies: read.policies,
        overrides: Some(read.overrides).filter(|found| set.overrides.is_some() || !found.is_empty()),
        bindings: Some(read.bindings).filter(|found| set.bindings.is_some() || !found.is_empty()),
        prune: set.prune.unwrap_or(true),
        rounded_weights: read.rounded_weights,
    })
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedBatch {
    /// The cluster that the batch is for, if the body names one.
    pub cluster_id: Option<String>,
    /// Its lists have the order of the body. The owner defaults to [`Owner::Direct`].
    pub change: OverrideChange,
}

/// Reads the body of `POST /v1/overrides:batch` (JSON). An array is read as the field `put`.
///
/// # Errors
/// Every error, with its field. A name may occur only once in a batch.
pub fn parse_override_batch(body: &[u8]) -> Result<ParsedBatch, Vec<FieldError>> {
    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Array<'a>(#[serde(borrow, deserialize_with = "override_list")] Option<Vec<&'a RawValue>>);

    let text = json_text(body, SET_BYTES_MAX).map_err(|error| vec![error])?;
    let batch: Result<OverrideBatchBody<'_>, _> = if is_array(&text) {
        envelope(&text).map(|Array(put)| OverrideBatchBody { owner: None, cluster_id: None, put, delete: None })
    } else {
        envelope(&text)
    };
    let batch = batch.map_err(|error| vec![error])?;
    let mut read = ParsedObjects::default();
    let mut delete = Vec::new();
    if matches!(batch.owner, Some(Owner::Builtin | Owner::Files)) {
        read.errors.push(FieldError::new("owner", "cannot write a batch; use direct, api or operator"));
    }
    read.add_overrides("put", &batch.put.unwrap_or_default());
    for (path, value) in entries("delete", &batch.delete.unwrap_or_default()) {
        match value.and_then(|value| deleted_name(&value)) {
            _ if read.is_full() => break,
            Ok(name) if read.override_names.insert(name.clone()) => delete.push(name),
            Ok(name) => read.errors.push(FieldError::new(path, duplicate(&name))),
            Err(error) => read.errors.push(error.within(&path)),
        }
    }
    if !read.errors.is_empty() {
        return Err(read.errors);
    }
    let change = OverrideChange { owner: batch.owner.unwrap_or(Owner::Direct), put: read.overrides, delete };
    Ok(ParsedBatch { cluster_id: batch.cluster_id, change })
}

/// Reads `"namespace/name"`, or an object with these two fields.
fn deleted_name(value: &Value) -> Result<PolicyName, FieldError> {
    let parts = match value {
        Value::String(text) => text.split_once('/'),
        Value::Mapping(fields) if fields.len() == 2 => value["namespace"].as_str().zip(value["name"].as_str()),
        _ => None,
    };
    let (namespace, name) = parts.ok_or_else(|| FieldError::new("", r#"is not a name; write it like "shop/acme""#))?;
    override_name(&PolicyMetadata { name: Some(name.to_owned()), namespace: Some(namespace.to_owned()) })
        .map_err(|invalid| FieldError::new("", invalid.0.into_iter().next().map_or_default(|it| it.message)))
}

/// serde would read its items as the fields of a struct.
fn is_array(json: &str) -> bool {
    json.trim_start().starts_with('[')
}

/// Parses the fields around the lists. An error of syntax comes first, wherever it is.
fn envelope<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, FieldError> {
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| invalid_json(&error))?;
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text))
        .map_err(|error| FieldError::from_serde(&error))
}

type ParsedEntry = Result<Value, FieldError>;

/// The tree of each entry of a list, with its path.
fn entries(field: &str, list: &[&RawValue]) -> impl Iterator<Item = (String, ParsedEntry)> {
    list.iter()
        .enumerate()
        .map(move |(i, json)| (format!("{field}[{i}]"), json_value(json.get().as_bytes(), SET_BYTES_MAX)))
}

fn duplicate(name: &PolicyName) -> String {
    format!("{} is a duplicate; keep one of them", policy_ref(name))
}

/// What has been read from a body so far.
#[derive(Default)]
struct ParsedObjects {
    policies: Vec<Policy>,
    policy_names: BTreeSet<PolicyName>,
    overrides: Vec<QuotaOverride>,
    override_names: BTreeSet<PolicyName>,
    bindings: Vec<Binding>,
    binding_names: BTreeSet<PolicyName>,
    rounded_weights: Vec<Warning>,
    errors: Vec<FieldError>,
}

impl ParsedObjects {
    fn is_full(&self) -> bool {
        self.errors.len() >= ERRORS_MAX
    }

    /// Returns its encoded size.
    fn add_policy(&mut self, path: &str, entry: ParsedEntry) -> usize {
        let Some(policy) = self.parse(path, entry, policy_from_value) else { return 0 };
        if !self.policy_names.insert(policy.name.clone()) {
            self.errors.push(FieldError::new("metadata.name", duplicate(&policy.name)).within(path));
        }
        let bytes = policy.encoded_bytes();
        self.policies.push(policy);
        bytes
    }

    fn add_overrides(&mut self, field: &str, list: &[&RawValue]) {
        for (path, entry) in entries(field, list) {
            if self.is_full() {
                break;
            }
            self.add_override(&path, entry);
        }
    }

    fn add_override(&mut self, path: &str, entry: ParsedEntry) {
        let Some(object) = self.parse(path, entry, override_from_value) else { return };
        if !self.override_names.insert(object.name.clone()) {
            self.errors.push(FieldError::new("metadata.name", duplicate(&object.name)).within(path));
        }
        self.overrides.push(object);
    }

    fn add_binding(&mut self, path: &str, entry: ParsedEntry) {
        let Some(ParsedBinding { binding, rounded_weight }) = self.parse(path, entry, binding_from_value) else {
            return;
        };
        if !self.binding_names.insert(binding.name.clone()) {
            self.errors.push(FieldError::new("metadata.name", duplicate(&binding.name)).within(path));
        }
        if self.rounded_weights.len() < WARNINGS_MAX {
            self.rounded_weights.extend(rounded_weight.map(|mistake| Warning::new(&binding.name, mistake)));
        }
        self.bindings.push(binding);
    }

    fn parse<T>(
        &mut self,
        path: &str,
        entry: ParsedEntry,
        parse: fn(Value) -> Result<T, Vec<FieldError>>,
    ) -> Option<T> {
        let parsed = entry.map_err(|error| vec![error]).and_then(parse);
        parsed.map_err(|errors| self.errors.extend(errors.into_iter().map(|error| error.within(path)))).ok()
    }
}

#[cfg(test)]
mod tests;
