//! `spec.redisProtocol` changes on a running cluster.

use std::cell::Cell;
use std::io::ErrorKind;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use quorate_harness::client::Client;
use quorate_harness::cluster::{figure, pause};
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::objects::cluster_for_clients;
use quorate_kubernetes_tests::redis::{self, REDIS_PORT};
use quorate_kubernetes_tests::service_clients::ServiceClients;
use serde_json::json;
use tokio::net::TcpStream;

/// For the replacement of three pods, each with the default drain delay.
const TIMEOUT: Duration = Duration::from_mins(4);
const QUOTA: u64 = 1_000_000_000;

pub async fn port_is_opened_and_closed_under_load_no_request_fails(lab: &Lab) {
    let namespace = lab.create_cluster_from("redis", &cluster_for_clients("edge", 3), "load", QUOTA, TIMEOUT).await;
    let service = namespace.service("edge").await;
    let clients = ServiceClients::increments(service, "load").start();

    // The Service has the port before any pod has it, and must send connections only to pods that do.
    namespace.patch_spec("edge", &json!({"redisProtocol": true})).await;
    redis::wait_for_port(TIMEOUT, service.ip()).await;
    let is_done = Cell::new(false);
    let count = async {
        let mut hits = 0;
        while !is_done.get() {
            hits += 1;
            assert_eq!(redis::call(service.ip(), "INCR hits").await, format!(":{hits}"));
            pause(Duration::from_millis(50)).await;
        }
        hits
    };
    let replace_pods = async {
        namespace.wait_until_reconciled(TIMEOUT, "edge").await;
        // This time the pods that stop have the port too.
        namespace.patch_spec("edge", &json!({"podTemplate": {"annotations": {"restarted": "1"}}})).await;
        namespace.wait_until_reconciled(TIMEOUT, "edge").await;
        is_done.set(true);
    };
    let (hits, ()) = tokio::join!(count, replace_pods);

    namespace.patch_spec("edge", &json!({"redisProtocol": null})).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    let ports = namespace.api::<Service>().get("edge").await.unwrap().spec.and_then(|spec| spec.ports).unwrap();
    assert_eq!(ports.iter().map(|port| port.port).collect::<Vec<_>>(), [8080, 8081]);
    for pod in namespace.pods("edge").await {
        let address = pod.status.and_then(|status| status.pod_ip).unwrap();
        assert_eq!(TcpStream::connect((address, REDIS_PORT)).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }

    let totals = clients.stop().await;
    figure(&format!("Redis protocol turned on, pods restarted, turned off: {hits} exact INCR; HTTP: {totals}"));
    totals.assert_all_admitted(QUOTA, Client::new(service).check("load").await.unwrap().remaining_quota.unwrap());
}
