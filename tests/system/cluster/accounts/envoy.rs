//! Costs and reports over Envoy's rate limit service.

use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, OVER_LIMIT, RateLimitRequest, RateLimitResponse};
use quorate_harness::overrides::dated_cluster;
use serde_json::json;

use super::{monthly, open_period};

/// The short limit on tokens is 2000. Its window stands for a minute, but does not end during a test.
async fn cluster(nodes: u8) -> Cluster {
    let limits = json!([
        {"name": "requests", "algorithm": "FixedWindow", "limit": 3, "window": "1h"},
        {"name": "short", "algorithm": "FixedWindow", "limit": 2000, "window": "1h", "unit": "tokens"},
        monthly(100_000),
    ]);
    dated_cluster(ClusterBuilder::new(nodes), &[account_policy(&limits, &[])]).await
}

fn cost(client: &str, tokens: u64) -> Descriptor {
    Descriptor::of(&[("client_id", client), ("quorate.unit", "tokens")]).hits(tokens)
}

/// What a gateway sends with 0 before a request, and with the spent tokens after it.
fn report(client: &str, tokens: u64) -> Descriptor {
    Descriptor::of(&[("quorate.report", "true"), ("client_id", client), ("quorate.unit", "tokens")]).hits(tokens)
}

async fn send(node: &Node, descriptors: &[Descriptor]) -> RateLimitResponse {
    let request = RateLimitRequest::of(descriptors.to_vec());
    GrpcConnection::open(node.grpc()).await.unwrap().should_rate_limit(&request).await
}

async fn month(node: &Node, client: &str) -> u64 {
    open_period(node, client, "monthly").await.used
}

#[tokio::test(flavor = "multi_thread")]
async fn asking_with_0_and_reporting_afterwards_stops_a_client() {
    let cluster = cluster(3).await;
    let mut codes = Vec::new();
    for node in cluster.nodes().iter().cycle().take(6) {
        codes.push(send(node, &[report("a", 0)]).await.overall_code);
        if codes.last() == Some(&OK) {
            assert_eq!(send(node, &[report("a", 900)]).await.overall_code, OK);
        }
    }
    assert_eq!(codes, [OK, OK, OK, OVER_LIMIT, OVER_LIMIT, OVER_LIMIT]);
    let node = cluster.node(0);
    assert_eq!(month(node, "a").await, 2700);
    let denied = send(node, &[report("a", 0)]).await;
    assert_eq!(denied.statuses[0].current_limit.as_ref().unwrap().name, "default/p/short");
    assert!(denied.headers().contains_key("retry-after"), "{denied:?}");

    assert_eq!(send(node, &[report("b", 0)]).await.overall_code, OK);
    assert_eq!(periods(&mut node.admin_client(), "").await.len(), 1, "asking creates no account");
}

#[tokio::test(flavor = "multi_thread")]
async fn short_limit_is_full_the_month_counts_all_9000_spent_tokens() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    // Five calls begin before the first has ended.
    for tokens in [[0; 5], [1800; 5]].concat() {
        assert_eq!(send(node, &[report("a", tokens)]).await.codes(), [OK], "{tokens}");
    }
    assert_eq!(month(node, "a").await, 9000);
    assert_eq!(send(node, &[report("a", 0)]).await.overall_code, OVER_LIMIT);
}

#[tokio::test(flavor = "multi_thread")]
async fn cost_is_charged_with_all_descriptors_or_none_and_a_report_always() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let request = Descriptor::of(&[("client_id", "a")]);
    for (tokens, code) in [(1500, OK), (501, OVER_LIMIT), (100, OK), (100, OK), (100, OVER_LIMIT)] {
        assert_eq!(send(node, &[request.clone(), cost("a", tokens)]).await.overall_code, code, "{tokens}");
    }
    assert_eq!(month(node, "a").await, 1700, "three requests were admitted");

    assert_eq!(send(node, &[request, report("a", 40)]).await.overall_code, OVER_LIMIT);
    assert_eq!(month(node, "a").await, 1740);

    for invalid in [report("a", 1_000_000_000_000_001), Descriptor { is_negative_hits: true, ..cost("a", 5) }] {
        assert_eq!(send(node, &[invalid]).await.overall_code, OVER_LIMIT);
    }
    assert_eq!(month(node, "a").await, 1740);
}
