//! Selects the policies that name a cluster, and checks whether the cluster admits them. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use quorate_api::spec::{DEFAULT_DOMAIN, DEFAULT_NAMESPACE};
use quorate_crds::cluster::ALL_NAMESPACES;
use quorate_crds::{QuotaPolicy, RateLimitCluster, Reason};
use quorate_limits::{Policy, PolicyName};

use super::namespace_labels::NamespaceLabels;
use crate::context::PolicyObject;
use crate::names::ClusterKey;

/// The domains of all clients that name none. A namespace with such a name has no special right to them.
const SHARED_DOMAINS: [&str; 2] = [DEFAULT_DOMAIN, "bucket"];

/// The name that the policy has in the limiters.
pub fn policy_name(policy: &QuotaPolicy) -> PolicyName {
    PolicyName {
        namespace: policy.namespace().unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()),
        name: policy.name_any(),
    }
}

/// Why a policy is not enforced, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub reason: Reason,
    /// The affected object, and what to do.
    pub message: String,
}

impl Rejection {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}

/// A policy that names the cluster.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub resource: Arc<PolicyObject>,
    /// The policy for the limiters, or why the cluster does not get it.
    pub policy: Result<Policy, Rejection>,
}

/// Checks the policies that name a cluster, oldest first, so that a new policy never displaces one that is in force. If
/// the cluster's namespace is not watched, it is unknown whether the cluster exists.
pub fn select(
    key: &ClusterKey,
    cluster: Option<&RateLimitCluster>,
    is_watched: bool,
    labels: &NamespaceLabels,
    policies: impl IntoIterator<Item = Arc<PolicyObject>>,
) -> Vec<Candidate> {
    let mut candidates: Vec<_> = policies
        .into_iter()
        .filter(|policy| ClusterKey::named_by(policy) == *key && policy.metadata.deletion_timestamp.is_none())
        .map(|resource| Candidate { policy: check(key, cluster, is_watched, labels, &resource), resource })
        .collect();
    candidates.sort_by_cached_key(|candidate| {
        let created = candidate.resource.metadata.creation_timestamp.as_ref().map(|time| time.0);
        (created, policy_name(&candidate.resource))
    });
    candidates
}

fn check(
    key: &ClusterKey,
    cluster: Option<&RateLimitCluster>,
    is_watched: bool,
    labels: &NamespaceLabels,
    resource: &PolicyObject,
) -> Result<Policy, Rejection> {
    if !resource.has_read("spec.clusterRef") {
        return Err(invalid_or_unsupported(resource));
    }
    if key.name.is_empty() {
        return Err(Rejection::new(Reason::Invalid, "spec.clusterRef: names no cluster; write clusterRef: {name: …}"));
    }
    if !is_watched {
        return Err(not_watched(key));
    }
    let Some(cluster) = cluster else { return Err(cluster_not_found(key, resource)) };
    if cluster.metadata.deletion_timestamp.is_some() {
        return Err(cluster_deleted(key));
    }
    let namespace = policy_name(resource).namespace;
    if admitted_namespaces(cluster).is_some_and(|admitted| !admitted.contains(&namespace)) {
        let message = format!(
            "RateLimitCluster {key} does not admit policies from namespace {namespace}; add the namespace to the \
             cluster's spec.allowedNamespaces, or use a cluster in {namespace}"
        );
        return Err(Rejection::new(Reason::NamespaceNotAllowed, message));
    }
    if !resource.is_whole() {
        return Err(invalid_or_unsupported(resource));
    }
    let domain = &resource.spec.domain;
    if !may_use_domain(cluster, &namespace, labels, domain) {
        let message = format!(
            "RateLimitCluster {key} does not admit policies for domain {domain} from namespace {namespace}; add the domain \
             to a tenant in the cluster's spec.tenants that selects the namespace, or use another domain"
        );
        return Err(Rejection::new(Reason::NamespaceNotAllowed, message));
    }
    Policy::try_from(&**resource).map_err(|invalid| Rejection::new(Reason::Invalid, invalid.to_string()))
}

/// Whether policies of a namespace may set quotas for a domain. Without tenants every domain is open.
fn may_use_domain(cluster: &RateLimitCluster, namespace: &str, labels: &NamespaceLabels, domain: &str) -> bool {
    let spec = &cluster.spec;
    if spec.tenants.is_empty() || cluster.metadata.namespace.as_deref() == Some(namespace) {
        return true;
    }
    let is_allowed = spec.allowed_namespaces.iter().any(|allowed| allowed == namespace || allowed == ALL_NAMESPACES);
    let is_selected = |selector: &LabelSelector| {
        // A selector that kube cannot convert selects nothing.
        let selector = Selector::try_from(selector.clone()).ok();
        selector.zip(labels.of(namespace)).is_some_and(|(selector, labels)| selector.matches(labels))
    };
    let mut tenants = spec.tenants.iter().filter(|tenant| tenant.domains.iter().any(|own| own == domain));
    (is_allowed && domain == namespace && !SHARED_DOMAINS.contains(&domain))
        || tenants.any(|tenant| is_selected(&tenant.namespace_selector))
}

/// Fields that only a newer CRD has require a newer operator. All other errors are errors of the policy.
fn invalid_or_unsupported(resource: &PolicyObject) -> Rejection {
    let errors: Vec<_> = resource.errors().iter().map(ToString::to_string).collect();
    match resource.unknown() {
        [] => Rejection::new(
            Reason::Invalid,
            format!(
                "the policy is invalid: {}; correct it, or upgrade the operator if the policy is for a newer version",
                errors.join("; ")
            ),
        ),
        unknown => Rejection::new(
            Reason::Unsupported,
            format!(
                "this operator does not support {}; upgrade the operator to the version of the CRDs, or remove that \
                 part",
                unknown.join(", ")
            ),
        ),
    }
}

/// The namespaces whose policies may name this cluster; `None` for all. With tenants it depends on the domain.
pub fn admitted_namespaces(cluster: &RateLimitCluster) -> Option<BTreeSet<String>> {
    let allowed = &cluster.spec.allowed_namespaces;
    let is_all = allowed.iter().any(|namespace| namespace == ALL_NAMESPACES);
    (!is_all && cluster.spec.tenants.is_empty())
        .then(|| allowed.iter().chain(&cluster.metadata.namespace).cloned().collect())
}

/// Distinguishes a deleted cluster, which had accepted the policy, from one that was never found.
fn cluster_not_found(key: &ClusterKey, resource: &QuotaPolicy) -> Rejection {
    let status = resource.status.as_ref().filter(|s| s.observed_generation == resource.metadata.generation);
    let mut conditions = status.iter().flat_map(|status| &status.conditions);
    if conditions.any(|c| c.type_ == "Accepted" && (c.status == "True" || c.reason == "ClusterDeleted")) {
        return cluster_deleted(key);
    }
    let message = format!("RateLimitCluster {key} does not exist; correct spec.clusterRef, or create the cluster");
    Rejection::new(Reason::ClusterNotFound, message)
}

fn not_watched(key: &ClusterKey) -> Rejection {
    let message = format!(
        "this operator does not watch namespace {}, so it does not know RateLimitCluster {key}; the cluster keeps its \
         current version of this policy. Add the namespace to WATCH_NAMESPACES, or use another cluster",
        key.namespace
    );
    Rejection::new(Reason::NotManaged, message)
}

fn cluster_deleted(key: &ClusterKey) -> Rejection {
    let message = format!(
        "RateLimitCluster {key} was deleted, so this policy is not enforced; use another cluster, or create it again"
    );
    Rejection::new(Reason::ClusterDeleted, message)
}

#[cfg(test)]
mod tests;
