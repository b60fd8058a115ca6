//! The fields that the operator reads from an `EnvoyExtensionPolicy`, its own or a user's. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::DynamicObject;
use serde_json::Value;

use super::kinds::{ENVOY_GROUP, Gateway, ITEM_BYTES, Reference, condition, items};
use super::object::{ForeignKind, KindName, field};
use crate::names::ClusterKey;
use crate::ports::GRPC_PORT;

/// The attribute by which nodes find the binding of a request.
pub const ROUTE_ATTRIBUTE: &str = "xds.route_name";
/// Maximum length of a message of Envoy Gateway that is kept.
const MESSAGE_BYTES_MAX: usize = 400;

#[derive(Clone, Debug, PartialEq)]
pub struct ExtensionPolicy {
    pub targets: Vec<Reference>,
    pub selectors: Vec<TargetSelector>,
    /// Whether it has external processors. Those of a more specific policy replace them, whatever its `mergeType`.
    pub has_processors: bool,
    /// The clusters that decide on its requests, if they exist.
    pub clusters: Vec<ClusterKey>,
    /// What Envoy Gateway reports about this generation.
    pub ancestors: Vec<AncestorVerdict>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct TargetSelector {
    pub kind: String,
    pub labels: LabelSelector,
    /// `None` for the policy's own namespace.
    pub namespaces: Option<LabelSelector>,
    bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AncestorVerdict {
    pub ancestor: Reference,
    pub acceptance: Acceptance,
}

/// From the best to the worst, with Envoy Gateway's message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Acceptance {
    Accepted,
    Overridden(String),
    Conflicted(String),
    Refused(String),
}

impl ExtensionPolicy {
    /// `None` until Envoy Gateway has reported. It may report on a Gateway and on each of its listeners.
    pub fn acceptance(&self, parent: &Reference) -> Option<&Acceptance> {
        self.ancestors.iter().filter(|it| it.ancestor.is_same_object(parent)).map(|it| &it.acceptance).max()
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
        let spec = &object.data["spec"];
        let targets = items(&spec["targetRefs"]).chain(spec.get("targetRef"));
        Self {
            targets: targets.map(|target| field::<Reference>(target).resolved("", object)).collect(),
            selectors: items(&spec["targetSelectors"]).map(selector).collect(),
            has_processors: items(&spec["extProc"]).next().is_some(),
            clusters: items(&spec["extProc"]).filter_map(|entry| cluster(entry, object)).collect(),
            ancestors: items(&object.data["status"]["ancestors"]).filter_map(|it| verdict(it, object)).collect(),
        }
    }

    fn bytes(&self) -> usize {
        let targets: usize = self.targets.iter().map(Reference::bytes).sum();
        let selectors: usize = self.selectors.iter().map(|selector| selector.bytes).sum();
        let ancestors: usize = self.ancestors.iter().map(|it| it.ancestor.bytes() + MESSAGE_BYTES_MAX).sum();
        targets + selectors + ancestors + self.clusters.len() * 4 * ITEM_BYTES
    }
}

fn selector(selector: &Value) -> TargetSelector {
    let namespaces = &selector["namespaces"];
    TargetSelector {
        kind: field(&selector["kind"]),
        labels: field(selector),
        namespaces: match namespaces["from"].as_str() {
            Some("All") => Some(LabelSelector::default()),
            Some("Selector") => Some(field(&namespaces["selector"])),
            _ => None,
        },
        // Short strings take several times their length.
        bytes: 8 * selector.to_string().len(),
    }
}

/// The cluster that an entry of `extProc` would ask for decisions.
fn cluster(entry: &Value, object: &DynamicObject) -> Option<ClusterKey> {
    let backend = &entry["backendRefs"][0];
    let Reference { kind, namespace, name, .. } = field::<Reference>(backend).resolved("Service", object);
    let has_route = items(&entry["processingMode"]["request"]["attributes"]).any(|it| it == ROUTE_ATTRIBUTE);
    let decides = kind == "Service" && backend["port"] == GRPC_PORT && has_route && entry["shadowMode"] != true;
    decides.then_some(ClusterKey { namespace, name })
}

fn verdict(status: &Value, object: &DynamicObject) -> Option<AncestorVerdict> {
    let current =
        |type_| condition(status, type_).filter(|it| it["observedGeneration"].as_i64() == object.metadata.generation);
    let message = |condition: &Value| {
        let text = condition["message"].as_str().unwrap_or_default();
        text[..text.floor_char_boundary(MESSAGE_BYTES_MAX)].trim_end_matches('.').to_owned()
    };
    let accepted = current("Accepted").filter(|accepted| accepted["status"] != "Unknown")?;
    let acceptance = match current("Overridden").filter(|overridden| overridden["status"] == "True") {
        _ if accepted["reason"] == "Conflicted" => Acceptance::Conflicted(message(accepted)),
        _ if accepted["status"] != "True" => Acceptance::Refused(message(accepted)),
        Some(overridden) => Acceptance::Overridden(message(overridden)),
        None => Acceptance::Accepted,
    };
    let ancestor = field::<Reference>(&status["ancestorRef"]).resolved(Gateway::NAME.kind, object);
    Some(AncestorVerdict { ancestor, acceptance })
}
