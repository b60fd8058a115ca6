//! Uses a data folder as a node does, and notes between the calls what storage has promised so far.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use bytes::Bytes;
use tokio::runtime::{Builder, Runtime};

use super::attacks::{flush, last, records};
use super::recorder::{Call, Recorder};
use crate::file_log::LogOptions;
use crate::log_content::next_index;
use crate::{Change, DirectoryLock, Disk, Identity, LogId, LogState, Record, Vote};

/// The first start creates both folders.
const DATA: &str = "data/node";
const NODE: u64 = 7;
/// A file has more than one sector, and a short history has several files.
const CHUNK_BYTES_MAX: u64 = 600;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Builder::new_current_thread().build().unwrap());

/// What a start finds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    log: LogState,
    records: Vec<Record>,
    identity: Option<Identity>,
    snapshot: Option<Bytes>,
    archived_files: usize,
}

pub enum Event {
    Call(PathBuf, Call),
    /// A change begins, so a start may also find this.
    Begun(Stored),
    /// The node acts on this, so a start must find nothing older.
    Acknowledged(Stored),
    /// The content of this file is durable, although no start depends on it.
    Flushed(PathBuf),
}

fn open(root: &Path) -> io::Result<(Disk, DirectoryLock, Stored)> {
    let folder = root.join(DATA);
    let (disk, lock) = Disk::open_with(&folder, |_| LogOptions::repeatable(CHUNK_BYTES_MAX))?;
    let stored = Stored {
        log: disk.log.state(),
        records: disk.log.read(0..u64::MAX, usize::MAX)?,
        identity: disk.identity.load()?,
        snapshot: RUNTIME.block_on(last(&*disk.snapshots))?,
        archived_files: fs::read_dir(folder.join(format!("removed-{NODE:016x}"))).map_or(0, Iterator::count),
    };
    Ok((disk, lock, stored))
}

fn bind(disk: &Disk, stored: &Stored) -> io::Result<Identity> {
    let identity = match stored.identity.clone() {
        Some(identity) => Identity { boot: identity.boot + 1, ..identity },
        None => Identity::first(NODE, "node".to_owned(), None),
    };
    disk.snapshots.bind(NODE);
    disk.log.bind(NODE, identity.boot).map(|()| identity)
}

/// What a node finds in `root`, or why it refuses to start.
pub fn found_at_start(root: &Path) -> io::Result<Stored> {
    let (disk, _lock, stored) = open(root)?;
    bind(&disk, &stored).map(|_| stored)
}

struct Process {
    disk: Disk,
    _lock: DirectoryLock,
    stored: Stored,
    history: History,
}

struct History {
    recorder: Recorder,
    events: Vec<Event>,
}

impl History {
    fn note(&mut self, event: Event) {
        self.events.extend(self.recorder.calls.try_iter().map(|(path, call)| Event::Call(path, call)));
        self.events.push(event);
    }
}

impl Process {
    fn start(root: &Path) -> Self {
        let history = History { recorder: Recorder::start(root), events: Vec::new() };
        let (disk, lock, stored) = open(root).unwrap();
        let mut process = Self { disk, _lock: lock, stored, history };
        process.acknowledge();
        process
    }

    fn begin(&mut self) {
        self.history.note(Event::Begun(self.stored.clone()));
    }

    fn acknowledge(&mut self) {
        self.history.note(Event::Acknowledged(self.stored.clone()));
    }

    fn count_start(&mut self) {
        let identity = bind(&self.disk, &self.stored).unwrap();
        self.stored.identity = Some(identity.clone());
        self.save(&identity);
    }

    fn leave_cluster(&mut self) {
        let identity = Identity { removed: true, ..self.stored.identity.clone().unwrap() };
        // The next start archives the log, the snapshot and the identity.
        self.stored = Stored { archived_files: 3, ..Stored::default() };
        self.save(&identity);
    }

    fn save(&mut self, identity: &Identity) {
        self.begin();
        self.disk.identity.save(identity).unwrap();
        self.acknowledge();
    }

    /// The changes share a flush.
    fn change(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            self.disk.log.write(change).unwrap();
            self.stored.log = self.disk.log.state();
            self.stored.records = self.disk.log.read(0..u64::MAX, usize::MAX).unwrap();
            self.begin();
        }
        flush(&*self.disk.log);
        self.acknowledge();
    }

    fn append(&mut self, term: u64, count: u64) {
        let next = next_index(self.stored.log.last);
        self.change(records(term, next..next + count).into_iter().map(|record| Change::Append(vec![record])));
    }

    fn snapshot(&mut self, number: u8) {
        let image = RUNTIME.block_on(self.disk.snapshots.begin()).unwrap();
        let bytes = Bytes::from(vec![number + 1; 600]);
        RUNTIME.block_on(image.clone().append(bytes.clone())).unwrap();
        self.history.note(Event::Flushed(format!("{DATA}/snapshot.{number}.tmp").into()));
        self.stored.snapshot = Some(bytes);
        self.begin();
        RUNTIME.block_on(image.keep()).unwrap();
        self.acknowledge();
    }

    fn stop(mut self) -> Vec<Event> {
        drop(self.disk);
        self.history.note(Event::Flushed(format!("{DATA}/log/flushed").into()));
        self.history.events
    }
}

/// From an empty `root` to the start after the node's removal.
pub fn life_of_a_node(root: &Path) -> Vec<Event> {
    let vote = |term| Change::Vote(Vote { term, node: NODE, committed: true });
    let id = |term, index| LogId { term, index };
    let mut node = Process::start(root);
    node.count_start();
    node.change([vote(1)]);
    node.append(1, 16);
    node.change([Change::Committed(id(1, 11)), vote(2), Change::TruncateAfter(Some(id(1, 12)))]);
    node.append(2, 2);
    node.snapshot(0);
    // This deletes two files.
    node.change([Change::Purge(id(2, 13))]);
    // As when the leader sends a snapshot that is ahead of the log.
    node.snapshot(1);
    node.change([Change::Purge(id(2, 30))]);
    node.append(2, 1);
    node.leave_cluster();
    let mut events = node.stop();
    events.extend(restart(root));
    events
}

/// Recovers what is in `root`, and writes to the log and the identity again.
pub fn restart(root: &Path) -> Vec<Event> {
    let mut node = Process::start(root);
    node.count_start();
    node.stop()
}
