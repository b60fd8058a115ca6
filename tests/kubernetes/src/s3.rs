//! An S3 server that pods reach as `http://s3.storage.svc:8333`. It runs in the network of `node1`, like the scenarios.

use std::net::Ipv4Addr;

use quorate_harness::s3::S3Server;
use serde_json::json;

use super::commands::apply;
use super::lab::Lab;

/// The address of `node1`; see `lib/network.sh`.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(172, 30, 0, 11);
const PORT: u16 = 7333;

/// There can be only one at a time.
pub async fn start_s3(lab: &Lab, bucket: &str) -> S3Server {
    let server = S3Server::start(ADDRESS, PORT, bucket).await;
    lab.create_namespace("storage").await;
    let metadata = json!({"name": "s3", "namespace": "storage", "labels": {"kubernetes.io/service-name": "s3"}});
    let spec = json!({"ports": [{"name": "s3", "port": 8333}]});
    apply(&json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}).to_string());
    let endpoints = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{"name": "s3", "port": PORT}], "endpoints": [{"addresses": [ADDRESS]}],
    });
    apply(&endpoints.to_string());
    server
}
