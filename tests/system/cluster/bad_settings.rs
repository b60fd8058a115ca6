//! Nodes that cannot start exit with a message that names the setting or the object, and says what to do.

use std::net::{TcpListener, UdpSocket};
use std::time::Duration;

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{
    ADMIN_PORT, ClusterBuilder, DATA_PORT, GOSSIP_PORT, Node, RAFT_PORT, TIMEOUT, eventually, pause,
};
use serde_json::json;

/// How long a node may take to report that it cannot start: it waits 30 s for a data folder that another process uses.
const EXIT_TIMEOUT: Duration = Duration::from_secs(45);

#[tokio::test(flavor = "multi_thread")]
async fn node_with_an_invalid_setting_exits_and_names_it() {
    let cases: &[(&str, &str, &[&str])] = &[
        ("SERVER_PORT", "http", &["SERVER_PORT", "http"]),
        ("SERVER_PORT", "70000", &["SERVER_PORT", "70000"]),
        ("RAFT_PORT", "-1", &["RAFT_PORT", "-1"]),
        ("DISCOVERY_PORT", "0", &["DISCOVERY_PORT", "65535"]),
        ("ADMIN_PORT", "x", &["ADMIN_PORT"]),
        ("BIND_HOST", "not an address", &["BIND_HOST"]),
        ("CLUSTERS", "127.0.0.1", &["CLUSTERS", "has no port", "10.0.0.1:50011"]),
        ("CLUSTERS", "127.0.0.1:x", &["CLUSTERS", "127.0.0.1:x"]),
        ("BOOTSTRAP_EXPECT", "many", &["BOOTSTRAP_EXPECT", "many"]),
        ("DEFAULT_LIMIT", "ten a minute", &["DEFAULT_LIMIT", "ten a minute"]),
        ("DEFAULT_LIMIT", "10/0s", &["DEFAULT_LIMIT"]),
        ("LOG_FORMAT", "xml", &["LOG_FORMAT", "json"]),
        ("LOG", "loud=very=much", &["LOG"]),
        ("POLICIES", "/no/such/folder", &["/no/such/folder"]),
        ("DATA_DIR", "/proc/nobody/may/write/here", &["/proc/nobody"]),
        ("NODE_ID", "a/b", &["NODE_ID", "a/b"]),
        ("CLUSTERS", "limiter.test:50011", &["BOOTSTRAP_EXPECT=3"]),
        ("DNS_SERVER", "nowhere", &["DNS_SERVER"]),
        ("DRAIN_DELAY", "10", &["DRAIN_DELAY"]),
        ("DISK_RESERVE", "64 megabytes", &["DISK_RESERVE", "64MiB"]),
        ("RAFT_VOL_DIR", "elsewhere", &["RAFT_VOL_DIR", "DATA_DIR"]),
    ];
    let mut failures = vec![];
    for (name, value, words) in cases {
        let cluster = ClusterBuilder::new(1).build().await;
        cluster.node(0).set(name, *value);
        if let Err(reason) = expect_startup_error(cluster.node(0), words).await {
            failures.push(format!("{name}={value}: {reason}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn several_invalid_settings_are_reported_together() {
    let cluster =
        ClusterBuilder::new(1).set("LOG_FORMAT", "xml").set("SERVER_PORT", "x").set("DEFAULT_LIMIT", "y").build().await;
    expect_startup_error(cluster.node(0), &["LOG_FORMAT", "SERVER_PORT", "DEFAULT_LIMIT"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_one_port_in_two_settings_exits() {
    let cluster = ClusterBuilder::new(1).build().await;
    cluster.node(0).set("RAFT_PORT", DATA_PORT.to_string());
    expect_startup_error(cluster.node(0), &[&DATA_PORT.to_string()]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_an_invalid_policy_file_exits_with_file_document_and_field() {
    let good = "apiVersion: quorate.dev/v1alpha1\nkind: QuotaPolicy\nmetadata: {name: good}\nspec:\n  limits: \
                [{name: a, algorithm: FixedWindow, limit: 1, window: 1m}]\n";
    let cases = [
        ("broken.yaml", "kind: [".to_owned(), &["broken.yaml"][..]),
        ("typo.yaml", format!("{good}---\n{}", good.replace("window", "windw")), &["typo.yaml", "2", "windw"]),
        ("twice.yaml", format!("{good}---\n{good}"), &["twice.yaml", "default/good"]),
    ];
    for (file, text, words) in cases {
        let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/policies").build().await;
        let folder = cluster.dir().join("policies");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join(file), text).unwrap();
        expect_startup_error(cluster.node(0), words).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_the_node_exits_and_names_port_and_setting() {
    for (setting, port) in [("SERVER_PORT", DATA_PORT), ("RAFT_PORT", RAFT_PORT), ("ADMIN_PORT", ADMIN_PORT)] {
        let cluster = ClusterBuilder::new(1).build().await;
        let _listener = TcpListener::bind((cluster.node(0).ip(), port)).unwrap();
        expect_startup_error(cluster.node(0), &[&port.to_string(), setting]).await.unwrap();
    }
    let cluster = ClusterBuilder::new(1).build().await;
    let _listener = UdpSocket::bind((cluster.node(0).ip(), GOSSIP_PORT)).unwrap();
    expect_startup_error(cluster.node(0), &[&GOSSIP_PORT.to_string(), "DISCOVERY_PORT"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn data_folder_in_use_the_second_node_exits_the_first_keeps_running() {
    let cluster = ClusterBuilder::new(2).contacts(1).set("DEFAULT_LIMIT", "2/24h").build().await;
    let (first, second) = (cluster.node(0), cluster.node(1));
    first.start();
    first.wait_until_ready().await;
    assert_eq!(first.client().increment("a").await, Outcome::Admitted);
    let folder = cluster.dir().join(first.name());
    second.set("DATA_DIR", folder.display().to_string());
    expect_startup_error(second, &[&folder.display().to_string(), "DATA_DIR"]).await.unwrap();
    assert_eq!(first.client().check("a").await.unwrap().remaining_quota, Some(1));
    first.stop().await;
    first.start();
    first.wait_until_ready().await;
    assert_eq!(first.client().check("a").await.unwrap().remaining_quota, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn data_folder_damaged_or_a_file_the_node_exits_with_the_reason() {
    let cluster = ClusterBuilder::new(1).build().await;
    let node = cluster.node(0);
    let file = cluster.dir().join("file");
    std::fs::write(&file, "text").unwrap();
    node.set("DATA_DIR", file.display().to_string());
    expect_startup_error(node, &[&file.display().to_string()]).await.unwrap();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "text");

    let folder = cluster.dir().join("damaged");
    node.set("DATA_DIR", folder.display().to_string());
    node.start();
    node.wait_until_ready().await;
    node.stop().await;
    let identity = folder.join("node.json");
    std::fs::write(&identity, "{").unwrap();
    expect_startup_error(node, &["node.json"]).await.unwrap();
    assert_eq!(std::fs::read_to_string(&identity).unwrap(), "{", "the damaged file must be kept for a repair");
}

#[tokio::test(flavor = "multi_thread")]
async fn data_folder_of_another_cluster_the_node_does_not_join_and_logs_why() {
    // Three of the four nodes bootstrap a cluster. The fourth has the data folder of another cluster.
    let cluster = ClusterBuilder::new(4).set("BOOTSTRAP_EXPECT", "3").build().await;
    let other_cluster = ClusterBuilder::new(1).set("NODE_ID", "node-4").set("DEFAULT_LIMIT", "7/24h");
    let other_cluster = other_cluster.with_lock_of(&cluster).start().await;
    other_cluster.node(0).stop().await;
    cluster.start_nodes(..3).await;
    let quota = policy("ours", "a", &json!([limit("FixedWindow", 5, "24h")]));
    cluster.node(0).admin_client().put_policy(&quota).await.unwrap();
    assert_eq!(cluster.node(0).client().increment("a").await, Outcome::Admitted);
    let before = cluster.node(0).client().cluster_status().await.unwrap();

    let outsider = cluster.node(3);
    outsider.set("DATA_DIR", other_cluster.dir().join("node-1").display().to_string());
    outsider.start();
    eventually(TIMEOUT, "the node logs that it found another cluster", async || {
        let log = outsider.log();
        if log.contains(&before.cluster_id) && log.contains("DATA_DIR") { Ok(()) } else { Err(log) }
    })
    .await;
    pause(Duration::from_secs(1)).await;
    let after = cluster.node(0).client().cluster_status().await.unwrap();
    assert_eq!((after.members.len(), &after.cluster_id), (3, &before.cluster_id));
    assert_eq!(cluster.node(1).client().check("a").await.unwrap().remaining_quota, Some(4));
    outsider.kill();
    // The other cluster has kept its data.
    other_cluster.node(0).start();
    other_cluster.wait_until_ready().await;
    let policy = other_cluster.node(0).client().get("/v1/policies/quorate/default").await.unwrap();
    assert!(policy.expect_status(200).text().contains('7'));
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_flag_or_command_prints_the_usage() {
    for arguments in [&["--no-such-flag"][..], &["no-such-command"]] {
        let output = std::process::Command::new(quorate_harness::cluster::binary()).args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success());
        assert!(text.contains(arguments[0]) && text.contains("--help"), "{text}");
    }
}

/// What the program prints on a terminal of 80 columns. It must exit with `code`.
fn printed(argument: &str, code: i32) -> String {
    let mut command = std::process::Command::new(quorate_harness::cluster::binary());
    let output = command.arg(argument).env_clear().env("COLUMNS", "80").output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn help_fits_one_screen_and_says_where_the_settings_are() {
    for argument in ["--help", "-h", "help"] {
        let text = printed(argument, 0);
        assert!(text.lines().count() <= 40, "{text}");
        for part in ["\n  dev ", "\n  inspect ", "--help-all", "docs/reference/settings.md"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
    let text = printed("--help-all", 0);
    assert!(text.contains("--server-port <PORT>") && text.contains("SERVER_PORT=8080"), "{text}");
}

#[test]
fn mistyped_command_suggests_no_hidden_command() {
    for argument in ["serve", "supervise", "exec-with"] {
        let text = printed(argument, 2);
        assert!(text.contains(argument) && !text.contains("-parent"), "{text}");
    }
    assert!(printed("stauts", 2).contains("'status'"));
}

#[tokio::test(flavor = "multi_thread")]
async fn validate_command_reports_invalid_policy_files() {
    let cluster = ClusterBuilder::new(0).build().await;
    let validate = || {
        let command =
            std::process::Command::new(quorate_harness::cluster::binary()).arg("validate").arg(cluster.dir()).output();
        let output = command.unwrap();
        let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        (output.status.success(), text)
    };
    let quota = policy("fine", "a", &json!([limit("FixedWindow", 5, "24h")]));
    std::fs::write(cluster.dir().join("fine.yaml"), quota.to_string()).unwrap();
    let (success, text) = validate();
    assert!(success, "{text}");
    std::fs::write(cluster.dir().join("wrong.yaml"), quota.to_string().replace("24h", "24 hours")).unwrap();
    let (success, text) = validate();
    assert!(!success && text.contains("wrong.yaml") && text.contains("window"), "{text}");
}

/// Starts the node. It must exit by itself with a status other than 0, not by a signal, and log these texts.
async fn expect_startup_error(node: &Node, words: &[&str]) -> Result<(), String> {
    let logged_before = node.log().len();
    node.start();
    let Some(status) = node.try_wait_for_exit(EXIT_TIMEOUT).await else {
        node.kill();
        return Err(format!("it keeps running: {}", &node.log()[logged_before..]));
    };
    let log = node.log()[logged_before..].to_owned();
    if !matches!(status.code(), Some(1..=100)) {
        return Err(format!("status {status:?}: {log}"));
    }
    if log.contains("panicked") || !words.iter().all(|word| log.contains(word)) {
        return Err(format!("{words:?} expected: {log}"));
    }
    Ok(())
}
