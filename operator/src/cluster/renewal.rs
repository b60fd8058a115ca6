//! Renews the nodes' certificate when a reconciliation cannot: the spec is invalid, or the API server refuses something
//! else. With an expired certificate a restarted pod cannot join again, so this depends on nothing but the two Secrets.

use std::time::SystemTime;

use quorate_crds::RateLimitCluster;
use serde_json::json;

use super::apply::Applier;
use super::encryption::renew_keys;
use super::issuer::node_certificate;
use super::observe::observe_keys;
use super::records::Records;
use super::validate::{DesiredCluster, validate};
use crate::context::{ClusterObject, Context};
use crate::error::Error;

/// Returns when the nodes' certificate expires; `None` if the cluster has none that the operator may renew.
pub(super) async fn renew(
    context: &Context,
    records: &Records,
    cluster: &ClusterObject,
) -> Result<Option<SystemTime>, Error> {
    let Some(desired) = &only_tls(cluster).filter(|desired| !desired.deleting) else { return Ok(None) };
    let Some(observation) = &observe_keys(context, desired).await? else { return Ok(None) };
    let issued = if cluster.has_read("spec.tls") {
        node_certificate(context, desired).await
    } else {
        Err("spec.tls is invalid".to_owned())
    };
    let Some(keys) = renew_keys(desired, observation, issued, SystemTime::now()) else { return Ok(None) };
    Applier { context, records, desired, observation }.apply_keys(&keys).await?;
    Ok(keys.expires())
}

/// The cluster as if it were paused and had no other field than `spec.tls`. `None` if its name is invalid, so that it
/// never had keys.
fn only_tls(cluster: &RateLimitCluster) -> Option<DesiredCluster> {
    // Any version with encryption has the same effect.
    let spec = serde_json::from_value(json!({"version": "0.2.0", "paused": true, "tls": cluster.spec.tls})).ok()?;
    validate(&RateLimitCluster { metadata: cluster.metadata.clone(), spec, status: None }).ok()
}
