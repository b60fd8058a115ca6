use std::fs;
use std::path::PathBuf;
use std::sync::mpsc::sync_channel;

use tempfile::TempDir;

use super::*;
use crate::layout::chunk_files;
use crate::log_codec::PAYLOAD_BYTES_MAX;
use crate::tests::REMEDY;
use crate::{LogId, Vote};

const VOTE: Vote = Vote { term: 2, node: 7, committed: true };

fn record(index: u64) -> Record {
    Record { id: LogId { term: 2, index }, payload: format!("payload of {index}").into() }
}

fn records(indexes: Range<u64>) -> Vec<Record> {
    indexes.map(record).collect()
}

fn all(log: &FileLog) -> Vec<Record> {
    log.read(0..u64::MAX, usize::MAX).unwrap()
}

fn flush(log: &FileLog) {
    let (sender, receiver) = sync_channel(1);
    log.flush(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().unwrap();
}

/// A folder with a log of ten records, and its only file.
fn folder_with_log() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    log.write(Change::Vote(VOTE)).unwrap();
    log.write(Change::Append(records(0..10))).unwrap();
    drop(log);
    let [chunk] = <[_; 1]>::try_from(chunk_files(folder.path()).unwrap()).unwrap();
    (folder, chunk.path)
}

/// Bytes of the last record in a file, as `raft-log` writes it: type, position, length, payload, checksum.
fn record_bytes(record: &Record) -> usize {
    4 + 16 + 4 + record.payload.len() + 8
}

fn refusal(folder: &TempDir) -> String {
    match FileLog::open(folder.path()) {
        Ok(log) => panic!("opened with {:?}", log.state()),
        Err(error) => error.to_string(),
    }
}

#[test]
fn reopened_log_contains_everything_written() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    log.write(Change::Append(records(0..8))).unwrap();
    log.write(Change::TruncateAfter(Some(LogId { term: 2, index: 5 }))).unwrap();
    log.write(Change::Purge(LogId { term: 2, index: 1 })).unwrap();
    log.write(Change::Committed(LogId { term: 2, index: 4 })).unwrap();
    log.write(Change::Vote(VOTE)).unwrap();
    let state = log.state();
    drop(log);
    let log = FileLog::open(folder.path()).unwrap();
    assert_eq!(log.state(), state);
    assert_eq!(all(&log), records(2..6));
    log.write(Change::Append(records(6..9))).unwrap();
    flush(&log);
    drop(log);
    assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(2..9));
}

#[test]
fn log_purged_beyond_its_end_continues_there_after_reopening() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    log.write(Change::Append(records(0..3))).unwrap();
    log.write(Change::Purge(LogId { term: 2, index: 9 })).unwrap();
    drop(log);
    let log = FileLog::open(folder.path()).unwrap();
    assert_eq!(log.state().last, Some(LogId { term: 2, index: 9 }));
    log.write(Change::Append(records(10..12))).unwrap();
    drop(log);
    assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(10..12));
}

#[test]
fn log_in_many_files_is_read_back_and_purged_file_by_file() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), 1024).unwrap();
    log.write(Change::Append(records(0..200))).unwrap();
    flush(&log);
    assert!(chunk_files(folder.path()).unwrap().len() > 5);
    assert_eq!(all(&log), records(0..200));
    drop(log);
    let log = FileLog::open(folder.path()).unwrap();
    assert_eq!(all(&log), records(0..200));
    log.write(Change::Purge(LogId { term: 2, index: 100 })).unwrap();
    flush(&log);
    log.write(Change::Purge(LogId { term: 2, index: 198 })).unwrap();
    flush(&log);
    drop(log);
    assert!(chunk_files(folder.path()).unwrap().len() <= 2, "files of purged records must be deleted");
    assert_eq!(all(&FileLog::open_with(folder.path(), 1024).unwrap()), records(199..200));
}

#[test]
fn purged_file_that_is_already_gone_does_not_stop_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), 1024).unwrap();
    log.write(Change::Append(records(0..200))).unwrap();
    flush(&log);
    fs::remove_file(&chunk_files(folder.path()).unwrap()[0].path).unwrap();
    log.write(Change::Purge(LogId { term: 2, index: 198 })).unwrap();
    flush(&log);
    assert!(chunk_files(folder.path()).unwrap().len() <= 2);
}

#[test]
fn entries_beyond_the_cache_are_read_from_their_files_and_damage_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), 30_000).unwrap();
    log.write(Change::Append(records(0..10_000))).unwrap();
    assert_eq!(all(&log), records(0..10_000));
    flush(&log);
    assert_eq!(all(&log), records(0..10_000));
    let file = chunk_files(folder.path()).unwrap().remove(0).path;
    let mut bytes = fs::read(&file).unwrap();
    bytes[5000] ^= 1;
    fs::write(&file, bytes).unwrap();
    let error = log.read(0..1000, usize::MAX).unwrap_err().to_string();
    assert!(error.starts_with("cannot read record ") && error.contains(&*file.to_string_lossy()), "{error}");
}

#[test]
fn small_entries_rarely_change_the_size_of_their_file_and_closing_removes_the_padding() {
    let (folder, file) = folder_with_log();
    let log = FileLog::open(folder.path()).unwrap();
    let before = on_disk(&folder);
    let sizes = (10..110).map(|index| {
        log.write(Change::Append(vec![record(index)])).unwrap();
        flush(&log);
        on_disk(&folder)
    });
    assert_eq!(sizes.collect::<std::collections::BTreeSet<_>>().len(), 1);
    let (sender, receiver) = sync_channel(1);
    log.close(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().unwrap();
    let added: usize = records(10..110).iter().map(record_bytes).sum();
    assert_eq!(fs::metadata(file).unwrap().len(), before + added as u64);
    assert!(log.write(Change::Append(vec![record(110)])).is_err() && log.flush_and_wait().is_err());
}

#[test]
fn changes_that_contradict_the_log_are_refused_and_leave_no_trace() {
    let (folder, file) = folder_with_log();
    let log = FileLog::open(folder.path()).unwrap();
    log.write(Change::Purge(record(3).id)).unwrap();
    log.write(Change::Committed(record(6).id)).unwrap();
    flush(&log);
    let before = (log.state(), fs::read(&file).unwrap());
    for change in [
        Change::Append(records(11..12)),
        Change::Vote(Vote { term: 1, ..VOTE }),
        Change::TruncateAfter(Some(record(5).id)),
        Change::TruncateAfter(None),
    ] {
        assert_eq!(log.write(change).unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
    flush(&log);
    assert!((log.state(), fs::read(&file).unwrap()) == before);
}

#[test]
fn changes_wait_while_too_many_bytes_are_not_flushed() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    let payload = bytes::Bytes::from(vec![7; PAYLOAD_BYTES_MAX]);
    for index in 0..5 {
        log.write(Change::Append(vec![Record { payload: payload.clone(), ..record(index) }])).unwrap();
    }
    assert!(on_disk(&folder) >= UNFLUSHED_BYTES_MAX);
}

/// Sets the flushed mark as it is before later records are flushed.
fn write_mark(folder: &TempDir, flushed: usize) {
    FlushedMark::open(folder.path()).unwrap().write(flushed as u64).unwrap();
}

#[test]
fn torn_last_record_is_truncated() {
    let (folder, file) = folder_with_log();
    let complete = fs::read(&file).unwrap();
    let flushed = complete.len() - record_bytes(&record(9));
    for missing in 1..=record_bytes(&record(9)) {
        for zeros in [0, 3, 5000] {
            let mut torn = complete[..complete.len() - missing].to_vec();
            torn.resize(torn.len() + zeros, 0);
            fs::write(&file, &torn).unwrap();
            write_mark(&folder, flushed);
            let log = FileLog::open(folder.path()).unwrap();
            assert_eq!(all(&log), records(0..9), "{missing} bytes missing, followed by {zeros} zeros");
            assert_eq!(log.state().vote, Some(VOTE));
            log.write(Change::Append(vec![record(9)])).unwrap();
            drop(log);
            assert_eq!(fs::read(&file).unwrap(), complete);
        }
    }
}

#[test]
fn damaged_last_record_is_truncated_only_if_it_was_never_flushed() {
    let (folder, file) = folder_with_log();
    let mut bytes = fs::read(&file).unwrap();
    let last = bytes.len() - record_bytes(&record(9));
    bytes[last + 30] ^= 1;
    fs::write(&file, &bytes).unwrap();
    let refusal = refusal(&folder);
    assert!(
        refusal.starts_with(&format!("{} is damaged at offset {last}: the log was flushed", file.display())),
        "{refusal}"
    );
    assert!(refusal.ends_with(REMEDY), "{refusal}");
    write_mark(&folder, last);
    assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(0..9));
}

#[test]
fn log_without_its_flushed_end_is_refused() {
    let (folder, file) = folder_with_log();
    let bytes = fs::read(&file).unwrap();
    // At the end of a record, where nothing looks torn.
    fs::write(&file, &bytes[..bytes.len() - record_bytes(&record(9))]).unwrap();
    assert!(refusal(&folder).contains("the log was flushed up to byte"));
    fs::remove_file(&file).unwrap();
    assert!(refusal(&folder).contains("but only 0 bytes are valid"));
}

#[test]
fn log_bound_to_another_node_or_start_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    log.bind(7, 1).unwrap();
    // Nothing was written yet, so the identity may have been lost before it was durable.
    log.bind(8, 1).unwrap();
    log.write(Change::Append(records(0..1))).unwrap();
    let refusal = log.bind(7, 2).unwrap_err().to_string();
    assert!(
        refusal.contains("belongs to node 0000000000000008, but node.json belongs to node 0000000000000007"),
        "{refusal}"
    );
    log.bind(8, 2).unwrap();
    log.bind(8, 2).unwrap();
    drop(log);
    let log = FileLog::open(folder.path()).unwrap();
    for boot in [1, 4] {
        let refusal = log.bind(8, boot).unwrap_err().to_string();
        assert!(refusal.contains("was last used at start 2, but node.json counts"), "{refusal}");
        assert!(refusal.ends_with(REMEDY), "{refusal}");
    }
    log.bind(8, 3).unwrap();
}

#[test]
fn flipped_bit_before_valid_records_is_refused() {
    let (folder, file) = folder_with_log();
    let complete = fs::read(&file).unwrap();
    let last = complete.len() - record_bytes(&record(9));
    for at in 0..last {
        let mut bytes = complete.clone();
        bytes[at] ^= 1 << (at % 8);
        fs::write(&file, &bytes).unwrap();
        let refusal = refusal(&folder);
        assert!(refusal.contains("so it is not a torn end"), "bit flipped at {at}: {refusal}");
        assert_eq!(fs::read(&file).unwrap(), bytes, "a refused file must stay unchanged");
    }
}

#[test]
fn damaged_log_is_reported_with_file_offset_and_remedy() {
    let (folder, file) = folder_with_log();
    let mut bytes = fs::read(&file).unwrap();
    let eighth = bytes.len() - 2 * record_bytes(&record(8));
    let ninth = bytes.len() - record_bytes(&record(9));
    bytes[eighth + 25] ^= 1;
    fs::write(&file, &bytes).unwrap();
    let refusal = refusal(&folder);
    assert!(refusal.starts_with(&format!("{} is damaged at offset {eighth}: ", file.display())), "{refusal}");
    let reason = format!("valid records follow at offset {ninth}, so it is not a torn end; {REMEDY}");
    assert!(refusal.ends_with(&reason), "{refusal}");
}

#[test]
fn damaged_end_of_a_file_that_is_not_the_last_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    drop({
        let log = FileLog::open_with(folder.path(), 300).unwrap();
        log.write(Change::Append(records(0..20))).unwrap();
        log
    });
    let files = chunk_files(folder.path()).unwrap();
    let file = &files[files.len() - 2].path;
    let bytes = fs::read(file).unwrap();
    fs::write(file, &bytes[..bytes.len() - 1]).unwrap();
    let refusal = refusal(&folder);
    assert!(refusal.starts_with(&format!("{} is damaged at offset ", file.display())), "{refusal}");
    assert!(refusal.contains("valid records follow at the next file, so it is not a torn end"), "{refusal}");
}

#[test]
fn torn_end_before_an_unfinished_new_file_is_truncated() {
    let (folder, file) = folder_with_log();
    let complete = fs::read(&file).unwrap();
    let next = file.with_file_name("r-00_000_000_000_000_009_999.wal");
    for partial in [&b""[..], &[0; 100], &complete[..10]] {
        fs::write(&file, &complete[..complete.len() - 1]).unwrap();
        write_mark(&folder, complete.len() - record_bytes(&record(9)));
        fs::write(&next, partial).unwrap();
        assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(0..9));
        assert!(!next.exists());
    }
}

#[test]
fn log_with_a_missing_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    drop({
        let log = FileLog::open_with(folder.path(), 300).unwrap();
        log.write(Change::Append(records(0..20))).unwrap();
        log
    });
    let files = chunk_files(folder.path()).unwrap();
    let bytes = fs::read(&files[1].path).unwrap();
    fs::remove_file(&files[1].path).unwrap();
    let gap = refusal(&folder);
    assert!(gap.starts_with(&format!("{} is damaged at offset 0: it begins at ", files[2].path.display())), "{gap}");
    assert!(gap.contains("but the files before it end at") && gap.ends_with(REMEDY), "{gap}");
    fs::write(&files[1].path, bytes).unwrap();
    fs::remove_file(&files[0].path).unwrap();
    let start = refusal(&folder);
    assert!(start.contains("nothing was purged, but of the records after it the first one is "), "{start}");
    assert!(start.ends_with(REMEDY), "{start}");
}

/// A folder with a log of twenty records of this term in several files.
fn folder_with_files(term: u64) -> (TempDir, Vec<PathBuf>) {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), 300).unwrap();
    log.bind(7, 1).unwrap();
    log.write(Change::Append((0..20).map(|index| Record { id: LogId { term, index }, ..record(index) }).collect()))
        .unwrap();
    drop(log);
    let files = chunk_files(folder.path()).unwrap().into_iter().map(|chunk| chunk.path).collect();
    (folder, files)
}

#[test]
fn log_with_a_file_of_another_log_is_refused() {
    let (folder, files) = folder_with_files(2);
    let (_other, others) = folder_with_files(3);
    assert!(files.len() > 3);
    // Each file has the same length and is valid by itself. Only its content does not fit the file before or after it.
    for (at, reported) in [(0, 1), (1, 1), (files.len() - 1, files.len() - 1)] {
        let own = fs::read(&files[at]).unwrap();
        let other = fs::read(&others[at]).unwrap();
        assert_eq!(own.len(), other.len());
        fs::write(&files[at], &other).unwrap();
        let refusal = refusal(&folder);
        assert!(refusal.starts_with(&format!("{} is damaged at offset 0: ", files[reported].display())), "{refusal}");
        assert!(
            refusal.contains("; it may be from another log, or an older copy") && refusal.ends_with(REMEDY),
            "{refusal}"
        );
        fs::write(&files[at], &own).unwrap();
    }
    assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(0..20));
}

#[test]
fn log_with_a_file_of_another_node_is_refused() {
    let (folder, files) = folder_with_files(2);
    let other = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(other.path(), 300).unwrap();
    log.bind(8, 1).unwrap();
    log.write(Change::Append(records(0..20))).unwrap();
    drop(log);
    fs::copy(&chunk_files(other.path()).unwrap()[1].path, &files[1]).unwrap();
    let refusal = refusal(&folder);
    assert!(refusal.starts_with(&format!("{} is damaged at offset 0: ", files[1].display())), "{refusal}");
    assert!(refusal.contains("; it may be from another log, or an older copy"), "{refusal}");
}

#[test]
fn oversized_payload_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    let oversized = Record { payload: vec![0; PAYLOAD_BYTES_MAX + 1].into(), ..record(0) };
    let error = log.write(Change::Append(vec![oversized])).unwrap_err();
    assert_eq!(error.to_string(), "log record 0 of term 2 has 16777217 bytes; at most 16777216 can be stored");
    assert_eq!(log.state(), LogState::default());
}

#[test]
fn log_that_cannot_create_its_next_file_fails_from_then_on() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), 300).unwrap();
    fs::remove_dir_all(folder.path()).unwrap();
    log.write(Change::Append(records(0..20))).unwrap();
    let first = log.flush_and_wait();
    fs::create_dir(folder.path()).unwrap();
    for result in [first, log.flush_and_wait(), log.write(Change::Vote(VOTE))] {
        let error = result.unwrap_err();
        assert!(error.kind() == io::ErrorKind::NotFound && error.to_string().contains(".wal: "), "{error}");
    }
}

#[test]
fn dropped_log_completes_its_queued_flushes() {
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open(folder.path()).unwrap();
    let (done, results) = channel();
    for index in 0..100 {
        log.write(Change::Append(vec![record(index)])).unwrap();
        let done = done.clone();
        log.flush(Box::new(move |result| done.send(result).unwrap()));
    }
    drop((log, done));
    assert_eq!(results.iter().flatten().count(), 100);
    assert_eq!(all(&FileLog::open(folder.path()).unwrap()), records(0..100));
}

/// Bytes of all files of the log.
fn on_disk(folder: &TempDir) -> u64 {
    let chunks = chunk_files(folder.path()).unwrap();
    chunks.iter().map(|chunk| fs::metadata(&chunk.path).map_or(0, |metadata| metadata.len())).sum()
}

#[test]
fn largest_records_kept_after_snapshots_stay_within_their_disk_space() {
    const MIB: u64 = 1 << 20;
    const CHUNK: u64 = 8 * MIB;
    const KEPT: u64 = 16 * MIB;
    const LARGEST: u64 = 4 * MIB;
    let folder = tempfile::tempdir().unwrap();
    let log = FileLog::open_with(folder.path(), CHUNK).unwrap();
    let payload = bytes::Bytes::from(vec![7; usize::try_from(LARGEST).unwrap()]);
    let mut bytes_max = 0;
    for index in 0..40 {
        log.write(Change::Append(vec![Record { id: LogId { term: 2, index }, payload: payload.clone() }])).unwrap();
        flush(&log);
        // As after a snapshot up to this record.
        let first = log.first_kept(index, 5000, KEPT).unwrap();
        assert_eq!(first, (index + 1).saturating_sub(3), "three records fit into the bytes");
        if first > 0 {
            log.write(Change::Purge(LogId { term: 2, index: first - 1 })).unwrap();
            flush(&log);
        }
        bytes_max = bytes_max.max(on_disk(&folder));
    }
    // Files are deleted as a whole, and one of them may exceed its size by a record.
    assert!(bytes_max <= KEPT + 2 * (CHUNK + LARGEST), "{bytes_max} bytes");
    assert_eq!(log.first_kept(39, 2, KEPT).unwrap(), 38, "the number of records is limited too");
    assert_eq!(log.first_kept(39, 5000, 0).unwrap(), 40, "no record has to be kept");
}
