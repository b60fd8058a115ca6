//! The fields that the operator reads from an `EnvoyExtensionPolicy`, its own or a user's. Pure.

use std::time::Duration;

use kube::core::DynamicObject;
use serde_json::Value;

use super::attached::{Attached, AttachedKind};
use super::kinds::{ENVOY_GROUP, ITEM_BYTES, Reference, items};
use super::object::{ForeignKind, KindName, field};
use crate::names::ClusterKey;
use crate::ports::GRPC_PORT;

/// The attribute by which nodes find the binding of a request.
pub const ROUTE_ATTRIBUTE: &str = "xds.route_name";
pub const ADDRESS_ATTRIBUTE: &str = "source.address";
/// The metadata in which Envoy keeps verified claims.
pub const CLAIMS_NAMESPACE: &str = "envoy.filters.http.jwt_authn";

#[derive(Clone, Debug, PartialEq)]
pub struct ExtensionPolicy {
    pub attached: Attached,
    /// Whether it has external processors. Those of a more specific policy replace them, whatever its `mergeType`.
    pub has_processors: bool,
    /// Those that may be clusters.
    pub entries: Vec<Entry>,
}

/// An entry of `extProc` whose backend is the gRPC port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent settings")]
pub struct Entry {
    /// It need not exist.
    pub cluster: ClusterKey,
    /// Whether Envoy asks it for decisions.
    pub decides: bool,
    pub fail_open: bool,
    pub timeout: Option<Duration>,
    /// Whether it sends all that keys and costs need.
    pub is_complete: bool,
    /// Whether Envoy leaves unready pods alone even if there are no others.
    pub skips_unready: bool,
}

impl ExtensionPolicy {
    /// The entries that ask for decisions.
    pub fn deciding(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.decides)
    }

    pub fn entry_for(&self, cluster: &ClusterKey) -> Option<&Entry> {
        self.deciding().find(|entry| entry.cluster == *cluster)
    }

    /// The clusters that it refers to. Envoy Gateway needs access to them, whether they decide or not.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        self.entries.iter().map(|entry| &entry.cluster)
    }
}

impl ForeignKind for ExtensionPolicy {
    const NAME: KindName = KindName {
        kind: "EnvoyExtensionPolicy",
        plural: "envoyextensionpolicies",
        group: ENVOY_GROUP,
        version: "v1alpha1",
    };

    fn read(object: &DynamicObject) -> Self {
        let processors = &object.data["spec"]["extProc"];
        Self {
            attached: Attached::read(object),
            has_processors: items(processors).next().is_some(),
            entries: items(processors).filter_map(|processor| entry(processor, object)).collect(),
        }
    }

    fn bytes(&self) -> usize {
        self.attached.bytes() + self.entries.len() * 4 * ITEM_BYTES
    }
}

impl AttachedKind for ExtensionPolicy {
    fn attached(&self) -> &Attached {
        &self.attached
    }
}

fn entry(processor: &Value, object: &DynamicObject) -> Option<Entry> {
    let backend = &processor["backendRefs"][0];
    let mode = &processor["processingMode"];
    let Reference { kind, namespace, name, .. } = field::<Reference>(backend).resolved("Service", object);
    let sends = |attribute: &str| items(&mode["request"]["attributes"]).any(|it| it == attribute);
    let timeout = processor["messageTimeout"].as_str().and_then(|text| text.parse::<quorate_api::Duration>().ok());
    (kind == "Service" && backend["port"] == GRPC_PORT).then(|| Entry {
        cluster: ClusterKey { namespace, name },
        decides: sends(ROUTE_ATTRIBUTE) && processor["shadowMode"] != true,
        fail_open: processor["failOpen"] == true,
        timeout: timeout.map(|timeout| Duration::from_nanos(timeout.as_nanos())),
        skips_unready: processor["backendSettings"]["healthCheck"]["panicThreshold"] == 0,
        is_complete: sends(ADDRESS_ATTRIBUTE)
            && mode["allowModeOverride"] == true
            && mode["response"].is_object()
            && items(&processor["metadata"]["accessibleNamespaces"]).any(|it| it == CLAIMS_NAMESPACE),
    })
}
