//! Tests the responses of `/v1/authorize`. `docs/reference/routes/gateways.md` describes them.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Client, HttpResponse, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually, pause};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use super::gateway_apis::{cluster_without_quorum, hourly_policy, put_policies};
use super::slow_nodes;

/// With a timeout that is long enough on a busy host.
const AUTHORIZE: &str = "/v1/authorize?timeout=3s";

async fn authorize(node: &Node, id: &str, path: &str) -> HttpResponse {
    node.client().header("x-client-id", id.as_bytes()).get(path).await.unwrap()
}

fn decision(response: &HttpResponse) -> (u16, &str) {
    (response.status, response.header("x-ratelimit-decision"))
}

#[tokio::test(flavor = "multi_thread")]
async fn quota_is_shared_by_all_nodes_http_methods_and_path_suffixes() {
    let cluster = ClusterBuilder::new(3).start().await;
    put_policies(&cluster, &[hourly_policy("p", "", 9)]).await;
    let methods = ["GET", "POST", "PUT", "DELETE", "HEAD", "OPTIONS", "PATCH", "PROPFIND", "TRACE"];
    for (turn, method) in methods.into_iter().enumerate() {
        let path = if turn % 2 == 0 {
            AUTHORIZE
        } else {
            "/v1/authorize?timeout=3s&uri=/some/path?client_id=other&deny_status=403"
        };
        let mut client = cluster.node(turn % 3).client().header("x-client-id", b"a");
        let response = client.send(method.parse::<Method>().unwrap(), path, Bytes::new()).await.unwrap();
        assert_eq!(decision(&response), (200, "admit"), "{method} {path}");
        assert_eq!(response.header("ratelimit").split(';').nth(1), Some(&*format!("r={}", 8 - turn)));
        assert_eq!((response.header("ratelimit-policy"), response.body.len()), (r#""default/p/only";q=9;w=3600"#, 0));
    }
    let denied = authorize(cluster.node(1), "a", AUTHORIZE).await;
    assert_eq!(decision(&denied), (429, "deny"));
    assert_eq!(denied.header("content-type"), "application/problem+json");
    let body: Value = denied.json();
    assert_eq!(body["type"], "https://iana.org/assignments/http-problem-types#quota-exceeded");
    assert_eq!(body["violated-policies"], json!(["default/p/only"]));
    let retry: u64 = denied.header("retry-after").parse().unwrap();
    assert!((3500..=3600).contains(&retry), "{retry}");
    assert_eq!(cluster.node(2).client().check("a").await.unwrap().remaining_quota, Some(0), "all APIs share one quota");
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_request_charges_nothing_on_any_limit() {
    let cluster = ClusterBuilder::new(3).shared().await;
    put_policies(&cluster, &[hourly_policy("small", "both-", 1), hourly_policy("large", "both-", 9)]).await;
    for turn in 0..4 {
        authorize(cluster.node(turn % 3), "both-a", AUTHORIZE).await;
    }
    let after = cluster.node(0).client().v1_check(&[("client_id", "both-a")], 0).await.unwrap();
    assert_eq!(after.limit("default/large", "only").remaining, 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_cannot_override_the_domain_and_status_of_its_gateway() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut edge = hourly_policy("edge", "", 0);
    edge["spec"]["domain"] = json!("edge");
    put_policies(&cluster, &[edge, hourly_policy("rest", "", 0)]).await;
    let node = cluster.node(0);
    for (path, denied) in [
        ("/v1/authorize?timeout=3s&domain=edge", (429, "default/edge/only")),
        ("/v1/authorize?timeout=3s&domain=edge&deny_status=403", (403, "default/edge/only")),
        ("/v1/authorize?timeout=3s&deny_status=429", (429, "default/rest/only")),
        // As Envoy sends it: the client's path and query follow `uri=`.
        ("/v1/authorize?domain=edge&timeout=3s&uri=/a?domain=nobodys&deny_status=403", (429, "default/edge/only")),
        ("/v1/authorize?uri=/a&domain=nobodys&timeout=3s", (429, "default/rest/only")),
        // The client controls the suffix and the query.
        ("/v1/authorize/a/b?domain=nobodys&deny_status=403", (429, "default/rest/only")),
        ("/v1/authorize/?domain=nobodys", (429, "default/rest/only")),
    ] {
        let response = authorize(node, "a", path).await;
        assert_eq!(response.status, denied.0, "{path}");
        assert_eq!(response.json::<Value>()["violated-policies"][0], denied.1, "{path}");
    }
    assert_eq!(decision(&authorize(node, "a", "/v1/authorize?timeout=3s&domain=nobodys").await), (200, "admit"));
    for query in ["deny_status=200", "deny_status=503", "timeout=10s", "timeout=soon", "domain=%ff"] {
        let response = authorize(node, "a", &format!("/v1/authorize?{query}")).await;
        let error = response.json::<Value>()["error"].as_str().unwrap().to_owned();
        assert!(response.status == 400 && error.starts_with(query.split('=').next().unwrap()), "{query}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_with_an_invalid_id_is_denied_ones_without_an_id_share_a_quota() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_policies(&cluster, &[hourly_policy("p", "", 2)]).await;
    let client = || cluster.node(0).client();
    let long = "x".repeat(257);
    for mut client in [
        client().header("x-client-id", long.as_bytes()),
        client().header("x-client-id", b"\xff"),
        client().header("x-client-id", b"a").header("x-client-id", b"b"),
    ] {
        for (path, status) in [(AUTHORIZE, 429), ("/v1/authorize?timeout=3s&deny_status=403", 403)] {
            let response = client.get(path).await.unwrap();
            assert_eq!(decision(&response), (status, "refused"), "{}", response.text());
        }
    }
    let without_id: Vec<Client> = vec![client(), client().header("x-client-id", b""), client().header("x-other", b"a")];
    let mut statuses = vec![];
    for mut client in without_id {
        statuses.push(client.get(AUTHORIZE).await.unwrap().status);
    }
    assert_eq!(statuses, [200, 200, 429], "clients without the header share one counter");
}

#[tokio::test(flavor = "multi_thread")]
async fn authorize_descriptors_setting_selects_the_descriptor_entries() {
    let setting = "tenant=header:X-Tenant,path=uri";
    let cluster = ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", setting).start().await;
    let mut admin = policy("admin", "", &json!([limit("FixedWindow", 1, "1h")]));
    admin["spec"]["match"] = json!([{"key": "path", "prefix": "/admin"}]);
    admin["spec"]["countBy"] = json!(["tenant"]);
    put_policies(&cluster, &[admin]).await;
    let request = async |tenant: &str, forwarded: &str, path: &str| {
        let client = cluster.node(0).client().header("x-tenant", tenant.as_bytes());
        client.header("x-forwarded-uri", forwarded.as_bytes()).get(path).await.unwrap().status
    };
    for (tenant, forwarded, path, status) in [
        ("t", "/admin/users?page=2", AUTHORIZE, 200),
        ("t", "/admin", AUTHORIZE, 429),
        ("u", "/admin", AUTHORIZE, 200),
        ("t", "/shop", AUTHORIZE, 200),
        ("t", "/shop", "/v1/authorize?timeout=3s&uri=/admin/x?y=1", 429),
        ("t", "/admin", "/v1/authorize?timeout=3s&uri=/shop", 200),
    ] {
        assert_eq!(request(tenant, forwarded, path).await, status, "{tenant} {forwarded} {path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_without_a_leader_answers_by_each_policys_on_unavailable() {
    let cluster = cluster_without_quorum().await;
    let node = cluster.node(0);
    for (id, query, expected) in [
        ("open-a", "timeout=200ms", (200, "allow-unavailable")),
        ("open-a", "", (200, "allow-unavailable")),
        ("shut-a", "timeout=200ms", (429, "unavailable")),
        ("shut-a", "timeout=1ms&deny_status=403", (403, "unavailable")),
        ("nobody", "", (429, "unavailable")),
    ] {
        let response = authorize(node, id, &format!("/v1/authorize?{query}")).await;
        assert_eq!(decision(&response), expected, "{id} {query}");
        if response.status != 200 {
            let body: Value = response.json();
            assert_eq!(body["type"], "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity");
            assert_eq!(body["code"], "deadline_exceeded");
            assert_eq!(response.header("retry-after"), "1");
        }
    }
    let metrics = node.client().get("/metrics").await.unwrap().text();
    for (response, count) in [("allowed", 2), ("denied", 3)] {
        let line = format!(r#"quorate_unavailable_total{{answer="{response}",door="authorize"}} {count}"#);
        assert!(metrics.contains(&line), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_has_not_joined_a_cluster_returns_503() {
    let cluster = ClusterBuilder::new(3).build().await;
    let node = cluster.node(0);
    node.start();
    let response = eventually(TIMEOUT, "the node responds", async || {
        node.client().header("x-client-id", b"a").get(AUTHORIZE).await.map_err(|error| error.to_string())
    });
    assert_eq!(decision(&response.await), (503, "unavailable"));
}

#[tokio::test(flavor = "multi_thread")]
async fn default_timeout_outlasts_slow_flushes() {
    let cluster = slow_nodes::start().await;
    for node in cluster.nodes() {
        slow_nodes::delay_flushes(node, 20);
    }
    for node in cluster.nodes() {
        assert_eq!(decision(&authorize(node, "a", "/v1/authorize").await), (200, "admit"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn last_hit_of_a_sliding_window_announces_when_the_oldest_one_leaves() {
    let sliding = policy("p", "", &json!([limit("SlidingWindow", 2, "1m")]));
    let cluster = dated_cluster(ClusterBuilder::new(1), &[sliding]).await;
    let wait = async |status| -> u64 {
        let response = authorize(cluster.node(0), "a", AUTHORIZE).await.expect_status(status);
        response.header("ratelimit").split_once(";t=").unwrap().1.parse().unwrap()
    };
    let first = wait(200).await;
    pause(Duration::from_secs(3)).await;
    let last = wait(200).await;
    let denied = wait(429).await;
    assert!(denied <= last && last <= first - 2, "{first}, {last}, {denied}");
}
