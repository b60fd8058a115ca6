//! The network policy: who may connect to which port of a pod.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{owned, owner, pods};
use crate::cluster::validate::DesiredCluster;
use crate::template_generation::Generation;

/// Allows clients and Prometheus to use their ports, from where the spec says or from anywhere; the cluster's own pods
/// to use the ports between nodes; and the operator to use the admin port. The kubelet's probes need no rule. Outgoing
/// connections are not restricted: a pod needs its peers and DNS, whose location differs between Kubernetes clusters.
///
/// Operator 0.1 would replace pods of later generations by its own, which cannot encrypt. It changes nothing in a cluster
/// with an object that the `RateLimitCluster` does not control, so from generation 2 on this one has only an owner.
pub(super) fn policy(desired: &DesiredCluster, operator: Option<&str>) -> NetworkPolicy {
    let network = desired.spec.network.clone().unwrap_or_default();
    let own = NetworkPolicyPeer { pod_selector: Some(pods(desired)), ..NetworkPolicyPeer::default() };
    let mut client_ports = vec![("http", "TCP"), ("grpc", "TCP")];
    client_ports.extend(desired.spec.serves_redis_protocol().then_some(("redis", "TCP")));
    let mut rules = vec![rule(network.clients_from, &client_ports)];
    if desired.template_generation != Generation::One {
        rules.push(rule(network.metrics_from, &[("health", "TCP")]));
    }
    rules.push(rule(Some(vec![own]), &[("raft", "TCP"), ("gossip", "UDP")]));
    // Without this rule nobody may use the admin port.
    rules.extend(operator.map(|namespace| rule(Some(vec![operator_in(namespace)]), &[("admin", "TCP")])));
    rules.extend(job_pods(desired).map(|jobs| rule(Some(vec![jobs]), &[("admin", "TCP")])));
    let is_known_to_0_1 = desired.template_generation == Generation::One;
    let owner_references = Some(vec![owner(desired, is_known_to_0_1)]);
    NetworkPolicy {
        metadata: ObjectMeta { owner_references, ..owned(desired, desired.names.cluster()) },
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(pods(desired)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(rules),
            egress: None,
        }),
    }
}

/// Anyone can give a pod the operator's label in a namespace of their own, so the namespace counts too.
fn operator_in(namespace: &str) -> NetworkPolicyPeer {
    let label = |name: &str, value: &str| {
        let match_labels = Some(BTreeMap::from([(name.to_owned(), value.to_owned())]));
        Some(LabelSelector { match_labels, match_expressions: None })
    };
    NetworkPolicyPeer {
        namespace_selector: label("kubernetes.io/metadata.name", namespace),
        pod_selector: label("app.kubernetes.io/name", "quorate-operator"),
        ip_block: None,
    }
}

/// `None` allows anyone.
fn rule(from: Option<Vec<NetworkPolicyPeer>>, ports: &[(&str, &str)]) -> NetworkPolicyIngressRule {
    let port = |(name, protocol): &(&str, &str)| NetworkPolicyPort {
        port: Some(IntOrString::String((*name).to_owned())),
        protocol: Some((*protocol).to_owned()),
        end_port: None,
    };
    NetworkPolicyIngressRule { from, ports: Some(ports.iter().map(port).collect()) }
}

/// The pods of backups and restores, which need the admin port; `None` if the cluster has no Jobs.
fn job_pods(desired: &DesiredCluster) -> Option<NetworkPolicyPeer> {
    let selector = LabelSelector { match_labels: Some(desired.names.job_labels()), match_expressions: None };
    let has_jobs = desired.spec.backup.is_some() || desired.spec.restore.as_ref().is_some_and(|it| it.from.is_some());
    has_jobs.then(|| NetworkPolicyPeer { pod_selector: Some(selector), ..NetworkPolicyPeer::default() })
}
