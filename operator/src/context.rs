//! The clients and settings that all controllers share.

use std::sync::Arc;

use kube::{Api, Client};
use quorate_crds::{FromApiServer, QuotaBinding, QuotaOverride, QuotaPolicy, RateLimitCluster};

use crate::events::Events;
use crate::heartbeat::Heartbeats;
use crate::limiter::Limiters;
use crate::metrics::Metrics;
use crate::write_status::Namespaced;

/// A cluster, as far as it can be parsed, so that an object of another version does not block the others.
pub type ClusterObject = FromApiServer<RateLimitCluster>;
pub type PolicyObject = FromApiServer<QuotaPolicy>;
pub type OverrideObject = FromApiServer<QuotaOverride>;
pub type BindingObject = FromApiServer<QuotaBinding>;

#[derive(Clone)]
pub struct Context {
    /// The client of the API server. It does not retry by itself: an eviction that the disruption budget rejects is a
    /// valid response, and after any other error the controller reconciles the whole object again.
    pub client: Client,
    /// The namespaces to manage; empty for all.
    pub namespaces: Vec<String>,
    /// The namespace of the lease, in which the operator also keeps the clusters' keys.
    pub own_namespace: String,
    /// Whether the operator runs in the cluster that it manages, so that a `NetworkPolicy` can admit it.
    pub is_in_pod: bool,
    /// The namespace of Envoy Gateway and its proxies; `None` if the operator leaves gateways alone.
    pub proxy_namespace: Option<String>,
    pub limiters: Limiters,
    pub events: Events,
    pub metrics: Arc<Metrics>,
    /// Detects loops that hang.
    pub heartbeats: Heartbeats,
}

impl Context {
    /// One API for all namespaces, or one for each managed namespace, so that permissions there are sufficient.
    pub fn apis<K: Namespaced>(&self) -> Vec<Api<K>> {
        if self.namespaces.is_empty() {
            return vec![self.api(None)];
        }
        self.namespaces.iter().map(|namespace| self.api(Some(namespace))).collect()
    }

    /// The namespace of the operator's pod; `None` if it runs elsewhere.
    pub fn pod_namespace(&self) -> Option<&str> {
        self.is_in_pod.then_some(&self.own_namespace)
    }

    /// The API for this kind in one namespace, or in all.
    pub fn api<K: Namespaced>(&self, namespace: Option<&str>) -> Api<K> {
        match namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }
}
