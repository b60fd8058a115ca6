//! Writes the status of an object, for both controllers.

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource};
use quorate_crds::ConditionType;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::Error;

/// A kind whose objects are in namespaces.
pub trait Namespaced:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned
{
}

impl<K> Namespaced for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned
{
}

/// Applies `status` as `manager`, which replaces all status fields that this manager owns, and returns the updated
/// object. `metadata` must contain the object's uid, so that a new object of the same name is not changed.
///
/// An API server with CRDs older than this operator rejects a status with undeclared fields. In this case the status is
/// written without them, because the operator does not act on an object whose status it cannot write.
pub async fn write_status<K: Namespaced>(
    client: &Client,
    manager: &str,
    metadata: &ObjectMeta,
    status: &impl Serialize,
) -> Result<K, Error> {
    let namespace = metadata.namespace.as_deref().unwrap_or_default();
    let name = metadata.name.as_deref().unwrap_or_default();
    let kind = K::kind(&());
    let mut object = json!({
        "apiVersion": K::api_version(&()),
        "kind": kind,
        "metadata": { "name": name, "namespace": namespace, "uid": metadata.uid },
        "status": status,
    });
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let params = PatchParams::apply(manager).force();
    let mut written = api.patch_status(name, &params, &Patch::Apply(&object)).await;
    // The API server checks the fields first, and their bounds only afterwards.
    for reduce in [remove_undeclared, remove_surplus_condition] {
        if let Err(kube::Error::Api(rejection)) = &written
            && reduce(&mut object["status"], &rejection.message)
        {
            tracing::debug!("the CRD of {kind} is older than this operator: {}", rejection.message);
            written = api.patch_status(name, &params, &Patch::Apply(&object)).await;
        }
    }
    written.map_err(Error::api(format!("writing the status of {kind} {namespace}/{name}")))
}

/// The CRDs of 0.3 admit 8 conditions, which may leave no place for `BackedUp`. Returns whether it was removed.
fn remove_surplus_condition(status: &mut Value, rejection: &str) -> bool {
    let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) else { return false };
    let surplus = conditions.iter().position(|condition| condition["type"] == ConditionType::BackedUp.as_str());
    surplus.filter(|_| rejection.contains("status.conditions: Too many")).map(|at| conditions.remove(at)).is_some()
}

/// Removes the fields that the API server reports as undeclared, as in
/// `….status.members[id="1f"].zone: field not declared in schema`. Returns whether there were any.
fn remove_undeclared(status: &mut Value, rejection: &str) -> bool {
    let mut is_changed = false;
    for text in rejection.split(": field not declared in schema") {
        let path = text.rsplit(char::is_whitespace).next().and_then(|path| path.strip_prefix(".status."));
        if let Some(path) = path {
            // Ignore the item's key, so the field is removed from all items.
            let fields: Vec<_> = path.split('.').filter_map(|field| field.split('[').next()).collect();
            is_changed |= remove(status, &fields);
        }
    }
    is_changed
}

fn remove(value: &mut Value, path: &[&str]) -> bool {
    match (value, path) {
        (Value::Array(items), _) => items.iter_mut().filter_map(|item| remove(item, path).then_some(())).count() > 0,
        (Value::Object(fields), [field]) => fields.remove(*field).is_some(),
        (Value::Object(fields), [field, rest @ ..]) => fields.get_mut(*field).is_some_and(|value| remove(value, rest)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undeclared_fields_are_removed_at_any_depth() {
        let mut status = json!({"new": 1, "old": 2, "members": [{"id": "1f", "zone": "a"}, {"id": "2f", "zone": "b"}]});
        let rejection = "failed to create typed patch object (shop/edge; quorate.dev/v1alpha1, Kind=RateLimitCluster): \
                       errors:\n  .status.new: field not declared in schema\n  \
                       .status.members[id=\"1f\"].zone: field not declared in schema";
        assert!(remove_undeclared(&mut status, rejection));
        assert_eq!(status, json!({"old": 2, "members": [{"id": "1f"}, {"id": "2f"}]}));
        assert!(
            !remove_undeclared(&mut status, rejection),
            "without an undeclared field there is no reason to write again"
        );
        assert!(!remove_undeclared(&mut status, "Operation cannot be fulfilled on .status.old: it was modified"));
    }
}
