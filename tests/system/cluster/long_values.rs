//! Gateways pass on values of any length. They match the same conditions as short ones, and each has its own counter.
//! The other APIs refuse them.

use quorate_harness::client::{check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, RateLimitRequest};
use quorate_harness::overrides::{put_override, quota_override};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
enum Gateway {
    Authorize,
    Envoy,
}

const GATEWAYS: [Gateway; 2] = [Gateway::Authorize, Gateway::Envoy];

impl Gateway {
    async fn admits(self, node: &Node, client: &str, path: &str) -> bool {
        match self {
            Self::Authorize => {
                let mut client = node.client().header("x-client-id", client.as_bytes());
                let response = client.get(&format!("/v1/authorize?timeout=3s&uri={path}?query")).await.unwrap();
                assert!(["admit", "deny"].contains(&response.header("x-ratelimit-decision")), "{response:?}");
                response.status == 200
            }
            Self::Envoy => {
                let request = RateLimitRequest::of(vec![Descriptor::of(&[("client_id", client), ("path", path)])]);
                GrpcConnection::open(node.grpc()).await.unwrap().should_rate_limit(&request).await.overall_code == OK
            }
        }
    }
}

async fn start() -> Cluster {
    ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", "client_id=header:X-Client-Id,path=uri").start().await
}

fn hourly(name: &str, hits: u64) -> Value {
    policy(name, name, &json!([limit("FixedWindow", hits, "1h")]))
}

/// Each condition on `path`, negated too, and whether it holds for `path`.
fn conditions(path: &str) -> Vec<(Value, bool)> {
    let (start, end) = (&path[..256], &path[path.len() - 256..]);
    let plain = [
        ("suffix", json!("/export.csv"), true),
        ("suffix", json!(end), true),
        ("suffix", json!(&start[250..]), false),
        ("prefix", json!(start), true),
        ("prefix", json!("/other"), false),
        ("exact", json!(start), false),
        ("in", json!([start, end]), false),
        ("cidr", json!(["0.0.0.0/0", "::/0"]), false),
        ("any", json!(true), true),
    ];
    let both = |(kind, value, holds): (&str, Value, bool)| {
        [(json!({"key": "path", kind: value}), holds), (json!({"key": "path", kind: value, "not": true}), !holds)]
    };
    plain.into_iter().flat_map(both).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_condition_of_policies_and_overrides_sees_a_long_value() {
    let cluster = start().await;
    let (node, path) = (cluster.node(0), format!("/{}/export.csv", "x".repeat(258)));
    let (blocked, mut wrong) = (json!([{"name": "only", "limit": 0}]), Vec::new());
    for (index, (condition, holds)) in conditions(&path).into_iter().enumerate() {
        for place in ["policy", "inline", "object"] {
            // The client has the name of its policy, and is blocked if the condition holds.
            let name = format!("{place}-{index:02}");
            let matches = json!([{"key": "client_id", "exact": name}, condition]);
            let mut document = hourly(&name, if place == "policy" { 0 } else { 100 });
            match place {
                "policy" => document["spec"]["match"] = matches.clone(),
                "inline" => document["spec"]["overrides"] = json!([{"match": matches, "limits": blocked}]),
                _ => {}
            }
            node.admin_client().put_policy(&document).await.unwrap();
            if place == "object" {
                put_override(node, &quota_override(&name, &name, &json!({"match": matches, "limits": blocked}))).await;
            }
            for gateway in GATEWAYS {
                if gateway.admits(node, &name, &path).await == holds {
                    wrong.push(format!("{name} at {gateway:?}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong answers: {wrong:?}", wrong.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn long_values_that_differ_anywhere_have_their_own_counters_which_gateways_share() {
    let cluster = start().await;
    let (node, mut by_path) = (cluster.node(0), hourly("a", 2));
    by_path["spec"]["countBy"] = json!(["path"]);
    node.admin_client().put_policy(&by_path).await.unwrap();
    let side = format!("/{}", "x".repeat(255));
    for path in
        [side.clone(), format!("{side}1"), format!("{side}2"), format!("{side}1{side}"), format!("{side}2{side}")]
    {
        for is_admitted in [true, false] {
            for gateway in GATEWAYS {
                assert_eq!(gateway.admits(node, "a", &path).await, is_admitted, "{gateway:?}: {path}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_apis_and_headers_refuse_a_long_value() {
    let cluster = start().await;
    let (mut client, long) = (cluster.node(0).client(), "x".repeat(257));
    let check = check_body(&[("client_id", &long)], 1);
    client.post("/v1/check", &check).await.unwrap().expect_status(400);
    client.post(&format!("/rate/increment?client_id={long}"), &json!({})).await.unwrap().expect_status(400);
    client.post("/bucket", &json!({"name": long})).await.unwrap().expect_status(400);
    let response = client.header("x-client-id", long.as_bytes()).get("/v1/authorize").await.unwrap();
    assert_eq!((response.status, response.header("x-ratelimit-decision")), (429, "refused"));
}
