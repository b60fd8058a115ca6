//! The first generation of the pod template, on which the later ones are based.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Capabilities, Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction, LocalObjectReference,
    ObjectFieldSelector, PodAffinityTerm, PodAntiAffinity, PodSecurityContext, PodSpec, PodTemplateSpec, Probe,
    ResourceRequirements, SeccompProfile, SecurityContext, VolumeMount, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_crds::cluster_pods::{PodUser, Spread};
use quorate_crds::quantity;

use crate::cluster::build::{pods, some_map};
use crate::cluster::validate::DesiredCluster;
use crate::names::{CONTAINER, VOLUME};
use crate::ports::{ADMIN_PORT, GOSSIP_PORT, GRPC_PORT, HTTP_PORT, RAFT_PORT};

const DATA_DIR: &str = "/data";
/// A user id that no account on a node should have.
const USER: i64 = 65532;

pub(super) fn template(desired: &DesiredCluster) -> PodTemplateSpec {
    let spec = &desired.spec;
    let user = (spec.pod_template.user != Some(PodUser::Platform)).then_some(USER);
    let mut labels = spec.pod_template.labels.clone();
    labels.extend(desired.names.labels());
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            annotations: some_map(&spec.pod_template.annotations),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            affinity: Some(Affinity { pod_anti_affinity: Some(anti_affinity(desired)), ..Affinity::default() }),
            // Nothing in the pod uses the API server.
            automount_service_account_token: Some(false),
            // Otherwise a Service named `server` would set SERVER_PORT.
            enable_service_links: Some(false),
            containers: vec![container(desired)],
            image_pull_secrets: (!spec.image.pull_secrets.is_empty()).then(|| {
                spec.image.pull_secrets.iter().map(|name| LocalObjectReference { name: name.clone() }).collect()
            }),
            node_selector: some_map(&spec.placement.node_selector),
            priority_class_name: spec.pod_template.priority_class_name.clone(),
            security_context: Some(PodSecurityContext {
                fs_group: user,
                fs_group_change_policy: Some("OnRootMismatch".to_owned()),
                run_as_group: user,
                run_as_non_root: Some(true),
                run_as_user: user,
                seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
                ..PodSecurityContext::default()
            }),
            tolerations: (!spec.placement.tolerations.is_empty()).then(|| spec.placement.tolerations.clone()),
            ..PodSpec::default()
        }),
    }
}

/// Spreads the pods over nodes and zones. `topologySpreadConstraints` are not used: the scheduler ignores all of them
/// for a node that lacks one of their labels, such as a node without a zone, and their skew does not prevent two pods
/// on one node.
fn anti_affinity(desired: &DesiredCluster) -> PodAntiAffinity {
    let term = |topology_key: &str| PodAffinityTerm {
        label_selector: Some(pods(desired)),
        topology_key: topology_key.to_owned(),
        ..PodAffinityTerm::default()
    };
    let preferred = |weight, topology_key| WeightedPodAffinityTerm { weight, pod_affinity_term: term(topology_key) };
    let node = "kubernetes.io/hostname";
    let zone = "topology.kubernetes.io/zone";
    match desired.spec.placement.spread {
        Spread::Preferred => PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![preferred(100, node), preferred(50, zone)]),
            required_during_scheduling_ignored_during_execution: None,
        },
        Spread::Required => PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![preferred(50, zone)]),
            required_during_scheduling_ignored_during_execution: Some(vec![term(node)]),
        },
    }
}

fn container(desired: &DesiredCluster) -> Container {
    let image = &desired.spec.image;
    Container {
        name: CONTAINER.to_owned(),
        image: Some(match &image.digest {
            Some(digest) => format!("{}:{}@{digest}", image.repository, desired.spec.version),
            None => format!("{}:{}", image.repository, desired.spec.version),
        }),
        image_pull_policy: Some(image.pull_policy.as_str().to_owned()),
        env: Some(environment(desired)),
        ports: Some(vec![
            port("http", "TCP", HTTP_PORT),
            port("grpc", "TCP", GRPC_PORT),
            port("admin", "TCP", ADMIN_PORT),
            port("raft", "TCP", RAFT_PORT),
            port("gossip", "UDP", GOSSIP_PORT),
        ]),
        resources: Some(ResourceRequirements {
            limits: quantities(&desired.spec.resources.limits),
            requests: quantities(&desired.spec.resources.requests),
            claims: None,
        }),
        // Replaying a long log may take minutes.
        startup_probe: Some(probe("/health", 2, 150)),
        // Checks only that the process responds, because a restart would not restore a missing quorum.
        liveness_probe: Some(probe("/health", 10, 3)),
        // Removes the pod from the Service within two seconds after it starts to drain; the drain waits for this.
        readiness_probe: Some(probe("/ready", 2, 1)),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
            read_only_root_filesystem: Some(true),
            ..SecurityContext::default()
        }),
        volume_mounts: Some(vec![VolumeMount {
            name: VOLUME.to_owned(),
            mount_path: DATA_DIR.to_owned(),
            ..VolumeMount::default()
        }]),
        ..Container::default()
    }
}

/// The variables of docs/reference/settings.md. `NODE_ID` defaults to the host name, which is the pod's name.
fn environment(desired: &DesiredCluster) -> Vec<EnvVar> {
    let pod_ip = EnvVar {
        name: "POD_IP".to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector { api_version: None, field_path: "status.podIP".to_owned() }),
            ..EnvVarSource::default()
        }),
    };
    let contacts = format!("{}.{}.svc:{GOSSIP_PORT}", desired.names.peers(), desired.namespace);
    let settings = [
        // A recreated pod has a new address. Gossip distributes it, so nodes do not depend on fresh DNS records.
        ("ADVERTISE_HOST", "$(POD_IP)".to_owned()),
        ("ADMIN_HOST", "$(POD_IP)".to_owned()),
        ("ADMIN_PORT", ADMIN_PORT.to_string()),
        // The operator bootstraps the cluster, from a record that can be created only once.
        ("BOOTSTRAP_EXPECT", "0".to_owned()),
        ("CLUSTERS", contacts),
        ("DATA_DIR", DATA_DIR.to_owned()),
        ("DEFAULT_LIMIT", for_every_version(&desired.spec.default_limit)),
        ("DISCOVERY_PORT", GOSSIP_PORT.to_string()),
        ("GRPC_PORT", GRPC_PORT.to_string()),
        ("LOG_FORMAT", "json".to_owned()),
        ("RAFT_PORT", RAFT_PORT.to_string()),
        ("RATE_RESET", "false".to_owned()),
        ("REPLACE_LOST_DISK_AFTER", desired.spec.recovery.replace_lost_disk_after.to_string()),
        ("SERVER_PORT", HTTP_PORT.to_string()),
    ];
    let settings = settings.map(|(name, value)| EnvVar { name: name.to_owned(), value: Some(value), value_from: None });
    [pod_ip].into_iter().chain(settings).collect()
}

pub(super) fn port(name: &str, protocol: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: number.into(),
        protocol: Some(protocol.to_owned()),
        ..ContainerPort::default()
    }
}

fn probe(path: &str, period_seconds: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("http".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(2),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}

fn quantities(given: &BTreeMap<String, quantity::Quantity>) -> Option<BTreeMap<String, Quantity>> {
    (!given.is_empty()).then(|| given.iter().map(|(name, q)| (name.clone(), q.into())).collect())
}

/// A default limit as nodes before 0.3 read it: without days, weeks, long numbers or many parts. One that they read already
/// stays as it is, because another text would replace the pods.
fn for_every_version(limit: &str) -> String {
    let Some((hits, window)) = limit.split_once('/') else { return limit.to_owned() };
    let digits: Vec<usize> = window.split(char::is_alphabetic).map(str::len).filter(|digits| *digits > 0).collect();
    let is_new = window.contains(['d', 'w']) || digits.len() > 4 || digits.iter().any(|digits| *digits > 5);
    match window.parse::<quorate_crds::Duration>() {
        Ok(window) if is_new => format!("{hits}/{window}"),
        _ => limit.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_limit_is_rewritten_only_if_older_nodes_cannot_read_it() {
        for (given, sent) in [("none", "none"), ("10/60s", "10/60s"), ("5/1d", "5/24h"), ("5/604800s", "5/168h")] {
            assert_eq!(for_every_version(given), sent);
        }
    }
}
