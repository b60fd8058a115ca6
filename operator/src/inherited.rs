//! Adds `spec.inheritedMetadata` to objects. Pure.
//!
//! Each object records what it has inherited. Some are changed by merge patches, which can remove only the keys that they
//! name. Comparing records and not values also avoids endless writes if a webhook changes a value.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_crds::cluster_metadata::InheritedMetadata;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use siphasher::sip::SipHasher13;

/// The annotation with an [`InheritedKeys`] as JSON. It is part of the pod template, so its form never changes.
const RECORD_ANNOTATION: &str = "quorate.dev/inherited";

#[derive(Default, Serialize, Deserialize)]
struct InheritedKeys {
    labels: Vec<String>,
    annotations: Vec<String>,
    /// Of the keys and their values.
    hash: String,
}

/// The record of an object that has inherited this; `None` if there is nothing to inherit.
pub fn record(inherited: &InheritedMetadata) -> Option<String> {
    if inherited.is_empty() {
        return None;
    }
    let hash = SipHasher13::new().hash(&serde_json::to_vec(inherited).ok()?);
    let keys = InheritedKeys {
        labels: inherited.labels.keys().cloned().collect(),
        annotations: inherited.annotations.keys().cloned().collect(),
        hash: format!("{hash:016x}"),
    };
    serde_json::to_string(&keys).ok()
}

/// The [`record`] that an object has.
pub fn recorded(metadata: &ObjectMeta) -> Option<String> {
    metadata.annotations.as_ref()?.get(RECORD_ANNOTATION).cloned()
}

/// Adds the keys that `metadata` does not have yet.
pub fn inherit(inherited: &InheritedMetadata, mut metadata: ObjectMeta) -> ObjectMeta {
    for (key, value) in &inherited.labels {
        metadata.labels.get_or_insert_default().entry(key.clone()).or_insert_with(|| value.clone());
    }
    let record = record(inherited).map(|record| (RECORD_ANNOTATION.to_owned(), record));
    for (key, value) in inherited.annotations.clone().into_iter().chain(record) {
        metadata.annotations.get_or_insert_default().entry(key).or_insert(value);
    }
    metadata
}

/// The `metadata` of a merge patch for an object with the record `before`. It leaves the keys of others alone.
pub fn metadata_patch(inherited: &InheritedMetadata, before: Option<&str>) -> Value {
    let mut patch = json!(inherit(inherited, ObjectMeta::default()));
    let Some(before) = before else { return patch };
    let mut before: InheritedKeys = serde_json::from_str(before).unwrap_or_default();
    before.annotations.push(RECORD_ANNOTATION.to_owned());
    for (part, keys) in [("labels", before.labels), ("annotations", before.annotations)] {
        for key in keys {
            if patch[part].get(&key).is_none() {
                patch[part][key] = Value::Null;
            }
        }
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_removes_only_keys_that_were_inherited() {
        let inherited = |labels| serde_json::from_value(json!({ "labels": labels })).unwrap();
        let before = record(&inherited(json!({"team": "a", "tier": "gold"})));
        let after = inherited(json!({"team": "b"}));
        let changed =
            json!({"labels": {"team": "b", "tier": null}, "annotations": {RECORD_ANNOTATION: record(&after)}});
        assert_eq!(metadata_patch(&after, before.as_deref()), changed);
        let removed = json!({"labels": {"team": null, "tier": null}, "annotations": {RECORD_ANNOTATION: null}});
        assert_eq!(metadata_patch(&InheritedMetadata::default(), before.as_deref()), removed);
    }
}
