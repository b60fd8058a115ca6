//! Passes a change of `spec.inheritedMetadata` on to the objects that are created once and not applied: the claims and the
//! record of the bootstrap.

use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::observe::Observation;
use super::validate::DesiredCluster;
use crate::context::Context;
use crate::error::{Error, done_or_gone};
use crate::inherited::{metadata_patch, record, recorded};
use crate::names::CLUSTER_FIELD_MANAGER;
use crate::write_status::Namespaced;

pub(super) async fn update(
    context: &Context,
    desired: &DesiredCluster,
    observation: &Observation,
) -> Result<(), Error> {
    for claim in observation.claims.iter().filter(|claim| desired.names.ordinal_of_claim(&claim.name_any()).is_some()) {
        update_object(context, desired, claim).await?;
    }
    match &observation.bootstrap_record {
        Some(map) => update_object(context, desired, map).await,
        None => Ok(()),
    }
}

async fn update_object<K: Namespaced>(context: &Context, desired: &DesiredCluster, object: &K) -> Result<(), Error> {
    let inherited = &desired.spec.inherited_metadata;
    let before = recorded(object.meta());
    if before == record(inherited) {
        return Ok(());
    }
    let mut metadata = metadata_patch(inherited, before.as_deref());
    metadata["uid"] = object.uid().into();
    let patch = Patch::Merge(json!({ "metadata": metadata }));
    let params = PatchParams { field_manager: Some(CLUSTER_FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let name = object.name_any();
    let patched = context.api::<K>(Some(&desired.namespace)).patch(&name, &params, &patch).await;
    done_or_gone(patched, format!("passing spec.inheritedMetadata on to {} {}/{name}", K::kind(&()), desired.namespace))
}
