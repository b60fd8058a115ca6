//! The bodies of sets and batches, with each object still as JSON.

use std::marker::PhantomData;

use quorate_limits::binding::Binding;
use quorate_limits::{Owner, Policy, QuotaOverride};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny};
use serde_json::value::RawValue;

use crate::body::BoundedList;
use crate::owners::{batch_owner, set_owner};
use crate::spec::{BindingDocument, OverrideDocument, PolicyDocument};

pub(super) const TOO_MANY_POLICIES: &str = "has too many entries";

/// The objects of one owner. At least one of `policies`, `overrides` and `bindings` is required.
#[derive(Deserialize, JsonSchema)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "an object with `owner`, `clusterId` and `policies`"
)]
#[schemars(rename = "PolicySet")]
pub struct SetBody<'a> {
    /// The [owner](../policies.md#owners) of the objects.
    #[schemars(default, schema_with = "set_owner", extend("default" = Owner::Api))]
    pub(super) owner: Option<Owner>,
    /// If it is set, a node of another cluster rejects the request with 409.
    pub(super) cluster_id: Option<String>,
    /// The policies. The list may also contain overrides and bindings. `null` is an empty list, because Go encodes a nil
    /// slice that way.
    #[serde(borrow, default, deserialize_with = "given_policy_list")]
    #[schemars(schema_with = "objects")]
    pub(super) policies: Option<Vec<&'a RawValue>>,
    /// The overrides. A set without any leaves the owner's overrides unchanged. To delete them all, send `[]`.
    #[serde(borrow, default, deserialize_with = "override_list")]
    #[schemars(with = "Option<Vec<OverrideDocument>>")]
    pub(super) overrides: Option<Vec<&'a RawValue>>,
    /// The bindings. A set without any leaves the owner's bindings unchanged. To delete them all, send `[]`.
    #[serde(borrow, default, deserialize_with = "binding_list")]
    #[schemars(with = "Option<Vec<BindingDocument>>")]
    pub(super) bindings: Option<Vec<&'a RawValue>>,
    /// Whether the owner's other objects are deleted.
    #[schemars(extend("default" = true))]
    pub(super) prune: Option<bool>,
    /// Ignored, so that the response of `GET /v1/policies` can be sent back.
    #[schemars(with = "Option<u64>")]
    _revision: Option<IgnoredAny>,
}

/// Overrides of one owner to write and to delete.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `put` and `delete`")]
#[schemars(rename = "OverrideBatch")]
pub struct OverrideBatchBody<'a> {
    /// The [owner](../policies.md#owners) of the overrides.
    #[schemars(default, schema_with = "batch_owner", extend("default" = Owner::Direct))]
    pub(super) owner: Option<Owner>,
    /// If it is set, a node of another cluster rejects the batch with 409.
    pub(super) cluster_id: Option<String>,
    /// The overrides to create or replace.
    #[serde(borrow, default, deserialize_with = "override_list")]
    #[schemars(with = "Option<Vec<OverrideDocument>>")]
    pub(super) put: Option<Vec<&'a RawValue>>,
    /// The overrides to delete, each as `namespace/name`.
    #[serde(borrow, default, deserialize_with = "override_list")]
    #[schemars(with = "Option<Vec<String>>")]
    pub(super) delete: Option<Vec<&'a RawValue>>,
}

fn objects(generator: &mut SchemaGenerator) -> Schema {
    let kinds = [
        generator.subschema_for::<PolicyDocument>(),
        generator.subschema_for::<OverrideDocument>(),
        generator.subschema_for::<BindingDocument>(),
    ];
    json_schema!({ "type": "array", "items": { "oneOf": kinds } })
}

/// `null` is how Go writes an empty list.
fn policy_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<&'de RawValue>, D::Error> {
    list(deserializer, Policy::COUNT_MAX as usize, |_| TOO_MANY_POLICIES.to_owned()).map(Option::unwrap_or_default)
}

pub(super) fn override_list<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    let too_long =
        |count| format!("has {count} entries; a cluster takes at most {} overrides", QuotaOverride::COUNT_MAX);
    list(deserializer, usize::try_from(QuotaOverride::COUNT_MAX).unwrap_or(usize::MAX), too_long)
}

fn binding_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    let too_long = |count| format!("has {count} entries; a cluster takes at most {} bindings", Binding::COUNT_MAX);
    list(deserializer, usize::try_from(Binding::COUNT_MAX).unwrap_or(usize::MAX), too_long)
}

fn list<'de, D: Deserializer<'de>>(
    deserializer: D,
    max: usize,
    too_long: fn(usize) -> String,
) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    let json = <&RawValue>::deserialize(deserializer)?.get();
    if json == "null" {
        return Ok(None);
    }
    let bounded = BoundedList { max, expected: "a list", too_long, item: PhantomData };
    serde_json::Deserializer::from_str(json).deserialize_seq(bounded).map(Some).map_err(serde::de::Error::custom)
}

fn given_policy_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    policy_list(deserializer).map(Some)
}
