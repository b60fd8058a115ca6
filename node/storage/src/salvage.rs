//! Reads what is valid in a damaged log, for a backup. It changes no file, and no node ever votes with the result.
//!
//! Each entry depends on all before it, so the result ends at the first one that is missing. Damage to other records, or to
//! entries that the snapshot has, costs nothing.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::error::OpenError;
use super::flushed_mark::FlushedMark;
use super::layout::{ChunkFile, LOG_FOLDER, chunk_files};
use super::log_codec::{LogRecord, Unreadable, valid_record_behind, without_padding};
use super::log_content::next_index;
use super::log_replay::Replay;
use super::{Change, FlushDone, LogId, LogState, LogStore, Record};

/// A disk that cannot read a sector fails the whole page.
const PAGE_BYTES: usize = 4096;

/// The entries that follow a snapshot without a gap, in memory. They can only be read.
#[derive(Debug, Default)]
pub struct SalvagedLog {
    snapshot: Option<LogId>,
    records: Vec<Record>,
    /// The last entry of which the log has a trace.
    pub last_known: Option<LogId>,
    /// Whether more entries may have followed that one.
    pub is_end_lost: bool,
    /// Where the log is damaged, in order.
    pub damage: Vec<String>,
}

impl SalvagedLog {
    /// Reads the log of the data folder `folder`, whose snapshot has the entries up to `snapshot`.
    ///
    /// # Errors
    /// The files cannot be listed or opened.
    pub fn open(folder: &Path, snapshot: Option<LogId>) -> Result<Self, OpenError> {
        let folder = folder.join(LOG_FOLDER);
        let chunks = match chunk_files(&folder) {
            Err(OpenError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Vec::new(),
            chunks => chunks?,
        };
        let end = chunks.first().map_or(0, |first| first.start);
        let mut scan = Scan { log: Self { snapshot, ..Self::default() }, replay: None, follows_damage: false, end };
        for chunk in &chunks {
            let bytes = readable_bytes(&chunk.path).map_err(|error| OpenError::io("read", &chunk.path, error))?;
            if let Err(reason) = scan.file(chunk, &bytes) {
                scan.note_damage(format!("{} does not belong to this log: it has {reason}", chunk.path.display()));
                break;
            }
        }
        let is_short = chunks.is_empty() || FlushedMark::peek(&folder).is_some_and(|flushed| scan.end < flushed);
        if is_short && !scan.log.is_end_lost {
            scan.note_damage(format!("{} lacks everything from byte {} on", folder.display(), scan.end));
        }
        Ok(scan.log)
    }

    /// The last entry that was saved, or that of the snapshot.
    pub fn last(&self) -> Option<LogId> {
        self.records.last().map(|record| record.id).or(self.snapshot)
    }

    /// The number of records before this index.
    fn position(&self, index: u64) -> usize {
        self.records.partition_point(|record| record.id.index < index)
    }
}

struct Scan {
    log: SalvagedLog,
    /// `None` from damage to the next checkpoint.
    replay: Option<Replay>,
    /// Whether there is damage after the last entry that was taken.
    follows_damage: bool,
    /// The offset after the last valid record.
    end: u64,
}

impl Scan {
    /// Fails at a valid record that contradicts those before it.
    fn file(&mut self, chunk: &ChunkFile, bytes: &[u8]) -> Result<(), String> {
        if chunk.start != self.end && !self.log.is_end_lost {
            self.note_damage(format!("a part of the log before {} is missing", chunk.path.display()));
        }
        let mut at = 0;
        let used = without_padding(bytes);
        while at < used {
            match LogRecord::decode(&bytes[at..]) {
                Ok((record, length)) => {
                    self.record(record, at == 0)?;
                    at += length;
                    self.end = chunk.start.saturating_add(at as u64);
                }
                Err(error) => {
                    self.note_damage(format!("{} is damaged at offset {at}: {error}", chunk.path.display()));
                    at = next_record(bytes, at, &error).unwrap_or(used);
                }
            }
        }
        Ok(())
    }

    fn note_damage(&mut self, damage: String) {
        self.log.damage.push(damage);
        (self.replay, self.follows_damage, self.log.is_end_lost) = (None, true, true);
    }

    fn record(&mut self, record: LogRecord, opens_file: bool) -> Result<(), String> {
        if self.replay.is_some() || matches!(record, LogRecord::Checkpoint(..)) {
            self.replay.get_or_insert_default().step(&record, opens_file)?;
        }
        let last = match record {
            LogRecord::Vote(_) => return Ok(()),
            LogRecord::Commit(id) | LogRecord::Purge(id) => {
                self.log.last_known = self.log.last_known.max(Some(id));
                return Ok(());
            }
            LogRecord::Append(record @ Record { id, .. }) => {
                self.append(record);
                Some(id)
            }
            LogRecord::TruncateAfter(last) | LogRecord::Checkpoint(LogState { last, .. }, _) => {
                self.log.records.truncate(self.log.position(next_index(last)));
                last
            }
        };
        (self.log.last_known, self.log.is_end_lost) = (last, false);
        Ok(())
    }

    fn append(&mut self, record: Record) {
        // An index comes again only after a truncation, whose record may be lost.
        self.log.records.truncate(self.log.position(record.id.index));
        // Damage may hide that another leader has replaced the entries so far. Two entries of one leader always belong together.
        let is_doubtful = self.follows_damage && self.log.records.last().is_some_and(|it| it.id.term != record.id.term);
        if record.id.index == next_index(self.log.last()) && Some(record.id) > self.log.last() && !is_doubtful {
            self.log.records.push(record);
            self.follows_damage = false;
        }
    }
}

/// A payload has bytes that clients choose, which could look like a record. So it is skipped if its length is plausible.
fn next_record(bytes: &[u8], damaged: usize, error: &Unreadable) -> Option<usize> {
    if let Unreadable::Checksum { record_bytes } = error {
        let rest = &bytes[damaged + record_bytes..];
        if without_padding(rest) == 0 || LogRecord::decode(rest).is_ok() {
            return Some(damaged + record_bytes);
        }
    }
    valid_record_behind(bytes, damaged)
}

/// The content of a file. Pages that cannot be read have bytes that are neither a record nor padding.
fn readable_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(length)?;
    bytes.resize(length, 0);
    for (page, offset) in bytes.chunks_mut(PAGE_BYTES).zip((0..).step_by(PAGE_BYTES)) {
        if file.read_exact_at(page, offset).is_err() {
            page.fill(u8::MAX);
        }
    }
    Ok(bytes)
}

impl LogStore for SalvagedLog {
    fn state(&self) -> LogState {
        LogState { purged: self.snapshot, last: self.last(), ..LogState::default() }
    }

    fn write(&self, _: Change) -> io::Result<()> {
        Err(io::Error::other("a salvaged log cannot be changed"))
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in self.records[self.position(range.start)..].iter().take_while(|it| it.id.index < range.end) {
            records.push(record.clone());
            bytes += record.payload.len();
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(records)
    }

    fn flush(&self, done: FlushDone) {
        done(Ok(()));
    }
}
