//! The data that a node keeps on disk: the log, snapshots and its identity, each behind a small trait.
//!
//! Nodes use files; the simulator uses a model that loses what was not flushed. Both pass the same test suite. Records
//! and snapshots are bytes here: this crate must not know limits, openraft or the network.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   folder read_only salvage  # opens and locks a data directory; reads that of a stopped node; reads a damaged log
//   file_log  # the log and its writer thread
//   disk_space log_queue log_tail  # free space; changes that wait for the disk; recovery at a start
//   folder_watch log_content mark_writer
//     # notices a lost directory; what the records amount to; flushes the mark in the background
//   address_file archive chunk_deletion chunk_writer file_identity file_snapshot flushed_mark
//     # each writes or removes one kind of file
//   layout log_index log_replay replace_file
//     # names of files; where entries are; which record may follow which; atomic replacement
//   error file_system flushes identity log_codec
//     # errors; every call that changes the disk; times of flushes; a node's id; records as bytes

use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use prometheus::Histogram;
use serde::{Deserialize, Serialize};

mod address_file;
mod archive;
mod chunk_deletion;
mod chunk_writer;
mod disk_space;
mod error;
mod file_identity;
mod file_log;
mod file_snapshot;
mod file_system;
mod flushed_mark;
mod flushes;
mod folder;
mod folder_watch;
mod identity;
mod layout;
mod log_codec;
mod log_content;
mod log_index;
mod log_queue;
mod log_replay;
mod log_tail;
mod mark_writer;
mod read_only;
mod replace_file;
mod salvage;

pub use address_file::{read_addresses, write_addresses};
pub use disk_space::{DISK_RESERVE_DEFAULT, DiskSpace, is_full};
pub use error::OpenError;
pub use error::{RESTORE, invalid};
pub use file_identity::FileIdentityStore;
pub use file_log::FileLog;
pub use file_snapshot::FileSnapshotStore;
pub use file_system::{create_private_folder, sync_folder_of};
pub use flushes::FLUSH_SECONDS;
pub use folder::{DirectoryLock, Disk, lock_for_reading};
pub use folder_watch::DataLoss;
pub use identity::{AlreadyInCluster, Identity, Promise};
pub use read_only::{LogCopy, LogCopyError, read_identity, read_snapshots};
pub use salvage::SalvagedLog;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// Counted from 0.
    pub index: u64,
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of term {}", self.index, self.term)
    }
}

/// A vote, as Raft stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    pub term: u64,
    /// The node voted for: this node itself, or the candidate to which it granted its vote.
    pub node: u64,
    /// Whether a quorum granted it.
    pub committed: bool,
}

/// One entry of the log. The payload contains its own version; the store does not read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub id: LogId,
    pub payload: Bytes,
}

#[derive(Clone, Debug)]
pub enum Change {
    /// Appends records after the last one, without a gap.
    Append(Vec<Record>),
    Vote(Vote),
    /// Saves the committed position. One that is not in the log or precedes the last one saved is ignored: it is only a
    /// hint.
    Committed(LogId),
    /// Removes every record after this one; all of them for `None`. If there are none, nothing changes.
    TruncateAfter(Option<LogId>),
    /// Removes every record up to and including this one. If it is beyond the last record, the log continues there.
    Purge(LogId),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    pub vote: Option<Vote>,
    /// The last committed position saved. It is a hint for restarts and may lag.
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    /// The last record; the purged position if no record follows it.
    pub last: Option<LogId>,
}

/// Called once when all that was written before the flush is on the disk, or with the error that prevented it. It
/// must neither use nor own the store.
pub type FlushDone = Box<dyn FnOnce(io::Result<()>) + Send>;

/// How many records are measured at a time, since all of them are in memory meanwhile.
const MEASURED_AT_ONCE: u64 = 8;
/// The disk space that a record takes in addition to its payload, at most.
pub const RECORD_BYTES: u64 = 64;

/// A Raft log on disk. Changes are only queued; nothing is durable until a later [`flush`](LogStore::flush) reports it.
/// The order is kept: votes and entries become durable in the order in which they were written.
///
/// A full disk is treated as a slow disk: changes wait in order, and a flush is reported once there is space again. Any
/// other failure is permanent.
pub trait LogStore: Send + Sync + 'static {
    /// Binds the log to a node and to a start of its disk, durably, before anything else is written.
    ///
    /// # Errors
    /// When it is bound to another node, or to a start other than this one and the one before; when the disk fails.
    fn bind(&self, _node: u64, _boot: u64) -> io::Result<()> {
        Ok(())
    }
    /// The state of the log, including changes that are not durable yet.
    fn state(&self) -> LogState;
    /// # Errors
    /// When the disk fails; the node must stop then.
    fn write(&self, change: Change) -> io::Result<()>;
    /// Reads records by index, and omits those that do not exist. Stops after the record with which the payloads reach
    /// `bytes_max` bytes, so at least one is read.
    ///
    /// # Errors
    /// When the disk cannot be read, or its data is damaged.
    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>>;
    /// The first index to keep, if only the newest of the records up to and including `last` may remain: at most
    /// `records_max` of them, with at most `bytes_max` bytes.
    ///
    /// # Errors
    /// As [`read`](LogStore::read).
    fn first_kept(&self, last: u64, records_max: u64, bytes_max: u64) -> io::Result<u64> {
        let mut first = last + 1;
        let mut bytes = 0;
        let end = (last + 1).saturating_sub(records_max);
        while first > end {
            let begin = end.max(first.saturating_sub(MEASURED_AT_ONCE));
            for record in self.read(begin..first, usize::MAX)?.iter().rev() {
                bytes += record.payload.len() as u64 + RECORD_BYTES;
                if bytes > bytes_max {
                    return Ok(record.id.index + 1);
                }
            }
            first = begin;
        }
        Ok(first)
    }
    /// Makes everything written so far durable, then calls `done`, from any thread. If the store fails or is dropped
    /// first, it calls `done` with an error.
    fn flush(&self, done: FlushDone);
    /// Flushes for the last time and leaves the files as earlier releases do, then calls `done` like [`flush`](LogStore::flush).
    fn close(&self, done: FlushDone) {
        done(Ok(()));
    }
    /// How long each flush of the disk took; several calls of [`flush`](LogStore::flush) may share one. `None` if the
    /// store does not count.
    fn flush_times(&self) -> Option<&Histogram> {
        None
    }
    /// Whether changes wait for space on a full disk.
    fn waits_for_space(&self) -> bool {
        false
    }
}

/// The image of a snapshot, finished or not: opaque bytes. It is as large as the state, so it is never completely in
/// memory. An image that is dropped before it was kept is deleted.
pub trait Image: fmt::Debug + Send + Sync + 'static {
    /// The length so far, in bytes.
    fn length(&self) -> u64;
    /// The CRC-32 of the bytes as they were appended.
    fn checksum(&self) -> u32;
    /// Appends a piece, durably. If the disk fails, nothing of the piece remains. If the disk is full, the piece can be
    /// appended again.
    fn append(self: Arc<Self>, piece: Bytes) -> BoxFuture<'static, io::Result<()>>;
    /// Reads `length` bytes from `offset` on. This also works after another image has replaced this one.
    fn read(self: Arc<Self>, offset: u64, length: usize) -> BoxFuture<'static, io::Result<Bytes>>;
    /// Replaces the last snapshot with this image, durably and atomically: after a crash there is either the old one or
    /// this one. Nothing may be appended afterwards. If the disk is full, this can be tried again.
    fn keep(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>>;
}

/// Stores the last snapshot, with a checksum of the whole file.
pub trait SnapshotStore: Send + Sync + 'static {
    /// Binds the store to a node. A snapshot of another node is refused.
    fn bind(&self, _node: u64) {}
    /// Begins an image next to the last snapshot.
    fn begin(&self) -> BoxFuture<'static, io::Result<Arc<dyn Image>>>;
    /// The last snapshot. The first call reads it completely, and fails if it is damaged.
    fn last(&self) -> BoxFuture<'static, io::Result<Option<Arc<dyn Image>>>>;
}

/// Stores a node's identity. Calls block until the identity is on the disk; it changes only a few times.
pub trait IdentityStore: Send + Sync + 'static {
    /// The identity, or `None` on an empty disk.
    ///
    /// # Errors
    /// When the file cannot be read or is damaged.
    fn load(&self) -> io::Result<Option<Identity>>;
    /// Replaces the identity, durably and atomically.
    ///
    /// # Errors
    /// When the disk fails.
    fn save(&self, identity: &Identity) -> io::Result<()>;
}

/// Reports disk space, and whether the data still exists. Calls may block for as long as the file system takes to answer.
pub trait Volume: Send + Sync + 'static {
    /// The bytes that may still be written; `None` if unknown.
    fn free(&self) -> Option<u64>;
    /// The size of the whole disk in bytes; `None` if unknown.
    fn size(&self) -> Option<u64> {
        None
    }
    /// What the next start would not find, although writes succeed.
    fn loss(&self) -> Option<DataLoss> {
        None
    }
}

#[cfg(test)]
mod tests;
