//! What is saved of a damaged log, and what is reported as lost.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use super::attacks::records;
use crate::layout::chunk_files;
use crate::log_codec::LogRecord;
use crate::{Change, FileLog, LogId, LogStore as _, OpenError, Record, SalvagedLog};

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

/// A data folder, and the files of its log.
fn written(chunk_bytes_max: u64, changes: impl IntoIterator<Item = Change>) -> (TempDir, Vec<PathBuf>) {
    let root = super::scratch();
    let folder = root.path().join("log");
    fs::create_dir(&folder).unwrap();
    let log = FileLog::open_with(&folder, chunk_bytes_max).unwrap();
    changes.into_iter().for_each(|change| log.write(change).unwrap());
    drop(log);
    (root, chunk_files(&folder).unwrap().into_iter().map(|chunk| chunk.path).collect())
}

fn salvaged(root: &TempDir, snapshot: Option<LogId>) -> (Vec<Record>, SalvagedLog) {
    let log = SalvagedLog::open(root.path(), snapshot).unwrap();
    (log.read(0..u64::MAX, usize::MAX).unwrap(), log)
}

fn encoded(record: &LogRecord) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.encode(&mut bytes);
    bytes
}

fn place(file: &[u8], record: &LogRecord) -> Option<std::ops::Range<usize>> {
    let bytes = encoded(record);
    file.windows(bytes.len()).position(|it| it == bytes).map(|start| start..start + bytes.len())
}

#[test]
fn damaged_byte_costs_the_entries_from_its_own_on_unless_the_snapshot_has_it() {
    let all = records(1, 0..12);
    let (root, files) =
        written(400, all.iter().flat_map(|it| [Change::Append(vec![it.clone()]), Change::Committed(it.id)]));
    for file in &files {
        let whole = fs::read(file).unwrap();
        let places: Vec<_> =
            all.iter().map(|it| place(&whole, &LogRecord::Append(it.clone())).unwrap_or_default()).collect();
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1 << (at % 8);
            fs::write(file, &bytes).unwrap();
            let lost = places.iter().position(|place| place.contains(&at)).filter(|index| *index > 3);
            let (saved, log) = salvaged(&root, Some(id(1, 3)));
            assert_eq!(saved, all[4..lost.unwrap_or(12)], "byte {at} of {}", file.display());
            assert_eq!((log.last_known, log.damage.len()), (Some(id(1, 11)), 1), "byte {at}: {:?}", log.damage);
            assert!(fs::read(file).unwrap() == bytes);
        }
        fs::write(file, whole).unwrap();
    }
}

#[test]
fn missing_or_foreign_file_ends_the_entries_and_the_loss_is_known() {
    let [(root, files), (_other, others)] = [1, 2].map(|term| written(300, [Change::Append(records(term, 0..14))]));
    assert_eq!(files.len(), 4);
    let outcome = || {
        let (saved, log) = salvaged(&root, None);
        (saved.len(), log.last_known.map(|last| last.index), log.is_end_lost)
    };
    assert_eq!(outcome(), (14, Some(13), false));
    fs::remove_file(&files[3]).unwrap();
    assert_eq!(outcome(), (12, Some(11), true));
    fs::copy(&others[1], &files[1]).unwrap();
    assert_eq!(outcome(), (4, Some(3), true));
    fs::remove_file(&files[1]).unwrap();
    assert_eq!(outcome(), (4, Some(11), true));
    fs::remove_dir_all(root.path().join("log")).unwrap();
    assert_eq!(outcome(), (0, None, true));
}

#[test]
fn lost_truncation_never_joins_the_entries_of_two_histories() {
    let old = records(1, 0..4);
    let new = records(2, 2..6);
    let (root, files) = written(
        4096,
        [Change::Append(old.clone()), Change::TruncateAfter(Some(id(1, 1))), Change::Append(new.clone())],
    );
    assert_eq!(salvaged(&root, None).0, [&old[..2], &new[..]].concat());
    let mut bytes = fs::read(&files[0]).unwrap();
    let start = place(&bytes, &LogRecord::TruncateAfter(Some(id(1, 1)))).unwrap().start;
    for (next_valid, kept) in [(0, 2), (2, 4)] {
        let end = place(&bytes, &LogRecord::Append(new[next_valid].clone())).unwrap().start;
        bytes[start..end].fill(0);
        fs::write(&files[0], &bytes).unwrap();
        let (saved, log) = salvaged(&root, None);
        assert_eq!((&saved[..], log.last_known), (&old[..kept], Some(id(2, 5))));
    }
}

#[test]
fn record_within_a_damaged_payload_is_not_taken() {
    let payload = encoded(&LogRecord::Append(records(1, 0..1).remove(0))).into();
    let (root, files) = written(4096, [Change::Append(vec![Record { id: id(1, 0), payload }])]);
    let mut bytes = fs::read(&files[0]).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&files[0], bytes).unwrap();
    let (saved, log) = salvaged(&root, None);
    assert!(saved.is_empty() && log.is_end_lost);
}

#[test]
fn unreadable_sector_is_damage_but_a_missing_right_is_not() {
    let is_damage =
        |errno: rustix::io::Errno| OpenError::is_damage(&OpenError::io("read", "file".as_ref(), errno.into()).into());
    assert!(is_damage(rustix::io::Errno::IO) && !is_damage(rustix::io::Errno::ACCESS));
}
