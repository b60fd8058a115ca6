//! Where the operator keeps a cluster's keys: a Secret in its own namespace. It writes the files for the nodes to another
//! Secret, in the cluster's namespace.

use std::collections::BTreeMap;
use std::time::SystemTime;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::api::{DeleteParams, PostParams, Preconditions};
use quorate_certificates::Issued;

use super::build::annotated;
use super::validate::DesiredCluster;
use crate::context::{ClusterObject, Context};
use crate::error::{Error, done_or_gone};
use crate::inherited::{inherit, record, recorded};
use crate::keys::{FILES, Keys};
use crate::names::{ClusterKey, KEPT_BY_ANNOTATION, KEYS_SERIAL_ANNOTATION, OPERATOR_KEYS_LABEL};

/// The key of the stored JSON.
const KEYS: &str = "keys";

/// A cluster's keys, and the version of the Secret in which they are stored.
#[derive(Clone, Debug, Default)]
pub struct StoredKeys {
    pub keys: Option<Keys>,
    /// Whether the Secret must be written even if the keys stay: they were recovered, they lack the highest serial number,
    /// or `spec.inheritedMetadata` has changed.
    pub(super) is_stale: bool,
    /// The highest serial number in both Secrets; 0 if they have none.
    pub(super) serial: u64,
    pub(super) version: Option<String>,
}

/// Reads the keys. If they were lost, or are older than those of the nodes because somebody has restored a backup,
/// continues with the files of the running nodes. `mounted` is the Secret that these mount.
///
/// # Errors
/// Another operator keeps the keys. Two would replace each other's, and the nodes could not agree.
pub(super) async fn load(
    context: &Context,
    desired: &DesiredCluster,
    mounted: Option<&Secret>,
) -> Result<StoredKeys, Error> {
    let keeper = mounted.and_then(|mounted| mounted.metadata.annotations.as_ref()?.get(KEPT_BY_ANNOTATION));
    if let Some(other) = keeper.filter(|keeper| **keeper != context.own_namespace && !desired.deleting) {
        return Err(Error::Keys(format!(
            "the operator in namespace {other} keeps the keys of this cluster, so the one in {} changes nothing; let only \
             one of them manage it, or remove the annotation {KEPT_BY_ANNOTATION} from Secret {}/{} if the other no \
             longer exists",
            context.own_namespace,
            desired.namespace,
            desired.names.node_keys()
        )));
    }
    let secrets = own_secrets(context);
    let name = name_of(&desired.key());
    let what = || format!("reading Secret {}/{name}", context.own_namespace);
    let found = secrets.get_opt(&name).await.map_err(Error::api(what()))?;
    let version = found.as_ref().and_then(|secret| secret.metadata.resource_version.clone());
    let stored_serial = found.as_ref().map_or(0, serial_of);
    let mounted_serial = mounted.map_or(0, serial_of);
    let inherited = found.as_ref().and_then(|secret| recorded(&secret.metadata));
    let stored = found.and_then(|secret| serde_json::from_slice(&secret.data?.remove(KEYS)?.0).ok());
    // Keys of a deleted cluster of this name are replaced.
    let stored = stored.filter(|keys: &Keys| keys.cluster_uid == desired.uid);
    let is_superseded = |keys: &Keys, mounted: &Secret| {
        let mut files = FILES.into_iter().zip(keys.files());
        stored_serial < mounted_serial && files.any(|(name, content)| file_of(mounted, name) != Some(content))
    };
    let recovered = match mounted {
        Some(mounted) if stored.as_ref().is_none_or(|keys| is_superseded(keys, mounted)) => recover(desired, mounted)?,
        _ => None,
    };
    let is_stale = recovered.is_some()
        || stored_serial < mounted_serial.max(1)
        || inherited != record(&desired.spec.inherited_metadata);
    Ok(StoredKeys { keys: recovered.or(stored), is_stale, serial: stored_serial.max(mounted_serial), version })
}

fn recover(desired: &DesiredCluster, mounted: &Secret) -> Result<Option<Keys>, Error> {
    let namespace = &desired.namespace;
    let name = desired.names.node_keys();
    let keys = Keys::recover(&desired.uid, &desired.key().node(), |name| file_of(mounted, name));
    let keys = keys.map_err(|error| Error::Keys(format!("Secret {namespace}/{name}: {error}")))?;
    tracing::warn!(
        cluster = %desired.key(),
        from_nodes = keys.is_some(),
        "the operator's keys of this cluster are lost or older than those of its nodes, and are being replaced"
    );
    Ok(keys)
}

/// Stores the keys if they have changed, and returns their serial number. If another operator has stored some since,
/// this fails.
pub(super) async fn store(
    context: &Context,
    desired: &DesiredCluster,
    before: &StoredKeys,
    keys: &Keys,
) -> Result<u64, Error> {
    if !before.is_stale && before.keys.as_ref() == Some(keys) {
        return Ok(before.serial);
    }
    let serial = before.serial.saturating_add(1);
    let secrets = own_secrets(context);
    let name = name_of(&desired.key());
    let what = format!("writing Secret {}/{name}", context.own_namespace);
    let json = serde_json::to_vec(keys).map_err(|error| Error::api(&*what)(kube::Error::SerdeError(error)))?;
    let own = ObjectMeta {
        name: Some(name.clone()),
        resource_version: before.version.clone(),
        labels: Some(BTreeMap::from([(OPERATOR_KEYS_LABEL.to_owned(), desired.names.cluster())])),
        annotations: Some(BTreeMap::from([(KEYS_SERIAL_ANNOTATION.to_owned(), serial.to_string())])),
        ..ObjectMeta::default()
    };
    let secret = Secret {
        metadata: inherit(&desired.spec.inherited_metadata, own),
        data: Some(BTreeMap::from([(KEYS.to_owned(), ByteString(json))])),
        ..Secret::default()
    };
    let stored = match before.version {
        Some(_) => secrets.replace(&name, &PostParams::default(), &secret).await,
        None => secrets.create(&PostParams::default(), &secret).await,
    };
    stored.map(|_| serial).map_err(Error::api(what))
}

/// Deletes the keys of a cluster that no longer exists.
pub(super) async fn forget(context: &Context, key: &ClusterKey) -> Result<(), Error> {
    let secrets = own_secrets(context);
    let name = name_of(key);
    let what = || Error::api(format!("deleting Secret {}/{name}", context.own_namespace));
    let Some(found) = secrets.get_opt(&name).await.map_err(what())? else { return Ok(()) };
    // Read after the Secret, whose version then shows whether a new cluster of this name has stored its keys.
    let clusters: Api<ClusterObject> = context.api(Some(&key.namespace));
    if clusters.get_metadata_opt(&key.name).await.map_err(what())?.is_some() {
        return Ok(());
    }
    let preconditions = Preconditions { uid: None, resource_version: found.metadata.resource_version };
    let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
    done_or_gone(secrets.delete(&name, &params).await, format!("deleting Secret {}/{name}", context.own_namespace))
}

/// The Secret that the nodes mount.
pub(super) fn node_secret(desired: &DesiredCluster, keys: &Keys, serial: u64, own_namespace: &str) -> Secret {
    let files = FILES.into_iter().zip(keys.files());
    let annotations = BTreeMap::from([
        (KEPT_BY_ANNOTATION.to_owned(), own_namespace.to_owned()),
        (KEYS_SERIAL_ANNOTATION.to_owned(), serial.to_string()),
    ]);
    Secret {
        metadata: annotated(desired, desired.names.node_keys(), annotations),
        data: Some(files.map(|(name, content)| (name.to_owned(), ByteString(content.into_bytes()))).collect()),
        ..Secret::default()
    }
}

/// When the certificate in the Secret that the nodes mount expires.
pub(super) fn expiry_of(mounted: &Secret) -> Option<SystemTime> {
    Some(Issued::read_pem(&file_of(mounted, "tls.crt")?).ok()?.not_after)
}

fn file_of(secret: &Secret, name: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(name)?.0.clone()).ok()
}

fn serial_of(secret: &Secret) -> u64 {
    let annotation = secret.metadata.annotations.as_ref().and_then(|all| all.get(KEYS_SERIAL_ANNOTATION));
    annotation.and_then(|serial| serial.parse().ok()).unwrap_or(0)
}

fn own_secrets(context: &Context) -> Api<Secret> {
    context.api(Some(&context.own_namespace))
}

fn name_of(key: &ClusterKey) -> String {
    format!("{}.{}.keys", key.namespace, key.name)
}
