//! Disks that are temporarily full, fill up during a write, or fail.
//!
//! Each test mounts its own small file systems, and unmounts them.

use std::fs;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bytes::Bytes;
use quorate_harness::client::Outcome;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure};
use quorate_harness::files::copy_folder;
use quorate_node_storage::{Change, FileLog, LogId, LogStore as _, Record, Vote};

use quorate_harness::file_system::TestFileSystem;

fn record(index: u64) -> Record {
    Record { id: LogId { term: 1, index }, payload: Bytes::from(vec![b'p'; 1000]) }
}

/// Starts a flush. Returns the receiver of its result.
fn flush(log: &FileLog) -> Receiver<std::io::Result<()>> {
    let (sender, receiver) = channel();
    log.flush(Box::new(move |result| sender.send(result).unwrap()));
    receiver
}

#[test]
fn disk_full_during_a_write_the_log_continues_once_space_is_free() {
    let dir = tempfile::tempdir().unwrap();
    let disk = TestFileSystem::in_memory(dir.path(), 8);
    let folder = disk.0.join("log");
    fs::create_dir(&folder).unwrap();
    let log = FileLog::open(&folder).unwrap();
    log.write(Change::Append((0..100).map(record).collect())).unwrap();
    flush(&log).recv().unwrap().unwrap();
    let mut next = 100;
    for round in 0..3 {
        disk.fill();
        // More than a chunk, so that the log must also close one.
        let end = next + 1500;
        let mut flushes = Vec::new();
        for index in next..end {
            log.write(Change::Append(vec![record(index)])).unwrap();
            if index % 100 == 0 {
                flushes.push(flush(&log));
            }
        }
        let vote = Vote { term: 2 + round, node: 7, committed: true };
        log.write(Change::Vote(vote)).unwrap();
        flushes.push(flush(&log));
        assert!(
            flushes.last().unwrap().recv_timeout(Duration::from_secs(1)).is_err(),
            "the log must not acknowledge before the flush"
        );
        assert!(log.waits_for_space());
        // All records can be read, and those that were flushed are on the disk.
        assert_eq!(log.read(0..u64::MAX, usize::MAX).unwrap().len() as u64, end - first_index(&log));
        assert_eq!((log.state().vote, log.state().last), (Some(vote), Some(record(end - 1).id)));
        let copy = tempfile::tempdir().unwrap();
        copy_folder(&folder, copy.path());
        let copied_log = FileLog::open(copy.path()).unwrap();
        assert!(copied_log.state().last >= Some(record(next - 1).id), "{:?}", copied_log.state());
        drop(copied_log);
        disk.free_space();
        for response in flushes {
            response.recv_timeout(TIMEOUT).expect("a result of the flush").unwrap();
        }
        assert!(!log.waits_for_space());
        next = end;
        log.write(Change::Purge(record(next - 50).id)).unwrap();
        flush(&log).recv().unwrap().unwrap();
    }
    let (state, records) = (log.state(), log.read(0..u64::MAX, usize::MAX).unwrap());
    drop(log);
    let log = FileLog::open(&folder).unwrap();
    assert_eq!((log.state(), log.read(0..u64::MAX, usize::MAX).unwrap()), (state, records));
}

fn first_index(log: &FileLog) -> u64 {
    log.state().purged.map_or(0, |purged| purged.index + 1)
}

/// Three nodes, each on its own disk of 32 MiB with 4 MiB in reserve.
async fn cluster_on_small_disks() -> (Cluster, Vec<TestFileSystem>) {
    let builder = ClusterBuilder::new(3).under_load().set("DEFAULT_LIMIT", "1000/24h").set("DISK_RESERVE", "4MiB");
    let cluster = builder.build().await;
    let disks = cluster.nodes().iter().map(|node| TestFileSystem::in_memory(node.data_dir(), 32)).collect();
    cluster.start_nodes(..).await;
    (cluster, disks)
}

/// Waits until a node reports that its disk space is low, or that it no longer is.
async fn wait_for_low_space(node: &Node, is_low: bool) {
    let name = node.name();
    eventually(TIMEOUT, &format!("{name} reports low disk space: {is_low}"), async || {
        let health = node.client().get("/health").await.map_err(|error| error.to_string())?.text();
        let metrics = node.client().get("/metrics").await.map_err(|error| error.to_string())?.text();
        let counted = metrics.contains(&format!("quorate_storage_short_of_room {}\n", u8::from(is_low)));
        if counted && health.contains("low disk space") == is_low { Ok(()) } else { Err(health) }
    })
    .await;
}

async fn assert_admitted(nodes: &[&Node], times: u64) {
    for turn in 0..times {
        let node = nodes[usize::try_from(turn).unwrap() % nodes.len()];
        assert_eq!(node.client().increment("a").await, Outcome::Admitted, "request {turn}, of {}", node.name());
    }
}

/// Asserts that all nodes report the same remaining quota, and that none was restarted.
async fn assert_remaining(cluster: &Cluster, remaining: u64) {
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the node has applied all requests", async || {
            let check = node.client().get("/rate/check?client_id=a&consistency=local").await;
            let text = check.map_err(|error| error.to_string())?.text();
            if text.contains(&format!("\"remaining_quota\":{remaining}")) { Ok(()) } else { Err(text) }
        })
        .await;
        let log = node.log();
        assert_eq!(log.matches(" starting ").count(), 1, "{} was restarted: {log}", node.name());
        assert!(!log.contains("panicked"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_of_one_node_is_full_the_others_decide_and_it_recovers() {
    let (cluster, disks) = cluster_on_small_disks().await;
    let mut used = 0;
    for is_leader in [false, true] {
        let leader = cluster.leader().await;
        let full = if is_leader { leader } else { (leader + 1) % 3 };
        let node = cluster.node(full);
        let others: Vec<&Node> = cluster.nodes().iter().filter(|other| other.name() != node.name()).collect();
        disks[full].fill();
        wait_for_low_space(node, true).await;
        // According to the other nodes: one that waits for disk space may not know the new leader yet.
        eventually(TIMEOUT, "a node with free disk space is the leader", async || {
            let status = others[0].client().cluster_status().await?;
            let leader = status.members.iter().find(|member| Some(&member.id) == status.leader.as_ref());
            let name = leader.map(|leader| leader.name.clone()).ok_or("there is no leader")?;
            if name == node.name() { Err("it is still the leader".to_owned()) } else { Ok(()) }
        })
        .await;
        assert_admitted(&others, 60).await;
        used += 60;
        if !is_leader {
            // It does not take part in decisions, but still serves requests.
            assert_admitted(&[node], 10).await;
            used += 10;
        }
        assert!(node.is_running());
        disks[full].free_space();
        wait_for_low_space(node, false).await;
        assert_remaining(&cluster, 1000 - used).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_disks_are_full_decisions_resume_with_space_nothing_is_lost() {
    let (cluster, disks) = cluster_on_small_disks().await;
    let all: Vec<&Node> = cluster.nodes().iter().collect();
    assert_admitted(&all, 90).await;
    for disk in &disks {
        disk.fill();
    }
    for node in &all {
        wait_for_low_space(node, true).await;
    }
    // The requests are for another client, because it is unknown whether a request without a decision counts.
    let mut messages = Vec::new();
    for node in &all {
        // The last page of a full disk may still have space for a few small records.
        let text = eventually(TIMEOUT, "the node cannot decide", async || {
            let response = node.client().post("/rate/increment?client_id=b", &serde_json::Value::Null).await;
            let response = response.map_err(|error| error.to_string())?;
            if response.status == 503 { Ok(response.text()) } else { Err(response.text()) }
        })
        .await;
        assert!(node.is_running());
        messages.push(text);
    }
    figure(&format!("all disks full: {messages:?}"));
    let started = std::time::Instant::now();
    for disk in &disks {
        disk.free_space();
    }
    eventually(TIMEOUT, "the node decides again", async || all[0].client().expect_admitted("b").await).await;
    figure(&format!("disk space free again: decisions resume after {:.1?}, without a restart", started.elapsed()));
    for node in &all {
        wait_for_low_space(node, false).await;
    }
    assert_admitted(&all, 10).await;
    assert_remaining(&cluster, 1000 - 100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fsync_fails_the_node_exits_with_the_reason_the_others_decide() {
    let builder = ClusterBuilder::new(3).under_load().set("DEFAULT_LIMIT", "1000/24h");
    let cluster = builder.build().await;
    let node = cluster.node(0);
    let disk = TestFileSystem::ext4(node.data_dir(), &cluster.dir().join("image"), 64);
    cluster.start_nodes(..).await;
    assert_admitted(&cluster.nodes().iter().collect::<Vec<_>>(), 30).await;
    disk.fail();
    let status = node.wait_for_exit(TIMEOUT).await;
    assert_eq!(status.code(), Some(1), "{status:?}");
    let log = node.log();
    // The log's own threads may write messages after this one when they exit.
    let message = log.lines().rfind(|line| line.contains("cannot write or sync")).unwrap_or_else(|| panic!("{log}"));
    let file = node.data_dir().join("log").display().to_string();
    assert!(message.contains(&file), "{message}");
    assert!(message.contains("the node does not try again") && message.contains("empty DATA_DIR"), "{message}");
    assert!(!log.contains("panicked"), "{log}");
    let others = [cluster.node(1), cluster.node(2)];
    eventually(TIMEOUT, "the other nodes decide", async || others[0].client().expect_admitted("a").await).await;
    assert_admitted(&others, 20).await;
}
