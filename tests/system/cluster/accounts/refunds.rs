//! Requests that get no decision in time: those of gateways are refunded, and no other is charged late because of them.

use std::time::Duration;

use futures::future::join_all;
use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::client::check_body;
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually, pause};
use quorate_harness::grpc::{GrpcConnection, OVER_LIMIT, RateLimitRequest};
use quorate_harness::overrides::{BillingDay, apply_set, date, dated_cluster};
use serde_json::{Value, json};

use super::{monthly, post};
use crate::slow_nodes::{self, delay_flushes};

const REFUNDED: &str = "quorate_refunded_denials_total";
const LIMIT: u64 = 1_000_000;
/// Longer than each deadline in its test.
const FLUSH_MILLISECONDS: u32 = 150;

/// Monthly limits of hits and of tokens.
fn policy() -> Value {
    account_policy(&json!([BillingDay::in_days(14).limit(LIMIT), monthly(LIMIT)]), &[])
}

fn binding(name: &str, timeout: &str, costs: &Value) -> Value {
    let keys = json!([{"key": "client_id", "from": "Header", "name": "x-client-id"}]);
    let spec = json!({"domain": "default", "timeout": timeout, "keys": keys, "costs": costs});
    json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": name}, "spec": spec})
}

/// What a client has used or reserved, in all its accounts together.
async fn billed(node: &Node, client: &str) -> u64 {
    let account = periods(&mut node.admin_client(), &format!("key.client_id={client}")).await;
    account.iter().map(|period| period.used + period.reserved).sum()
}

#[derive(Clone, Copy, Debug)]
enum Gateway {
    RateLimitService,
    /// It resets its stream before the deadline.
    RateLimitServiceThatHangsUp,
    /// With the name of its binding.
    ExternalProcessing(&'static str),
}

impl Gateway {
    /// Sends a request of the client `a`, and asserts that it is not admitted.
    async fn send_in_vain(self, grpc: &mut GrpcConnection) {
        let request = RateLimitRequest::of_client("a");
        match self {
            Self::RateLimitService => assert_eq!(grpc.should_rate_limit(&request).await.overall_code, OVER_LIMIT),
            Self::RateLimitServiceThatHangsUp => {
                let call = tokio::time::timeout(Duration::from_millis(20), grpc.should_rate_limit(&request));
                assert!(call.await.ok().is_none_or(|response| response.overall_code == OVER_LIMIT));
            }
            Self::ExternalProcessing(binding) => {
                let text = grpc.process_headers(binding, "a").await.unwrap();
                assert!(text.contains("unavailable"), "{text}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_gets_no_decision_in_time_and_the_late_charge_is_refunded() {
    let cluster = slow_nodes::start().await;
    let node = cluster.node(cluster.leader().await);
    date(node).await;
    let costs = json!([{"unit": "tokens", "reserve": 400, "from": "ResponseJson", "name": "/tokens"}]);
    let bindings = [binding("checks", "80ms", &json!([])), binding("reserves", "80ms", &costs)];
    apply_set(node, &json!({"policies": [policy()], "bindings": bindings})).await.expect_status(200);
    for slow in cluster.nodes() {
        delay_flushes(slow, FLUSH_MILLISECONDS);
    }
    let mut grpc = GrpcConnection::open(node.grpc()).await.unwrap().with_timeout(Duration::from_millis(120));
    for gateway in [
        Gateway::RateLimitService,
        Gateway::RateLimitServiceThatHangsUp,
        Gateway::ExternalProcessing("default/checks"),
        Gateway::ExternalProcessing("default/reserves"),
    ] {
        let before = node.client().metric(REFUNDED).await.unwrap();
        // On a busy host, a request may miss its deadline before it is sent.
        eventually(TIMEOUT, &format!("{gateway:?} gets a refund"), async || {
            if node.client().metric(REFUNDED).await? > before {
                return Ok(());
            }
            gateway.send_in_vain(&mut grpc).await;
            Err(format!("{} are billed", billed(node, "a").await))
        })
        .await;
        eventually(TIMEOUT, &format!("nothing of {gateway:?} is billed"), async || {
            // The log has applied all earlier requests when it answers this one.
            post(node, "/v1/check", &check_body(&[("client_id", "other")], 1)).await.expect_status(200);
            match billed(node, "a").await {
                0 => Ok(()),
                billed => Err(format!("{billed} are billed")),
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_got_503_is_not_resent_with_the_request_of_a_gateway() {
    // The first 8 are one batch each, which is all that a node has in flight. The others wait together with the gateway's.
    const CHECKS: u32 = 16;
    const GAP: Duration = Duration::from_millis(50);
    // A calendar limit would hide a late charge, because it charges nothing right after this outage.
    let policies = [account_policy(&json!([{"name": "credit", "algorithm": "Balance", "limit": LIMIT}]), &[])];
    let cluster = dated_cluster(ClusterBuilder::new(3), &policies).await;
    let bindings = [binding("patient", "10s", &json!([]))];
    apply_set(cluster.node(0), &json!({"policies": policies, "bindings": bindings})).await.expect_status(200);
    let leader = cluster.leader().await;
    let [leader, follower, other] = [0, 1, 2].map(|offset| cluster.node((leader + offset) % 3));
    assert_eq!(billed(follower, "program").await, 0);
    other.kill();
    leader.kill();

    // No log gets any of these until the others are back.
    let authorize = async {
        pause(GAP * CHECKS).await;
        let mut gateway = follower.client().with_timeout(TIMEOUT).header("x-client-id", b"a");
        gateway.get("/v1/bindings/default/patient/authorize").await.unwrap()
    };
    let check = async |number: u32| {
        pause(GAP * number).await;
        post(follower, "/v1/check", &check_body(&[("client_id", "program")], 1)).await.expect_status(503);
    };
    let outage = async {
        join_all((0..CHECKS).map(check)).await;
        leader.start();
        other.start();
    };
    let (response, ()) = tokio::join!(authorize, outage);
    assert!(["admit", "unavailable"].contains(&response.header("x-ratelimit-decision")), "{response:?}");
    cluster.wait_until_ready().await;
    assert_eq!(billed(follower, "program").await, 0);
}
