//! What the records of a log amount to, whether they are read at a start or about to be written.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::layout::chunk_path;
use super::log_codec::LogRecord;
use super::log_index::{Found, LogIndex, Place};
use super::log_replay::Replay;
use super::{LogId, Record, invalid};

#[derive(Debug, Default)]
pub(super) struct LogContent {
    pub replay: Replay,
    pub index: LogIndex,
    chunks: VecDeque<Chunk>,
    /// The offset after the last record; 0 if there is none.
    pub end: u64,
}

#[derive(Debug)]
struct Chunk {
    start: u64,
    /// The last entry of the log when this file began.
    after: Option<LogId>,
}

impl LogContent {
    /// Adds the next record. Fails with the reason, and changes nothing, when it cannot follow those before it.
    pub fn add(&mut self, record: LogRecord, place: Place, opens_file: bool) -> Result<(), String> {
        self.replay.step(&record, opens_file)?;
        let last = self.replay.state().last;
        if opens_file {
            self.chunks.push_back(Chunk { start: place.offset, after: last });
        }
        self.end = place.offset + place.length as u64;
        match record {
            LogRecord::Append(record) => self.index.push(record, place),
            LogRecord::TruncateAfter(_) => self.index.truncate(next_index(last)),
            LogRecord::Purge(id) => {
                self.index.truncate(next_index(last));
                self.index.purge(next_index(Some(id)));
            }
            _ => {}
        }
        Ok(())
    }

    /// The offset at which the last file begins.
    pub fn open_chunk(&self) -> Option<u64> {
        self.chunks.back().map(|chunk| chunk.start)
    }

    /// Forgets the closed files of which all entries are purged, and returns their offsets, the oldest first.
    pub fn take_purged_chunks(&mut self) -> Vec<u64> {
        let Some(purged) = self.replay.state().purged else { return Vec::new() };
        let count = self.chunks.iter().skip(1).take_while(|next| next.after <= Some(purged)).count();
        self.chunks.drain(..count).map(|chunk| chunk.start).collect()
    }

    /// See [`LogStore::read`](super::LogStore::read).
    pub fn read(&self, folder: &Path, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut open = None;
        for found in self.index.find(range) {
            let record = match found {
                Found::Cached(record) => record.clone(),
                Found::OnDisk { index, place } => self.read_file(folder, index, place, &mut open)?,
            };
            bytes += record.payload.len();
            records.push(record);
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(records)
    }

    /// `open` is the file that was read last, with its offset.
    fn read_file(&self, folder: &Path, index: u64, place: Place, open: &mut Option<(u64, File)>) -> io::Result<Record> {
        let chunk = self.chunks.iter().rfind(|chunk| chunk.start <= place.offset);
        let start = chunk.ok_or_else(|| invalid(format!("no file of the log has record {index}")))?.start;
        let mut read = || {
            let file = match open.take().filter(|(opened, _)| *opened == start) {
                Some((_, file)) => file,
                None => File::open(chunk_path(folder, start))?,
            };
            let mut bytes = vec![0; place.length];
            file.read_exact_at(&mut bytes, place.offset - start)?;
            *open = Some((start, file));
            match LogRecord::decode(&bytes).map_err(|error| invalid(error.to_string()))?.0 {
                LogRecord::Append(record) if record.id.index == index => Ok(record),
                _ => Err(invalid("another record is in its place")),
            }
        };
        read().map_err(|error| {
            let path = chunk_path(folder, start);
            io::Error::new(error.kind(), format!("cannot read record {index} from {}: {error}", path.display()))
        })
    }
}

pub(super) fn next_index(last: Option<LogId>) -> u64 {
    last.map_or(0, |last| last.index.saturating_add(1))
}
