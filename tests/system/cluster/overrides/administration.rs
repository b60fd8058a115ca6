//! Writing and listing overrides: owners, roles, bad input, imports and backups.

use std::fs;
use std::time::Instant;

use hyper::Method;
use quorate_harness::backups::Invocation;
use quorate_harness::certificates::new_token;
use quorate_harness::client::{Client, HttpResponse, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually, figure};
use quorate_harness::load::Load;
use quorate_harness::overrides::{
    BillingDay, apply_set, date, dated_cluster, delete_override, exemption, put_override, quota_override, send_batch,
    try_put_override, with_limit,
};
use serde_json::{Value, json};

use super::{cluster, get, is_admitted, quota, ten_a_day};

/// The names on all pages of a list, and the number of pages.
async fn list(node: &Node, query: &str) -> (Vec<String>, usize) {
    let (mut names, mut after) = (Vec::new(), String::new());
    for pages in 1..1000 {
        let page = get(node, &format!("/v1/overrides?{query}&after={after}")).await;
        let listed = page["overrides"].as_array().unwrap().iter();
        names.extend(listed.map(|view| view["metadata"]["name"].as_str().unwrap().to_owned()));
        let Some(next) = page["next"].as_str() else { return (names, pages) };
        next.clone_into(&mut after);
    }
    panic!("the list {query} has no end")
}

#[track_caller]
fn assert_refused(response: &HttpResponse, status: u16, part: &str) {
    assert!(response.status == status && response.text().contains(part), "no {status} with {part:?}: {response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_owner_changes_only_its_own_overrides() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let apply = async |fields: Value| apply_set(node, &fields).await;
    let names = async || list(node, "").await.0;
    put_override(node, &with_limit("p", "billed", 20)).await;
    apply(json!({"policies": [ten_a_day(), with_limit("p", "a", 30)]})).await.expect_status(200);
    apply(json!({"policies": [], "overrides": [exemption("p", "b")], "prune": false})).await.expect_status(200);
    apply(json!({"policies": [ten_a_day()]})).await.expect_status(200);
    assert_eq!(names().await, ["a", "b", "billed"], "a set without overrides leaves them alone");
    assert_eq!(list(node, "owner=direct").await.0, ["billed"]);

    assert_eq!(try_put_override(node, &exemption("p", "a")).await.status, 409);
    assert_eq!(delete_override(node, "a").await.status, 409);
    for (batch, path) in [
        (json!({"put": [exemption("p", "new"), exemption("p", "a")]}), "put[1]"),
        (json!({"owner": "operator", "put": [exemption("p", "new")], "delete": ["default/billed"]}), "delete[0]"),
    ] {
        assert_eq!(send_batch(node, &batch).await.expect_status(409).json::<Value>()["faults"][0]["path"], path);
    }
    let elsewhere = send_batch(node, &json!({"clusterId": "0123", "put": [exemption("p", "new")]})).await;
    assert_refused(&elsewhere, 409, "the batch is for cluster");
    let taken = apply(json!({"policies": [], "overrides": [exemption("p", "billed")]})).await;
    assert_refused(&taken, 409, "nothing was changed");
    // A set with only overrides deletes no policy, which the quotas below show.
    let own = [with_limit("p", "a", 30), exemption("p", "b")];
    apply(json!({"policies": own})).await.expect_status(200);
    apply(json!({"overrides": own})).await.expect_status(200);
    assert_eq!(names().await, ["a", "b", "billed"]);
    assert_eq!((quota(node, "a").await, quota(node, "billed").await), (Some((30, 30)), Some((20, 20))));

    let digests = async |owner: &str| -> Value {
        node.admin_client().get(&format!("/v1/overrides:digests?owner={owner}")).await.unwrap().json()
    };
    let before = digests("api").await;
    assert_eq!(before["clusterId"], get(node, "/v1/cluster").await["clusterId"]);
    assert_eq!(before["namespaces"]["default"]["count"], 2);
    apply(json!({"policies": [ten_a_day(), with_limit("p", "a", 31), exemption("p", "b")]})).await.expect_status(200);
    assert_ne!(digests("api").await["namespaces"], before["namespaces"]);
    apply(json!({"policies": [ten_a_day()], "overrides": []})).await.expect_status(200);
    assert_eq!(names().await, ["billed"]);
    assert_eq!(digests("api").await["namespaces"], json!({}));
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_list_each_override_once_and_are_bounded_in_bytes() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let names: Vec<_> = (0..250).map(|number| format!("c{number:03}")).collect();
    let mut put: Vec<_> = names.iter().map(|name| exemption("p", name)).collect();
    put.extend((0..20).map(|number| {
        let values: Vec<_> = (0..200).map(|value| format!("{number}-{value:0>200}")).collect();
        let fields = json!({"match": [{"key": "client_id", "in": values}], "exempt": true});
        let mut large = quota_override("p", &format!("large-{number}"), &fields);
        large["metadata"]["namespace"] = json!("other");
        large
    }));
    put.push(exemption("q", "c100-of-another-policy"));
    send_batch(node, &json!({"put": put})).await.expect_status(200);
    assert_eq!(list(node, "policy=default/p").await, (names.clone(), 3));
    assert_eq!(list(node, "policy=default/p&limit=125").await, (names, 2));
    assert_eq!(list(node, "limit=7").await.0.len(), 271);
    let (large, pages) = list(node, "namespace=other&limit=1000").await;
    assert!(large.len() == 20 && pages > 2, "{pages} pages: {large:?}");
    assert_eq!(node.client().metric("quorate_overrides").await, Ok(271));
    assert!(node.client().metric("quorate_overrides_bytes").await.unwrap() > 800_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_explained_and_changes_nothing_in_force() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    put_override(node, &with_limit("p", "acme", 50)).await;
    let state = async || (get(node, "/v1/overrides").await, get(node, "/v1/policies").await);
    let before = state().await;
    for (fields, part) in [
        (json!({"limits": [{"name": "only", "timeZone": "Europe/Atlantis"}]}), "spec.limits[0].timeZone"),
        (json!({"limits": [{"name": "only", "startsOn": 32}]}), "spec.limits[0].startsOn"),
        (json!({"limits": [{"name": "only", "limit": 1, "window": "1h"}]}), "window"),
        (json!({"exempt": true, "match": [{"key": "a", "cidr": ["10.0.0.0/33"]}]}), "spec.match[0].cidr"),
        (json!({"exempt": true, "match": [{"key": "a", "exact": "b", "not": true}]}), "spec.match"),
        (json!({"exempt": true, "expiresAt": "tomorrow"}), "spec.expiresAt"),
        (json!({"exempt": true, "limits": [{"name": "only", "limit": 1}]}), "exempt"),
        (json!({}), "exempt"),
    ] {
        let bad = quota_override("p", "acme", &fields);
        assert_refused(&try_put_override(node, &bad).await, 400, part);
        assert_refused(&send_batch(node, &json!({"put": [exemption("p", "new"), bad]})).await, 400, "put[1]");
        assert_refused(&apply_set(node, &json!({"policies": [], "overrides": [bad]})).await, 400, "overrides[0]");
    }
    let body = exemption("p", "acme").to_string();
    let misplaced = node.admin_client().send(Method::PUT, "/v1/overrides/default/b", body.clone().into()).await;
    assert_refused(&misplaced.unwrap(), 400, "use the same name in both");
    let on_data_port = node.client().send(Method::PUT, "/v1/overrides/default/acme", body.into()).await;
    assert_refused(&on_data_port.unwrap(), 404, "admin port");
    assert_eq!(state().await, before);
    assert_eq!(quota(node, "acme").await, Some((50, 50)));
}

#[tokio::test(flavor = "multi_thread")]
async fn override_that_does_not_fit_says_why_and_waits_for_its_policy() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    for (policy, limit, state) in [
        ("p", json!({"name": "misspelled", "limit": 50}), "LimitNotFound"),
        ("p", json!({"name": "only", "burst": 50}), "FieldNotValid"),
        ("later", json!({"name": "only", "limit": 50}), "PolicyNotFound"),
    ] {
        put_override(node, &quota_override(policy, "acme", &json!({"limits": [limit]}))).await;
        let status = &get(node, "/v1/overrides/default/acme").await["status"];
        assert!(status["state"] == state && status["message"].is_string(), "{status}");
        assert_eq!(quota(node, "acme").await, Some((10, 10)));
    }
    let later = policy("later", "", &json!([limit("FixedWindow", 10, "24h")]));
    apply_set(node, &json!({"policies": [later]})).await.expect_status(200);
    assert_eq!(get(node, "/v1/overrides/default/acme").await["status"], json!({"state": "Enforced"}));
    assert_eq!(quota(node, "acme").await, Some((50, 50)));
}

#[tokio::test(flavor = "multi_thread")]
async fn overrides_need_the_roles_of_policies_and_changes_are_audited() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let tokens = ["decide", "read", "policy"].map(|role| (role, new_token(&format!("{role}-client"), role)));
    let lines: String = tokens.iter().map(|(_, (_, line))| line.as_str()).collect();
    fs::write(cluster.dir().join("tokens"), lines).unwrap();
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let (one, document) = ("/v1/overrides/default/acme", with_limit("p", "acme", 4711));
    for (address, method, path, body, needed) in [
        (node.admin(), Method::PUT, one, document.to_string(), "policy"),
        (node.admin(), Method::POST, "/v1/overrides:batch", json!({"put": [document]}).to_string(), "policy"),
        (node.admin(), Method::GET, "/v1/overrides:digests", String::new(), "read"),
        (node.data(), Method::GET, "/v1/overrides", String::new(), "read"),
        (node.data(), Method::GET, one, String::new(), "read"),
        (node.admin(), Method::DELETE, one, String::new(), "policy"),
    ] {
        let send = async |mut client: Client| client.send(method.clone(), path, body.clone().into()).await.unwrap();
        assert_eq!(send(Client::new(address)).await.status, 401, "{method} {path}");
        for (role, (token, _)) in &tokens {
            let status = eventually(TIMEOUT, "the feature level allows overrides", async || {
                let response = send(Client::new(address).header("authorization", token.as_bytes())).await;
                if response.status == 503 { Err(response.text()) } else { Ok(response.status) }
            });
            assert_eq!(status.await, if *role == needed { 200 } else { 403 }, "{method} {path} with {role}");
        }
    }
    for (what, state) in [(format!("DELETE {one}"), "4711"), ("POST /v1/overrides:batch".to_owned(), "1 overrides")] {
        eventually(TIMEOUT, "the change is logged", async || {
            let log = node.log();
            let is_it = |line: &str| [&what, "policy-client", state].iter().all(|part| line.contains(part));
            if log.lines().any(is_it) { Ok(()) } else { Err(log) }
        })
        .await;
    }
}

/// `tests/bench` imports 100,000.
#[tokio::test(flavor = "multi_thread")]
async fn import_under_load_fails_no_request() {
    const COUNT: u64 = 5000;
    let plenty = json!([limit("FixedWindow", 1_000_000_000, "24h")]);
    let policies = [policy("p", "c", &plenty), policy("other", "other", &plenty)];
    let cluster = dated_cluster(ClusterBuilder::new(3).under_load(), &policies).await;
    let loads =
        ["c7", "other"].map(|id| (id, Load { connections: 6, ..Load::increments(cluster.addresses(), id) }.start()));
    let put: Vec<_> = (0..COUNT).map(|number| with_limit("p", &format!("c{number}"), 900_000_000 + number)).collect();
    loads[0].1.wait_for_admitted(100).await;
    let started = Instant::now();
    send_batch(cluster.node(1), &json!({"put": put})).await.expect_status(200);
    figure(&format!("{COUNT} overrides were imported under load in {:.2?}", started.elapsed()));
    for (id, load) in loads {
        let history = load.stop().await;
        assert_eq!(history.admitted(), history.records.len() as u64, "{id}: {:?}", history.errors());
        let (limit, left) = quota(cluster.node(2), id).await.unwrap();
        assert_eq!(limit - left, history.admitted(), "{id}: each hit counts once");
    }
    assert_eq!(quota(cluster.node(0), "c4999").await, Some((900_004_999, 900_004_999)));
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_and_restore_keep_overrides_and_calendar_counters() {
    let day = BillingDay::in_days(14);
    let cluster = dated_cluster(ClusterBuilder::new(1), &[policy("p", "", &json!([day.limit(10)]))]).await;
    let node = cluster.node(0);
    let expired = quota_override("p", "trial", &json!({"exempt": true, "expiresAt": "2020-01-01T00:00:00Z"}));
    let batch = json!({"put": [with_limit("p", "acme", 100), exemption("p", "own"), expired]});
    send_batch(node, &batch).await.expect_status(200);
    assert!(is_admitted(node, "acme", 30).await);
    let overrides = get(node, "/v1/overrides").await["overrides"].take();
    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    for is_restored in [false, true] {
        node.kill();
        if is_restored {
            fs::remove_dir_all(node.data_dir()).unwrap();
            node.set("BOOTSTRAP_EXPECT", "0");
            let restore = format!("restore - --members 1 --data-dir {}", node.data_dir().display());
            Invocation::of(&restore).input(&file).text().await;
        }
        cluster.start_nodes(..).await;
        date(node).await;
        let limit = node.client().v1_check(&[("client_id", "acme")], 0).await.unwrap().limits.remove(0);
        assert_eq!((limit.limit, limit.remaining, limit.reset_at), (100, 70, Some(day.reset_at())));
        assert_eq!((quota(node, "own").await, quota(node, "trial").await), (None, Some((10, 10))));
        assert_eq!(get(node, "/v1/overrides").await["overrides"], overrides);
    }
}
