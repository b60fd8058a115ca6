//! The feature level of a cluster whose members run different releases.

use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Node, TIMEOUT, eventually, run_command};
use quorate_harness::grpc::{GrpcConnection, RateLimitRequest};
use quorate_harness::redis::{Connection, start_cluster};
use quorate_limits::feature_level::{EVERYDAY, LATEST};
use serde_json::{Value, json};

use super::{assert_equal_states, level_6_fields, old_nodes, upgrade};

async fn status(node: &Node) -> Result<Value, String> {
    Ok(node.client().get("/v1/cluster").await.map_err(|error| error.to_string())?.json())
}

/// Waits until each of these nodes, which run this release, reports the level.
pub async fn wait_for_level(nodes: &[Node], level: u32) {
    for node in nodes {
        eventually(TIMEOUT, "the node reports the feature level", async || match status(node).await? {
            status if status["featureLevel"] == level => Ok(()),
            status => Err(status.to_string()),
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_with_an_older_founder_has_its_level_until_that_is_upgraded() {
    let cluster = old_nodes().build().await;
    let (new, old) = (&cluster.nodes()[..2], cluster.node(2));
    for node in new {
        node.set_program(None);
    }
    cluster.start_nodes(..).await;
    let supported = eventually(TIMEOUT, "the older member reports its level", async || {
        let status = status(&new[0]).await?;
        let member = status["members"].as_array().unwrap().iter().find(|member| member["name"] == old.name());
        member.and_then(|member| member["supportedFeatureLevel"].as_u64()).ok_or_else(|| status.to_string())
    });
    let supported = u32::try_from(supported.await).unwrap();
    wait_for_level(new, supported).await;
    let (_, text) = run_command(&["status", "--server", &new[0].data().to_string()]);
    assert!(text.contains(&format!("{} supports {supported}\n", old.name())), "{text}");
    old.client().expect_admitted("a").await.unwrap();
    if supported < EVERYDAY {
        level_6_fields::assert_refused(&new[0], old).await;
    }

    upgrade(old).await;
    wait_for_level(cluster.nodes(), LATEST).await;
    cluster.leader().await;
    level_6_fields::assert_accepted(old).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn since_0_3_long_value_from_envoy_keeps_its_counter() {
    let cluster = old_nodes().start().await;
    let long = policy("long", "long", &json!([limit("FixedWindow", 100, "24h")]));
    cluster.node(0).admin_client().put_policy(&long).await.unwrap();
    let (request, mut remaining) = (RateLimitRequest::of_client(&format!("long-{}", "é".repeat(300))), 100);
    let mut charge_on_all = async || {
        cluster.leader().await;
        for node in cluster.nodes() {
            remaining -= 1;
            let response = GrpcConnection::open(node.grpc()).await.unwrap().should_rate_limit(&request).await;
            assert_eq!(response.remaining(), [Some(remaining)], "on {}", node.name());
        }
    };
    for node in cluster.nodes() {
        charge_on_all().await;
        upgrade(node).await;
    }
    wait_for_level(cluster.nodes(), LATEST).await;
    charge_on_all().await;
}

/// An older member could not decode a date, and would give each database a share.
#[tokio::test(flavor = "multi_thread")]
async fn from_0_3_databases_and_dates_of_keys_wait_for_all_members() {
    let cluster = start_cluster(old_nodes()).await;
    let (new, old) = (cluster.node(0), cluster.node(2));
    let send = async |node: &Node| {
        cluster.leader().await;
        let commands = ["INCR a", "EXPIREAT a 4000000000", "SELECT 1", "INCR a"];
        let replies = Connection::open(node.redis_address()).await.pipeline(&commands).await;
        replies.iter().filter_map(|reply| reply.split(' ').next()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(send(old).await, ":1 -ERR -ERR :2");
    upgrade(new).await;
    assert_eq!(send(new).await, ":3 -ERR -ERR :4");
    assert_eq!(new.client().metric(r#"quorate_resp_unsupported_total{feature="upgrade"}"#).await, Ok(2));
    upgrade(cluster.node(1)).await;
    upgrade(old).await;
    wait_for_level(cluster.nodes(), LATEST).await;
    assert_eq!(send(new).await, ":5 :1 +OK :1");
    assert_equal_states(&cluster).await;
}
