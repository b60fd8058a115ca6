//! Lets the volumes of a cluster grow to `spec.storage.size`. The `StatefulSet`'s claim template cannot change, so each
//! claim is patched once it is bound, also one that was created later. Claims that are large enough cost no request.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::api::resource;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use quorate_crds::quantity::Quantity;
use serde_json::json;

use super::build::claim_template;
use super::validate::DesiredCluster;
use crate::context::Context;
use crate::error::{Error, done_or_gone};

/// Not the operator's usual one: an apply removes the fields that it omits, such as the annotations of a claim.
const FIELD_MANAGER: &str = "quorate-operator-volumes";

#[derive(Debug, Default)]
pub(super) struct Volumes {
    /// The actual size of the smallest volume; `None` if no claim is bound.
    pub smallest: Option<Quantity>,
    /// The claims whose volumes are too small, each with what it waits for.
    pub growing: Vec<String>,
    /// Why the first volume that cannot grow cannot.
    pub refusal: Option<String>,
    /// Whether a patch has failed. No watch reports when it would succeed.
    pub needs_retry: bool,
}

/// Errors are part of the result, because they must not delay the repair of a cluster.
pub(super) async fn expand(
    context: &Context,
    desired: &DesiredCluster,
    claims: &[PersistentVolumeClaim],
    may_change: bool,
) -> Volumes {
    let size = desired.spec.storage.size.value();
    let bound = || claims.iter().filter(|claim| is_in_use(desired, claim)).filter_map(|it| Some((it, actual(it)?)));
    let smallest = bound().map(|(_, actual)| actual).min_by_key(Quantity::value);
    let mut volumes = Volumes { smallest, ..Volumes::default() };
    for (claim, actual) in bound().filter(|(_, actual)| actual.value() < size) {
        let name = claim.name_any();
        // A driver retries a size that it cannot provide for ever, so a larger request that has failed is lowered.
        let is_requested =
            claim.spec.as_ref().and_then(requested).is_some_and(|requested| {
                requested.value() == size || requested.value() > size && failure(claim).is_none()
            });
        let patched = if may_change && !is_requested { request(context, desired, claim).await } else { Ok(()) };
        volumes.needs_retry |= patched.is_err();
        let detail = match patched {
            Ok(()) if condition(claim, "FileSystemResizePending").is_some() => {
                " and waits for its node to resize the file system".to_owned()
            }
            Ok(()) => String::new(),
            Err(error) if error.is_rejection() => {
                volumes.refusal.get_or_insert(error.short_message());
                String::new()
            }
            Err(error) => format!(" ({})", error.short_message()),
        };
        if let Some(why) = failure(claim).filter(|_| is_requested) {
            volumes
                .refusal
                .get_or_insert(format!("the volume of claim {}/{name} cannot grow: {why}", desired.namespace));
        }
        volumes.growing.push(format!("{name} has {actual}{detail}"));
    }
    volumes
}

/// Whether the spec changes the storage class to one that does not exist. An operator that is limited to namespaces may
/// not read classes, and assumes that it does.
pub(super) async fn is_class_missing(
    context: &Context,
    desired: &DesiredCluster,
    set: Option<&StatefulSet>,
    claims: &[PersistentVolumeClaim],
) -> Result<bool, Error> {
    let Some(class) = &desired.spec.storage.storage_class_name else { return Ok(false) };
    let has_class = |spec: &PersistentVolumeClaimSpec| spec.storage_class_name.as_ref() == Some(class);
    // Volumes that were created by hand can have a class for which there is no object.
    let mut bound = claims.iter().filter(|claim| actual(claim).is_some()).filter_map(|claim| claim.spec.as_ref());
    if !context.namespaces.is_empty() || set.and_then(claim_template).is_none_or(has_class) || bound.any(has_class) {
        return Ok(false);
    }
    // The name becomes part of a URL.
    if !class.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte)) {
        return Ok(true);
    }
    match Api::<StorageClass>::all(context.client.clone()).get_metadata_opt(class).await {
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(false),
        found => found.map(|found| found.is_none()).map_err(Error::api(format!("reading StorageClass {class}"))),
    }
}

/// A retained claim of a removed pod grows when a pod uses it again.
fn is_in_use(desired: &DesiredCluster, claim: &PersistentVolumeClaim) -> bool {
    let ordinal = desired.names.ordinal_of_claim(&claim.name_any());
    ordinal.is_some_and(|ordinal| ordinal < desired.replicas) && claim.metadata.deletion_timestamp.is_none()
}

/// `None` unless the claim is bound, because only then may its request change.
fn actual(claim: &PersistentVolumeClaim) -> Option<Quantity> {
    let status = claim.status.as_ref().filter(|status| status.phase.as_deref() == Some("Bound"))?;
    storage(status.capacity.as_ref()?)
}

pub(super) fn requested(claim: &PersistentVolumeClaimSpec) -> Option<Quantity> {
    storage(claim.resources.as_ref()?.requests.as_ref()?)
}

/// See [`ClaimState::is_blank`](super::state::ClaimState::is_blank).
pub(super) fn is_blank(claim: &PersistentVolumeClaim) -> bool {
    let asks_for_data = |spec: &PersistentVolumeClaimSpec| {
        spec.volume_name.is_some()
            || spec.selector.is_some()
            || spec.data_source.is_some()
            || spec.data_source_ref.is_some()
    };
    claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"))
        && !claim.spec.as_ref().is_some_and(asks_for_data)
}

fn storage(resources: &BTreeMap<String, resource::Quantity>) -> Option<Quantity> {
    Quantity::parse(&resources.get("storage")?.0)
}

/// The message of this condition, if it is true.
fn condition<'a>(claim: &'a PersistentVolumeClaim, type_: &str) -> Option<&'a str> {
    let mut conditions = claim.status.as_ref()?.conditions.iter().flatten();
    let found = conditions.find(|condition| condition.type_ == type_ && condition.status == "True")?;
    Some(found.message.as_deref().unwrap_or(found.type_.as_str()))
}

/// The error that the storage driver reports.
fn failure(claim: &PersistentVolumeClaim) -> Option<&str> {
    condition(claim, "ControllerResizeError").or_else(|| condition(claim, "NodeResizeError"))
}

/// The uid ensures that the observed claim is changed. Without it, a deleted claim would be created again.
async fn request(context: &Context, desired: &DesiredCluster, claim: &PersistentVolumeClaim) -> Result<(), Error> {
    let namespace = &desired.namespace;
    let name = claim.name_any();
    let size = &desired.spec.storage.size;
    let patch = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "namespace": namespace, "uid": claim.metadata.uid },
        "spec": { "resources": { "requests": { "storage": size } } },
    });
    let claims = context.api::<PersistentVolumeClaim>(Some(namespace));
    let patched = claims.patch(&name, &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(patch)).await;
    done_or_gone(patched, format!("expanding claim {namespace}/{name} to {size}"))
}
