//! Checks that a client has combined into one request, and the header by which it finds the leader.

use quorate_harness::client::check_body;
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn only_the_leader_says_that_it_leads_and_one_key_cannot_name_several_checks() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let check = check_body(&[("client_id", "a")], 1);
    let mut hold = check.clone();
    hold["ttl"] = json!("1s");
    let requests = json!({"requests": [check, check]});
    let bodies = [("/v1/check", &check), ("/v1/check", &requests), ("/v1/report", &check), ("/v1/holds", &hold)];
    for (path, body) in bodies {
        // A busy machine can cause an election at any time.
        eventually(TIMEOUT, "the roles are those of the cluster", async || {
            let mut roles = vec![];
            for node in cluster.nodes() {
                roles.push(node.client().post(path, body).await.unwrap().header("quorate-role").to_owned());
            }
            let mut expected = ["follower"; 3];
            expected[cluster.leader().await] = "leader";
            if roles == expected { Ok(()) } else { Err(format!("{path}: {roles:?}")) }
        })
        .await;
    }
    let refused = cluster.node(0).client().header("idempotency-key", b"k").post("/v1/check", &requests).await;
    assert!(refused.unwrap().expect_status(400).text().contains("its own id"));
}
