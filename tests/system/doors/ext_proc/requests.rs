//! Bindings without costs: their keys, their responses, and how they are found.

use bytes::Bytes;
use futures::future::join_all;
use hyper::Method;
use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::client::Client;
use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use super::scene::{FAIL_OPEN, NAMED_BINDING, Scene, bearer, binding, client, envoy, monthly, uncounted};
use crate::decision;

const ROUTE: &str = "- match: {prefix: /}\n                # Without";
/// As Envoy Gateway names it.
const NAMED_ROUTE: &str =
    "- match: {prefix: /}\n                name: httproute/default/shop/rule/0/match/0/*\n                # Without";

#[tokio::test(flavor = "multi_thread")]
async fn two_proxies_and_three_nodes_admit_exactly_the_limit_of_each_claim() {
    let policy = account_policy(&monthly(25, 1).into(), &[]);
    let scene = Scene::of(ClusterBuilder::new(3), &policy, &json!({}), &[]).await;
    let second = envoy(&scene.cluster, 1, &scene.backend, &[]).await;
    for org in ["acme", "globex"] {
        let proxies = [&scene.envoy, &second].into_iter().cycle().take(60);
        let responses = join_all(proxies.map(async |at| client(at, json!({"org": org})).get("/").await.unwrap())).await;
        let count = |expected| responses.iter().filter(|response| decision(response) == expected).count();
        assert_eq!((count((200, "admit")), count((429, "deny"))), (25, 35), "{org}");
    }
    assert_eq!(scene.model.requests(), 50);

    let admitted = scene.get("initech", "/").await;
    assert!(admitted.header("ratelimit").starts_with(r#""default/p/requests";r=24;t="#), "{admitted:?}");
    assert!(admitted.header("ratelimit-policy").starts_with(r#""default/p/requests";q=25"#), "{admitted:?}");
    assert_eq!(admitted.header("content-length"), admitted.body.len().to_string());
    let denied = scene.get("acme", "/").await;
    assert_eq!(denied.header("content-type"), "application/problem+json");
    assert_eq!(denied.json::<Value>()["violated-policies"], json!(["default/p/requests"]));
    assert!(denied.header("retry-after").parse::<u64>().unwrap() > 86_400, "{denied:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_own_401_is_unchanged_and_charges_nobody() {
    let scene = Scene::start(monthly(2, 1), &json!({}), &[]).await;
    let valid = bearer(json!({"org": "acme"}));
    let forged = format!("{}.{}", valid.rsplit_once('.').unwrap().0, "A".repeat(43));
    for mut client in
        [Client::new(scene.envoy.address), Client::new(scene.envoy.address).header("authorization", forged.as_bytes())]
    {
        let response = client.get("/").await.unwrap();
        assert_eq!(decision(&response), (401, ""), "{}", response.text());
        assert!(response.text().starts_with("Jwt "), "{}", response.text());
    }
    assert_eq!(periods(&mut scene.node().admin_client(), "").await, []);
    assert_eq!(decision(&scene.get("acme", "/").await), (200, "admit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_headers_and_missing_or_odd_claims_let_nobody_pass_uncounted() {
    let larger_headers = ("stat_prefix: public", "stat_prefix: public\n          max_request_headers_kb: 1000");
    let scene = Scene::start(monthly(2, 1), &json!({}), &[FAIL_OPEN, larger_headers]).await;
    let mut statuses = Vec::new();
    for name in ["org", "x-org", "x-quorate-binding", "client_id"] {
        statuses.push(scene.client("acme").header(name, b"default/other").get("/").await.unwrap().status);
    }
    for claims in [json!({}), json!({"org": null}), json!({"org": ""})] {
        statuses.push(client(&scene.envoy, claims).header("org", b"globex").get("/").await.unwrap().status);
    }
    assert_eq!(statuses, [200, 200, 429, 429, 200, 200, 429]);
    assert_eq!((scene.used("acme").await.0, scene.used("").await.0), (2, 2));
    assert_eq!(scene.node().wait_for_log("has no verified claim").await.matches("has no verified claim").count(), 1);

    let list = client(&scene.envoy, json!({"org": ["a", "b"]}));
    let huge = scene.client("initech").header("cookie", &vec![b'x'; 300 << 10]);
    for mut client in [list, huge] {
        assert_eq!(decision(&client.get("/").await.unwrap()), (429, "refused"));
    }
    let binary = scene.client("initech").header("cookie", b"\xff\xfe").get("/").await.unwrap();
    assert_eq!(decision(&binary), (200, "admit"));
    assert_eq!(scene.model.requests(), 5);
    scene.expect_metric(&uncounted("invalid"), 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn path_of_8_kb_has_its_own_counter_whatever_its_query() {
    let keys = json!({"keys": [{"key": "client_id", "from": "Path"}]});
    let scene = Scene::start(monthly(2, 1), &keys, &[FAIL_OPEN]).await;
    let mut statuses = Vec::new();
    for (middle, query) in [("a", 1), ("a", 2), ("a", 3), ("b", 4)] {
        let path = format!("/{0}{middle}{0}?{query}", "x".repeat(4096));
        statuses.push(scene.get("acme", &path).await.status);
    }
    assert_eq!(statuses, [200, 200, 429, 200]);
}

#[tokio::test(flavor = "multi_thread")]
async fn route_of_envoy_gateway_finds_its_binding_and_every_source_gives_its_value() {
    let keys = json!([
        {"key": "client_id", "from": "Claim", "name": "team.id"},
        {"key": "plan", "from": "Claim", "name": "https://example.com/plan"},
        {"key": "app", "from": "Header", "name": "X-App"},
        {"key": "address", "from": "Address"},
        {"key": "path", "from": "Path"},
        {"key": "method", "from": "Method"},
        {"key": "host", "from": "Host"},
        {"key": "route", "from": "Route"},
    ]);
    let mut policy = account_policy(&monthly(2, 1).into(), &[]);
    policy["spec"]["countBy"] = keys.as_array().unwrap().iter().map(|key| key["key"].clone()).collect();
    policy["spec"]["match"] =
        keys.as_array().unwrap().iter().map(|key| json!({"key": key["key"], "any": true})).collect();
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "shop"});
    let fields = json!({"keys": keys, "targetRefs": [target]});
    let scene = Scene::of(ClusterBuilder::new(1), &policy, &fields, &[(NAMED_BINDING, ""), (ROUTE, NAMED_ROUTE)]).await;
    let request = hyper::Request::put("/carts/7?full")
        .header("host", "Shop.Example.com:8443")
        .header("x-app", "ios")
        .header("x-forwarded-for", "192.0.2.1")
        .header("authorization", bearer(json!({"team": {"id": 42}, "https://example.com/plan": "pro"})));
    assert_eq!(scene.open(request.body(http_body_util::Empty::new()).unwrap()).await.status(), 200);
    let expected = json!({
        "client_id": "42", "plan": "pro", "app": "ios", "address": "127.0.0.1", "path": "/carts/7", "method": "PUT",
        "host": "shop.example.com", "route": "default/shop",
    });
    assert_eq!(json!(periods(&mut scene.node().admin_client(), "").await[0].client), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_binding_is_refused_and_a_deleted_one_passes() {
    let cluster = dated_cluster(ClusterBuilder::new(1), &[account_policy(&monthly(1, 1).into(), &[])]).await;
    let scene = Scene::before(cluster, &[FAIL_OPEN]).await;
    let unnamed = envoy(&scene.cluster, 1, &scene.backend, &[FAIL_OPEN, (NAMED_BINDING, "")]).await;
    for (proxy, why) in [(&scene.envoy, "there is no binding"), (&unnamed, "the gateway names no binding")] {
        let response = client(proxy, json!({"org": "acme"})).get("/").await.unwrap();
        assert_eq!(decision(&response), (503, "refused"));
        assert!(response.text().contains(why), "{}", response.text());
    }
    scene.expect_metric(&uncounted("unknown_binding"), 2).await;
    let log = scene.node().wait_for_log(r#"there is no binding "default/api""#).await;
    assert_eq!(log.matches("a request was refused").count(), 1, "{log}");

    let (mut admin, path) = (scene.node().admin_client(), "/v1/bindings/default/api");
    admin.send(Method::PUT, path, binding(&json!({})).to_string().into()).await.unwrap().expect_status(200);
    for expected in [(200, "admit"), (429, "deny")] {
        assert_eq!(decision(&scene.get("acme", "/").await), expected);
    }
    admin.send(Method::DELETE, path, Bytes::new()).await.unwrap().expect_status(200);
    assert_eq!(decision(&scene.get("acme", "/").await), (200, ""));
    assert_eq!((scene.used("acme").await.0, scene.model.requests()), (1, 2));
    scene.expect_metric(&uncounted("deleted_binding"), 1).await;
}
