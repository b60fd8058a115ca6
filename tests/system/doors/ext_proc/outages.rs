//! What is charged for responses that end while their node cannot reach a leader for more than a minute.

use std::time::Duration;

use quorate_harness::accounts::{ADJUST, account_policy, periods};
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, pause};
use quorate_harness::overrides::date;
use serde_json::{Value, json};

use super::backend::USED;
use super::scene::{Scene, binding, json_costs, settlements, with_files};
use super::slots::with_slot;

/// By then the cluster has forgotten a reservation that has expired, and a nonce is stale.
const CUT_OFF: Duration = Duration::from_secs(65);
const COUNTERS_MAX: usize = 100;

/// Waits until this node says that no reservation of a client is in force.
async fn until_expired(node: &Node, org: &str) {
    let mut client = node.admin_client();
    eventually(TIMEOUT, "the reservation has expired", async || {
        let periods = periods(&mut client, "").await;
        match periods.iter().filter(|period| period.client_id() == org).map(|period| period.reserved).sum::<u64>() {
            0 => Ok(()),
            reserved => Err(format!("{reserved} reserved")),
        }
    })
    .await;
}

/// Two responses end on a node that is then cut off: that of `globex` has lost its reservation, and that of `acme` has one.
/// Meanwhile the other nodes take `reports` reports with an id.
async fn end_responses_while_cut_off(reports: usize) -> Scene {
    let mut policy = account_policy(&with_slot(Duration::from_secs(3)).into(), &[]);
    policy["spec"]["onExpiry"] = "Refund".into();
    let nodes = ClusterBuilder::new(3).set("LOG", "info,quorate_node_server::ext_proc=debug").set("LOG_CALLS", "true");
    let nodes = nodes.set("COUNTERS_MAX", COUNTERS_MAX.to_string());
    let cluster = with_files(nodes, &[policy, binding(&json_costs())]).await;
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        date(node).await;
    }
    let scene = Scene::before_first_node(cluster).await;
    let (node, others) = scene.cluster.nodes().split_first().unwrap();

    let displaced = scene.events("globex", "a").await.unwrap();
    let lowered = json!({"client": {"client_id": "globex"}, "name": "tokens", "id": "less", "grant": 100 - 100_000});
    node.admin_client().post(ADJUST, &lowered).await.unwrap().expect_status(200);
    node.signal(Signal::STOP);
    until_expired(&others[0], "globex").await;
    node.signal(Signal::CONT);
    node.wait_for_log("its cost will be reported").await;
    // Envoy's health check may have noticed the pause.
    let reserved = eventually(TIMEOUT, "Envoy uses the node again", async || {
        scene.events("acme", "b").await.map_err(|status| format!("status {status}"))
    })
    .await;

    others.iter().for_each(Node::kill);
    for (name, events) in [("a", displaced), ("b", reserved)] {
        scene.model.finish(name);
        assert!(events.completes().await);
    }
    node.signal(Signal::STOP);
    others.iter().for_each(Node::start);
    until_expired(&others[0], "acme").await;
    let mut client = others[0].client();
    for id in 0..reports {
        let descriptors = json!([[{"key": "client_id", "value": "initech"}]]);
        let report = json!({"id": id.to_string(), "costs": {"tokens": 1}, "descriptors": descriptors});
        client.post("/v1/report", &report).await.unwrap().expect_status(200);
    }
    pause(CUT_OFF).await;
    node.signal(Signal::CONT);
    scene
}

/// The line of the call log for a client's response that was not settled.
async fn unsettled(scene: &Scene, org: &str) -> Value {
    let keys = json!({"client_id": org}).to_string();
    let log = scene.node().wait_for_log(&keys).await;
    let line: Value = serde_json::from_str(log.lines().find(|line| line.contains(&keys)).unwrap()).unwrap();
    assert_eq!((&line["message"], &line["cost"]), (&json!("a call was not settled"), &json!({"tokens": USED})));
    line
}

#[tokio::test(flavor = "multi_thread")]
async fn late_report_is_charged_once_and_a_late_settlement_shows_as_lost() {
    let scene = end_responses_while_cut_off(1).await;
    scene.expect_metric(&settlements("read"), 1).await;
    scene.expect_metric(&settlements("lost"), 1).await;
    assert_eq!([scene.used("globex").await.1, scene.used("acme").await.1], [USED, 0]);
    assert!(unsettled(&scene, "acme").await["error"].to_string().contains("forgotten the reservation"));
}

#[tokio::test(flavor = "multi_thread")]
async fn late_report_shows_as_lost_if_its_domain_has_dropped_ids_meanwhile() {
    let scene = end_responses_while_cut_off(COUNTERS_MAX + 1).await;
    scene.expect_metric(&settlements("lost"), 2).await;
    assert_eq!(scene.used("globex").await.1, 0);
    assert!(unsettled(&scene, "globex").await["error"].to_string().contains("forgotten its id"));
}
