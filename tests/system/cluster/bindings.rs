//! `QuotaBinding`s in the state of real nodes: how they are written, read, bounded and kept.

use std::fs;
use std::ops::Range;

use hyper::Method;
use quorate_harness::backups::Invocation;
use quorate_harness::certificates::new_token;
use quorate_harness::client::{Client, HttpResponse, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::overrides::{apply_set, dated_cluster};
use serde_json::{Value, json};

use crate::backup_clocks::restore;
use crate::backups::wipe;

/// `name` is `namespace/name`.
fn binding(name: &str, routes: &[&str]) -> Value {
    let (namespace, name) = name.split_once('/').unwrap();
    let target = |route| json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route});
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaBinding",
        "metadata": {"namespace": namespace, "name": name},
        "spec": {
            "targetRefs": routes.iter().map(target).collect::<Vec<_>>(),
            "domain": "default",
            "timeout": "3s",
            "keys": [{"key": "client_id", "from": "Header", "name": "x-client-id"}],
        },
    })
}

/// The policy `p`, which gives every client so many hits a day.
fn daily(hits: u64) -> Value {
    policy("p", "", &json!([limit("FixedWindow", hits, "24h")]))
}

async fn cluster(nodes: u8) -> Cluster {
    dated_cluster(ClusterBuilder::new(nodes), &[daily(10)]).await
}

async fn change(node: &Node, method: Method, name: &str, body: String) -> HttpResponse {
    let mut admin = node.admin_client();
    admin.send(method, &format!("/v1/bindings/{name}"), body.into()).await.unwrap()
}

async fn put(node: &Node, name: &str, routes: &[&str]) -> HttpResponse {
    change(node, Method::PUT, name, binding(name, routes).to_string()).await
}

async fn delete(node: &Node, name: &str) -> HttpResponse {
    change(node, Method::DELETE, name, String::new()).await
}

async fn get(node: &Node, path: &str) -> Value {
    node.client().get(path).await.unwrap().expect_status(200).json()
}

fn revision(response: HttpResponse) -> u64 {
    response.expect_status(200).json::<Value>()["revision"].as_u64().unwrap()
}

/// Each binding as `namespace/name of owner`.
async fn listed(node: &Node) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let line = |it: &Value| {
        format!("{}/{} of {}", text(&it["metadata"]["namespace"]), text(&it["metadata"]["name"]), text(&it["owner"]))
    };
    get(node, "/v1/bindings").await["bindings"].as_array().unwrap().iter().map(line).collect()
}

/// A gateway's request: its status, and whether it was counted.
async fn authorize(node: &Node, name: &str) -> (u16, bool) {
    let mut gateway = node.client().header("x-client-id", b"acme");
    let response = gateway.get(&format!("/v1/bindings/{name}/authorize")).await.unwrap();
    (response.status, !response.header("ratelimit").is_empty())
}

#[track_caller]
fn assert_refused(response: &HttpResponse, status: u16, part: &str) {
    assert!(response.status == status && response.text().contains(part), "{}: {}", response.status, response.text());
}

async fn wait_for_revision(cluster: &Cluster, revision: u64) {
    eventually(TIMEOUT, "all members report the revision", async || {
        let status = get(cluster.node(0), "/v1/cluster").await;
        let has_it = |member: &Value| member["appliedRevision"] == revision;
        if status["members"].as_array().unwrap().iter().all(has_it) { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn binding_is_written_read_and_deleted_through_any_node() {
    let cluster = cluster(3).await;
    let (first, second) = (cluster.node(0), cluster.node(1));
    let before = get(first, "/v1/policies").await["revision"].as_u64().unwrap();
    assert_eq!(authorize(second, "shop/api").await, (429, false), "an unknown binding is refused");
    let mut full = binding("shop/api", &["api", "web"]);
    full["spec"]["timeout"] = "250ms".into();
    full["spec"]["keys"] = json!([
        {"key": "client_id", "from": "Claim", "name": "org_id"}, {"key": "b", "from": "Header", "name": "x-b"},
        {"key": "c", "from": "Address"}, {"key": "d", "from": "Path"}, {"key": "e", "from": "Method"},
        {"key": "f", "from": "Host"}, {"key": "g", "from": "Route"}, {"key": "h", "from": "Constant", "value": "<ü>"},
    ]);
    full["spec"]["costs"] = json!([
        {"unit": "tokens", "reserve": 4000, "from": "ResponseJson", "name": "/usage/total_tokens"},
        {"unit": "usd", "reserve": 1, "from": "ResponseHeader", "name": "x-usd"},
    ]);
    for node in [first, second] {
        let written = change(node, Method::PUT, "shop/api", full.to_string()).await;
        assert!(written.json::<Value>()["warnings"].to_string().contains("tokens"), "{}", written.text());
        assert_eq!(revision(written), before + 1, "the same binding again changes nothing");
    }
    wait_for_revision(&cluster, before + 1).await;
    (full["owner"], full["revision"]) = ("api".into(), (before + 1).into());
    for node in cluster.nodes() {
        assert_eq!(get(node, "/v1/bindings/shop/api").await, full);
        assert_eq!(get(node, "/v1/bindings").await, json!({"revision": before + 1, "bindings": [full]}));
    }

    assert_eq!(revision(put(second, "shop/api", &["api"]).await), before + 2);
    wait_for_revision(&cluster, before + 2).await;
    assert_eq!(authorize(first, "shop/api").await, (200, true));
    for _ in 0..2 {
        assert_eq!(revision(delete(first, "shop/api").await), before + 3);
    }
    wait_for_revision(&cluster, before + 3).await;
    assert_eq!((listed(second).await, authorize(second, "shop/api").await), (Vec::new(), (200, false)));
    assert_refused(&second.client().get("/v1/bindings/shop/api").await.unwrap(), 404, "there is no binding shop/api");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_conflicting_writes_change_nothing() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let theirs = json!({"owner": "operator", "bindings": [binding("shop/theirs", &["api"])]});
    apply_set(node, &theirs).await.expect_status(200);
    let before = get(node, "/v1/bindings").await;

    let taken = "binding shop/mine targets the route api, which binding shop/theirs has already";
    assert_refused(&put(node, "shop/mine", &["web", "api"]).await, 409, taken);
    let owned = "binding shop/theirs belongs to the owner operator";
    assert_refused(&put(node, "shop/theirs", &[]).await, 409, owned);
    assert_refused(&delete(node, "shop/theirs").await, 409, owned);
    let mut mine = binding("shop/mine", &[]);
    assert_refused(&change(node, Method::PUT, "shop/other", mine.to_string()).await, 400, "the path names shop/other");
    let on_data_port = node.client().send(Method::PUT, "/v1/bindings/shop/mine", mine.to_string().into()).await;
    assert_refused(&on_data_port.unwrap(), 404, "on the admin port");
    mine["spec"]["keys"] = json!([{"key": "k", "from": "Header"}]);
    assert_refused(&change(node, Method::PUT, "shop/mine", mine.to_string()).await, 400, "spec.keys[0].name");
    assert_refused(&change(node, Method::PUT, "default/p", daily(1).to_string()).await, 400, "QuotaBinding");
    assert_eq!(get(node, "/v1/bindings").await, before);

    put(node, "bank/mine", &["api"]).await.expect_status(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn names_that_look_like_other_path_segments_are_only_names() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    for name in ["authorize/authorize", "shop/authorize", "default/p", "accounts/overrides"] {
        put(node, name, &["authorize"]).await.expect_status(200);
        assert_eq!(get(node, &format!("/v1/bindings/{name}")).await["kind"], "QuotaBinding");
        assert_eq!(authorize(node, name).await, (200, true), "{name}");
    }
    assert_eq!(authorize(node, "shop/other").await, (429, false));
    delete(node, "default/p").await.expect_status(200);
    // The policy with that name stays, and no read of a binding was counted.
    let answer = node.client().v1_check(&[("client_id", "acme")], 0).await.unwrap();
    assert_eq!(answer.limit("default/p", "only").remaining, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn set_changes_policies_and_bindings_together_or_not_at_all() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let apply = async |set: Value| revision(apply_set(node, &set).await);
    let limit = async || get(node, "/v1/policies/default/p").await["spec"]["limits"][0]["limit"].take();
    let first = apply(json!({"owner": "operator", "bindings": [binding("shop/theirs", &["taken"])]})).await;

    let set = |route| json!({"policies": [daily(20), binding("shop/a", &["one"])], "bindings": [binding("shop/b", &[route])]});
    assert_refused(&apply_set(node, &set("taken")).await, 409, "nothing was changed");
    assert_eq!((limit().await, listed(node).await.len()), (10.into(), 1));
    assert_eq!((apply(set("two")).await, apply(set("two")).await), (first + 1, first + 1));
    assert_eq!(
        (limit().await, get(node, "/v1/bindings/shop/b").await["revision"].take()),
        (20.into(), (first + 1).into())
    );

    // The routes are swapped, and the policies stay.
    apply(json!({"bindings": [binding("shop/a", &["two"]), binding("shop/b", &["one"])]})).await;
    assert_eq!(limit().await, 20);
    apply(json!({"policies": [daily(30)]})).await;
    apply(json!({"bindings": [binding("shop/c", &[])], "prune": false})).await;
    assert_eq!(listed(node).await, ["shop/a of api", "shop/b of api", "shop/c of api", "shop/theirs of operator"]);
    apply(json!({"bindings": []})).await;
    assert_eq!((limit().await, listed(node).await), (30.into(), vec!["shop/theirs of operator".to_owned()]));
}

#[tokio::test(flavor = "multi_thread")]
async fn bindings_need_the_roles_of_policies_and_changes_are_audited() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let mut tokens =
        ["decide", "read", "policy"].map(|role| (role, new_token(&format!("{role}-client"), role))).to_vec();
    // It may read only the accounts of its domain.
    let (token, line) = new_token("tenant", "read");
    tokens.push(("tenant", (token, format!("{} default\n", line.trim()))));
    fs::write(cluster.dir().join("tokens"), tokens.iter().map(|(_, (_, line))| line.as_str()).collect::<String>())
        .unwrap();
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let (one, document) = ("/v1/bindings/accounts/api", binding("accounts/api", &["route-4711"]));
    for (address, method, path, body, needed) in [
        (node.admin(), Method::PUT, one, document.to_string(), "policy"),
        (node.admin(), Method::POST, "/v1/policies:apply", json!({"bindings": [document]}).to_string(), "policy"),
        (node.admin(), Method::GET, "/v1/bindings", String::new(), "read"),
        (node.data(), Method::GET, "/v1/bindings", String::new(), "read"),
        (node.data(), Method::GET, one, String::new(), "read"),
        (node.admin(), Method::DELETE, one, String::new(), "policy"),
    ] {
        let send = async |client: Client| {
            client.with_timeout(TIMEOUT).send(method.clone(), path, body.clone().into()).await.unwrap().status
        };
        assert_eq!(send(Client::new(address)).await, 401, "{method} {path}");
        for (role, (token, _)) in &tokens {
            let status = send(Client::new(address).header("authorization", token.as_bytes())).await;
            assert_eq!(status, if *role == needed { 200 } else { 403 }, "{method} {path} with {role}");
        }
    }
    for (what, state) in [
        (format!("PUT {one}"), "route-4711"),
        (format!("DELETE {one}"), "route-4711"),
        ("POST /v1/policies:apply".to_owned(), "1 bindings"),
    ] {
        eventually(TIMEOUT, "the change is logged", async || {
            let log = node.log();
            let is_it = |line: &str| [&what, "policy-client", state].iter().all(|part| line.contains(part));
            if log.lines().any(is_it) { Ok(()) } else { Err(log) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bindings_and_deletions_survive_restarts_snapshots_and_a_restore() {
    let cluster = cluster(3).await;
    let node = cluster.node(0);
    put(node, "shop/kept", &["api"]).await.expect_status(200);
    put(node, "shop/gone", &["web"]).await.expect_status(200);
    let last = revision(delete(node, "shop/gone").await);
    let before = get(node, "/v1/bindings").await;
    let assert_whole = async |when: &str| {
        wait_for_revision(&cluster, last).await;
        for node in cluster.nodes() {
            assert_eq!(get(node, "/v1/bindings").await, before, "{} {when}", node.name());
            assert_eq!(authorize(node, "shop/gone").await, (200, false), "{} {when}", node.name());
            assert_eq!(authorize(node, "shop/never").await, (429, false), "{} {when}", node.name());
        }
        assert_refused(&put(node, "shop/second", &["api"]).await, 409, "shop/kept has already");
    };

    // One node starts from a snapshot, and the others from their logs.
    wait_for_revision(&cluster, last).await;
    cluster.node(1).stop().await;
    cluster.node(1).start_and_write_snapshot().await;
    cluster.nodes().iter().for_each(Node::kill);
    cluster.start_nodes(..).await;
    assert_whole("after a restart").await;

    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    put(node, "shop/never", &[]).await.expect_status(200);
    wipe(&cluster);
    restore("-", 3, node).input(&file).text().await;
    cluster.start_nodes(..).await;
    assert_whole("after a restore").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_that_is_full_leaves_room_for_others() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let add = async |namespace: &str, numbers: Range<usize>, value_bytes: usize| {
        let one = |number| {
            let mut binding = binding(&format!("{namespace}/b{number}"), &[]);
            let key = |key| json!({"key": format!("{key:0value_bytes$}"), "from": "Constant", "value": "v".repeat(value_bytes)});
            binding["spec"]["keys"] = (0..value_bytes.div_ceil(16)).map(key).collect();
            binding
        };
        apply_set(node, &json!({"owner": "operator", "prune": false, "bindings": numbers.map(one).collect::<Vec<_>>()}))
            .await
    };
    // Each has more than 8 KiB, and the set is sent in pieces.
    assert_refused(&add("large", 0..512, 256).await, 409, "may have 4096 in 4194304 bytes");
    add("many", 0..4096, 1).await.expect_status(200);
    assert_refused(&put(node, "many/more", &[]).await, 409, "namespace many would have 4097 bindings");
    add("large", 0..100, 256).await.expect_status(200);
    put(node, "other/api", &["api"]).await.expect_status(200);
    assert_eq!(listed(node).await.len(), 4096 + 100 + 1);
}
