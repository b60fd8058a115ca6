//! What the operator keeps of a `QuotaBinding`.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use quorate_api::{FieldError, rounded_weight};
use quorate_crds::{ConditionType, QuotaBindingStatus, Reason};
use quorate_limits::PolicyName;
use quorate_limits::binding::Binding;

use super::watched::{ObjectVersion, Summary, bounded, invalid_or_unsupported, name_of, version_of};
use crate::context::BindingObject;
use crate::names::ClusterKey;
use crate::policy::admission::Rejection;

/// The memory of a cached binding without its content: the summary, its entries in maps, and a status with long messages
/// and warnings.
const FIXED_BYTES: usize = 7 << 10;
/// What a route may add to the status.
const ROUTE_BYTES: usize = 3 << 10;

#[derive(Clone, Debug, PartialEq)]
pub struct BindingSummary {
    pub name: PolicyName,
    pub uid: Option<String>,
    pub generation: Option<i64>,
    /// See [`version_of`].
    pub version: u64,
    pub created: Option<Timestamp>,
    /// The cluster that it names; `None` if `clusterRef` cannot be parsed.
    pub cluster: Option<ClusterKey>,
    /// `None` if the spec cannot be parsed.
    pub domain: Option<String>,
    /// The names of its target routes, even if it is invalid.
    pub routes: Vec<String>,
    pub fail_open: bool,
    /// The binding, or why no cluster can take it.
    pub content: Result<Arc<Binding>, Rejection>,
    /// The warning about a weight that `content` has with another value than the spec.
    pub rounded_weight: Option<FieldError>,
    pub status: Option<QuotaBindingStatus>,
}

impl BindingSummary {
    /// This route of its namespace.
    pub fn route(&self, name: &str) -> PolicyName {
        PolicyName { namespace: self.name.namespace.clone(), name: name.to_owned() }
    }

    /// The condition, if the status describes this generation.
    pub fn reported(&self, type_: ConditionType) -> Option<&Condition> {
        let status = self.status.as_ref().filter(|status| status.observed_generation == self.generation)?;
        status.conditions.iter().find(|condition| condition.type_ == type_.as_str())
    }
}

fn convert(resource: &BindingObject) -> Result<Binding, Rejection> {
    if !resource.is_whole() {
        return Err(invalid_or_unsupported("binding", resource));
    }
    Binding::try_from(&**resource).map_err(|invalid| Rejection::new(Reason::Invalid, invalid.to_string()))
}

impl Summary for BindingSummary {
    type Resource = BindingObject;
    type Group = ClusterKey;

    /// More usual bindings fit than a namespace can have in a cluster.
    const NAMESPACE_BYTES_MAX: usize = 48 << 20;

    fn new(resource: &BindingObject) -> Self {
        let name = name_of(&resource.metadata);
        let spec = &resource.spec;
        let cluster = ClusterKey::referenced(spec.cluster_ref.as_ref(), &name.namespace);
        Self {
            name,
            uid: resource.uid(),
            generation: resource.metadata.generation,
            version: version_of(&resource.metadata),
            created: resource.metadata.creation_timestamp.as_ref().map(|time| time.0),
            cluster: resource.has_read("spec.clusterRef").then_some(cluster),
            domain: resource.is_whole().then(|| bounded(&spec.domain)),
            routes: spec.target_refs.iter().take(Binding::ROUTES_MAX).map(|target| bounded(&target.name)).collect(),
            fail_open: spec.fail_open,
            content: convert(resource).map(Arc::new).map_err(|it| Rejection::new(it.reason, bounded(&it.message))),
            rounded_weight: rounded_weight(spec),
            status: resource.status.clone(),
        }
    }

    fn name(&self) -> &PolicyName {
        &self.name
    }

    fn version(&self) -> ObjectVersion<'_> {
        ObjectVersion { uid: self.uid.as_deref(), generation: self.generation, number: self.version }
    }

    fn group(&self) -> Option<&ClusterKey> {
        self.cluster.as_ref()
    }

    fn bytes(&self) -> usize {
        // The task of its cluster has copies of the content.
        let content = self.content.as_ref().map_or(0, |binding| 4 * binding.encoded_bytes());
        FIXED_BYTES + self.routes.len() * ROUTE_BYTES + content
    }

    fn conditions(&self) -> impl Iterator<Item = [&str; 3]> {
        let conditions = self.status.iter().flat_map(|status| &status.conditions);
        conditions.map(|it| [it.type_.as_str(), &it.status, &it.reason])
    }

    fn with_status_of(&self, written: Self) -> Self {
        Self { version: written.version, status: written.status, ..self.clone() }
    }
}
