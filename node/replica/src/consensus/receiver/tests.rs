use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt as _;
use quorate_node_platform::Tokio;
use quorate_node_storage::FileSnapshotStore;

use super::*;

const IMAGE: &[u8] = b"a whole image";
const LEADER: (u64, u64) = (1, 4);

/// A piece of the image, from a leader of a term.
fn piece((_, term): (u64, u64), begin: usize, end: usize) -> SnapshotPiece {
    SnapshotPiece {
        vote: Vote { term, node: term, committed: true },
        total: IMAGE.len() as u64,
        crc: crc32fast::hash(IMAGE),
        offset: begin as u64,
        bytes: IMAGE[begin..end].to_vec(),
    }
}

/// The free bytes, as set by the test; `u64::MAX` for a disk that does not report them.
struct TestVolume(AtomicU64);

impl Volume for TestVolume {
    fn free(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|free| *free != u64::MAX)
    }
}

fn receiver() -> (tempfile::TempDir, Receiver<Tokio>) {
    let (folder, receiver, _) = receiver_with(u64::MAX, 0);
    (folder, receiver)
}

fn receiver_with(free: u64, reserve: u64) -> (tempfile::TempDir, Receiver<Tokio>, Arc<TestVolume>) {
    let folder = tempfile::tempdir().unwrap();
    let space = Arc::new(TestVolume(AtomicU64::new(free)));
    let store = Arc::new(FileSnapshotStore::open(folder.path()).unwrap());
    let receiver = Receiver::new(store, Arc::<TestVolume>::clone(&space), reserve);
    (folder, receiver, space)
}

async fn take(receiver: &Receiver<Tokio>, from: (u64, u64), begin: usize, end: usize) -> Received {
    receiver.take(from.0, piece(from, begin, end)).await.unwrap()
}

fn next_offset(received: Received) -> u64 {
    match received {
        Received::Wanted(offset) => offset,
        other => panic!("{other:?}"),
    }
}

async fn assert_complete(received: Received) {
    let Received::Whole(image) = received else { panic!("{received:?}") };
    assert_eq!(image.read(0, IMAGE.len()).await.unwrap(), IMAGE);
}

#[tokio::test]
async fn pieces_out_of_order_or_repeated_form_the_whole_snapshot() {
    let (folder, receiver) = receiver();
    assert_eq!(next_offset(take(&receiver, LEADER, 5, 9).await), 0, "the transfer must begin at 0");
    assert_eq!(next_offset(take(&receiver, LEADER, 0, 5).await), 5);
    assert_eq!(next_offset(take(&receiver, LEADER, 9, 13).await), 5, "a gap");
    assert_eq!(next_offset(take(&receiver, LEADER, 5, 9).await), 9);
    assert_eq!(next_offset(take(&receiver, LEADER, 5, 9).await), 9, "sent again");
    assert_complete(take(&receiver, LEADER, 9, 13).await).await;
    assert_eq!(next_offset(take(&receiver, LEADER, 9, 13).await), 0, "the image was handed over");
    assert_eq!(folder.path().read_dir().unwrap().count(), 0, "an image that is not kept is deleted");
}

#[tokio::test]
async fn restarted_transfer_continues_the_same_snapshot_and_discards_another() {
    let (folder, receiver) = receiver();
    receiver.take(LEADER.0, SnapshotPiece { crc: 7, ..piece(LEADER, 0, 11) }).await.unwrap();
    assert_eq!(next_offset(take(&receiver, LEADER, 0, 9).await), 9);
    assert_eq!(next_offset(take(&receiver, LEADER, 0, 5).await), 9);
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    assert_complete(take(&receiver, LEADER, 9, 13).await).await;
}

#[tokio::test]
async fn new_leader_sends_its_snapshot_the_former_leader_is_refused() {
    let (_folder, receiver) = receiver();
    let later = (2, 5);
    take(&receiver, LEADER, 0, 5).await;
    assert_eq!(next_offset(take(&receiver, later, 5, 9).await), 0, "another snapshot, from its beginning");
    assert_eq!(next_offset(take(&receiver, later, 0, 9).await), 9);
    for (begin, end) in [(0, 5), (5, 9), (9, 13)] {
        let answer = take(&receiver, LEADER, begin, end).await;
        assert!(matches!(answer, Received::Outvoted(Vote { term: 5, .. })), "{answer:?}");
    }
    assert_complete(take(&receiver, later, 9, 13).await).await;
}

#[tokio::test]
async fn pieces_of_two_snapshots_are_never_mixed() {
    let (_folder, receiver) = receiver();
    take(&receiver, LEADER, 0, 5).await;
    let other = SnapshotPiece { crc: 7, ..piece(LEADER, 5, 9) };
    assert_eq!(next_offset(receiver.take(LEADER.0, other).await.unwrap()), 0);
    let damaged = SnapshotPiece { bytes: b"garbage!".to_vec(), ..piece(LEADER, 5, 13) };
    assert_eq!(next_offset(receiver.take(LEADER.0, damaged).await.unwrap()), 0, "the checksum does not match");
    assert_eq!(next_offset(take(&receiver, LEADER, 5, 13).await), 0);
}

#[tokio::test]
async fn snapshot_longer_than_announced_is_refused() {
    let (folder, receiver) = receiver();
    take(&receiver, LEADER, 0, 9).await;
    let more = SnapshotPiece { bytes: vec![0; 5], ..piece(LEADER, 9, 13) };
    assert_eq!(receiver.take(LEADER.0, more).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn snapshot_is_accepted_if_it_fits_on_the_disk_whatever_its_size() {
    const RESERVE: u64 = 64 << 20;
    // The second is the largest snapshot that COUNTERS_MAX allows, the third is twice as large.
    for total in [5 << 30, 80_000_000_000, 160_000_000_000] {
        let (folder, receiver, space) = receiver_with(total + RESERVE, RESERVE);
        let first = || SnapshotPiece { total, ..piece(LEADER, 0, 9) };
        assert_eq!(next_offset(receiver.take(LEADER.0, first()).await.unwrap()), 9, "{total} bytes fit");
        space.0.store(total + RESERVE - 1000, Ordering::Relaxed);
        let second = SnapshotPiece { total, ..piece(LEADER, 9, 13) };
        assert_eq!(
            next_offset(receiver.take(LEADER.0, second).await.unwrap()),
            13,
            "the snapshot itself has used the space"
        );

        let refusal = receiver.take(LEADER.0, SnapshotPiece { crc: 7, ..first() }).await.unwrap_err();
        assert!(quorate_node_storage::is_full(&refusal), "{refusal}");
        let message = refusal.to_string();
        for part in [
            format!("it has {total} bytes"),
            "67108864 of these must stay free".into(),
            "1000 bytes are missing".into(),
        ] {
            assert!(message.contains(&part), "{part:?} is missing in {message:?}");
        }
        assert_eq!(folder.path().read_dir().unwrap().count(), 0, "the partial snapshot is deleted");
    }
}

#[tokio::test(start_paused = true)]
async fn sender_stops_in_the_middle_of_a_snapshot_its_file_is_deleted() {
    let (folder, receiver) = receiver();
    take(&receiver, LEADER, 0, 5).await;
    tokio::time::advance(SILENCE_MAX).await;
    receiver.drop_interrupted();
    assert_eq!(folder.path().read_dir().unwrap().count(), 1, "the next piece may still come");
    tokio::time::advance(Duration::from_millis(1)).await;
    receiver.drop_interrupted();
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    assert_eq!(next_offset(take(&receiver, LEADER, 5, 9).await), 0, "the transfer begins again");
}

#[tokio::test]
async fn disk_fails_during_a_snapshot_the_receiver_reports_it_a_full_disk_it_does_not() {
    let (_folder, full, _) = receiver_with(1, 0);
    assert!(full.take(LEADER.0, piece(LEADER, 0, 5)).await.is_err());
    assert!(full.failed().now_or_never().is_none(), "it waits for space");
    let (folder, receiver) = receiver();
    drop(folder);
    let error = receiver.take(LEADER.0, piece(LEADER, 0, 5)).await.unwrap_err();
    let reason = receiver.failed().now_or_never();
    assert_eq!(reason, Some(format!("cannot write a snapshot: {error}")));
}
