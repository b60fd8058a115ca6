use openraft_rt::AsyncRuntime as _;
use quorate_node_platform::ClusterId;
use quorate_node_platform::testing::SimRuntime;
use quorate_node_storage::Vote;

use super::*;
use crate::storage_suite::snapshots::{keep, last};
use crate::storage_suite::{flush, id, record, records};

const VOTE: Vote = Vote { term: 3, node: 7, committed: true };

fn simulate<T>(scenario: impl Future<Output = T> + Send) -> T {
    SimRuntime::with_seed(7).block_on(scenario)
}

fn identity() -> Identity {
    Identity {
        node: 7,
        name: "node-7".to_owned(),
        boot: 1,
        cluster: Some(ClusterId(5)),
        address: None,
        refused: None,
        promise: None,
        removed: false,
    }
}

#[test]
fn crash_loses_unflushed_writes() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        log.write(Change::Append(records(1, 0..2))).unwrap();
        log.write(Change::Vote(VOTE)).unwrap();
        flush(&*log).await.unwrap();
        let before = log.state();
        log.write(Change::Append(vec![record(3, 2)])).unwrap();
        log.write(Change::Vote(Vote { term: 4, ..VOTE })).unwrap();
        log.write(Change::Committed(id(1, 1))).unwrap();
        log.write(Change::TruncateAfter(Some(id(1, 1)))).unwrap();
        log.write(Change::Purge(id(1, 0))).unwrap();
        assert_eq!(disk.unflushed(), 5);
        disk.crash(0);
        let log = disk.open().log;
        assert_eq!(log.state(), before);
        assert_eq!(log.read(0..9, usize::MAX).unwrap(), records(1, 0..2));
    });
}

#[test]
fn crash_may_keep_the_first_unflushed_writes() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        log.write(Change::Vote(VOTE)).unwrap();
        log.write(Change::Append(vec![record(3, 0)])).unwrap();
        log.write(Change::Append(vec![record(3, 1)])).unwrap();
        disk.crash(2);
        let state = disk.open().log.state();
        assert_eq!((state.vote, state.last), (Some(VOTE), Some(id(3, 0))));
        assert_eq!(disk.unflushed(), 0);
    });
}

#[test]
fn flush_in_progress_during_a_crash_is_never_reported() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        log.write(Change::Append(records(1, 0..2))).unwrap();
        let pending = flush(&*log);
        disk.crash(0);
        assert_eq!(pending.await.unwrap_err().to_string(), "never reported");
        assert_eq!(disk.open().log.state(), LogState::default());
    });
}

#[test]
fn flush_makes_only_earlier_writes_durable() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        log.write(Change::Append(vec![record(1, 0)])).unwrap();
        let pending = flush(&*log);
        log.write(Change::Append(vec![record(1, 1)])).unwrap();
        pending.await.unwrap();
        disk.crash(0);
        assert_eq!(disk.open().log.state().last, Some(id(1, 0)));
    });
}

#[test]
fn handle_of_a_crashed_node_cannot_write() {
    simulate(async {
        let disk = SimDisk::default();
        let old = disk.open();
        old.identity.save(&identity()).unwrap();
        old.log.write(Change::Append(vec![record(1, 0)])).unwrap();
        flush(&*old.log).await.unwrap();
        disk.crash(0);
        let crashed = "the node that opened this disk has crashed";
        assert_eq!(old.log.write(Change::Append(vec![record(1, 1)])).unwrap_err().to_string(), crashed);
        assert_eq!(old.log.write(Change::Vote(VOTE)).unwrap_err().to_string(), crashed);
        assert_eq!(old.log.write(Change::Purge(id(1, 0))).unwrap_err().to_string(), crashed);
        assert_eq!(flush(&*old.log).await.unwrap_err().to_string(), crashed);
        assert_eq!(old.snapshots.begin().await.unwrap_err().to_string(), crashed);
        assert_eq!(old.identity.save(&Identity { boot: 9, ..identity() }).unwrap_err().to_string(), crashed);
        let new = disk.open();
        assert_eq!(new.identity.load().unwrap(), Some(identity()));
        assert_eq!(last(&*new.snapshots).await, None);
        assert_eq!(new.log.state(), LogState { last: Some(id(1, 0)), ..LogState::default() });
    });
}

#[test]
fn crash_while_a_snapshot_is_written_keeps_the_old_one() {
    simulate(async {
        let disk = SimDisk::default();
        keep(&*disk.open().snapshots, [b"o", b"ld"]).await.unwrap();
        // The steps are the beginning, three pieces, and the replacement of the old snapshot.
        for crash_at in 0..5 {
            let node = disk.open();
            let mut step = 0;
            let mut crash = || {
                if step == crash_at {
                    disk.crash(0);
                }
                step += 1;
            };
            let written: std::io::Result<()> = async {
                let (image, ()) = futures::join!(node.snapshots.begin(), async { crash() });
                let image = image?;
                for piece in ["n", "e", "w"] {
                    let (appended, ()) = futures::join!(image.clone().append(piece.into()), async { crash() });
                    appended?;
                }
                let (kept, ()) = futures::join!(image.keep(), async { crash() });
                kept
            }
            .await;
            assert_eq!(written.unwrap_err().to_string(), "the node that opened this disk has crashed");
            assert_eq!(last(&*disk.open().snapshots).await.unwrap(), "old", "crash at {crash_at}");
        }
    });
}

#[test]
fn wiped_disk_is_empty() {
    simulate(async {
        let disk = SimDisk::default();
        let node = disk.open();
        node.identity.save(&identity()).unwrap();
        keep(&*node.snapshots, [b"image"]).await.unwrap();
        node.log.write(Change::Append(vec![record(1, 0)])).unwrap();
        flush(&*node.log).await.unwrap();
        disk.wipe();
        let node = disk.open();
        assert_eq!(node.identity.load().unwrap(), None);
        assert_eq!(last(&*node.snapshots).await, None);
        assert_eq!(node.log.state(), LogState::default());
    });
}

#[test]
fn append_acknowledged_before_its_flush_is_lost_in_a_crash() {
    use openraft::EntryPayload;
    use openraft::alias::EntryOf;
    use openraft::storage::{IOFlushed, RaftLogStorage as _};
    use openraft::type_config::TypeConfigExt as _;
    use quorate_node_replica::bugs::{Bug, set};
    use quorate_node_replica::consensus::openraft_side::{LogAdapter, Types};

    simulate(async {
        for bug in [None, Some(Bug::AcknowledgeBeforeFlush)] {
            set(bug);
            let disk = SimDisk::default();
            let mut adapter = LogAdapter::<Sim>::new(disk.open().log, std::sync::Arc::new(|_| ()));
            let entry =
                EntryOf::<Types<Sim>> { log_id: openraft::LogId::new_term_index(1, 0), payload: EntryPayload::Blank };
            let (sender, acknowledged) = Types::<Sim>::oneshot();
            adapter.append([entry], IOFlushed::signal(sender)).await.unwrap();
            acknowledged.await.unwrap().unwrap();
            disk.crash(0);
            let lost = disk.open().log.state().last.is_none();
            assert_eq!(lost, bug.is_some());
        }
        set(None);
    });
}

#[test]
fn flush_on_a_full_disk_completes_once_space_is_free() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        disk.set_full(true);
        log.write(Change::Append(records(1, 0..2))).unwrap();
        let flushed = flush(&*log);
        assert!(log.waits_for_space());
        let (elapsed, ()) = futures::join!(
            async {
                let started = Sim::now();
                flushed.await.unwrap();
                Sim::now() - started
            },
            async {
                Sim::sleep(Duration::from_secs(1)).await;
                disk.set_full(false);
            }
        );
        assert!(elapsed >= Duration::from_secs(1) && !log.waits_for_space());
    });
}

#[test]
fn flushes_fail_until_the_node_is_gone_and_make_nothing_durable() {
    simulate(async {
        let disk = SimDisk::default();
        let log = disk.open().log;
        disk.fail_flushes();
        log.write(Change::Append(records(1, 0..2))).unwrap();
        for _ in 0..2 {
            assert_eq!(flush(&*log).await.unwrap_err().to_string(), FLUSH_FAILED);
        }
        disk.crash(0);
        let log = disk.open().log;
        assert_eq!(log.state(), LogState::default());
        flush(&*log).await.unwrap();
    });
}

#[test]
fn restored_disk_has_the_copied_content() {
    simulate(async {
        let disk = SimDisk::default();
        assert!(disk.copy().is_none());
        let node = disk.open();
        node.identity.save(&identity()).unwrap();
        node.log.write(Change::Append(records(1, 0..2))).unwrap();
        flush(&*node.log).await.unwrap();
        let copy = disk.copy().unwrap();
        node.identity.save(&Identity { boot: 2, ..identity() }).unwrap();
        node.log.write(Change::Append(vec![record(1, 2)])).unwrap();
        flush(&*node.log).await.unwrap();
        disk.crash(0);
        disk.restore(copy);
        assert!(
            node.log.write(Change::Append(vec![record(1, 3)])).is_err(),
            "the handle belongs to the disk before the restore"
        );
        let node = disk.open();
        assert_eq!(node.identity.load().unwrap(), Some(identity()));
        assert_eq!(node.log.state().last, Some(id(1, 1)));
    });
}
