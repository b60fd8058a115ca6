//! A restore keeps the holders that have time left, and revives none that has released its lock or slot.

use hyper::Method;
use quorate_harness::backups::Invocation;
use quorate_harness::client::{check_body, policy};
use quorate_harness::cluster::{ClusterBuilder, Node};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use crate::backup_clocks::restore;
use crate::backups::wipe;

async fn send(node: &Node, method: Method, path: &str, body: &Value) -> (u16, Value) {
    let response = node.client().send(method, path, body.to_string().into()).await.unwrap();
    (response.status, response.json())
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_and_slot_were_released_after_the_backup_only_the_lock_that_is_still_held_is_extended() {
    let slots =
        policy("p", "", &json!([{"name": "slots", "algorithm": "Concurrency", "limit": 1, "holdTimeout": "1h"}]));
    let cluster = dated_cluster(ClusterBuilder::new(3), &[slots]).await;
    let node = cluster.node(0);
    let mut reserve = check_body(&[("client_id", "a")], 1);
    (reserve["id"], reserve["ttl"]) = (json!("job-1"), json!("1h"));
    let (_, slot) = send(node, Method::POST, "/v1/holds", &reserve).await;
    let acquire = json!({"owner": "a", "ttl": "10m"});
    let (_, held) = send(node, Method::POST, "/v1/locks/held", &acquire).await;
    let (_, released) = send(node, Method::POST, "/v1/locks/released", &acquire).await;
    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    let lock_path = format!("/v1/locks/released?owner=a&token={}", released["token"]);
    for path in [lock_path, format!("/v1/holds/{}", slot["hold"]["id"].as_str().unwrap())] {
        assert_eq!(send(node, Method::DELETE, &path, &json!({})).await.0, 200, "{path}");
    }

    for members in [3, 1] {
        wipe(&cluster);
        restore("-", members, node).input(&file).text().await;
        cluster.start_nodes(..usize::from(members)).await;
        node.wait_until_ready().await;
        let repeated = send(node, Method::POST, "/v1/holds", &reserve).await.0;
        let renewal = json!({"owner": "a", "token": held["token"], "ttl": "10m"});
        let by_token = send(node, Method::PUT, "/v1/locks/held", &renewal).await.0;
        let (_, owner) = send(node, Method::POST, "/v1/owners/a/renew", &json!({"ttl": "1h"})).await;
        let (_, held) = send(node, Method::GET, "/v1/locks/held", &json!({})).await;
        let (_, released) = send(node, Method::GET, "/v1/locks/released", &json!({})).await;
        let is_extended = [held, released, owner].map(|it| it["expiresInSeconds"].as_f64().unwrap() > 600.0);
        assert_eq!((repeated, by_token, is_extended), (409, 200, [true, false, false]), "--members {members}");
    }
}
