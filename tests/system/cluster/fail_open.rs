//! What a node without a quorum answers over HTTP, and what it shows. The simulation asserts the times.

use quorate_harness::client::{HttpResponse, check_body};
use quorate_harness::cluster::{Node, TIMEOUT, eventually};
use serde_json::{Value, json};

use super::gateway_apis::cluster_without_quorum;

const ALLOWED: &str = r#"quorate_unavailable_total{answer="allowed",door="http"}"#;

async fn check(node: &Node, client: &str, header: (&'static str, &str)) -> HttpResponse {
    let mut sender = node.client().header(header.0, header.1.as_bytes());
    sender.post("/v1/check", &check_body(&[("client_id", client)], 1)).await.unwrap()
}

async fn wait_for_outage(node: &Node, expected: u64, logged: &str) {
    eventually(TIMEOUT, logged, async || match node.client().metric("quorate_outage").await? {
        value if value == expected && node.log().contains(logged) => Ok(()),
        value => Err(format!("the metric is {value}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn known_outage_admits_without_the_leader_and_ends_by_itself() {
    let cluster = cluster_without_quorum().await;
    let (node, short, probe) = (cluster.node(0), ("quorate-timeout", "100ms"), ("quorate-probe", "true"));
    assert_eq!(check(node, "open-first", short).await.header("x-ratelimit-decision"), "allow-unavailable");
    check(node, "shut-first", short).await.expect_status(503);
    check(node, "open-first", ("quorate-timeout", "soon")).await.expect_status(400);
    wait_for_outage(node, 1, "requests that fail open are admitted immediately").await;

    let [open, shut] = ["open-a", "shut-a"].map(|client| check_body(&[("client_id", client)], 1));
    for number in 0..25 {
        let mut with_id = open.clone();
        with_id["id"] = number.to_string().into();
        let combined = json!({"requests": [open, shut, with_id]});
        let responses = &node.client().post("/v1/check", &combined).await.unwrap().json::<Value>()["responses"];
        assert_eq!(responses[1], json!({"resend": true}));
        assert!([0, 2].iter().all(|at| responses[at]["body"]["unavailable"] == true), "{responses}");
    }
    check(node, "open-a", probe).await.expect_status(503);
    assert_eq!(node.client().metric(ALLOWED).await, Ok(51), "each admission, and no probe");

    cluster.node(1).start();
    wait_for_outage(node, 0, "the cluster decides requests again").await;
    check(node, "open-a", probe).await.expect_status(200);
    let decided = node.client().post("/v1/check", &open).await.unwrap().json::<Value>();
    assert_eq!(decided["limits"][0]["remaining"], 4, "nothing was sent during the outage, and probes are free");
}
