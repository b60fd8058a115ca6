//! The commands `apply`, `status`, `top`, `explain` and `inspect`, and the messages that new users see first.

use std::process::Stdio;
use std::time::{Duration, Instant};

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{
    ClusterBuilder, Node, Signal, TIMEOUT, binary, documented_duration, eventually, run_command,
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::watched_files::expect_failed;

/// The text of a policy file.
fn file(name: &str, quota: u64) -> String {
    policy(name, name, &json!([limit("FixedWindow", quota, "24h")])).to_string()
}

/// Whether a node has a policy with this name.
async fn has(node: &Node, name: &str) -> bool {
    node.client().get(&format!("/v1/policies/default/{name}")).await.unwrap().status == 200
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_prints_what_it_changed_and_refuses_a_folder_without_files() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (node, folder) = (cluster.node(0), cluster.dir().join("policies"));
    std::fs::create_dir(&folder).unwrap();
    let admin = node.admin().to_string();
    let apply = |path: &std::path::Path| run_command(&["apply", "-f", path.to_str().unwrap(), "--server", &admin]);

    std::fs::write(folder.join("a.yaml"), file("search", 1)).unwrap();
    std::fs::write(folder.join("b.yml"), file("upload", 1)).unwrap();
    let (is_applied, text) = apply(&folder);
    let expected = "created default/search\ncreated default/upload\n2 policies of owner api in force, revision ";
    assert!(is_applied && text.starts_with(expected), "{text}");
    std::fs::write(folder.join("a.yaml"), file("search", 2)).unwrap();
    let (is_applied, text) = apply(&folder.join("a.yaml"));
    let expected = "deleted default/upload\nchanged default/search\n1 policy of owner api in force, revision ";
    assert!(is_applied && text.starts_with(expected), "{text}");

    std::fs::remove_file(folder.join("a.yaml")).unwrap();
    std::fs::remove_file(folder.join("b.yml")).unwrap();
    let (is_applied, text) = apply(&folder);
    assert!(!is_applied && text.contains("there is no policy file (*.yaml, *.yml, *.json) in it"), "{text}");
    assert!(has(node, "search").await);
    std::fs::write(folder.join("none.yaml"), "").unwrap();
    let (is_applied, text) = apply(&folder);
    assert!(is_applied && text.starts_with("deleted default/search\n0 policies of owner api in force"), "{text}");
    assert!(!has(node, "search").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_emptied_before_sighup_changes_no_policy_and_the_log_says_so() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/policies").build().await;
    let (node, folder) = (cluster.node(0), cluster.dir().join("policies"));
    std::fs::create_dir(&folder).unwrap();
    let warned = async |times: usize| {
        eventually(TIMEOUT, "the log says that there are no files", async || {
            let log = node.log();
            let found = log.matches("there is no policy file").count();
            if found == times { Ok(()) } else { Err(format!("{found} of {times}: {log}")) }
        })
        .await;
    };
    let reloaded = async |is_there: bool| {
        node.signal(Signal::HUP);
        eventually(TIMEOUT, "the policies are those of the files", async || {
            if has(node, "mine").await == is_there { Ok(()) } else { Err(node.log()) }
        })
        .await;
    };
    node.start();
    node.wait_until_ready().await;
    warned(1).await;
    expect_failed(node, true).await;
    std::fs::write(folder.join("a.yaml"), file("mine", 1)).unwrap();
    reloaded(true).await;
    expect_failed(node, false).await;
    std::fs::remove_file(folder.join("a.yaml")).unwrap();
    node.signal(Signal::HUP);
    warned(2).await;
    expect_failed(node, true).await;
    assert!(has(node, "mine").await);
    std::fs::write(folder.join("none.yaml"), "").unwrap();
    reloaded(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_says_why_a_node_is_not_ready_and_how_many_voters_are_missing() {
    let cluster = ClusterBuilder::new(3).build().await;
    let node = cluster.node(0);
    let server = node.data().to_string();
    let status = || run_command(&["status", "--server", &server]);
    let said = async |words: &str| {
        eventually(TIMEOUT, words, async || match status() {
            (true, text) if text.contains(words) => Ok(()),
            (_, text) => Err(text),
        })
        .await;
    };
    node.start();
    said("not ready: this node has not joined a cluster yet: it sees 1 of the 3 nodes that bootstrap the cluster")
        .await;
    cluster.nodes()[1..].iter().for_each(Node::start);
    cluster.wait_until_ready().await;
    cluster.nodes()[1..].iter().for_each(Node::kill);
    said("no decisions: 1 of 3 voters is reachable, 2 are needed").await;

    node.signal(Signal::STOP);
    let asked = Instant::now();
    let (is_answered, text) = status();
    node.signal(Signal::CONT);
    assert!(!is_answered && text.contains("did not respond within 5s; ask another node with --server"), "{text}");
    documented_duration("status of a frozen node", asked.elapsed(), Duration::from_secs(10));
}

#[tokio::test(flavor = "multi_thread")]
async fn top_and_explain_report_that_they_wait_and_then_show_the_client() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "5/24h").start().await;
    let (node, server) = (cluster.node(0), cluster.node(0).data().to_string());
    for _ in 0..7 {
        node.client().increment("acme").await;
    }
    for (command, expected) in [
        (&["top"][..], "quorate/default 5 2 - client_id=acme 5 2 1 in the last"),
        (&["explain", "acme"], "Denied: the limit default of quorate/default has 0 of 5 left"),
        (&["explain", "client_id=zen", "--hits", "2"], "quorate/default client_id=zen default 3 5"),
    ] {
        node.signal(Signal::STOP);
        let mut program = Command::new(binary());
        program.args(command).args(["--server", &server]).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut program = program.spawn().unwrap();
        let mut errors = BufReader::new(program.stderr.take().unwrap()).lines();
        let progress = errors.next_line().await.unwrap();
        node.signal(Signal::CONT);
        assert_eq!(progress, Some(format!("waiting for {server} to respond…")));
        let output = program.wait_with_output().await.unwrap();
        let words = String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.status.success() && words.contains(expected), "{words} {:?}", errors.next_line().await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_asked_to_transfer_the_leadership_names_the_leader() {
    let cluster = ClusterBuilder::new(3).start().await;
    let leader = cluster.leader().await;
    let follower = cluster.node((leader + 1) % 3);
    let expected = format!("this node is not the leader; send the request to {} (", cluster.node(leader).name());
    eventually(TIMEOUT, "it names the leader", async || {
        let answer = follower.admin_client().post("/v1/cluster/transfer-leader", &Value::Null).await;
        let answer = answer.map_err(|error| error.to_string())?;
        if answer.status == 409 && answer.text().contains(&expected) { Ok(()) } else { Err(answer.text()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_stopped_node_is_inspected_and_that_of_a_running_one_is_not() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "5/24h").start().await;
    let node = cluster.node(0);
    assert_eq!(node.client().increment("a").await, Outcome::Admitted);
    let inspect = || run_command(&["inspect", node.data_dir().to_str().unwrap(), "--entries", "1000"]);
    let (is_read, text) = inspect();
    assert!(!is_read && text.contains("a node runs with") && text.contains("stop it first"), "{text}");
    node.stop().await;
    let (is_read, text) = inspect();
    assert!(is_read && !text.contains("torn"), "{text}");
    for words in ["node-1", "1 start\n", "snapshot   none", "membership", "blank", "Bootstrap", "Commands"] {
        assert!(text.contains(words), "{words}: {text}");
    }
    node.start();
    node.wait_until_ready().await;
    assert_eq!(node.client().check("a").await.unwrap().remaining_quota, Some(4));
}
