//! The Services of a cluster.

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_crds::cluster::READY_SUFFIX;

use super::{annotated, owned};
use crate::cluster::validate::DesiredCluster;
use crate::ports::{ADMIN_PORT, GOSSIP_PORT, GRPC_PORT, HTTP_PORT, RAFT_PORT, REDIS_PORT};

/// The annotation of the Service for clients with the name of the headless Service of ready pods. It is set before that
/// Service is created and removed after it is deleted, so a cluster without it needs no request to find out.
const READY_ANNOTATION: &str = "quorate.dev/headless-service";

/// The Service for clients, which contains the ready pods.
pub(super) fn clients(desired: &DesiredCluster) -> Service {
    let mut options = desired.spec.service.clone().unwrap_or_default();
    if options.headless {
        options.annotations.insert(READY_ANNOTATION.to_owned(), ready_service_name(desired));
    }
    Service {
        metadata: annotated(desired, desired.names.cluster(), options.annotations),
        spec: Some(ServiceSpec {
            type_: Some(options.type_.unwrap_or_default().as_str().to_owned()),
            traffic_distribution: options.traffic_distribution.map(|preference| preference.as_str().to_owned()),
            selector: Some(desired.names.selector()),
            ports: Some(client_ports(desired)),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// The headless Service of ready pods, for clients that balance their requests themselves.
pub(super) fn ready(desired: &DesiredCluster) -> Option<Service> {
    wants_ready_service(desired).then(|| Service {
        metadata: owned(desired, ready_service_name(desired)),
        spec: Some(ServiceSpec {
            type_: Some("ClusterIP".to_owned()),
            cluster_ip: Some("None".to_owned()),
            selector: Some(desired.names.selector()),
            ports: Some(client_ports(desired)),
            ..ServiceSpec::default()
        }),
        status: None,
    })
}

pub fn ready_service_name(desired: &DesiredCluster) -> String {
    format!("{}{READY_SUFFIX}", desired.names.cluster())
}

/// Whether the headless Service of ready pods is wanted or may still exist. `clients` is the Service for clients.
pub fn may_have_ready_service(desired: &DesiredCluster, clients: Option<&ObjectMeta>) -> bool {
    let annotations = clients.and_then(|metadata| metadata.annotations.as_ref());
    wants_ready_service(desired) || annotations.is_some_and(|all| all.contains_key(READY_ANNOTATION))
}

fn wants_ready_service(desired: &DesiredCluster) -> bool {
    desired.spec.service.as_ref().is_some_and(|service| service.headless)
}

fn client_ports(desired: &DesiredCluster) -> Vec<ServicePort> {
    let mut grpc = port("grpc", "TCP", GRPC_PORT);
    let is_encrypted = desired.spec.clients.as_ref().is_some_and(|clients| clients.tls_secret_name.is_some());
    grpc.app_protocol = Some(if is_encrypted { "https" } else { "kubernetes.io/h2c" }.to_owned());
    let mut ports = vec![port("http", "TCP", HTTP_PORT), grpc];
    // Its target is a name, so while the pods are replaced, only those that already have the port get connections.
    ports.extend(desired.spec.serves_redis_protocol().then(|| port("redis", "TCP", REDIS_PORT)));
    ports
}

/// The headless Service. It contains every pod, because nodes must find each other before any of them is ready.
pub(super) fn peers(desired: &DesiredCluster) -> Service {
    Service {
        metadata: owned(desired, desired.names.peers()),
        spec: Some(ServiceSpec {
            type_: Some("ClusterIP".to_owned()),
            cluster_ip: Some("None".to_owned()),
            publish_not_ready_addresses: Some(true),
            selector: Some(desired.names.selector()),
            ports: Some(vec![
                port("raft", "TCP", RAFT_PORT),
                port("gossip", "UDP", GOSSIP_PORT),
                port("admin", "TCP", ADMIN_PORT),
            ]),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

fn port(name: &str, protocol: &str, number: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        protocol: Some(protocol.to_owned()),
        port: number.into(),
        target_port: Some(IntOrString::String(name.to_owned())),
        ..ServicePort::default()
    }
}
