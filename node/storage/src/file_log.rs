//! The Raft log in files, based on the crate `raft-log`.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use prometheus::Histogram;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::codeq::OffsetSize as _;
use raft_log::{Config, RaftLog};

use super::disk_space::{free, is_full, size};
use super::error::OpenError;
use super::flushed_mark::FlushedMark;
use super::flushes::Flushes;
use super::log_codec::{Kinds, Owner, PAYLOAD_BYTES_MAX, Payload, StoredVote};
use super::log_tail::{check_tail, chunk_files, cut_back};
use super::{Change, FlushDone, LogState, LogStore, Record};

/// The size at which a chunk file is closed, in bytes. A chunk is deleted only when all of it was purged, so chunks are
/// smaller on a small disk: a 32nd of its size, but at least 1 MiB. The open chunk is also in memory.
const CHUNK_BYTES_MAX: usize = 16 << 20;

/// Payload bytes cached in memory, unless the open chunk has more. So replication reads the disk only for a follower that
/// is far behind.
const CACHE_BYTES_MAX: usize = 16 << 20;

/// Entries cached in memory, in addition to the open chunk's.
const CACHE_ENTRIES_MAX: usize = 1 << 20;

const READ_BUFFER_BYTES: usize = 1 << 20;

/// The interval between two checks whether a full disk has space again.
const FULL_PAUSE: Duration = Duration::from_millis(200);

/// Disk space required beyond the pending writes before they are tried again.
const FULL_MARGIN_BYTES: u64 = 256 << 10;

type Log = RaftLog<Kinds>;

/// A [`LogStore`] in a folder of its own. Dropping it writes pending changes and ends its threads.
///
/// Flushes are grouped here: those that arrive during a flush share the next fsync. (`raft-log` groups flushes only if
/// it delays each of them.)
///
/// `raft-log` stops permanently when a write fails. If the disk is full, the log is cut back to what was flushed and
/// opened again, and everything written since is applied to it once more, in memory. It is written to the disk when
/// there is space.
pub struct FileLog {
    shared: Arc<LogFiles>,
    flusher: Option<JoinHandle<()>>,
}

struct LogFiles {
    folder: PathBuf,
    chunk_bytes_max: usize,
    inner: RwLock<Inner>,
    flushes: Arc<Flushes>,
}

struct Inner {
    /// `None` after a permanent failure.
    log: Option<Log>,
    reopened: u64,
}

impl Change {
    fn apply(self, log: &mut Log) -> io::Result<()> {
        match self {
            Self::Append(records) => {
                log.append(records.into_iter().map(|record| (record.id, Payload(record.payload))))?;
            }
            Self::Vote(vote) => {
                log.save_vote(StoredVote(vote))?;
            }
            Self::Committed(committed) => {
                let state = log.log_state();
                if Some(&committed) <= state.last() && Some(&committed) > state.committed() {
                    log.commit(committed)?;
                }
            }
            Self::TruncateAfter(last) => {
                if last.as_ref() < log.log_state().last() {
                    log.truncate(last.map_or(0, |last| last.index + 1))?;
                }
            }
            Self::Purge(upto) => {
                log.purge(upto)?;
            }
        }
        Ok(())
    }

    /// The approximate size, in bytes.
    fn bytes(&self) -> usize {
        match self {
            Self::Append(records) => records.iter().map(|record| 64 + record.payload.len()).sum(),
            _ => 64,
        }
    }
}

impl FileLog {
    /// Opens the log in `folder`, which must exist. An empty folder is an empty log.
    ///
    /// A torn end is cut off if no valid record follows it and nothing of it was flushed, so that nothing of it was
    /// acknowledged. Everything that remains is made durable before this returns, because a killed process may have
    /// left it in the kernel's cache.
    ///
    /// # Errors
    /// When files cannot be read, or have damage that is not a torn end. The error names file, offset and remedy.
    pub fn open(folder: &Path) -> Result<Self, OpenError> {
        Self::open_with(folder, chunk_bytes_max(folder))
    }

    pub(super) fn open_with(folder: &Path, chunk_bytes_max: usize) -> Result<Self, OpenError> {
        Self::open_checked(folder, check_tail(folder)?, chunk_bytes_max)
    }

    /// Opens a log that [`check_tail`] has just found to end at `flushed`. That check decodes the whole log, as
    /// `raft-log` does again, so it is not repeated.
    pub(super) fn open_checked(folder: &Path, flushed: u64, chunk_bytes_max: usize) -> Result<Self, OpenError> {
        let mark = FlushedMark::open(folder)?;
        let log = open(folder, chunk_bytes_max)?;
        check_start(&log, folder)?;
        let shared = Arc::new(LogFiles {
            folder: folder.to_owned(),
            chunk_bytes_max,
            inner: RwLock::new(Inner { log: Some(log), reopened: 0 }),
            flushes: Arc::new(Flushes::new(mark, flushed)),
        });
        Self::start(shared).map_err(|error| OpenError::io("write to", folder, error))
    }

    fn start(shared: Arc<LogFiles>) -> io::Result<Self> {
        // Make the first record of a new log durable: the identity must not become durable before it.
        shared.flush_once(Instant::now())?;
        let thread = std::thread::Builder::new().name("log-flusher".to_owned()).spawn({
            let shared = Arc::clone(&shared);
            move || shared.flushes.groups.run_flusher(|| shared.flush())
        })?;
        Ok(Self { shared, flusher: Some(thread) })
    }
}

pub(super) fn chunk_bytes_max(folder: &Path) -> usize {
    let part = size(folder).and_then(|size| usize::try_from(size / 32).ok());
    part.map_or(CHUNK_BYTES_MAX, |part| part.clamp(1 << 20, CHUNK_BYTES_MAX))
}

/// Opens the checked log in `folder`.
fn open(folder: &Path, chunk_bytes_max: usize) -> Result<Log, OpenError> {
    let not_text = || io::Error::new(io::ErrorKind::InvalidFilename, "its name is not valid UTF-8");
    let dir = folder.to_str().ok_or_else(|| OpenError::io("open", folder, not_text()))?;
    let config = Config {
        wal: raft_log::chunked_wal::Config {
            read_buffer_size: Some(READ_BUFFER_BYTES),
            chunk_max_size: Some(chunk_bytes_max),
            truncate_incomplete_record: Some(false),
            flush_batch_wait: Some(Duration::ZERO),
            ..raft_log::chunked_wal::Config::new(dir)
        },
        log_cache_max_items: Some(CACHE_ENTRIES_MAX),
        log_cache_capacity: Some(CACHE_BYTES_MAX),
    };
    Log::open(Arc::new(config)).map_err(|error| match error.kind() {
        _ if is_full(&error) => OpenError::io("open", folder, error),
        _ => OpenError::damaged(folder, None, error.to_string()),
    })
}

/// The original cause of a failure. The log's worker knows it, while a caller may only see that the worker is gone.
fn cause(log: &Log, error: io::Error) -> io::Error {
    log.wait_worker_idle().err().unwrap_or(error)
}

impl LogFiles {
    fn lock(&self) -> io::Result<RwLockWriteGuard<'_, Inner>> {
        self.inner.write().map_err(|_| failed_before())
    }

    /// Makes everything written so far durable. On a full disk, waits until there is space.
    fn flush(&self) -> io::Result<()> {
        let began = Instant::now();
        loop {
            match self.flush_once(began) {
                Ok(true) => return Ok(()),
                // The log was reopened in the meantime: what this flush wrote was cut off, and is only in memory.
                Ok(false) => self.wait_for_space()?,
                Err(error) => return Err(self.explain(&error)),
            }
        }
    }

    /// Has `raft-log`'s thread write and fsync everything written so far. Does not wait for that.
    fn begin_flush(
        &self,
        inner: &mut Inner,
        began: Instant,
        result: Option<SyncSender<io::Result<()>>>,
    ) -> io::Result<()> {
        let log = inner.log.as_mut().ok_or_else(failed_before)?;
        if self.flushes.has_failed.swap(false, Ordering::SeqCst) {
            // `chunked-wal` 0.2 miscounts its queued bytes if it gets a flush while its thread stops.
            log.wait_worker_idle()?;
        }
        // Appends nothing, but returns the end of the log.
        let end = log.append(std::iter::empty())?.end().0;
        log.flush(true, Some(self.flushes.up_to(end, began, result)))
    }

    /// Writes and fsyncs everything written so far, once. Returns `false` if the log had to be reopened, so that this
    /// must be repeated.
    fn flush_once(&self, began: Instant) -> io::Result<bool> {
        let (sender, receiver) = sync_channel(1);
        let (sent, reopened) = {
            let mut inner = self.lock()?;
            (self.begin_flush(&mut inner, began, Some(sender)), inner.reopened)
        };
        let result = sent.and_then(|()| receiver.recv().map_err(|_| failed_before())?);
        let mut inner = self.lock()?;
        if inner.reopened != reopened {
            return Ok(false);
        }
        let Err(error) = result else { return Ok(true) };
        let error = cause(inner.log.as_ref().ok_or_else(failed_before)?, error);
        if !is_full(&error) {
            return Err(error);
        }
        self.reopen(&mut inner, &error)?;
        Ok(false)
    }

    /// Cuts the log back to what was flushed, reopens it, and applies all later changes to it in memory. They are
    /// written again, because they may be on the disk only in part. The log's worker must be idle or stopped, as
    /// it is after [`cause`].
    fn reopen(&self, inner: &mut Inner, full: &io::Error) -> io::Result<()> {
        if !self.flushes.is_full.swap(true, Ordering::Relaxed) {
            tracing::error!(
                folder = %self.folder.display(),
                "the disk is full ({full}): writes wait and are not acknowledged. Free disk space, or enlarge the \
                 disk; the node then continues by itself"
            );
        }
        // Its worker ends with it.
        inner.log = None;
        self.flushes.deletion.lock().close();
        inner.reopened += 1;
        let durable = self.flushes.durable.lock().clone();
        cut_back(&self.folder, durable.end)?;
        // While changes are only in memory no chunk may be closed, because the next one needs disk space.
        let open_chunk = chunk_files(&self.folder)?.last().map_or(0, |chunk| durable.end.saturating_sub(chunk.start));
        let waiting: usize = durable.unflushed.iter().map(Change::bytes).sum();
        let chunk_bytes_max = usize::try_from(open_chunk).unwrap_or(usize::MAX) + waiting + self.chunk_bytes_max;
        let log = inner.log.insert(open(&self.folder, chunk_bytes_max)?);
        for change in durable.unflushed {
            change.apply(log)?;
        }
        Ok(())
    }

    /// Waits until there is enough disk space to try the unflushed changes again. Fails when the log is closed in the
    /// meantime.
    fn wait_for_space(&self) -> io::Result<()> {
        loop {
            std::thread::sleep(FULL_PAUSE);
            if self.flushes.groups.is_closed() {
                return Err(io::Error::new(io::ErrorKind::StorageFull, "the log is closed while the disk is full"));
            }
            let needed: usize = self.flushes.durable.lock().unflushed.iter().map(Change::bytes).sum();
            if free(&self.folder).is_none_or(|free| free >= needed as u64 + FULL_MARGIN_BYTES) {
                return Ok(());
            }
        }
    }

    /// The error with which the node stops, with advice for the person who runs it.
    fn explain(&self, error: &io::Error) -> io::Error {
        let file = chunk_files(&self.folder).ok().and_then(|mut chunks| chunks.pop()).map(|chunk| chunk.path);
        let file = file.unwrap_or_else(|| self.folder.clone());
        let reason = format!(
            "cannot write or sync {}: {error}. It is unknown what the disk has saved, so the node does not try again. \
             Check the disk, then start this node again; if it refuses its data, start it with an empty DATA_DIR: it \
             replaces its old member and copies the state from the others",
            file.display()
        );
        io::Error::new(error.kind(), reason)
    }
}

impl LogStore for FileLog {
    fn bind(&self, node: u64, boot: u64) -> io::Result<()> {
        {
            let mut inner = self.shared.lock()?;
            let log = inner.log.as_mut().ok_or_else(failed_before)?;
            let state = log.log_state();
            let is_empty = state.vote().is_none() && state.last().is_none();
            let reason = match state.user_data {
                Some(owner) if owner.node != node && !is_empty => {
                    Some(format!("belongs to node {:016x}, but node.json belongs to node {node:016x}", owner.node))
                }
                // The log is bound to a start before the identity counts that start, so the log may be one ahead.
                Some(owner) if owner.node == node && owner.boot != boot && owner.boot + 1 != boot => Some(format!(
                    "was last used at start {}, but node.json counts {} starts: one of the two is an older copy",
                    owner.boot,
                    boot.saturating_sub(1)
                )),
                _ => None,
            };
            if let Some(reason) = reason {
                return Err(OpenError::Mixed { path: self.shared.folder.clone(), reason }.into());
            }
            log.save_user_data(Some(Owner { node, boot }))?;
        }
        if self.shared.flush_once(Instant::now())? { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    fn state(&self) -> LogState {
        let inner = self.shared.inner.read().unwrap_or_else(PoisonError::into_inner);
        let Some(log) = inner.log.as_ref() else { return LogState::default() };
        let state = log.log_state();
        LogState {
            vote: state.vote().map(|vote| vote.0),
            committed: state.committed().copied(),
            purged: state.purged().copied(),
            last: state.last().copied(),
        }
    }

    fn write(&self, change: Change) -> io::Result<()> {
        if let Change::Append(records) = &change
            && let Some(record) = records.iter().find(|record| record.payload.len() > PAYLOAD_BYTES_MAX)
        {
            let (id, length) = (record.id, record.payload.len());
            let reason = format!("log record {id} has {length} bytes; at most {PAYLOAD_BYTES_MAX} can be stored");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        let mut inner = self.shared.lock()?;
        self.shared.flushes.durable.lock().unflushed.push(change.clone());
        if matches!(change, Change::Purge(_)) {
            let chunks = chunk_files(&self.shared.folder).unwrap_or_default();
            self.shared.flushes.deletion.lock().hold(chunks.into_iter().map(|chunk| chunk.path).collect());
        }
        let Some(log) = inner.log.as_mut() else { return Err(failed_before()) };
        match change.apply(log) {
            Ok(()) => Ok(()),
            Err(error) => match cause(log, error) {
                error if is_full(&error) => self.shared.reopen(&mut inner, &error),
                error => {
                    self.shared.flushes.durable.lock().unflushed.pop();
                    Err(error)
                }
            },
        }
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let inner = self.shared.inner.read().map_err(|_| failed_before())?;
        let log = inner.log.as_ref().ok_or_else(failed_before)?;
        let mut records = Vec::new();
        let mut bytes = 0;
        for entry in log.read(range.start, range.end) {
            let (id, Payload(payload)) = entry?;
            bytes += payload.len();
            records.push(Record { id, payload });
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(records)
    }

    fn flush(&self, done: FlushDone) {
        let (files, groups) = (&self.shared, &self.shared.flushes.groups);
        let begin = || files.begin_flush(&mut *files.lock()?, Instant::now(), None);
        if groups.join(done) && (self.waits_for_space() || begin().is_err()) {
            groups.hand_over(groups.requested());
        }
    }

    fn flush_times(&self) -> Option<&Histogram> {
        Some(&self.shared.flushes.times)
    }

    fn waits_for_space(&self) -> bool {
        self.shared.flushes.is_full.load(Ordering::Relaxed)
    }
}

impl Drop for FileLog {
    fn drop(&mut self) {
        self.shared.flushes.groups.close();
        if let Some(flusher) = self.flusher.take()
            && flusher.join().is_err()
        {
            tracing::error!("the log's flusher panicked");
        }
        // Closing the log writes what was never flushed. Flush it first, so that the mark covers it.
        if !self.shared.flushes.is_full.load(Ordering::Relaxed)
            && let Err(error) = self.shared.flush_once(Instant::now())
        {
            tracing::debug!(%error, "the log is closed without a last flush");
        }
    }
}

/// Checks that the log begins right after what was purged. `raft-log` does not notice when its first files are missing.
fn check_start(log: &Log, folder: &Path) -> Result<(), OpenError> {
    let state = log.log_state();
    let purged = state.purged().copied();
    let first = log.read(0, u64::MAX).next().transpose();
    let first = first.map_err(|error| OpenError::damaged(folder, None, error.to_string()))?;
    let begins_there = match first {
        Some((first, _)) => first.index == purged.map_or(0, |purged| purged.index + 1),
        None => state.last().copied() == purged,
    };
    if begins_there {
        return Ok(());
    }
    let purged = purged.map_or("nothing".to_owned(), |purged| format!("everything up to record {purged}"));
    let first = first.map_or("none exists".to_owned(), |(first, _)| format!("the first one is {first}"));
    Err(OpenError::damaged(folder, None, format!("{purged} was purged, but of the records after it {first}")))
}

fn failed_before() -> io::Error {
    io::Error::other("the log stopped after an earlier failure of the disk; see the log output, then restart this node")
}

#[cfg(test)]
mod tests;
