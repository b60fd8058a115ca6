use std::time::Duration;

use futures::FutureExt as _;
use quorate_node_platform::Tokio;
use quorate_node_storage::FileSnapshotStore;

use super::*;
use crate::consensus::log_adapter::tests::FakeLog;

#[allow(clippy::unnecessary_wraps, reason = "openraft's positions may be none")]
fn at(index: u64) -> Option<RaftLogId> {
    Some(LogId { term: 3, index }.convert())
}

/// A builder of a snapshot that covers everything up to `index`.
fn builder(machine: &Machine<Tokio>, index: u64) -> Builder<Tokio> {
    Builder {
        frozen: Some(StateMachine::default().freeze()),
        last: at(index),
        membership: StoredMembership::default(),
        snapshots: machine.snapshots.clone(),
    }
}

async fn open(folder: &std::path::Path) -> Machine<Tokio> {
    let store = Arc::new(FileSnapshotStore::open(folder).unwrap());
    Machine::open(Arc::new(FakeLog::default()), store, Arc::default(), 16).await.unwrap()
}

async fn current(machine: &mut Machine<Tokio>) -> Option<RaftLogId> {
    machine.get_current_snapshot().await.unwrap().and_then(|snapshot| snapshot.meta.last_log_id)
}

#[tokio::test]
async fn newer_snapshot_arrives_while_one_is_built_the_newer_one_stays() {
    let folder = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let mut leader = open(other.path()).await;
    builder(&leader, 9).build_snapshot().await.unwrap();
    let newer = leader.get_current_snapshot().await.unwrap().unwrap();

    let mut machine = open(folder.path()).await;
    assert_eq!(current(&mut machine).await, None);
    let mut slow = builder(&machine, 5);
    // A snapshot from the leader is received into this node's store.
    let received = machine.snapshots.store.begin().await.unwrap();
    let bytes = newer.snapshot.clone().read(0, usize::try_from(newer.snapshot.length()).unwrap()).await.unwrap();
    received.clone().append(bytes).await.unwrap();
    machine.install_snapshot(&newer.meta, received).await.unwrap();
    assert_eq!((machine.last, current(&mut machine).await), (at(9), at(9)));

    let built = slow.build_snapshot().await.unwrap();
    assert_eq!(built.meta.last_log_id, at(5), "openraft gets the snapshot that was built");
    drop(built);
    assert_eq!(current(&mut machine).await, at(9));
    let mut machine = open(folder.path()).await;
    assert_eq!((machine.last, current(&mut machine).await), (at(9), at(9)), "after a restart too");
    assert_eq!(folder.path().read_dir().unwrap().count(), 1, "the older snapshot is deleted");

    builder(&machine, 8).build_snapshot().await.unwrap();
    assert_eq!(current(&mut machine).await, at(9), "the newer snapshot is kept after a restart");
    builder(&machine, 12).build_snapshot().await.unwrap();
    assert_eq!(current(&mut machine).await, at(12));
}

#[tokio::test]
async fn unreadable_image_changes_neither_position_nor_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let mut machine = open(folder.path()).await;
    builder(&machine, 4).build_snapshot().await.unwrap();
    let current_snapshot = machine.get_current_snapshot().await.unwrap().unwrap();
    let complete = current_snapshot
        .snapshot
        .clone()
        .read(0, usize::try_from(current_snapshot.snapshot.length()).unwrap())
        .await
        .unwrap();
    for length in 0..complete.len() {
        let cut = machine.snapshots.store.begin().await.unwrap();
        cut.clone().append(complete.slice(..length)).await.unwrap();
        machine.install_snapshot(&current_snapshot.meta, cut).await.unwrap_err();
    }
    assert_eq!((machine.last, current(&mut machine).await), (None, at(4)));
    assert!(machine.state.freeze().is_none(), "the state without its counters is not offered");
    let restarted = open(folder.path()).await;
    assert_eq!(restarted.state.freeze().map(|(last, _)| last), Some(at(4).map(RaftLogId::convert)));
}

#[tokio::test]
async fn readers_of_counters_wait_while_a_snapshot_is_installed() {
    let folder = tempfile::tempdir().unwrap();
    let mut machine = open(folder.path()).await;
    let built = builder(&machine, 4).build_snapshot().await.unwrap();
    let state = Arc::clone(&machine.state);
    let kept = Arc::clone(&machine.snapshots.kept);
    // The installation cannot end while this is locked.
    let kept = kept.lock().await;
    let installing = tokio::spawn(async move { machine.install_snapshot(&built.meta, built.snapshot).await });
    let released = async {
        while state.read(StateMachine::has_counters) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), released).await.expect("the old counters are freed first");
    assert!(state.freeze().is_none() && state.read_complete(|_| ()).is_none());
    let mut reader = std::pin::pin!(state.read_when_complete(|_| *state.changed_by.lock()));
    assert!(reader.as_mut().now_or_never().is_none());

    drop(kept);
    assert_eq!(reader.await, at(4).map(RaftLogId::convert));
    installing.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn snapshot_waits_while_the_disk_is_full() {
    let mut attempts = 3;
    let started = tokio::time::Instant::now();
    let written = image::when_space::<Tokio, _>(|| {
        attempts -= 1;
        let result = if attempts > 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(attempts) };
        Box::pin(std::future::ready(result))
    });
    assert_eq!(written.await.unwrap(), 0);
    assert_eq!(started.elapsed().as_secs(), 2, "it waits one second after each failure");
}
