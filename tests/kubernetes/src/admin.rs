//! Calls of a cluster's admin API with the operator's keys, as somebody who has stolen them could.

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use quorate_operator::keys::Keys;
use quorate_operator::limiter::{Limiters, Ports, Target};
use quorate_operator::names::ClusterKey;

use super::namespace::TestNamespace;
use super::objects::NAMESPACE;

/// The keys that the operator has stored for a cluster.
pub async fn stored_keys(namespace: &TestNamespace<'_>, cluster: &str) -> Keys {
    let name = format!("{}.{cluster}.keys", namespace.name());
    let secret = Api::<Secret>::namespaced(namespace.client.clone(), NAMESPACE).get(&name).await;
    let secret = secret.unwrap_or_else(|error| panic!("{name}: {error}"));
    serde_json::from_slice(&secret.data.expect("data")["keys"].0).expect("keys")
}

/// A client of the admin API, and the cluster's first pod.
pub async fn administrator(namespace: &TestNamespace<'_>, cluster: &str) -> (Limiters, Target) {
    let limiters = Limiters::new(Ports::default());
    let key = ClusterKey { namespace: namespace.name().to_owned(), name: cluster.to_owned() };
    limiters.set_keys(&key, &stored_keys(namespace, cluster).await).expect("valid keys");
    let pods: Vec<Pod> = namespace.pods(cluster).await;
    (limiters, pods.first().and_then(Target::of).expect("a pod"))
}
