//! The fields that need feature level 6.

use futures::future::join_all;
use quorate_harness::client::{check_body, policy};
use quorate_harness::cluster::Node;
use quorate_harness::overrides::apply_set;
use serde_json::{Value, json};

/// Short limits need no new level. It fails open, which must not hide a refusal.
fn plain(name: &str) -> Value {
    let mut plain = policy(name, name, &json!([{"limit": 5, "window": "1h"}]));
    plain["spec"]["onUnavailable"] = json!("Allow");
    plain
}

/// Each with the field that its refusal names.
fn policies() -> [(&'static str, Value); 3] {
    [
        ("countBy: []", "countBy", json!([])),
        ("blockFor", "limits", json!([{"limit": 5, "window": "1h", "blockFor": "2h"}])),
        ("template", "match", json!([{"key": "path", "template": "/users/{id}"}])),
    ]
    .map(|(named, field, value)| {
        let mut new = plain("new");
        new["spec"][field] = value;
        (named, new)
    })
}

fn waiting_check() -> Value {
    let mut check = check_body(&[("client_id", "plain")], 1);
    check["wait"] = json!("10s");
    check
}

pub async fn assert_refused(new: &Node, old: &Node) {
    let revision = new.admin_client().put_policy(&plain("plain")).await.unwrap();
    old.client().expect_admitted("plain").await.unwrap();
    // Concurrently, because a node waits a while for the level to rise.
    let writes = policies().map(async |(field, policy)| {
        let set = json!({"policies": [plain("other"), policy]});
        let mut admin = new.admin_client();
        let (put, applied) = tokio::join!(admin.put_policy(&policy), apply_set(new, &set));
        for text in [put.unwrap_err(), applied.expect_status(503).text()] {
            assert!(text.contains(&format!("policy default/new with {field} needs feature level 6")), "{text}");
            assert!(text.contains("upgrade all members first") && text.contains("older_members"), "{text}");
        }
    });
    join_all(writes).await;
    let text = new.client().post("/v1/check", &waiting_check()).await.unwrap().expect_status(503).text();
    assert!(text.contains("a check with wait needs feature level 6"), "{text}");
    let read = check_body(&[("client_id", "plain")], 0);
    let state: Value = old.client().post("/v1/check", &read).await.unwrap().json();
    assert_eq!((&state["revision"], &state["limits"][0]["remaining"]), (&json!(revision), &json!(4)));

    // A reset of one policy is a command that older members know.
    let reset = json!({"descriptors": read["descriptors"], "policy": "default/plain"});
    new.admin_client().post("/v1/reset", &reset).await.unwrap().expect_status(200);
    assert_eq!(old.client().check("plain").await.unwrap().remaining_quota, Some(5));
}

pub async fn assert_accepted(node: &Node) {
    for (_, policy) in policies() {
        node.admin_client().put_policy(&policy).await.unwrap();
    }
    node.client().post("/v1/check", &waiting_check()).await.unwrap().expect_status(200);
}
