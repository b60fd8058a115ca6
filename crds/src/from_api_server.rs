//! Parses resources from an API server whose definitions may have another version than this program. Newer definitions
//! have fields and values that this program does not know, and add them as defaults to objects that nobody changed.
//! Such an object is still parsed, and the parts that were ignored are reported. Files and request bodies are parsed
//! strictly ([`quorate_api::document`]).

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::LazyLock;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{CustomResourceExt, Resource};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use crate::{QuotaBinding, QuotaOverride, QuotaPolicy, RateLimitCluster};
use quorate_api::FieldError;

/// Maximum number of unknown fields and of errors that are reported; an object may have any number.
const REPORTED_MAX: usize = 16;
/// Maximum length of a reported path or value, in characters.
const NAME_CHARS_MAX: usize = 128;

/// A required field, and the placeholder for a value that cannot be parsed.
type RequiredField = (&'static str, fn() -> Value);

pub trait KnownResource: Resource<DynamicType = ()> + DeserializeOwned {
    const REQUIRED: &[RequiredField];

    /// The schema of the spec in this version's own definition.
    fn spec_schema() -> &'static Value;
}

impl KnownResource for QuotaPolicy {
    const REQUIRED: &[RequiredField] = &[("limits", || json!([]))];

    fn spec_schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema::<QuotaPolicy>);
        &SCHEMA
    }
}

impl KnownResource for QuotaOverride {
    const REQUIRED: &[RequiredField] = &[("policyRef", || json!({ "name": "" })), ("match", || json!([]))];

    fn spec_schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema::<QuotaOverride>);
        &SCHEMA
    }
}

impl KnownResource for QuotaBinding {
    const REQUIRED: &[RequiredField] = &[("keys", || json!([]))];

    fn spec_schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema::<QuotaBinding>);
        &SCHEMA
    }
}

impl KnownResource for RateLimitCluster {
    const REQUIRED: &[RequiredField] = &[("version", || json!(""))];

    fn spec_schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema::<RateLimitCluster>);
        &SCHEMA
    }
}

fn spec_schema<K: CustomResourceExt>() -> Value {
    let definition = K::crd();
    let schema = definition.spec.versions.into_iter().next().and_then(|version| version.schema);
    let mut schema = serde_json::to_value(schema).unwrap_or_default();
    schema["openAPIV3Schema"]["properties"]["spec"].take()
}

/// An object of any version of its definition. It dereferences to the part that could be parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct FromApiServer<K> {
    object: K,
    unknown: Vec<String>,
    errors: Vec<FieldError>,
}

impl<K> FromApiServer<K> {
    /// Paths of the fields and values in the spec that this version does not know. The object does not contain them. At
    /// most 16.
    pub fn unknown(&self) -> &[String] {
        &self.unknown
    }

    /// Invalid fields of the spec. The object is as if they had not been set.
    pub fn errors(&self) -> &[FieldError] {
        &self.errors
    }

    pub fn is_whole(&self) -> bool {
        self.unknown.is_empty() && self.errors.is_empty()
    }

    /// Whether this field of the spec was parsed without an error.
    pub fn has_read(&self, field: &str) -> bool {
        let is_in =
            |path: &str| path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        !self.errors.iter().any(|error| is_in(&error.path))
    }
}

impl<K> From<K> for FromApiServer<K> {
    fn from(object: K) -> Self {
        Self { object, unknown: Vec::new(), errors: Vec::new() }
    }
}

impl<K> Deref for FromApiServer<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.object
    }
}

impl<'de, K: KnownResource> Deserialize<'de> for FromApiServer<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read(Value::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl<K: Resource> Resource for FromApiServer<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dynamic)
    }

    fn group(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dynamic)
    }

    fn version(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dynamic)
    }

    fn plural(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dynamic)
    }

    fn meta(&self) -> &ObjectMeta {
        self.object.meta()
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.object.meta_mut()
    }
}

/// Parses as much as possible. Fails only for invalid metadata, whose format is the same on every API server.
fn read<K: KnownResource>(mut value: Value) -> Result<FromApiServer<K>, FieldError> {
    let mut unknown = Vec::new();
    if let Some(spec) = value.get_mut("spec") {
        prune(spec, K::spec_schema(), "spec", &mut unknown);
    }
    let mut errors: Vec<FieldError> = Vec::new();
    // Each iteration removes a field or inserts a required one, so the loop ends.
    loop {
        let error = match serde_path_to_error::deserialize(&value) {
            Ok(object) => return Ok(FromApiServer { object, unknown, errors }),
            Err(error) => FieldError::from_serde(&error),
        };
        if !repair::<K>(&mut value, &error.path) {
            return Err(error);
        }
        // Errors in the status are not reported, because the operator rewrites it. Nor is an error of the whole spec
        // after a part of it was removed, because the removal caused it.
        let is_new = error.path != "spec" || (errors.is_empty() && unknown.is_empty());
        if !error.path.starts_with("status") && is_new && errors.len() < REPORTED_MAX {
            errors.push(error);
        }
    }
}

/// Removes the fields and values that are not in the schema, as an API server of that version would.
fn prune(value: &mut Value, schema: &Value, path: &str, unknown: &mut Vec<String>) {
    let mut name = |what: String| {
        if unknown.len() < REPORTED_MAX {
            unknown.push(what.chars().take(NAME_CHARS_MAX).collect());
        }
    };
    match value {
        Value::Object(fields) if schema["x-kubernetes-preserve-unknown-fields"] != true => {
            let Some(properties) = schema["properties"].as_object() else { return };
            fields.retain(|field, value| {
                let at = format!("{path}.{field}");
                match properties.get(field) {
                    None if value.is_null() => {}
                    None => name(at),
                    Some(schema) if is_unknown(value, schema) => name(format!("{at}: {value}")),
                    Some(_) => return true,
                }
                false
            });
            for (field, value) in fields {
                prune(value, &properties[field], &format!("{path}.{field}"), unknown);
            }
        }
        Value::Array(items) => {
            for (i, item) in items.iter_mut().enumerate() {
                prune(item, &schema["items"], &format!("{path}[{i}]"), unknown);
            }
        }
        _ => {}
    }
}

/// Whether the value is a string that the schema's enum does not contain.
fn is_unknown(value: &Value, schema: &Value) -> bool {
    value.is_string() && schema["enum"].as_array().is_some_and(|values| !values.contains(value))
}

/// Removes an invalid field, or inserts the placeholder for a missing one. Returns whether that changed anything.
fn repair<K: KnownResource>(value: &mut Value, path: &str) -> bool {
    let mut names = path.split(['.', '[']);
    let part = names.next().unwrap_or_default();
    let field = names.next().unwrap_or_default();
    if part == "metadata" {
        return false;
    }
    let part = if part == "status" { part } else { "spec" };
    if value[part].as_object_mut().is_some_and(|fields| fields.remove(field).is_some()) {
        return true;
    }
    if part == "status" {
        return !value[part].take().is_null();
    }
    if !value[part].is_object() {
        value[part] = json!({});
    }
    let mut is_changed = false;
    for (name, stand_in) in K::REQUIRED {
        if value[part].get(name).is_none() {
            value[part][name] = stand_in();
            is_changed = true;
        }
    }
    is_changed
}

#[cfg(test)]
mod tests;
