//! Turns changes of the log into records, and queues them for the disk with those who wait for it.

use std::io;

use super::chunk_writer::Piece;
use super::log_codec::{LogRecord, Owner, PAYLOAD_BYTES_MAX};
use super::log_content::{LogContent, next_index};
use super::log_index::Place;
use super::{Change, FlushDone};

pub(super) struct LogQueue {
    /// With the changes that are not durable yet.
    pub content: LogContent,
    chunk_bytes_max: u64,
    pieces: Vec<Piece>,
    waiting: Vec<FlushDone>,
    /// The offset up to which the log is durable.
    flushed: u64,
}

/// What shares one flush of the disk.
pub(super) struct Group {
    pub pieces: Vec<Piece>,
    /// The offset after them.
    pub end: u64,
    pub waiting: Vec<FlushDone>,
    /// The files to delete once the pieces are durable.
    pub purged_chunks: Vec<u64>,
}

impl LogQueue {
    /// All of `content` is durable. An empty one gets its first record.
    pub fn new(content: LogContent, chunk_bytes_max: u64) -> io::Result<Self> {
        let mut queue =
            Self { flushed: content.end, content, chunk_bytes_max, pieces: Vec::new(), waiting: Vec::new() };
        if queue.content.end == 0 {
            queue.open_chunk()?;
        }
        Ok(queue)
    }

    pub fn change(&mut self, change: Change) -> io::Result<()> {
        let state = self.content.replay.state();
        let record = match change {
            Change::Append(records) => {
                if let Some(record) = records.iter().find(|record| record.payload.len() > PAYLOAD_BYTES_MAX) {
                    let id = record.id;
                    let length = record.payload.len();
                    return Err(refusal(format!(
                        "log record {id} has {length} bytes; at most {PAYLOAD_BYTES_MAX} can be stored"
                    )));
                }
                return records.into_iter().try_for_each(|record| self.add(LogRecord::Append(record)));
            }
            Change::Vote(vote) => LogRecord::Vote(vote),
            Change::Committed(id) if Some(id) <= state.last && Some(id) > state.committed => LogRecord::Commit(id),
            Change::TruncateAfter(last) if next_index(last) < next_index(state.purged) => {
                return Err(refusal("the log cannot be truncated to a record that was purged".to_owned()));
            }
            Change::TruncateAfter(last) if last < state.last => LogRecord::TruncateAfter(last),
            Change::Purge(upto) if upto.index >= next_index(state.purged) => LogRecord::Purge(upto),
            Change::Committed(_) | Change::TruncateAfter(_) | Change::Purge(_) => return Ok(()),
        };
        self.add(record)
    }

    pub fn set_owner(&mut self, owner: Owner) -> io::Result<()> {
        self.add(LogRecord::Checkpoint(self.content.replay.state(), Some(owner)))
    }

    /// `done` gets the result of the flush that covers all changes so far.
    pub fn request_flush(&mut self, done: FlushDone) {
        self.waiting.push(done);
    }

    pub fn has_flush_requests(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn unflushed_bytes(&self) -> u64 {
        self.content.end - self.flushed
    }

    pub fn take_group(&mut self) -> Group {
        Group {
            pieces: std::mem::take(&mut self.pieces),
            end: self.content.end,
            waiting: std::mem::take(&mut self.waiting),
            purged_chunks: self.content.take_purged_chunks(),
        }
    }

    pub fn note_flushed(&mut self, end: u64) {
        self.flushed = end;
        self.content.index.evict(end);
    }

    fn add(&mut self, record: LogRecord) -> io::Result<()> {
        let chunk = self.content.open_chunk().unwrap_or(0);
        self.add_to(chunk, record)?;
        if self.content.end - chunk >= self.chunk_bytes_max { self.open_chunk() } else { Ok(()) }
    }

    /// Each file begins with the state, so that the files before it can be deleted.
    fn open_chunk(&mut self) -> io::Result<()> {
        let replay = &self.content.replay;
        self.add_to(self.content.end, LogRecord::Checkpoint(replay.state(), replay.owner()))
    }

    fn add_to(&mut self, chunk: u64, record: LogRecord) -> io::Result<()> {
        let offset = self.content.end;
        let last = self.pieces.pop_if(|last| last.chunk == chunk);
        let mut piece = last.unwrap_or_else(|| Piece { chunk, offset, bytes: Vec::with_capacity(512) });
        let before = piece.bytes.len();
        record.encode(&mut piece.bytes);
        let place = Place { offset, length: piece.bytes.len() - before };
        let added =
            self.content.add(record, place, offset == chunk).map_err(|why| refusal(format!("the log refuses {why}")));
        if added.is_err() {
            piece.bytes.truncate(before);
        }
        self.pieces.push(piece);
        added
    }
}

fn refusal(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, reason)
}
