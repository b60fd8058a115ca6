//! Decides in which domains a cluster lets a namespace set quotas. Pure. It knows no kind of resource.

use std::collections::BTreeMap;

use kube::core::{Selector, SelectorExt as _};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_crds::cluster::ALL_NAMESPACES;
use quorate_crds::{RateLimitCluster, Reason};

use crate::names::ClusterKey;

/// The domains of all clients that name none. A namespace with such a name has no special right to them.
const SHARED_DOMAINS: [&str; 2] = [DEFAULT_DOMAIN, "bucket"];

pub type Labels = BTreeMap<String, String>;

/// Why a resource is not enforced.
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

/// The rules of one cluster: `spec.allowedNamespaces` and `spec.tenants`.
pub struct Admission {
    key: ClusterKey,
    allowed: Vec<String>,
    /// The selector and the domains of each tenant. A selector that kube cannot convert selects nothing.
    tenants: Vec<(Option<Selector>, Vec<String>)>,
}

impl Admission {
    pub fn of(cluster: &RateLimitCluster) -> Self {
        let tenants = cluster.spec.tenants.iter();
        Self {
            key: ClusterKey::of(cluster),
            allowed: cluster.spec.allowed_namespaces.clone(),
            tenants: tenants.map(|it| (it.namespace_selector.clone().try_into().ok(), it.domains.clone())).collect(),
        }
    }

    /// Whether the namespace may be admitted for any domain. Unknown `labels` may match.
    pub fn may_admit(&self, namespace: &str, labels: Option<&Labels>) -> bool {
        let selects = |selector: &Selector| labels.is_none_or(|labels| selector.matches(labels));
        namespace == self.key.namespace
            || self.allowed.iter().any(|allowed| allowed == namespace || allowed == ALL_NAMESPACES)
            || self.tenants.iter().any(|(selector, _)| selector.as_ref().is_some_and(selects))
    }

    /// Checks the namespace, and the domain if it is known. `labels` are those of the namespace, if they are known.
    ///
    /// # Errors
    /// `NamespaceNotAllowed`, or `NotSent` if the answer depends on labels that are unknown.
    pub fn check(&self, namespace: &str, labels: Option<&Labels>, domain: Option<&str>) -> Result<(), Rejection> {
        let key = &self.key;
        let is_allowed = self.allowed.iter().any(|allowed| allowed == namespace || allowed == ALL_NAMESPACES);
        if namespace == key.namespace || (is_allowed && self.tenants.is_empty()) {
            return Ok(());
        }
        if self.tenants.is_empty() {
            let message = format!(
                "RateLimitCluster {key} does not admit policies from namespace {namespace}; add the namespace to the \
                 cluster's spec.allowedNamespaces, or use a cluster in {namespace}"
            );
            return Err(Rejection::new(Reason::NamespaceNotAllowed, message));
        }
        let Some(domain) = domain else { return Ok(()) };
        let mut owners = self.tenants.iter().filter(|(_, domains)| domains.iter().any(|own| own == domain)).peekable();
        let is_admitted = if owners.peek().is_none() {
            is_allowed && domain == namespace && !SHARED_DOMAINS.contains(&domain)
        } else if let Some(labels) = labels {
            owners.any(|(selector, _)| selector.as_ref().is_some_and(|selector| selector.matches(labels)))
        } else {
            let message = format!("the operator has not read the labels of namespace {namespace} yet");
            return Err(Rejection::new(Reason::NotSent, message));
        };
        if is_admitted {
            return Ok(());
        }
        let message = format!(
            "RateLimitCluster {key} does not admit policies for domain {domain} from namespace {namespace}; add the domain \
             to a tenant in the cluster's spec.tenants that selects the namespace, or use another domain"
        );
        Err(Rejection::new(Reason::NamespaceNotAllowed, message))
    }
}

#[cfg(test)]
mod tests;
