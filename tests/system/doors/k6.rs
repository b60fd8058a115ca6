//! Tests the `/bucket` API as its users run it: with nginx in front of three nodes, as in `compose.yaml`, and a real
//! k6.

use std::process::Command;

use quorate_harness::cluster::{ClusterBuilder, figure};
use quorate_harness::gateways::{Gateway, program_path};
use quorate_harness::load::{count, statuses};
use serde_json::{Value, json};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../k6/bucket.js");

#[tokio::test(flavor = "multi_thread")]
async fn k6_through_nginx_gets_exactly_100_admissions_from_three_nodes() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let nginx = Gateway::nginx_of_compose(&cluster, &cluster.addresses()).await;
    let summary = cluster.dir().join("k6.json");
    let mut k6 = Command::new(program_path("K6_BIN"));
    k6.args(["run", "--quiet", "--no-usage-report", "--address", "", "--env"]);
    k6.arg(format!("BASE_URL=http://{}", nginx.address)).arg("--env").arg(format!("SUMMARY={}", summary.display()));
    let output = tokio::task::spawn_blocking(move || k6.arg(SCRIPT).output().expect("k6 starts")).await.unwrap();
    let text = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(output.status.success(), "k6 exited with {}:\n{text}", output.status);
    let counts: Value = serde_json::from_slice(&std::fs::read(summary).unwrap()).unwrap();
    assert_eq!((&counts["success200"], &counts["other"], &counts["checks"]), (&json!(100), &json!(0), &json!(1)));
    let denied = counts["status429"].as_u64().unwrap();
    assert!(denied >= 50, "{counts}");
    figure(&format!(
        "k6 through nginx over three nodes: exactly 100 of {} got status 200, the others 429",
        100 + denied
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn nginx_of_compose_forwards_the_bucket_api_unchanged() {
    let cluster = ClusterBuilder::new(3).start().await;
    let nginx = Gateway::nginx_of_compose(&cluster, &cluster.addresses()).await;
    let mut client = nginx.client("");
    let created = client.post("/bucket", &json!({ "name": "client123" })).await.unwrap().expect_status(201);
    let id = created.json::<Value>()["id"].as_str().unwrap().to_owned();
    assert_eq!(created.text(), format!(r#"{{"name":"client123","id":"{id}"}}"#));
    let bucket_client = || nginx.client("").header("x-api-id", id.as_bytes());
    let statuses = statuses(vec![bucket_client()], "/example", 110).await;
    assert_eq!((count(&statuses, 200), count(&statuses, 429)), (100, 10), "{statuses:?}");
    assert_eq!(bucket_client().get("/health").await.unwrap().text(), r#"{"status":"ok"}"#);
    // Every request gets a response although one node is down.
    cluster.node(1).kill();
    let mut bucket_client = bucket_client();
    for _ in 0..6 {
        assert_eq!(bucket_client.get("/example").await.unwrap().status, 429);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_is_repeated_through_the_nginx_of_compose_counts_once() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "10/24h").start().await;
    let nginx = Gateway::nginx_of_compose(&cluster, &cluster.addresses().repeat(3)).await;
    let check = json!({"domain": "default", "descriptors": [[{"key": "client_id", "value": "alice"}]]});
    for (key, remaining) in [("first", 9), ("first", 9), ("second", 8)] {
        let mut client = nginx.client("").header("idempotency-key", key.as_bytes());
        let answer = client.post("/v1/check", &check).await.unwrap().expect_status(200);
        assert_eq!(answer.json::<Value>()["limits"][0]["remaining"], remaining, "{key}");
    }
}
