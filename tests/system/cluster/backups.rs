//! Backups in files and pipes, and the clusters that start from them. Those in S3 and on full disks are in `faults`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use quorate_harness::backups::{Invocation, charge, paid_cluster};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::files::copy_folder;
use serde_json::{Value, json};

use crate::released_data::{releases, replay};

async fn acquire(node: &Node, lock: &str, owner: &str, ttl: &str) -> (u16, Value) {
    let (path, body) = (format!("/v1/locks/{lock}"), json!({"owner": owner, "ttl": ttl}));
    let response = node.client().post(&path, &body).await.unwrap();
    (response.status, response.json())
}

async fn token(node: &Node, lock: &str) -> u64 {
    let (_, answer) = acquire(node, lock, "a", "90s").await;
    answer["token"].as_u64().unwrap_or_else(|| panic!("{answer}"))
}

async fn is_unready_because(node: &Node, reason: &str) {
    eventually(TIMEOUT, reason, async || {
        let text = node.client().get("/ready").await.map_err(|error| error.to_string())?.text();
        if text.contains(reason) { Ok(()) } else { Err(text) }
    })
    .await;
}

async fn cluster_id(node: &Node) -> Value {
    Invocation::of(&format!("backup --dry-run --json --server {}", node.admin())).json().await["cluster"].take()
}

/// Stops all nodes and deletes their data. They will not bootstrap a cluster again.
pub fn wipe(cluster: &Cluster) {
    for node in cluster.nodes() {
        node.kill();
        if node.data_dir().exists() {
            fs::remove_dir_all(node.data_dir()).unwrap();
        }
        node.set("BOOTSTRAP_EXPECT", "0");
    }
}

pub fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_disks_lost_the_survivor_starts_a_cluster_with_all_it_had() {
    let cluster = paid_cluster(ClusterBuilder::new(3)).await;
    let leader = cluster.leader().await;
    let [survivor, lagging, leader] = [1, 2, 0].map(|next| cluster.node((leader + next) % 3));
    let old_id = cluster_id(leader).await;
    let old_token = token(leader, "held").await;
    lagging.kill();
    // The survivor has acknowledged this, and may not learn that it was committed.
    assert_eq!(charge(leader, "paid-a", 7).await, 93);
    leader.kill();
    let old_disk = cluster.dir().join("old-disk");
    copy_folder(lagging.data_dir(), &old_disk);

    let file = cluster.dir().join("state.backup").display().to_string();
    Invocation::of(&format!("backup {file} --server {}", survivor.admin())).fails(1, "--stale").await;
    let saved = Invocation::of(&format!("backup {file} --stale --json --server {}", survivor.admin())).json().await;
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let behind = Invocation::of(&format!("backup --dry-run --json --from {}", old_disk.display())).json().await;
    assert!(behind["index"].as_u64() < saved["index"].as_u64(), "{behind} {saved}");
    wipe(&cluster);

    let printed =
        Invocation::of(&format!("restore {file} --members 3 --data-dir {}", leader.data_dir().display())).text().await;
    assert!(printed.contains("BOOTSTRAP_EXPECT=0") && printed.contains("no lock or slot for 90s"), "{printed}");
    leader.start();
    survivor.start();
    is_unready_because(leader, "waits for 3 voters").await;
    is_unready_because(survivor, "waits for 3 voters").await;
    lagging.start();
    cluster.wait_until_ready().await;
    leader.wait_for_log("is not ready yet: the restored cluster waits for 3 voters").await;
    assert_ne!(cluster_id(lagging).await, old_id);
    assert_eq!(charge(lagging, "paid-a", 1).await, 92);
    let held: Value = survivor.client().get("/v1/locks/held").await.unwrap().json();
    assert_eq!(held["token"], old_token, "{held}");
    let (status, paused) = acquire(survivor, "unknown", "b", "1s").await;
    assert!(status == 409 && paused["delayedSeconds"].as_f64() > Some(0.0), "{paused}");

    // An old disk comes back. The cluster has had its three voters, and stays ready with two.
    lagging.kill();
    fs::remove_dir_all(lagging.data_dir()).unwrap();
    copy_folder(&old_disk, lagging.data_dir());
    lagging.start();
    is_unready_because(lagging, "belong to another").await;
    assert_eq!(lagging.client().post("/rate/increment?client_id=paid-a", &Value::Null).await.unwrap().status, 503);
    survivor.wait_until_ready().await;
    assert_eq!(charge(survivor, "paid-a", 1).await, 91);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_file_restored_twice_into_a_running_node_tokens_only_rise() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    charge(node, "paid-a", 7).await;
    let backup = || Invocation::of(&format!("backup - --server {}", node.admin()));
    let (file, other) = (backup().bytes().await, backup().bytes().await);
    let report = cluster.dir().join("report.json");
    let command = format!("restore - --members 1 --lock-pause 0s --report {}", report.display());
    let restore = |file| Invocation::of(&format!("{command} --server {}", node.admin())).input(file);
    restore(&file).fails(1, "already belongs to cluster").await;
    let (mut tokens, mut ids) = (vec![token(node, "x").await], vec![cluster_id(node).await]);
    for _ in 0..2 {
        wipe(&cluster);
        node.start();
        is_unready_because(node, "has not joined").await;
        backup().fails(1, "has not joined a cluster").await;
        restore(&file[..file.len() - 1]).fails(1, "is incomplete").await;
        assert!(restore(&file).text().await.contains("the first member of the new cluster"));
        node.wait_until_ready().await;
        assert_eq!(charge(node, "paid-a", 1).await, 92);
        tokens.push(token(node, "x").await);
        ids.push(cluster_id(node).await);
    }
    assert!(tokens.is_sorted_by(|one, next| one < next) && ids[0] != ids[1] && ids[1] != ids[2], "{tokens:?} {ids:?}");

    node.kill();
    cluster.start_nodes(..).await;
    assert!(restore(&file).text().await.contains("already restored from this backup"));
    restore(&other).fails(1, "already belongs to cluster").await;
    assert_eq!((charge(node, "paid-a", 1).await, cluster_id(node).await), (91, ids[2].clone()));
    let report: serde_json::Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
    assert_eq!(report["clusterId"], ids[2]);
    assert_eq!(report["file"], "the pipe");
    let created = format!(r#""createdAt":"{}"#, report["backupTime"].as_str().unwrap().trim_end_matches('Z'));
    assert!(String::from_utf8_lossy(&file).contains(&created), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_or_newer_backup_is_refused_and_leaves_no_directory() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let (node, dir) = (cluster.node(0), cluster.dir().join("restores"));
    fs::create_dir(&dir).unwrap();
    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    let changed = |at: usize, bits: u8| [&file[..at], &[file[at] ^ bits], &file[at + 1..]].concat();
    for (bytes, error) in [
        (file[..file.len() / 2].to_vec(), "is incomplete: it ends after"),
        (changed(file.len() - 60, 4), "is damaged: its checksum does not match"),
        (changed(8, 3), "has format version 2"),
        (b"apiVersion: v1".to_vec(), "is not a backup of Quorate"),
    ] {
        Invocation::of("inspect -").input(&bytes).fails(1, error).await;
        Invocation::of(&format!("restore - --members 1 --data-dir {}/new", dir.display()))
            .input(&bytes)
            .fails(1, error)
            .await;
        assert_eq!(names(&dir), [""; 0]);
    }
    let used = format!("restore - --members 1 --data-dir {}", node.data_dir().display());
    Invocation::of(&used).input(&file).fails(1, "is not empty, and nothing was changed").await;
    Invocation::of(&format!("backup {}/node.json --server {}", node.data_dir().display(), node.admin()))
        .fails(1, "is not a backup")
        .await;
    Invocation::of(&format!("backup - --server {}", node.data())).fails(1, "is not an admin port").await;
    Invocation::of(&format!("backup - --from {}", node.data_dir().display())).fails(1, "stop it first").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn optional_restore_has_its_own_exit_code_only_for_a_directory_without_a_backup() {
    let dir = tempfile::tempdir().unwrap();
    let restore = |from: &str| {
        let dir = dir.path().display();
        Invocation::of(&format!("restore {dir}/{from} --optional --members 1 --data-dir {dir}/new"))
    };
    restore("").fails(3, "has no backup").await;
    restore("missing/").fails(3, "has no backup").await;
    restore("missing.backup").fails(1, "cannot read").await;
    std::os::unix::fs::symlink("/not/mounted", dir.path().join("link")).unwrap();
    restore("link/").fails(1, "cannot list").await;
    std::fs::write(dir.path().join("edge.backup"), "").unwrap();
    restore("").fails(1, "give the name of the backup").await;
    std::fs::write(dir.path().join("quorate-20260101T000000.000Z-0123456789abcdef.backup"), "damaged").unwrap();
    restore("").fails(1, "0123456789abcdef.backup").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_keeps_its_newest_backups_and_a_failure_deletes_none() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let (node, dir) = (cluster.node(0), cluster.dir().join("series"));
    let backup = || Invocation::of(&format!("backup {}/ --keep 2 --json --server {}", dir.display(), node.admin()));
    let mut saved = Vec::new();
    for client in ["paid-a", "paid-b", "paid-c"] {
        charge(node, client, 1).await;
        saved.push(backup().json().await["file"].as_str().unwrap().rsplit('/').next().unwrap().to_owned());
    }
    node.kill();
    backup().fails(1, "cannot be reached").await;
    assert_eq!(names(&dir), saved[1..]);
    assert_eq!(Invocation::of(&format!("inspect {} --json", dir.display())).json().await["counters"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_each_release_is_backed_up_and_restored() {
    for release in releases() {
        let cluster = ClusterBuilder::new(1).build().await;
        let (node, old) = (cluster.node(0), cluster.dir().join("old"));
        copy_folder(&release.join("data"), &old);
        let file = Invocation::of(&format!("backup - --from {}", old.display())).bytes().await;
        Invocation::of(&format!("restore - --members 1 --data-dir {}", node.data_dir().display()))
            .input(&file)
            .text()
            .await;
        cluster.start_nodes(..).await;
        let is_kept =
            |path: &str| ["/rate/check", "/v1/policies", "/v1/buckets"].iter().any(|kept| path.starts_with(kept));
        replay(node, &release, "opened", "after a restore", is_kept).await;
    }
}
