//! The standard error of a node is a pipe that nobody reads, or whose reader has exited.

use std::path::PathBuf;
use std::time::Duration;

use quorate_harness::accounts::{ADJUST, account_policy, credit, grant};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure, is_nightly, pause};
use quorate_harness::load::Load;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::time::timeout;

use super::{create_pipe, expect_healthy, fill_pipe};

/// One node, not started yet, and the named pipe to which it logs.
async fn node_with_pipe() -> (Cluster, PathBuf) {
    let launcher = ["/bin/sh", "-c", r#"exec "$@" 2>log.pipe"#, "sh"];
    let cluster = ClusterBuilder::new(1).launched_with(&launcher).under_load().build().await;
    let path = cluster.dir().join("log.pipe");
    create_pipe(&path);
    (cluster, path)
}

async fn dropped(node: &Node, kind: &str) -> u64 {
    node.client().metric(&format!("quorate_log_lines_dropped_total{{kind=\"{kind}\"}}")).await.unwrap()
}

/// A change that is written to the audit log.
async fn top_up(node: &Node, id: &str) {
    node.admin_client().post(ADJUST, &grant(id, "alice", 5)).await.unwrap().expect_status(200);
}

/// The number of lines that this one announces as dropped, none of which may be of the audit log.
fn announced(line: &Value) -> u64 {
    let Some(rest) = line["message"].as_str().and_then(|it| it.strip_prefix("log lines were dropped")) else {
        return 0;
    };
    let (_, others) = rest.split_once(": 0 of the audit log and ").expect("no audit line is dropped");
    others.split(' ').next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn log_stalls_under_load_and_loses_its_reader_no_request_fails() {
    let (cluster, path) = node_with_pipe().await;
    let reader = pipe::OpenOptions::new().open_receiver(path).unwrap();
    let node = cluster.node(0);
    // Each decision logs dozens of lines.
    node.set("LOG", "info,openraft=debug");
    node.set("LOG_FORMAT", "json");
    node.set("DEFAULT_LIMIT", "100000000/24h");
    cluster.start_nodes(..).await;
    let mut policy = account_policy(&json!([credit(10)]), &[]);
    policy["spec"]["match"] = json!([{"key": "client_id", "exact": "alice"}]);
    node.admin_client().put_policy(&policy).await.unwrap();

    let load = Load::increments(vec![node.data()], "bob").paced().start_as(|client| client.with_timeout(TIMEOUT));
    eventually(TIMEOUT, "the queue is full", async || match dropped(node, "other").await {
        0 => Err("no line was dropped".to_owned()),
        _ => Ok(()),
    })
    .await;
    let growth = node.peak_growth_bytes(pause(Duration::from_secs(if is_nightly() { 60 } else { 2 }))).await;
    top_up(node, "while-stalled").await;
    expect_healthy(node.health()).await;
    let history = load.stop().await;
    assert_eq!(history.unknown(), 0, "{:?}", history.errors());
    let (admitted, counted) = (history.admitted(), dropped(node, "other").await);
    figure(&format!("stalled log: {admitted} decisions, {counted} lines dropped, {} KiB more memory", growth >> 10));
    assert!(admitted > 0 && growth < 32 << 20, "{admitted} decisions, {growth} bytes");

    let mut lines = BufReader::new(reader).lines();
    let (mut queued_bytes, mut has_top_up, mut announced_lines) = (0, false, 0);
    let catch_up = async {
        while !has_top_up || announced_lines < counted {
            let text = lines.next_line().await.unwrap().expect("the node runs");
            let line: Value = serde_json::from_str(&text).unwrap();
            has_top_up |= line["target"] == "audit" && text.contains("while-stalled");
            queued_bytes += if has_top_up { 0 } else { text.len() };
            announced_lines += announced(&line);
        }
    };
    timeout(TIMEOUT, catch_up).await.expect("the log has the top-up, and announces all dropped lines");
    assert!(queued_bytes < (1 << 20) + (128 << 10), "the queue and the pipe held {queued_bytes} bytes");
    assert!(announced_lines <= dropped(node, "other").await, "no line is announced twice");
    assert_eq!(dropped(node, "audit").await, 0);

    drop(lines);
    top_up(node, "without-a-reader").await;
    eventually(TIMEOUT, "the audit line is counted", async || match dropped(node, "audit").await {
        1 => Ok(()),
        other => Err(format!("{other} lines")),
    })
    .await;
    node.client().expect_admitted("bob").await.unwrap();
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_full_from_the_start_the_node_still_serves_stops_and_fails() {
    let (cluster, path) = node_with_pipe().await;
    let _full = fill_pipe(&path);
    let node = cluster.node(0);
    cluster.start_nodes(..).await;
    node.stop().await;
    node.set("SERVER_PORT", "none");
    node.start();
    assert_eq!(node.wait_for_exit(TIMEOUT).await.code(), Some(2));
}
