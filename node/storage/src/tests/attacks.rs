//! Damages real data folders: every crash point of the last writes, every flipped bit, every missing or swapped file.
//! The folder must open with everything that was flushed, or the error must name the wrong file and say what to do.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;

use quorate_node_platform::ClusterId;

use super::scratch;
use crate::file_identity::FileIdentityStore;
use crate::file_log::FileLog;
use crate::file_snapshot::FileSnapshotStore;
use crate::*;

const NODE: u64 = 7;
/// Small, so that a short history spans several files.
const CHUNK_BYTES_MAX: u64 = 500;

/// All files of a folder, by their path in it.
type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The stored data that a node has loaded when it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
struct StartState {
    log: LogState,
    records: Vec<Record>,
    image: Option<Bytes>,
    node: Option<u64>,
    boot: Option<u64>,
}

fn read_all(folder: &Path) -> Files {
    fn walk(top: &Path, folder: &Path, files: &mut Files) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                walk(top, &path, files);
            } else if path.file_name().is_some_and(|name| name != "LOCK") {
                files.insert(path.strip_prefix(top).unwrap().to_owned(), fs::read(&path).unwrap());
            }
        }
    }
    let mut files = Files::new();
    walk(folder, folder, &mut files);
    files
}

fn write_all(folder: &Path, files: &Files) {
    let _ = fs::remove_dir_all(folder);
    fs::create_dir_all(folder.join("log")).unwrap();
    for (path, bytes) in files {
        fs::write(folder.join(path), bytes).unwrap();
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// The data that the node loads from the folder, or the error with which it refuses to start.
fn start(folder: &Path, node: u64) -> Result<StartState, String> {
    let text = |error: io::Error| error.to_string();
    let (disk, _lock) = Disk::open(folder).map_err(|error| error.to_string())?;
    let identity = disk.identity.load().map_err(text)?;
    let boot = identity.as_ref().map_or(1, |identity| identity.boot + 1);
    let node = identity.as_ref().map_or(node, |identity| identity.node);
    let log = disk.log.state();
    let records = disk.log.read(0..u64::MAX, usize::MAX).map_err(text)?;
    disk.log.bind(node, boot).map_err(text)?;
    disk.snapshots.bind(node);
    let image = block_on(last(&*disk.snapshots)).map_err(text)?;
    let node = identity.as_ref().map(|identity| identity.node);
    let boot = identity.map(|identity| identity.boot);
    Ok(StartState { log, records, image, node, boot })
}

pub(super) async fn last(snapshots: &dyn SnapshotStore) -> io::Result<Option<Bytes>> {
    let Some(image) = snapshots.last().await? else { return Ok(None) };
    let length = usize::try_from(image.length()).unwrap();
    image.read(0, length).await.map(Some)
}

async fn keep(snapshots: &dyn SnapshotStore, bytes: &str) {
    let image = snapshots.begin().await.unwrap();
    image.clone().append(bytes.to_owned().into()).await.unwrap();
    image.keep().await.unwrap();
}

pub(super) fn flush(log: &dyn LogStore) {
    let (sender, receiver) = sync_channel(1);
    log.flush(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().unwrap();
}

pub(super) fn records(term: u64, indexes: Range<u64>) -> Vec<Record> {
    let payload = |index| Bytes::from(format!("payload {index} of term {term}, and some more of it"));
    indexes.map(|index| Record { id: LogId { term, index }, payload: payload(index) }).collect()
}

/// Writes votes, appends over several files, a truncation, a purge, a replaced snapshot and a replaced identity.
fn write_history(folder: &Path, node: u64, starts: u64) {
    fs::create_dir_all(folder.join("log")).unwrap();
    for boot in 1..=starts {
        let log = FileLog::open_with(&folder.join("log"), CHUNK_BYTES_MAX).unwrap();
        let snapshots = FileSnapshotStore::open(folder).unwrap();
        let identities = FileIdentityStore::open(folder).unwrap();
        log.bind(node, boot).unwrap();
        snapshots.bind(node);
        let cluster = Some(ClusterId(5));
        let name = format!("node-{node}");
        let address = Some("10.0.0.1:50001".to_owned());
        identities
            .save(&Identity { node, name, boot, cluster, address, refused: None, promise: None, removed: false })
            .unwrap();
        let begin = log.state().last.map_or(0, |last| last.index + 1);
        let id = |term, index| LogId { term, index: begin + index };
        log.write(Change::Vote(Vote { term: 2 * boot, node: 9, committed: false })).unwrap();
        log.write(Change::Vote(Vote { term: 2 * boot, node: 9, committed: true })).unwrap();
        log.write(Change::Append(records(2 * boot, begin..begin + 9))).unwrap();
        log.write(Change::Committed(id(2 * boot, 4))).unwrap();
        flush(&log);
        log.write(Change::TruncateAfter(Some(id(2 * boot, 6)))).unwrap();
        log.write(Change::Vote(Vote { term: 2 * boot + 1, node, committed: true })).unwrap();
        log.write(Change::Append(records(2 * boot + 1, begin + 7..begin + 14))).unwrap();
        flush(&log);
        block_on(keep(&snapshots, &format!("image of start {boot}")));
        log.write(Change::Purge(id(2 * boot, 3))).unwrap();
        flush(&log);
    }
}

/// A refusal must name a file of the folder and say what to do.
fn assert_helpful(refusal: &str, folder: &Path, case: &str) {
    assert!(refusal.contains(&folder.display().to_string()), "{case}: no file: {refusal}");
    let remedies = ["start it with an empty DATA_DIR", "run the version of the limiter that wrote it"];
    assert!(remedies.iter().any(|remedy| refusal.contains(remedy)), "{case}: no remedy: {refusal}");
}

pub(super) fn figure(line: &str) {
    use std::io::Write as _;
    // Bypasses the test runner, which captures only the print macros.
    let _ = writeln!(io::stderr().lock(), "figure: {line}");
}

#[derive(Default)]
struct Counts {
    started: u32,
    refused: u32,
}

impl Counts {
    /// Counts the outcome of a start, which must be one of `expected` or a helpful refusal.
    fn count(&mut self, outcome: Result<StartState, String>, expected: &[StartState], folder: &Path, case: &str) {
        match outcome {
            Ok(found) => {
                assert!(expected.contains(&found), "{case}: started with {found:?}");
                self.started += 1;
            }
            Err(refusal) => {
                assert_helpful(&refusal, folder, case);
                self.refused += 1;
            }
        }
    }
}

#[test]
fn node_with_any_flipped_bit_starts_correctly_or_refuses() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 2);
    let files = read_all(top.path());
    let folder = scratch.path().join("data");
    write_all(&folder, &files);
    let expected = [start(&folder, NODE).unwrap()];
    assert!(files.keys().filter(|path| path.extension().is_some_and(|kind| kind == "wal")).count() > 3);
    let mut all = Counts::default();
    let mut flips = 0;
    for (path, bytes) in &files {
        let mut of_file = Counts::default();
        write_all(&folder, &files);
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(folder.join(path), &flipped).unwrap();
            let started = of_file.started;
            let case = format!("bit {} of byte {} of {}", bit % 8, bit / 8, path.display());
            of_file.count(start(&folder, NODE), &expected, &folder, &case);
            if of_file.started > started {
                // The node started and may have written to the folder.
                write_all(&folder, &files);
            } else if bit % 97 == 0 {
                assert!(fs::read(folder.join(path)).unwrap() == flipped, "{case}: a refused file must stay unchanged");
            }
            flips += 1;
        }
        let is_log = path.extension().is_some_and(|kind| kind == "wal");
        assert!(!is_log || of_file.started == 0, "a flipped bit in flushed records must always be detected");
        all.started += of_file.started;
        all.refused += of_file.refused;
    }
    let Counts { started, refused } = all;
    figure(&format!("flipped bits: {flips} in {} files, {refused} refused, {started} started correctly", files.len()));
    assert!(refused > 0 && started > 0);
}

/// What the disk contains when the writes after `before` were interrupted.
#[derive(Clone, Copy, Debug)]
enum Tear {
    /// The file ends at the tear.
    Cut,
    /// The file has its full length, with zeros from the tear on.
    Zeros,
    /// As `Cut`, followed by a page of zeros.
    Longer,
    /// The file has its full length, with other bytes from the tear on.
    Garbage,
    /// Only the byte at the tear is missing.
    Hole,
}

/// The files of `after`, with the log's new bytes torn at the `at`th of them.
fn tear_log(before: &Files, after: &Files, at: usize, tear: Tear) -> Files {
    let mut files = before.clone();
    let mut earlier_bytes = 0;
    for (path, bytes) in after.iter().filter(|(path, _)| path.extension().is_some_and(|kind| kind == "wal")) {
        let old = before.get(path).map_or(0, Vec::len);
        let new = bytes.len() - old;
        let good = at.saturating_sub(earlier_bytes).min(new);
        earlier_bytes += new;
        let mut bytes = bytes.clone();
        match tear {
            Tear::Cut => bytes.truncate(old + good),
            Tear::Zeros => bytes[old + good..].fill(0),
            Tear::Garbage => {
                bytes[old + good..].iter_mut().enumerate().for_each(|(at, byte)| *byte ^= 0x5a ^ at.to_le_bytes()[0]);
            }
            Tear::Longer if good < new || (new > 0 && at == earlier_bytes) => {
                bytes.truncate(old + good);
                bytes.resize(old + good + 4096, 0);
            }
            Tear::Longer => {}
            Tear::Hole => {
                if let Some(byte) = bytes.get_mut(old + good).filter(|_| good < new) {
                    *byte = 0;
                }
            }
        }
        let exists = before.contains_key(path) || good > 0 || !matches!(tear, Tear::Cut);
        if exists {
            files.insert(path.clone(), bytes);
        }
        if matches!(tear, Tear::Longer) && (good < new || (new > 0 && at == earlier_bytes)) {
            break;
        }
    }
    files
}

#[test]
fn crash_at_any_byte_of_the_last_writes_keeps_all_flushed_data() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 2);
    let folder = scratch.path().join("data");
    let before = read_all(top.path());
    write_all(&folder, &before);
    let flushed = start(&folder, NODE).unwrap();
    // Writes after the last flush, one by one. Each may be the last that survives.
    let mut expected = vec![flushed.clone()];
    {
        let log = FileLog::open_with(&top.path().join("log"), CHUNK_BYTES_MAX).unwrap();
        let mut add_state = |log: &FileLog| {
            let records = log.read(0..u64::MAX, usize::MAX).unwrap();
            expected.push(StartState { log: log.state(), records, ..flushed.clone() });
        };
        let last = log.state().last.unwrap();
        for record in records(8, last.index + 1..last.index + 7) {
            log.write(Change::Append(vec![record])).unwrap();
            add_state(&log);
        }
        log.write(Change::Committed(last)).unwrap();
        add_state(&log);
        log.write(Change::TruncateAfter(Some(LogId { term: 8, index: last.index + 2 }))).unwrap();
        add_state(&log);
        log.write(Change::Vote(Vote { term: 9, node: 3, committed: true })).unwrap();
        add_state(&log);
        for record in records(9, last.index + 3..last.index + 7) {
            log.write(Change::Append(vec![record])).unwrap();
            add_state(&log);
        }
        // The process is killed before the flush is reported.
    }
    let after = read_all(top.path());
    let new_files = after.keys().filter(|path| !before.contains_key(*path)).count();
    assert!(new_files > 0, "the writes must continue in a new file");
    let total: usize = after.values().map(Vec::len).sum::<usize>() - before.values().map(Vec::len).sum::<usize>();
    let mut points = 0;
    let mut all = Counts::default();
    for tear in [Tear::Cut, Tear::Zeros, Tear::Longer, Tear::Garbage, Tear::Hole] {
        let mut of_tear = Counts::default();
        for at in 0..=total {
            write_all(&folder, &tear_log(&before, &after, at, tear));
            of_tear.count(start(&folder, NODE), &expected, &folder, &format!("{tear:?} at {at} of {total}"));
            points += 1;
        }
        // A node must start after any crash. Only bytes that no disk leaves after a crash may look like damage.
        assert!(matches!(tear, Tear::Garbage | Tear::Hole) || of_tear.refused == 0, "{tear:?}: {}", of_tear.refused);
        all.started += of_tear.started;
        all.refused += of_tear.refused;
    }
    let Counts { started, refused } = all;
    figure(&format!("crash points of the log: {points}, {started} started correctly, {refused} refused"));
}

/// The sectors of a write in place reach the disk in any order. The write begins at different offsets of a sector.
#[test]
fn power_failure_during_a_write_in_place_keeps_all_flushed_data() {
    const SECTOR: usize = 512;
    let scratch = scratch();
    let mut counts = Counts::default();
    let top = scratch.path().join("top");
    let folder = scratch.path().join("data");
    for shift in (0..SECTOR).step_by(if std::env::var_os("NIGHTLY").is_some() { 1 } else { 11 }) {
        write_all(&top, &Files::new());
        write_history(&top, NODE, 1);
        let log = FileLog::open(&top.join("log")).unwrap();
        let next = log.state().last.unwrap().index + 1;
        log.write(Change::Append(vec![Record { id: LogId { term: 3, index: next }, payload: vec![7; shift].into() }]))
            .unwrap();
        flush(&log);
        let before = read_all(&top);
        write_all(&folder, &before);
        let mut expected = vec![start(&folder, NODE).unwrap()];
        let vote = Change::Vote(Vote { term: 9, node: 3, committed: true });
        let appends = records(9, next + 1..next + 13).into_iter().map(|record| Change::Append(vec![record]));
        for change in (shift % 2 == 0).then_some(vote).into_iter().chain(appends) {
            log.write(change).unwrap();
            let records = log.read(0..u64::MAX, usize::MAX).unwrap();
            expected.push(StartState { log: log.state(), records, ..expected[0].clone() });
        }
        flush(&log);
        let after = read_all(&top);
        let (path, new) = after.iter().rfind(|(path, _)| path.extension().is_some_and(|kind| kind == "wal")).unwrap();
        assert_eq!(new.len(), before[path].len(), "the write must be in place");
        let sectors = (0..new.len() / SECTOR).map(|sector| sector * SECTOR..(sector + 1) * SECTOR);
        let changed: Vec<_> = sectors.filter(|sector| new[sector.clone()] != before[path][sector.clone()]).collect();
        assert!(changed.len() >= 2);
        for written in 0..1 << changed.len() {
            let mut files = before.clone();
            for (_, sector) in changed.iter().enumerate().filter(|(bit, _)| written >> bit & 1 == 1) {
                files.get_mut(path).unwrap()[sector.clone()].copy_from_slice(&new[sector.clone()]);
            }
            let case = format!("sectors {written:b} after {shift} bytes");
            write_all(&folder, &files);
            let found = start(&folder, NODE);
            assert!(found.is_ok(), "{case}: {found:?}");
            counts.count(found, &expected, &folder, &case);
            // Once the mark covers the write, the same bytes mean that the disk has lost something.
            files.insert("log/flushed".into(), after[Path::new("log/flushed")].clone());
            write_all(&folder, &files);
            counts.count(start(&folder, NODE), &expected[expected.len() - 1..], &folder, &case);
        }
    }
    figure(&format!("writes torn in place: {} started correctly, {} refused", counts.started, counts.refused));
}

/// After a power failure the mark may lag behind what was acknowledged.
#[test]
fn flipped_bit_before_valid_records_is_refused_without_the_mark() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 1);
    let log = FileLog::open(&top.path().join("log")).unwrap();
    let next = log.state().last.unwrap().index + 1;
    log.write(Change::Append(records(3, next..next + 20))).unwrap();
    flush(&log);
    let mut files = read_all(top.path());
    let folder = scratch.path().join("data");
    files.remove(Path::new("log/flushed"));
    let path = files.keys().rfind(|path| path.extension().is_some_and(|kind| kind == "wal")).unwrap().clone();
    let last_record = files[&path].iter().rposition(|byte| *byte != 0).unwrap() - 80;
    for at in 0..last_record {
        let mut damaged = files.clone();
        damaged.get_mut(&path).unwrap()[at] ^= 1 << (at % 8);
        write_all(&folder, &damaged);
        assert!(start(&folder, NODE).unwrap_err().contains("so it is not a torn end"), "byte {at}");
    }
}

#[test]
fn crash_while_the_identity_is_replaced_keeps_the_old_one() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 1);
    let folder = scratch.path().join("data");
    let before = read_all(top.path());
    write_all(&folder, &before);
    let expected = start(&folder, NODE);
    let complete = &before[Path::new("node.json")];
    for length in 0..=complete.len() {
        let mut files = before.clone();
        files.insert("node.tmp".into(), complete[..length].to_vec());
        write_all(&folder, &files);
        assert_eq!(start(&folder, NODE), expected, "node.tmp of {length} bytes");
    }
    figure(&format!("crash points of the identity: {}, all started correctly", complete.len() + 1));
}

/// One snapshot is created by this node, the other one is received from another node.
#[test]
fn crash_while_two_snapshots_are_written_keeps_the_last_complete_one() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 1);
    let folder = scratch.path().join("data");
    write_all(&folder, &read_all(top.path()));
    let old = start(&folder, NODE).unwrap();
    let snapshots = FileSnapshotStore::open(top.path()).unwrap();
    snapshots.bind(NODE);
    let mut at = old.clone();
    let mut previous = read_all(top.path());
    let mut points = 0;
    // Moves the folder from its previous state to the current one. Each file passes through every length in between,
    // first filled with zeros and then with its content.
    let mut step = |after: Option<&str>| {
        let now = read_all(top.path());
        for (path, bytes) in now.iter().filter(|(path, bytes)| previous.get(*path) != Some(*bytes) && after.is_none()) {
            let before = previous.get(path).map_or(0, Vec::len);
            for length in before.min(bytes.len())..=bytes.len() {
                for zeros in [false, true] {
                    let mut torn = bytes[..length].to_vec();
                    if zeros {
                        torn[before.min(length)..].fill(0);
                    }
                    let mut files = previous.clone();
                    files.insert(path.clone(), torn);
                    write_all(&folder, &files);
                    assert_eq!(start(&folder, NODE), Ok(at.clone()), "{} of {length} bytes", path.display());
                    points += 1;
                }
            }
        }
        if let Some(image) = after {
            at.image = Some(Bytes::copy_from_slice(image.as_bytes()));
        }
        write_all(&folder, &now);
        assert_eq!(start(&folder, NODE), Ok(at.clone()));
        previous = now;
    };
    let own = block_on(snapshots.begin()).unwrap();
    step(None);
    let received = block_on(snapshots.begin()).unwrap();
    step(None);
    for piece in ["a first piece, ", "a second one"] {
        block_on(own.clone().append(piece.into())).unwrap();
        step(None);
        block_on(received.clone().append(piece.to_uppercase().into())).unwrap();
        step(None);
    }
    block_on(received.keep()).unwrap();
    step(Some("A FIRST PIECE, A SECOND ONE"));
    block_on(own.clone().append(", a third".into())).unwrap();
    step(None);
    block_on(own.keep()).unwrap();
    step(Some("a first piece, a second one, a third"));
    figure(&format!("crash points of two unfinished snapshots: {points}, all started correctly"));
}

#[test]
fn node_with_any_file_missing_or_empty_starts_correctly_or_refuses() {
    let top = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 2);
    let files = read_all(top.path());
    let folder = scratch.path().join("data");
    write_all(&folder, &files);
    let expected = [start(&folder, NODE).unwrap()];
    let mut counts = Counts::default();
    for path in files.keys() {
        for is_emptied in [false, true] {
            let mut remaining = files.clone();
            remaining.remove(path);
            if is_emptied {
                remaining.insert(path.clone(), Vec::new());
            }
            write_all(&folder, &remaining);
            let case = format!("{} missing (or empty: {is_emptied})", path.display());
            counts.count(start(&folder, NODE), &expected, &folder, &case);
        }
    }
    let mut no_log = files.clone();
    no_log.retain(|path, _| !path.starts_with("log"));
    write_all(&folder, &no_log);
    counts.count(start(&folder, NODE), &expected, &folder, "the log's folder missing");
    figure(&format!("missing or empty files: {} refused, {} started correctly", counts.refused, counts.started));
    assert_eq!(counts.started, 2, "a node can start without the flushed mark only");
}

#[test]
fn files_of_another_node_or_an_earlier_time_are_refused() {
    let top = scratch();
    let foreign = scratch();
    let earlier = scratch();
    let scratch = scratch();
    write_history(top.path(), NODE, 4);
    write_history(foreign.path(), NODE + 1, 4);
    write_history(earlier.path(), NODE, 2);
    let files = read_all(top.path());
    let foreign = read_all(foreign.path());
    let earlier = read_all(earlier.path());
    let folder = scratch.path().join("data");
    let mut counts = Counts::default();
    let mut assert_refused = |files: &Files, case: &str| {
        write_all(&folder, files);
        let outcome = start(&folder, NODE);
        assert!(outcome.is_err(), "{case}: {outcome:?}");
        counts.count(outcome, &[], &folder, case);
    };
    let is_log = |path: &Path| path.starts_with("log");
    for (name, other) in [("another node", &foreign), ("an earlier time", &earlier)] {
        let log: Files = files
            .iter()
            .filter(|(path, _)| !is_log(path))
            .chain(other.iter().filter(|(path, _)| is_log(path)))
            .map(clone)
            .collect();
        assert_refused(&log, &format!("the log of {name}"));
        let mut identity = files.clone();
        identity.insert("node.json".into(), other[Path::new("node.json")].clone());
        assert_refused(&identity, &format!("the identity of {name}"));
    }
    let mut snapshot = files.clone();
    snapshot.insert("snapshot.bin".into(), foreign[Path::new("snapshot.bin")].clone());
    assert_refused(&snapshot, "the snapshot of another node");
    let chunks: Vec<&PathBuf> =
        files.keys().filter(|path| path.extension().is_some_and(|kind| kind == "wal")).collect();
    for (at, one) in chunks.iter().enumerate() {
        for other in &chunks[at + 1..] {
            let mut swapped = files.clone();
            swapped.insert((*one).clone(), files[*other].clone());
            swapped.insert((*other).clone(), files[*one].clone());
            assert_refused(&swapped, &format!("{} and {} swapped", one.display(), other.display()));
        }
    }
    figure(&format!("files of other nodes, older files and swapped files: {} refused, none started", counts.refused));
}

fn clone((path, bytes): (&PathBuf, &Vec<u8>)) -> (PathBuf, Vec<u8>) {
    (path.clone(), bytes.clone())
}
