//! The commands `get`, `delete` and `reset`, and what `apply`, `explain` and `top` say about deletions and blocks.

use std::fs;

use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use serde_json::{Value, json};

use crate::account_commands::{ended, plugin, run, spawn};

/// What the libraries send for the secret `abc`.
const HASH: &str = "ba7816bf8f01cfea414140de5dae2223";

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": {"namespace": "llm", "name": name}, "spec": spec})
}

fn logins(name: &str) -> Value {
    let limits = json!([{"limit": 1, "window": "1h", "blockFor": "24h"}]);
    object("QuotaPolicy", name, &json!({"domain": "login", "countBy": ["user"], "limits": limits}))
}

async fn with_logins() -> Cluster {
    let cluster = ClusterBuilder::new(1).set("RATE_RESET", "false").start().await;
    let put = async || cluster.node(0).admin_client().put_policy(&logins("logins")).await;
    eventually(TIMEOUT, "the cluster accepts lockouts", put).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn object_that_get_prints_can_be_deleted_and_applied_again() {
    let cluster = with_logins().await;
    let node = cluster.node(0);
    let file = cluster.dir().join("objects.json");
    let apply = async |text: &str| {
        fs::write(&file, text).unwrap();
        run(node, &format!("apply --prune=false -f {}", file.display())).await.lines()
    };
    let exempt = json!({"policyRef": {"name": "x"}, "match": [{"key": "user", "exact": "root"}], "exempt": true});
    let binding = json!({"domain": "login", "keys": [{"key": "user", "from": "Header", "name": "x-user"}]});
    let all = json!([logins("x"), object("QuotaOverride", "x", &exempt), object("QuotaBinding", "x", &binding)]);
    apply(&all.to_string()).await;
    for (kind, plural) in [("policy", "policies"), ("override", "overrides"), ("binding", "bindings")] {
        assert!(run(node, &format!("get {plural}")).await.lines().contains(&"llm/x".to_owned()), "{kind}");
        let get = format!("get {plural} llm/x");
        let delete = format!("delete {kind} llm/x");
        let printed = run(node, &get).await;
        run(node, &format!("{delete} --server {}", node.data())).await.assert_fails(1, "use the admin port");
        assert_eq!(run(node, &delete).await.lines(), [format!("deleted {kind} llm/x")]);
        for command in [&get, &delete] {
            run(node, command).await.assert_fails(1, &format!("there is no {kind} llm/x; `ratelimiter get {plural}`"));
        }
        apply(&printed.out).await;
        assert_eq!(run(node, &get).await.json(), printed.json());
    }
    let direct = json!({"put": [object("QuotaOverride", "direct", &exempt)]});
    assert_eq!(node.admin_client().post("/v1/overrides:batch", &direct).await.unwrap().status, 200);
    run(node, "delete override llm/direct").await.lines();
    run(node, "delete override llm/x?y").await.assert_fails(1, "there is no override llm/x?y");
    assert_eq!(run(node, "get overrides").await.lines(), ["llm/x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_names_what_it_deletes_unless_prune_is_explicit() {
    let cluster = with_logins().await;
    let file = cluster.dir().join("policy.json");
    let apply = async |name: &str, flags: &str| {
        fs::write(&file, logins(name).to_string()).unwrap();
        run(cluster.node(0), &format!("apply -f {}{flags}", file.display())).await
    };
    apply("a", "").await.assert_fails(0, "has deleted what the files lack: llm/logins. Use --prune=false");
    for (name, flags) in [("a", ""), ("b", " --prune"), ("c", " --prune=true"), ("d", " --dry-run")] {
        let applied = apply(name, flags).await;
        assert_eq!(applied.lines()[0].starts_with("deleted"), name != "a", "{applied:?}");
        assert!(!applied.err.contains("--prune"), "{applied:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_secret_is_shown_and_reset_by_the_program_and_the_plugin() {
    let cluster = with_logins().await;
    let node = cluster.node(0);
    let check = async |key: &str| {
        let body = json!({"domain": "login", "descriptors": [[{"key": key, "value": HASH}]]});
        node.client().post("/v1/check", &body).await.unwrap().status
    };
    assert_eq!([check("usr").await, check("user").await], [200, 200]);
    for is_plugin in [false, true] {
        let ask = async |command: &str, flags: &str| {
            let arguments = format!("user=abc --domain login {flags}");
            if is_plugin {
                ended(spawn(plugin(&cluster), &format!("{command} edge {arguments}"))).await
            } else {
                run(node, &format!("{command} {arguments}")).await
            }
        };
        assert_eq!(check("user").await, 429);
        let top = run(node, "top").await.lines().join("\n");
        assert!(top.contains("blocked for 24 h\n") && top.contains("REQUESTS\nlogin usr 1\n"), "{top}");
        assert_eq!(ask("explain", "-o json").await.json()["admitted"], true);
        let explained = ask("explain", "--hashed").await.lines().join("\n");
        assert!(explained.contains(&format!("user={HASH} default 0 1 blocked for 24 h; ")), "{explained}");

        ask("reset", "--hashed").await.assert_fails(if is_plugin { 1 } else { 2 }, "llm/logins");
        assert_eq!(ask("explain", "--hashed=user -o json").await.json()["admitted"], false);
        let reset = ask("reset", "--hashed --policy llm/logins").await;
        assert_eq!(reset.lines(), ["reset the limit default of llm/logins"]);
        assert_eq!(check("user").await, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_that_no_node_takes_names_the_way_for_a_stopped_node() {
    let cluster = with_logins().await;
    let node = cluster.node(0);
    let file = cluster.dir().join("backup");
    run(node, &format!("backup {}", file.display())).await.lines();
    let restore = format!("restore {} --members 1", file.display());
    run(node, &restore).await.assert_fails(1, "with --data-dir");
    node.stop().await;
    run(node, &restore).await.assert_fails(1, "with --data-dir");
}
