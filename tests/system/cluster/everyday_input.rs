//! What scripts, billing systems and spreadsheets send and expect.

use hyper::Method;
use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::overrides::{apply_set, dated_cluster, quota_override, send_batch, try_put_override, with_limit};
use serde_json::{Value, json};

fn daily(hits: u64) -> Value {
    policy("p", "", &json!([limit("FixedWindow", hits, "24h")]))
}

async fn start(policies: &[Value]) -> Cluster {
    dated_cluster(ClusterBuilder::new(1), policies).await
}

async fn get(client: &mut Client, path: &str) -> Value {
    client.get(path).await.unwrap().json()
}

async fn post(client: &mut Client, path: &str) -> Value {
    client.post(path, &json!({})).await.unwrap().json()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_of_writing_warns_about_an_invisible_character() {
    let cluster = start(&[daily(1)]).await;
    let (node, mut admin) = (cluster.node(0), cluster.node(0).admin_client());
    for value in ["acme\r", "\u{feff}acme", "acme\u{a0}"] {
        let matches = json!([{"key": "client_id", "exact": value}]);
        let object = |name| quota_override("p", name, &json!({"match": matches, "exempt": true}));
        let mut odd = policy("odd", "", &json!([limit("FixedWindow", 1, "24h")]));
        odd["spec"]["match"] = matches.clone();
        for (response, name) in [
            (try_put_override(node, &object("a")).await, "default/a"),
            (send_batch(node, &json!({"put": [object("b")]})).await, "default/b"),
            (apply_set(node, &json!({"overrides": [object("c")]})).await, "default/c"),
            (apply_set(node, &json!({"policies": [odd], "prune": false})).await, "default/odd"),
            (admin.send(Method::PUT, "/v1/policies/default/odd", odd.to_string().into()).await.unwrap(), "default/odd"),
        ] {
            let warnings = &response.expect_status(200).json::<Value>()["warnings"];
            assert_eq!([&warnings[0]["name"], &warnings[0]["path"]], [name, "spec.match[0].exact"], "{value:?}");
            assert!(warnings[0]["message"].as_str().unwrap().contains("invisible character"), "{warnings}");
        }
        let status = &get(&mut admin, "/v1/overrides/default/a").await["status"];
        assert!(status["warnings"][0].as_str().unwrap().contains("invisible character"), "{status}");
    }
    let misfit = quota_override("p", "e", &json!({"limits": [{"name": "other", "limit": 1}]}));
    let put = json!({"put": [with_limit("gone", "d", 5), misfit, with_limit("p", "f", 5)]});
    let answer: Value = send_batch(node, &put).await.json();
    let paths: Vec<_> = answer["warnings"].as_array().unwrap().iter().map(|it| &it["path"]).collect();
    assert_eq!(paths, ["spec.policyRef.name", "spec.limits"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn write_and_status_name_what_hides_an_override() {
    let mut with_plans = daily(1);
    with_plans["spec"]["overrides"] = json!([{"match": [{"key": "plan", "exact": "pro"}], "exempt": true}]);
    let cluster = start(&[with_plans]).await;
    let (node, mut client) = (cluster.node(0), cluster.node(0).client());
    let acme = |name| quota_override("p", name, &json!({"match": [{"key": "org", "exact": "acme"}], "exempt": true}));
    let warnings = async |batch: Value| send_batch(node, &batch).await.expect_status(200).text();
    let by_plan = "has no effect on requests that also match spec.overrides[0] of default/p";
    assert!(warnings(json!([acme("m")])).await.contains(by_plan));
    let status = get(&mut client, "/v1/overrides/default/m").await["status"].take();
    assert!(status["state"] == "Enforced" && status["warnings"][0].as_str().unwrap().contains(by_plan), "{status}");

    assert!(warnings(json!([acme("z")])).await.contains("the override default/m has the same conditions"));
    assert!(warnings(json!([acme("a")])).await.contains("hides the override default/m"));
    let listed = get(&mut client, "/v1/overrides").await;
    assert_eq!([0, 1, 2].map(|at| &listed["overrides"][at]["status"]["state"]), ["Enforced", "Hidden", "Hidden"]);
    let renamed = warnings(json!({"put": [acme("n")], "delete": ["default/a", "default/m", "default/z"]})).await;
    assert!(!renamed.contains("same conditions"), "{renamed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_is_read_as_an_array_with_unix_seconds() {
    let cluster = start(&[daily(1)]).await;
    let (node, trial) =
        (cluster.node(0), quota_override("p", "a", &json!({"exempt": true, "expiresAt": 1_931_000_000})));
    send_batch(node, &json!([trial, with_limit("p", "b", 5)])).await.expect_status(200);
    let stored = &get(&mut node.client(), "/v1/overrides").await["overrides"];
    assert_eq!([&stored[0]["spec"]["expiresAt"], &stored[1]["metadata"]["name"]], ["2031-03-11T12:53:20Z", "b"]);
    let refused = send_batch(node, &json!([trial, 7])).await.expect_status(400);
    assert_eq!(refused.json::<Value>()["faults"][0]["path"], "put[1]");
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_api_acts_in_the_named_domain_or_refuses_it() {
    let (mut named, mut by_user) = (daily(3), policy("q", "", &json!([limit("FixedWindow", 1, "24h")])));
    named["spec"]["domain"] = json!("r");
    (by_user["spec"]["domain"], by_user["spec"]["countBy"]) = (json!("users"), json!(["user"]));
    let cluster = start(&[named, by_user]).await;
    let client = &mut cluster.node(0).client();
    for path in ["/rate/increment?client_id=a", "/rate/increment?client_id=a&domain=r"] {
        assert_eq!(post(client, path).await["result"], true);
    }
    let in_default = get(client, "/rate/check?client_id=a").await;
    assert_eq!(get(client, "/rate/check?client_id=a&domain=r").await["remaining_quota"], 2);
    assert_eq!(post(client, "/rate/reset?client_id=a&domain=r").await["result"], true);
    assert_eq!(get(client, "/rate/check?client_id=a&domain=r").await["remaining_quota"], 3);
    assert_eq!(get(client, "/rate/check?client_id=a&domain=default").await, in_default);
    for domain in ["misspelt", "users", "", "%ff"] {
        for (method, route) in [(Method::POST, "increment"), (Method::GET, "check"), (Method::POST, "reset")] {
            let path = format!("/rate/{route}?client_id=a&domain={domain}");
            client.send(method, &path, "".into()).await.unwrap().expect_status(400);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_names_that_differ_anywhere_have_a_row_each_on_all_nodes() {
    let cluster = dated_cluster(ClusterBuilder::new(2), &[daily(100)]).await;
    let side = "x".repeat(70);
    let names = [format!("{side}1"), format!("{side}2"), format!("{side}1{side}"), format!("{side}2{side}")];
    for node in cluster.nodes() {
        for name in &names {
            node.client().expect_admitted(name).await.unwrap();
        }
    }
    let usage = &get(&mut cluster.node(0).client(), "/v1/usage/default/p").await["policies"][0];
    let clients = usage["clients"].as_array().unwrap();
    assert_eq!(clients.iter().map(|it| &it["hits"]).collect::<Vec<_>>(), [2; 4], "{usage}");
    assert!(clients.iter().all(|it| it["client"]["client_id"].as_str().unwrap().len() == 64), "{usage}");
}

#[tokio::test(flavor = "multi_thread")]
async fn csv_begins_with_a_byte_order_mark_only_on_request() {
    let cluster = start(&[daily(1)]).await;
    let mut client = cluster.node(0).client();
    post(&mut client, "/rate/increment?client_id=M%C3%BCller+%26+S%C3%B6hne").await;
    for (query, start) in [("format=csv", "policy,"), ("format=csv&bom=true", "\u{feff}policy,")] {
        let csv = client.get(&format!("/v1/usage?{query}")).await.unwrap().text();
        assert!(csv.starts_with(start) && csv.contains("Müller & Söhne"), "{csv:?}");
    }
    for query in ["bom=true", "format=csv&bom=yes"] {
        client.get(&format!("/v1/usage?{query}")).await.unwrap().expect_status(400);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn denial_in_explain_names_the_key_that_would_select_an_override() {
    let cluster = start(&[daily(0)]).await;
    let pro = json!({"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": "only", "limit": 5}]});
    try_put_override(cluster.node(0), &quota_override("p", "pro", &pro)).await.expect_status(200);
    let client = &mut cluster.node(0).client();
    let applied = &get(client, "/v1/explain?client_id=a").await["policies"][0];
    assert_eq!(applied["overrideKeys"], json!(["plan"]));
    assert!(applied["warnings"][0].as_str().unwrap().starts_with("its overrides depend on plan"), "{applied}");
    assert_eq!(get(client, "/v1/explain?client_id=a&plan=free").await["policies"][0]["warnings"], Value::Null);
}
