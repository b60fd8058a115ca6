//! Bindings in files: `validate`, `apply`, the directory of a node, and what `explain` and `inspect` show.

use std::path::Path;

use hyper::Method;
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, run_command};
use serde_json::{Value, json};

fn ten_a_day() -> Value {
    policy("p", "", &json!([limit("FixedWindow", 10, "24h")]))
}

/// A binding of one route, whose `client_id` is this header.
fn binding(name: &str, route: &str, header: &str) -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": name, "namespace": "shop"},
        "spec": {"targetRefs": [{"name": route}], "keys": [{"key": "client_id", "from": "Header", "name": header}]},
    })
}

/// Returns the path.
fn write(path: &Path, documents: &[Value]) -> String {
    let documents: Vec<_> = documents.iter().map(|document| format!("---\n{document}\n")).collect();
    std::fs::write(path, documents.concat()).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Each binding as `name owner header`.
async fn in_force(node: &Node) -> Vec<String> {
    let list = node.client().get("/v1/bindings").await.unwrap().json::<Value>();
    let line = |view: &Value| {
        let fields = [&view["metadata"]["name"], &view["owner"], &view["spec"]["keys"][0]["name"]];
        fields.map(|field| field.as_str().unwrap()).join(" ")
    };
    list["bindings"].as_array().unwrap().iter().map(line).collect()
}

fn apply(node: &Node, arguments: &[&str]) -> (bool, String) {
    run_command(&[&["apply", "--server", &node.admin().to_string(), "-f"], arguments].concat())
}

#[track_caller]
fn assert_prints((is_success, text): (bool, String), parts: &[&str]) {
    assert!(is_success && parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
}

#[track_caller]
fn assert_fails((is_success, text): (bool, String), part: &str) {
    assert!(!is_success && text.contains(part), "{part}: {text}");
}

#[test]
fn validate_reports_bindings_that_count_nothing_or_share_a_route() {
    let folder = tempfile::tempdir().unwrap();
    let validate = |documents: &[Value]| run_command(&["validate", &write(&folder.path().join("a.yaml"), documents)]);
    let (valid, mut misnamed, mut costly) = (binding("a", "a", "h"), binding("b", "b", "h"), binding("c", "c", "h"));
    misnamed["spec"]["keys"][0]["key"] = "client".into();
    costly["spec"]["costs"] = json!([{"unit": "tokens", "reserve": 5, "from": "ResponseJson", "name": "/n"}]);
    assert_prints(validate(&[ten_a_day(), valid.clone()]), &["1 policy, 1 binding, no errors\n"]);
    assert_prints(
        validate(&[ten_a_day(), misnamed, costly]),
        &[
            "document 2: spec.keys: no policy of the domain \"default\" can match, so nothing is counted: default/p needs",
            "document 3: spec.costs[0].unit: no matching limit has the unit \"tokens\"",
            "1 policy, 2 bindings, no errors, 2 warnings\n",
        ],
    );
    assert_fails(validate(&[valid, binding("b", "a", "h")]), "the route shop/a already has the binding shop/a in ");
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_replaces_bindings_only_if_its_files_have_some() {
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    let all = file(&[binding("a", "a", "X-A"), binding("b", "b", "X-B"), ten_a_day()]);
    assert_prints(apply(node, &[&all]), &["created binding shop/b\n2 bindings of owner api in force, revision"]);
    assert_prints(apply(node, &[&file(&[ten_a_day()])]), &["1 policy of owner api in force"]);

    let only_a = file(&[binding("a", "a", "X-New")]);
    let changed = "changed binding shop/a\n  - spec.keys[0].name: \"x-a\"\n  + spec.keys[0].name: \"x-new\"\ndry run";
    assert_prints(apply(node, &[&only_a, "--dry-run"]), &["deleted binding shop/b, whose requests pass", changed]);
    assert_eq!(in_force(node).await, ["a api x-a", "b api x-b"]);
    let (is_applied, text) = apply(node, &[&only_a, "--prune=false"]);
    assert!(is_applied && text.starts_with("changed binding shop/a\n1 binding applied"), "no warning: {text}");
    assert_eq!(in_force(node).await, ["a api x-new", "b api x-b"]);

    let successor = file(&[binding("c", "b", "X-C")]);
    for arguments in [&[successor.as_str(), "--prune=false", "--dry-run"][..], &[&successor, "--prune=false"]] {
        assert_fails(apply(node, arguments), "binding shop/c targets the route b, which binding shop/b has already");
    }
    assert_prints(apply(node, &[&successor, "--dry-run"]), &["created binding shop/c"]);
    assert_prints(apply(node, &[&successor]), &["deleted binding shop/a", "deleted binding shop/b"]);
    assert_eq!(in_force(node).await, ["c api x-c"]);

    let mut export = node.client().get("/v1/bindings").await.unwrap().json::<Value>();
    let (is_applied, text) = apply(node, &[&file(&[export.clone()])]);
    assert!(is_applied && text.starts_with("1 binding of owner api in force"), "no change: {text}");
    export["bindings"][0]["spec"]["domain"] = "typo".into();
    assert_prints(
        apply(node, &[&file(&[export])]),
        &["warning: binding shop/c: spec.domain: no policy has the domain"],
    );
    assert_prints(apply(node, &[&file(&[json!({"revision": 0, "bindings": []})])]), &["0 bindings of owner api"]);
    assert_eq!(in_force(node).await, [""; 0]);
    assert_eq!(node.client().get("/v1/policies/default/p").await.unwrap().status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn change_of_a_policy_warns_of_the_stored_binding_that_it_breaks() {
    const BROKEN: &str = r#"no policy has the domain "shop""#;
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    let (mut bound, mut fitting, moved) = (binding("a", "a", "X-A"), ten_a_day(), ten_a_day());
    (bound["spec"]["domain"], fitting["spec"]["domain"]) = ("shop".into(), "shop".into());
    assert_prints(apply(node, &[&file(&[bound, fitting.clone()])]), &["created binding shop/a"]);
    assert_prints(
        apply(node, &[&file(std::slice::from_ref(&moved)), "--dry-run"]),
        &["warning: binding shop/a", BROKEN],
    );

    let warned = async |method, body: String| {
        let response = node.admin_client().send(method, "/v1/policies/default/p", body.into()).await.unwrap();
        let warnings = response.expect_status(200).json::<Value>()["warnings"].as_array().cloned().unwrap_or_default();
        warnings.iter().any(|it| it["name"] == "shop/a" && it["message"].as_str().unwrap().contains(BROKEN))
    };
    assert!(warned(Method::PUT, moved.to_string()).await);
    assert!(!warned(Method::PUT, moved.to_string()).await, "it was broken before");
    assert!(!warned(Method::PUT, fitting.to_string()).await);
    assert!(warned(Method::DELETE, String::new()).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_keeps_the_bindings_of_a_file_that_it_skips() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (node, folder) = (cluster.node(0), tempfile::tempdir().unwrap());
    let (path, second) = (folder.path().to_str().unwrap(), folder.path().join("b.yaml"));
    write(&folder.path().join("a.yaml"), &[binding("a", "a", "h")]);
    write(&second, &[binding("b", "b", "h")]);
    assert_prints(apply(node, &[path]), &["2 bindings"]);
    std::fs::rename(&second, second.with_extension("yaml.txt")).unwrap();
    assert_prints(apply(node, &[path]), &["kept binding shop/b, whose file was not read"]);
    assert_eq!(in_force(node).await, ["a api h", "b api h"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_of_a_node_is_the_whole_state_of_its_bindings() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/a.yaml").build().await;
    let node = cluster.node(0);
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    let other = |documents: &[Value]| write(&cluster.dir().join("other.yaml"), documents);
    file(&[ten_a_day(), binding("a", "a", "first")]);
    node.start();
    node.wait_until_ready().await;
    assert_eq!(in_force(node).await, ["a files first"], "a ready node has the bindings of its files");
    let foreign = other(&[binding("a", "a", "other")]);
    for arguments in [&[foreign.as_str(), "--dry-run"][..], &[&foreign]] {
        assert_fails(apply(node, arguments), "binding shop/a belongs to the owner files");
    }
    assert_prints(apply(node, &[&other(&[binding("b", "b", "other")])]), &["created binding shop/b"]);
    let reload = async |documents: &[Value], expected: &[&str], line: &str| {
        file(documents);
        node.signal(Signal::HUP);
        eventually(TIMEOUT, "the files are read", async || {
            if in_force(node).await == expected && node.log().contains(line) { Ok(()) } else { Err(node.log()) }
        })
        .await;
    };
    let both = ["a files second", "b api other"];
    reload(&[ten_a_day(), binding("a", "a", "second")], &both, "the bindings of the files are in force").await;
    reload(&[binding("a", "b", "third")], &both, "the bindings of the files were refused: binding shop/a targets")
        .await;
    assert_eq!(node.client().get("/v1/policies/default/p").await.unwrap().status, 200, "a refused set deletes nothing");
    reload(&[ten_a_day()], &["b api other"], "").await;
}

const BUDGET: &str = "
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: budget, namespace: shop}
spec:
  domain: api
  countBy: [org]
  match: [{key: domain, exact: shop.example}, {key: route, exact: shop/chat}, {key: path, suffix: /chat}]
  limits: [{name: daily, algorithm: FixedWindow, limit: 2000, window: 24h, unit: tokens}]
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaBinding
metadata: {name: api, namespace: shop}
spec:
  targetRefs: [{name: chat}, {name: web}]
  domain: api
  keys:
  - {key: org, from: Claim, name: org_id}
  - {key: domain, from: Host}
  - {key: path, from: Path}
  - {key: route, from: Route}
  - {key: tier, from: Constant, value: web}
  costs: [{unit: tokens, reserve: 400, from: ResponseJson, name: /usage/total_tokens}]
";

#[tokio::test(flavor = "multi_thread")]
async fn explain_makes_the_request_of_a_route_and_inspect_counts_bindings() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (node, path) = (cluster.node(0), cluster.dir().join("a.yaml"));
    std::fs::write(&path, BUDGET).unwrap();
    assert_prints(apply(node, &[path.to_str().unwrap()]), &[]);
    let explain = |words: &str| {
        let words: Vec<_> = words.split(' ').collect();
        run_command(&[&["explain", "--server", &node.data().to_string()], &words[..]].concat())
    };
    let request = "--route shop/chat org=a&b domain=Shop.Example:443 path=/v1/chat?stream=1";
    let expected = r#"Admitted: the limit daily of shop/budget then has 1600 of 2000 tokens left.

binding shop/api: domain api; routes shop/chat, shop/web
KEY     FROM          VALUE
org     Claim org_id  "a&b"
domain  Host          "shop.example"
path    Path          "/v1/chat"
route   Route         "shop/chat"
tier    Constant      "web"

COST    RESERVE  FROM
tokens      400  ResponseJson /usage/total_tokens

APPLIES      COUNTS   LIMIT  LEFT    OF  UNIT    NOTE
shop/budget  org=a&b  daily  1600  2000  tokens
"#;
    assert_eq!(explain(request), (true, expected.to_owned()));
    assert_prints(explain(&request.replace("/v1", &"/long".repeat(400))), &["1600 of 2000 tokens left"]);
    assert_prints(explain(&format!("{request} --cost tokens=2001")), &["Denied: ", "never admits 2001 at a time"]);
    assert_prints(explain(&request.replace("shop/chat", "shop/web")), &[r#"and here it is "shop/web""#]);
    assert_prints(explain("--binding shop/api"), &["no value for org, domain, path, route; give"]);
    assert_fails(explain("--binding shop/api acme"), r#"has no key "client_id"; give values for org, domain"#);
    assert_fails(explain("--binding shop/api tier=app"), r#"always sets it to "web""#);
    assert_fails(explain("--route shop/api"), "there is no binding for the route shop/api");
    assert_fails(explain("--binding api"), "there is no binding default/api");

    let backup = cluster.dir().join("state.backup").to_str().unwrap().to_owned();
    assert_prints(run_command(&["backup", &backup, "--server", &node.admin().to_string()]), &[]);
    assert_prints(run_command(&["inspect", &backup]), &[" policies, 1 binding, "]);
    assert_prints(run_command(&["inspect", &backup, "--json"]), &[r#""bindings":1"#]);
    assert_prints(apply(node, &[&write(&path, &[json!({"revision": 0, "bindings": []})])]), &[]);
    assert_fails(explain("--route shop/web"), "was removed, so its requests are not limited");
}

/// Released versions read `route` as a key, whatever its value.
#[tokio::test(flavor = "multi_thread")]
async fn explain_still_reads_route_as_a_key_where_policies_use_it() {
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    let mut by_route = ten_a_day();
    by_route["spec"]["countBy"] = json!(["client_id", "route"]);
    assert_prints(apply(node, &[&write(&cluster.dir().join("a.yaml"), &[by_route, binding("a", "a", "h")])]), &[]);
    let explain = async |query: &str| {
        node.client().get(&format!("/v1/explain?client_id=c&{query}")).await.unwrap().json::<Value>()
    };
    for (query, value) in
        [("route=/a", "/a"), ("route=v1/users", "v1/users"), ("route=shop/a&domain=default", "shop/a")]
    {
        let answer = explain(query).await;
        assert!(answer["binding"].is_null() && answer["policies"][0]["client"]["route"] == value, "{answer}");
    }
    let key = json!({"key": "client_id", "from": "Header", "name": "h", "value": "c"});
    assert_eq!(explain("route=shop/a").await["binding"]["keys"], json!([key]));
    let answer = node.client().get("/v1/explain?binding=a").await.unwrap();
    assert_eq!(answer.json::<Value>()["error"], "binding: give its namespace and name, as in binding=shop/api");
}
