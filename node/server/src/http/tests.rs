//! Tests the routes against a complete single-node cluster.

use std::collections::BTreeSet;

use axum::http::Method;
use serde_json::{Value, json};

use super::testing::{Answer, SingleNode, ask};
use super::*;
use crate::access::Access;

const QUOTA: &str = r#"{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{"name":"one","namespace":"shop"},
    "spec":{"match":[{"key":"client_id","exact":"one"}],
            "limits":[{"name":"day","algorithm":"FixedWindow","limit":1,"window":"24h"}]}}"#;

async fn get(routes: &Router, path: &str) -> Answer {
    ask(routes, Method::GET, path, "").await
}

async fn post(routes: &Router, path: &str, body: &str) -> Answer {
    ask(routes, Method::POST, path, body.to_owned()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_api_counts_to_the_limit_checks_and_resets() {
    let SingleNode { data, .. } = &SingleNode::ready().await;
    assert_eq!(get(data, "/rate/check?client_id=a").await.body, r#"{"remaining_quota":2,"result":true}"#);
    for _ in 0..2 {
        let answer = post(data, "/rate/increment?client_id=a", "").await;
        assert_eq!((answer.status.as_u16(), &answer.body[..]), (200, &br#"{"result":true}"#[..]));
    }
    let denied = post(data, "/rate/increment?client_id=a", "").await;
    assert_eq!((denied.status.as_u16(), &denied.body[..]), (200, &br#"{"result":false}"#[..]));
    assert_eq!(post(data, "/rate/increment?client_id=a&deny_status=429", "").await.status.as_u16(), 429);
    for consistency in ["linearizable", "local"] {
        let answer = get(data, &format!("/rate/check?client_id=a&consistency={consistency}")).await;
        assert_eq!(answer.body, r#"{"remaining_quota":0,"result":false}"#);
    }
    assert_eq!(post(data, "/rate/reset?client_id=a", "").await.body, r#"{"result":true}"#);
    assert_eq!(get(data, "/rate/check?client_id=a").await.body, r#"{"remaining_quota":2,"result":true}"#);
    let metrics = String::from_utf8(get(data, "/metrics").await.body.to_vec()).unwrap();
    for (verdict, count) in [("admitted", 2), ("denied", 2)] {
        let line = format!(
            r#"quorate_decisions_total{{door="http",limit="default",policy="quorate/default",verdict="{verdict}"}} {count}"#
        );
        assert!(metrics.contains(&line), "{line} in {metrics}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_of_clients_is_json_or_csv() {
    let SingleNode { data, .. } = &SingleNode::ready().await;
    for client in ["a", "a", "a", "%22b%22%1B"] {
        post(data, &format!("/rate/increment?client_id={client}"), "").await;
    }
    let usage = get(data, "/v1/usage").await.json();
    assert_eq!((&usage["members"], &usage["reporting"], &usage["restarted"]), (&json!(1), &json!(1), &json!(0)));
    // The limit is 2. After the second hit nothing is left, and the third is denied.
    let heaviest = json!({ "client": { "client_id": "a" }, "hits": 3, "denied": 1, "nearLimit": 1 });
    assert_eq!(usage["policies"][0]["clients"][0], heaviest);
    let csv = get(data, "/v1/usage/quorate/default?format=csv").await;
    assert_eq!(csv.header("content-type"), "text/csv; charset=utf-8");
    let text = String::from_utf8(csv.body.to_vec()).unwrap();
    // Without the seconds and the domain.
    let lines: Vec<_> = text.split("\r\n").map(|line| line.rsplitn(3, ',').last().unwrap()).collect();
    let expected = [
        "policy,client,hits,denied,near_limit,error,reporting,members,restarted",
        r#"quorate/default,"client_id=a",3,1,1,0,1,1,0"#,
        "quorate/default,\"client_id=\"\"b\"\"\u{fffd}\",1,0,0,0,1,1,0",
        "",
    ];
    assert_eq!(lines, expected);
    assert_eq!(get(data, "/v1/usage?format=xml").await.json()["error"], "format: give json or csv");
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_are_put_listed_applied_and_deleted() {
    let SingleNode { data, admin, .. } = &SingleNode::ready().await;
    let put = ask(admin, Method::PUT, "/v1/policies/shop/one", QUOTA).await;
    assert_eq!((put.status.as_u16(), put.json()), (200, json!({ "revision": 2 })));
    let view = get(data, "/v1/policies/shop/one").await.json();
    assert_eq!((&view["owner"], &view["revision"], &view["kind"]), (&json!("api"), &json!(2), &json!("QuotaPolicy")));
    let list = get(data, "/v1/policies").await.json();
    let names: Vec<_> = list["policies"].as_array().unwrap().iter().map(|view| &view["metadata"]["name"]).collect();
    assert_eq!(names, ["bucket", "default", "one"]);

    let body = r#"{"descriptors":[[{"key":"client_id","value":"one"}]]}"#;
    let admitted = post(data, "/v1/check", body).await;
    assert_eq!(admitted.status.as_u16(), 200);
    let limit = json!({ "policy": "shop/one", "name": "day", "limit": 1, "remaining": 0, "resetSeconds": 86400 });
    assert_eq!(admitted.json(), json!({ "admitted": true, "limits": [limit], "revision": 2 }));
    let denied = post(data, "/v1/check", body).await;
    assert_eq!(denied.status.as_u16(), 429);
    assert_eq!(denied.json()["deniedBy"], json!({ "policy": "shop/one", "name": "day" }));
    assert_eq!(denied.header("x-ratelimit-decision"), "deny");
    assert_ne!(denied.header("retry-after"), "");
    let batch = format!(r#"{{"checks":[{body},{{"domain":"none","descriptors":[[{{"key":"k","value":""}}]]}}]}}"#);
    let batch = post(data, "/v1/check", &batch).await;
    let admitted: Vec<_> =
        batch.json()["results"].as_array().unwrap().iter().map(|result| result["admitted"] == true).collect();
    assert_eq!((batch.status.as_u16(), admitted), (200, vec![false, true]));

    let set = post(admin, "/v1/policies:apply", r#"{"owner":"operator","policies":[]}"#).await;
    assert_eq!(set.json(), json!({ "revision": 2 }));
    let denied_so_far = get(data, "/v1/denied").await.json();
    assert_eq!(
        denied_so_far,
        json!({ "policies": { "shop/one": 2 }, "nearLimit": { "shop/one": 1 }, "isComplete": true })
    );
    let own = get(data, "/v1/cluster").await.json()["clusterId"].as_str().unwrap().to_owned();
    for (cluster, status) in [(own.as_str(), 200), ("0123", 409), ("", 409)] {
        let set = json!({ "owner": "operator", "clusterId": cluster, "policies": [] });
        let answer = post(admin, "/v1/policies:apply", &set.to_string()).await;
        assert_eq!(answer.status.as_u16(), status, "{cluster:?}: {}", answer.json());
    }
    let concurrency = QUOTA.replace("FixedWindow", "Concurrency");
    let set = format!(r#"{{"owner":"operator","policies":[{concurrency}]}}"#);
    let refused = post(admin, "/v1/policies:apply", &set).await;
    assert_eq!(refused.status.as_u16(), 400);
    assert_eq!(refused.json()["faults"][0]["path"], "policies[0].spec.limits[0].holdTimeout");
    let theirs = post(admin, "/v1/policies:apply", &format!(r#"{{"owner":"operator","policies":[{QUOTA}]}}"#)).await;
    assert_eq!(theirs.status.as_u16(), 409);
    assert!(theirs.json()["error"].as_str().unwrap().contains("shop/one belongs to the admin API"));
    let deleted = ask(admin, Method::DELETE, "/v1/policies/shop/one", "").await;
    assert_eq!((deleted.status.as_u16(), deleted.json()), (200, json!({ "revision": 3 })));
    assert_eq!(get(data, "/v1/policies/shop/one").await.status.as_u16(), 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn ready_node_reports_its_status() {
    let alone = &SingleNode::ready().await;
    assert_eq!(get(&alone.data, "/health").await.body, r#"{"status":"ok"}"#);
    assert_eq!(get(&alone.data, "/ready").await.status.as_u16(), 200);
    let cluster = get(&alone.data, "/v1/cluster").await.json();
    assert_eq!(cluster["members"][0]["name"], "alone");
    assert_eq!(cluster["members"][0]["role"], "Voter");
    assert_eq!((&cluster["leader"], &cluster["node"]), (&cluster["members"][0]["id"], &cluster["members"][0]["id"]));
    let stats = get(&alone.data, "/raft/stats").await.json();
    assert_eq!((&stats["result"], &stats["stats"]["state"]), (&json!(true), &json!("Leader")));
    assert!(stats["stats"].as_object().unwrap().values().all(Value::is_string), "{stats}");
    assert!(cluster.get("policyReloadFailed").is_none(), "{cluster}");
    alone.http_state.metrics.policy_reload().set_failed(true);
    assert_eq!(get(&alone.data, "/v1/cluster").await.json()["policyReloadFailed"], true);
    let metrics = get(&alone.data, "/metrics").await.body;
    assert!(String::from_utf8_lossy(&metrics).contains("\nquorate_policy_reload_failed 1\n"));
    alone.node.drain().await;
    let draining = get(&alone.data, "/ready").await;
    assert_eq!(draining.status.as_u16(), 503);
    assert_eq!(
        draining.json(),
        json!({ "status": "not ready", "reason": "this node is draining", "code": "not_ready" })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_cluster_is_unavailable_until_it_is_bootstrapped() {
    let alone = &SingleNode::before_bootstrap().await;
    let increment = post(&alone.data, "/rate/increment?client_id=a", "").await;
    assert_eq!(increment.status.as_u16(), 503);
    assert_eq!(
        increment.json(),
        json!({ "error": "this node has not joined a cluster yet", "result": false, "code": "not_joined" })
    );
    assert_eq!(get(&alone.data, "/rate/check?client_id=a").await.status.as_u16(), 503);
    assert_eq!(post(&alone.data, "/rate/reset?client_id=a", "").await.status.as_u16(), 503);
    let check = post(&alone.data, "/v1/check", r#"{"descriptors":[[{"key":"k","value":"v"}]]}"#).await;
    assert_eq!((check.status.as_u16(), check.header("x-ratelimit-decision")), (503, "unavailable"));
    assert_eq!(ask(&alone.admin, Method::PUT, "/v1/policies/shop/one", QUOTA).await.status.as_u16(), 503);
    assert_eq!(get(&alone.data, "/ready").await.status.as_u16(), 503);
    let cluster = get(&alone.data, "/v1/cluster").await.json();
    assert_eq!((&cluster["clusterId"], &cluster["members"]), (&json!(""), &json!([])));

    let members = json!({ "members": [{ "id": cluster["node"], "name": "alone" }] }).to_string();
    let founded = post(&alone.admin, "/v1/cluster/bootstrap", &members).await;
    assert_eq!(founded.status.as_u16(), 200, "{founded:?}");
    assert_ne!(founded.json()["clusterId"], "");
    while alone.node.ready().is_err() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(post(&alone.data, "/rate/increment?client_id=a", "").await.status.as_u16(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_changes_of_members_are_refused() {
    let SingleNode { admin, node, .. } = &SingleNode::ready().await;
    let alone = post(admin, "/v1/cluster/transfer-leader", "").await;
    assert_eq!(
        (alone.status.as_u16(), alone.json()),
        (409, json!({ "error": "there is no other voter that can take over", "code": "transfer_failed" }))
    );
    let unknown = post(admin, "/v1/cluster/transfer-leader", r#"{"whom":"1"}"#).await;
    assert!(
        unknown.status.as_u16() == 400 && unknown.json()["error"].as_str().unwrap().contains("whom"),
        "{unknown:?}"
    );
    let decommission = |id: String| async move {
        let answer = ask(admin, Method::PUT, &format!("/v1/cluster/members/{id}/decommission"), "").await;
        (answer.status.as_u16(), answer.json()["error"].as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(decommission("node-1".to_owned()).await.0, 400);
    let unknown = decommission("1f".to_owned()).await;
    assert_eq!(unknown, (404, "there is no member 000000000000001f; GET /v1/cluster lists all".to_owned()));
    let (status, error) = decommission(format!("{:x}", node.identity().node)).await;
    assert!(
        status == 409
            && error.ends_with("is the last member that is not leaving; add another first, nothing was changed")
    );
    assert_eq!(post(admin, "/v1/cluster/bootstrap", "{}").await.status.as_u16(), 400);
    assert_eq!(post(admin, "/v1/cluster/bootstrap", r#"{"members":[]}"#).await.status.as_u16(), 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_path_or_method_is_404_in_json() {
    let SingleNode { data, admin, .. } = &SingleNode::before_bootstrap().await;
    for (routes, method, path) in [
        (data, Method::GET, "/"),
        (data, Method::GET, "/rate/increment?client_id=a"),
        (data, Method::PUT, "/rate/increment?client_id=a"),
        (data, Method::POST, "/rate/check?client_id=a"),
        (data, Method::POST, "/rate/increment/?client_id=a"),
        (data, Method::PUT, "/v1/policies/shop/one"),
        (data, Method::POST, "/v1/policies:apply"),
        (admin, Method::POST, "/rate/increment?client_id=a"),
        (admin, Method::GET, "/v1/policies/shop/one"),
    ] {
        let answer = ask(routes, method.clone(), path, "").await;
        assert_eq!(answer.status.as_u16(), 404, "{method} {path}");
        assert!(answer.json()["error"].is_string());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_reset_is_404() {
    let alone = SingleNode::before_bootstrap().await;
    let settings = HttpSettings { rate_reset: false, ..HttpSettings::default() };
    let http_state =
        HttpState::new(Arc::clone(&alone.node), Arc::new(Metrics::new().unwrap()), settings, LoadedKeys::default());
    assert_eq!(
        post(&http_state.data_routes(&Access::default()), "/rate/reset?client_id=a", "").await.status.as_u16(),
        404
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_body_is_refused_with_the_error() {
    let SingleNode { data, admin, .. } = &SingleNode::before_bootstrap().await;
    let too_long = post(data, "/v1/check", &format!("\"{}\"", "x".repeat(CHECK_BODY_BYTES_MAX))).await;
    assert_eq!(too_long.status.as_u16(), 413);
    for (body, word) in [
        ("", "the body is empty"),
        ("{", "EOF"),
        ("[]", "must be an object"),
        ("{}", "descriptors"),
        (r#"{"descriptors":[],"hitz":1}"#, "hitz"),
        (r#"{"descriptors":[]}"#, "descriptors: has 0 entries"),
        (r#"{"descriptors":[[{"key":"k","value":"v"}]],"hits":-1000000001}"#, "hits: -1000000001"),
        (r#"{"checks":[{"descriptors":[[{"key":"k","value":"v"}]]},{"descriptors":[]}]}"#, "checks[1].descriptors"),
    ] {
        let answer = post(data, "/v1/check", body).await;
        let error = answer.json()["error"].as_str().unwrap().to_owned();
        assert!(answer.status.as_u16() == 400 && error.contains(word), "{body}: {answer:?}");
    }
    assert!(too_long.json()["error"].as_str().unwrap().contains(&CHECK_BODY_BYTES_MAX.to_string()), "{too_long:?}");
    let not_text = ask(admin, Method::GET, "/v1/policies/%00/%ff", "").await;
    assert!(not_text.status.as_u16() == 400 && not_text.json()["error"].is_string(), "{not_text:?}");
    let elsewhere = ask(admin, Method::PUT, "/v1/policies/shop/two", QUOTA).await;
    assert_eq!(elsewhere.status.as_u16(), 400);
    assert_eq!(
        elsewhere.json()["error"],
        "metadata: names shop/one, but the path names shop/two; use the same name in both"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_legal_bodies_of_checks_are_decided_with_every_byte_escaped() {
    let SingleNode { data, .. } = &SingleNode::ready().await;
    let domain = "\u{1}".repeat(DOMAIN_BYTES_MAX);
    let text = "\u{1}".repeat(ENTRY_BYTES_MAX);
    let entry = json!({ "key": text, "value": text });
    let check = |descriptors| json!({ "domain": domain, "descriptors": descriptors, "hits": 1_000_000_000 });
    let batch = json!({ "checks": vec![check(json!([[entry]])); CHECKS_MAX] }).to_string();
    assert!(batch.len() > CHECK_BODY_BYTES_MAX / 10 * 9, "{} bytes are far from the bound", batch.len());
    let answer = post(data, "/v1/check", &batch).await;
    assert_eq!(answer.status.as_u16(), 200, "{answer:?}");
    assert_eq!(answer.json()["results"].as_array().unwrap().len(), CHECKS_MAX);
    let descriptors = json!(vec![vec![entry; ENTRIES_MAX]; DESCRIPTORS_MAX]);
    assert_eq!(post(data, "/v1/check", &check(descriptors).to_string()).await.status.as_u16(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_describes_every_route_and_no_other() {
    let SingleNode { data, .. } = &SingleNode::before_bootstrap().await;
    let document = get(data, "/openapi.json").await.json();
    assert!(document["openapi"].as_str().unwrap().starts_with("3."));
    let mut described = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            if method == "parameters" || method == "servers" {
                continue;
            }
            assert!(operation["operationId"].is_string() && operation["responses"].is_object(), "{method} {path}");
            let servers = operation.get("servers").unwrap_or(&document["servers"]).as_array().unwrap();
            let ports = servers.iter().map(|server| server["description"].as_str().unwrap().to_owned()).collect();
            described.insert((method.to_ascii_uppercase(), path.clone(), ports));
        }
    }
    let owned = |texts: &[&str]| -> Vec<String> { texts.iter().map(|text| (*text).to_owned()).collect() };
    let route = |&(method, path, ports): &(&str, &str, &[&str])| (method.to_owned(), path.to_owned(), owned(ports));
    assert_eq!(described, ROUTES.iter().map(route).collect());
}

#[test]
fn every_route_is_documented() {
    let document: Value = serde_json::from_str(include_str!("openapi.json")).unwrap();
    let mut routes = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys().filter(|key| !matches!(key.as_str(), "parameters" | "servers"));
        routes.extend(methods.map(|method| format!("{} {path}", method.to_ascii_uppercase())));
    }
    let heading = |line: &str| Some(line.strip_prefix("## `")?.strip_suffix('`')?.to_owned());
    let mut headings = BTreeSet::new();
    for page in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/routes")).unwrap() {
        headings.extend(std::fs::read_to_string(page.unwrap().path()).unwrap().lines().filter_map(heading));
    }
    assert_eq!(headings, routes, "docs/reference/routes");
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_references_only_existing_schemas() {
    let document: Value = get(&SingleNode::before_bootstrap().await.data, "/openapi.json").await.json();
    let mut open = vec![&document];
    let mut references = 0;
    while let Some(value) = open.pop() {
        match value {
            Value::Object(fields) => {
                if let Some(Value::String(reference)) = fields.get("$ref") {
                    references += 1;
                    assert!(document.pointer(reference.trim_start_matches('#')).is_some(), "{reference}");
                }
                open.extend(fields.values());
            }
            Value::Array(values) => open.extend(values),
            _ => {}
        }
    }
    assert!(references > 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_listed_is_served_on_its_ports_and_no_other() {
    let SingleNode { data, admin, health, .. } = &SingleNode::before_bootstrap().await;
    for (method, path, ports) in ROUTES {
        let path = path.replace("{namespace}", "n").replace("{name}", "p").replace("{id}", "1").replace("{owner}", "o");
        let path = path.replace("{policy}", "p");
        let method: Method = method.parse().unwrap();
        let mut served = vec![];
        for (port, routes) in [(DATA, data), (ADMIN, admin), (HEALTH, health)] {
            let answer = ask(routes, method.clone(), &path, "").await;
            // A missing policy is a 404 too, but with another message.
            if !String::from_utf8_lossy(&answer.body).contains("on this port") {
                served.push(port);
            }
        }
        assert_eq!(served, *ports, "{method} {path}");
    }
}

/// Every route, and the ports that serve it without tokens.
const ROUTES: &[(&str, &str, &[&str])] = &[
    ("POST", "/rate/increment", &[DATA]),
    ("GET", "/rate/check", &[DATA]),
    ("POST", "/rate/reset", &[DATA]),
    ("GET", "/raft/stats", &[DATA]),
    ("POST", "/v1/check", &[DATA]),
    ("POST", "/v1/report", &[DATA]),
    ("POST", "/v1/reset", &[DATA, ADMIN]),
    ("POST", "/v1/holds", &[DATA]),
    ("GET", "/v1/holds/{id}", &[DATA]),
    ("DELETE", "/v1/holds/{id}", &[DATA]),
    ("POST", "/v1/holds/{id}/settle", &[DATA]),
    ("POST", "/v1/holds/{id}/renew", &[DATA]),
    ("GET", "/v1/locks", &[DATA]),
    ("POST", "/v1/locks/{name}", &[DATA]),
    ("PUT", "/v1/locks/{name}", &[DATA]),
    ("DELETE", "/v1/locks/{name}", &[DATA]),
    ("GET", "/v1/locks/{name}", &[DATA]),
    ("GET", "/v1/owners/{owner}", &[DATA]),
    ("DELETE", "/v1/owners/{owner}", &[DATA]),
    ("POST", "/v1/owners/{owner}/renew", &[DATA]),
    ("GET", "/v1/authorize", &[DATA]),
    ("POST", "/bucket", &[DATA]),
    ("GET", "/example", &[DATA]),
    ("GET", "/v1/buckets", &[ADMIN]),
    ("DELETE", "/v1/buckets/{name}", &[ADMIN]),
    ("GET", "/v1/policies", &[DATA, ADMIN]),
    ("GET", "/v1/policies/{namespace}/{name}", &[DATA, ADMIN]),
    ("PUT", "/v1/policies/{namespace}/{name}", &[ADMIN]),
    ("DELETE", "/v1/policies/{namespace}/{name}", &[ADMIN]),
    ("POST", "/v1/policies:apply", &[ADMIN]),
    ("GET", "/v1/overrides", &[DATA, ADMIN]),
    ("GET", "/v1/overrides/{namespace}/{name}", &[DATA, ADMIN]),
    ("PUT", "/v1/overrides/{namespace}/{name}", &[ADMIN]),
    ("DELETE", "/v1/overrides/{namespace}/{name}", &[ADMIN]),
    ("POST", "/v1/overrides:batch", &[ADMIN]),
    ("GET", "/v1/overrides:digests", &[ADMIN]),
    ("GET", "/v1/bindings", &[DATA, ADMIN]),
    ("GET", "/v1/bindings/{namespace}/{name}", &[DATA, ADMIN]),
    ("PUT", "/v1/bindings/{namespace}/{name}", &[ADMIN]),
    ("DELETE", "/v1/bindings/{namespace}/{name}", &[ADMIN]),
    ("GET", "/v1/bindings/{namespace}/{name}/authorize", &[DATA]),
    ("GET", "/v1/denied", &[DATA, ADMIN]),
    ("GET", "/v1/holds", &[DATA, ADMIN]),
    ("GET", "/v1/explain", &[DATA, ADMIN]),
    ("POST", "/v1/explain", &[DATA, ADMIN]),
    ("GET", "/v1/usage", &[DATA, ADMIN]),
    ("GET", "/v1/usage/{namespace}/{name}", &[DATA, ADMIN]),
    ("GET", "/v1/accounts/{namespace}/{policy}", &[DATA, ADMIN]),
    ("GET", "/v1/accounts/{namespace}/{policy}/adjustments", &[DATA, ADMIN]),
    ("POST", "/v1/accounts/{namespace}/{policy}:adjust", &[ADMIN]),
    ("DELETE", "/v1/accounts/{namespace}/{policy}", &[ADMIN]),
    ("GET", "/v1/events/{namespace}", &[DATA, ADMIN]),
    ("GET", "/v1/cluster", &[DATA, ADMIN]),
    ("PUT", "/v1/cluster/members/{id}/decommission", &[ADMIN]),
    ("POST", "/v1/cluster/transfer-leader", &[ADMIN]),
    ("POST", "/v1/cluster/bootstrap", &[ADMIN]),
    ("GET", "/v1/backup", &[ADMIN]),
    ("POST", "/v1/restore", &[ADMIN]),
    ("GET", "/v1/settings", &[ADMIN]),
    ("PUT", "/v1/settings", &[ADMIN]),
    ("GET", "/health", &[DATA, HEALTH]),
    ("GET", "/ready", &[DATA, ADMIN, HEALTH]),
    ("GET", "/metrics", &[DATA, HEALTH]),
    ("GET", "/openapi.json", &[DATA]),
];
const DATA: &str = "Data port";
const ADMIN: &str = "Admin port";
const HEALTH: &str = "Health port";
