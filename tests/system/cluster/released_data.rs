//! What a release stored opens in this version, whole. `tests/releases/README.md` describes the fixtures.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::files::{copy_folder, repository_path};
use serde_json::{Value, json};

/// How far a field that counts down may be from its recorded value. Windows and ttls in the fixtures last at least a
/// day, and cluster time advances only while the node runs.
const SECONDS_TOLERANCE: f64 = 1800.0;

/// The directories of all recorded releases.
pub fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(repository_path("tests/releases")).unwrap().map(|entry| entry.unwrap());
    let is_version = |entry: &fs::DirEntry| entry.file_name().as_encoded_bytes()[0].is_ascii_digit();
    let mut releases: Vec<_> = entries.filter(is_version).map(|entry| entry.path()).collect();
    releases.sort();
    assert!(releases.len() >= 2, "0.1.0 and 0.2.0 are released, but tests/releases has only {releases:?}");
    releases
}

/// Whether an answer has every recorded field with its value. It may have additional fields.
fn agrees(recorded: &Value, actual: &Value) -> bool {
    match (recorded, actual) {
        (Value::Object(recorded), Value::Object(actual)) => recorded.iter().all(|(name, recorded)| {
            actual.get(name).is_some_and(|actual| match (recorded.as_f64(), actual.as_f64()) {
                (Some(then), Some(now)) if name.ends_with("Seconds") => (then - now).abs() <= SECONDS_TOLERANCE,
                _ => agrees(recorded, actual),
            })
        }),
        (Value::Array(recorded), Value::Array(actual)) => {
            recorded.len() == actual.len() && recorded.iter().zip(actual).all(|(then, now)| agrees(then, now))
        }
        _ => recorded == actual,
    }
}

/// Sends the recorded requests of one phase, and compares the answers. `when` is for the message of a failure.
pub async fn replay(node: &Node, release: &Path, phase: &str, when: &str, has_path: fn(&str) -> bool) {
    let file = release.join("answers.jsonl");
    let lines = fs::read_to_string(&file).unwrap();
    let steps = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).zip(1..);
    let steps: Vec<_> =
        steps.filter(|(step, _)| step["phase"] == phase && has_path(step["path"].as_str().unwrap())).collect();
    assert!(!steps.is_empty(), "{} has no phase {phase}", file.display());
    for (step, line) in steps {
        let mut client = if step["port"] == "admin" { node.admin_client() } else { node.client() };
        if let Some(id) = step["headers"]["X-Api-Id"].as_str() {
            client = client.header("x-api-id", id.as_bytes());
        }
        let (method, path) = (step["method"].as_str().unwrap(), step["path"].as_str().unwrap());
        let body = step.get("body").map_or_else(Bytes::new, |body| body.to_string().into());
        let response = client.with_timeout(TIMEOUT).send(method.parse().unwrap(), path, body).await.unwrap();
        assert!(
            step["status"] == response.status && agrees(&step["answer"], &response.json()),
            "{}:{line}: {method} {path} has another answer {when}\nrecorded: {} {}\n     now: {} {}",
            file.display(),
            step["status"],
            step["answer"],
            response.status,
            response.text(),
        );
    }
}

/// Starts the node, and waits until it has applied its whole log.
async fn start(node: &Node) {
    node.start();
    node.wait_until_ready().await;
    eventually(TIMEOUT, "the node leads", async || node.client().check("nobody").await).await;
}

async fn log_index(node: &Node, name: &str) -> Result<u64, String> {
    Ok(node.client().stats().await?[name].parse().unwrap())
}

/// Makes the node write a snapshot that includes the entry `applied`, as it does when it is low on disk space.
async fn write_snapshot(node: &Node, applied: u64) {
    node.stop().await;
    node.set("DISK_RESERVE", "1000000GiB");
    node.start();
    eventually(TIMEOUT, "the snapshot includes the writes", async || {
        match log_index(node, "last_snapshot_index").await? {
            index if index >= applied => Ok(()),
            index => Err(format!("it ends at entry {index} of {applied}")),
        }
    })
    .await;
    node.kill();
    node.unset("DISK_RESERVE");
}

async fn open_write_and_restart(release: &Path) {
    let cluster = ClusterBuilder::new(1).build().await;
    let node = cluster.node(0);
    copy_folder(&release.join("data"), node.data_dir());
    start(node).await;
    replay(node, release, "opened", "after the first start", |_| true).await;
    replay(node, release, "write", "after the first start", |_| true).await;

    // Locks need feature level 2, so from here on the state of 0.1.0 is converted.
    let lock = json!({"domain": "today", "owner": "a", "ttl": "24h"});
    eventually(TIMEOUT, "the feature level allows locks", async || {
        let response = node.client().post("/v1/locks/new", &lock).await.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(response.text()) }
    })
    .await;
    replay(node, release, "written", "after the writes", |_| true).await;
    let applied = log_index(node, "applied_index").await.unwrap();

    node.kill();
    start(node).await;
    replay(node, release, "written", "after a restart from the release's snapshot", |_| true).await;

    write_snapshot(node, applied).await;
    start(node).await;
    replay(node, release, "written", "after a restart from this version's snapshot", |_| true).await;
}

#[tokio::test]
async fn data_of_each_release_gives_its_answers_and_accepts_writes() {
    for release in releases() {
        open_write_and_restart(&release).await;
    }
}

#[test]
fn answer_may_gain_fields_and_count_down_but_not_change_otherwise() {
    let recorded = json!({"limits": [{"remaining": 7, "resetSeconds": 86_400}]});
    assert!(agrees(&recorded, &json!({"limits": [{"remaining": 7, "resetSeconds": 86_390, "new": 1}]})));
    for limits in [
        json!([{"remaining": 8, "resetSeconds": 86_400}]),
        json!([{"remaining": 7, "resetSeconds": 60}]),
        json!([{"remaining": 7}]),
        json!([]),
    ] {
        assert!(!agrees(&recorded, &json!({"limits": limits})), "{limits}");
    }
}
