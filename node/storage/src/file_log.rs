//! The Raft log in files. One thread writes them, and flushes that arrive during an fsync share the next one.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use prometheus::Histogram;

use super::chunk_deletion::ChunkDeleter;
use super::chunk_writer::{ChunkWriter, Piece};
use super::disk_space::{free, is_full, size};
use super::error::OpenError;
use super::flushed_mark::FlushedMark;
use super::flushes::Flushes;
use super::layout::chunk_path;
use super::log_codec::Owner;
use super::log_content::LogContent;
use super::log_queue::{Group, LogQueue};
use super::log_tail::read_log;
use super::mark_writer::MarkWriter;
use super::{Change, FlushDone, LogState, LogStore, Record};

/// The size at which a chunk file is closed, in bytes. A chunk is deleted only when all of it was purged, so chunks are
/// smaller on a small disk: a 32nd of its size, but at least 1 MiB.
const CHUNK_BYTES_MAX: u64 = 16 << 20;
/// With more bytes that wait for a slow disk, a change waits too. A leader then falls silent, and another node takes over.
const UNFLUSHED_BYTES_MAX: u64 = 64 << 20;
/// The interval between two checks whether a full disk has space again.
const FULL_PAUSE: Duration = Duration::from_millis(200);
/// Disk space required beyond the pending write before it is tried again.
const FULL_MARGIN_BYTES: u64 = 256 << 10;

/// What tests choose differently.
#[derive(Clone, Copy)]
pub(super) struct LogOptions {
    pub chunk_bytes_max: u64,
    /// How long a change of the flushed mark waits for its own flush.
    pub mark_delay: Duration,
    pub deletes_in_background: bool,
}

impl LogOptions {
    pub fn of(folder: &Path) -> Self {
        let chunk_bytes_max = size(folder).map_or(CHUNK_BYTES_MAX, |size| (size / 32).clamp(1 << 20, CHUNK_BYTES_MAX));
        Self { chunk_bytes_max, mark_delay: Duration::from_secs(1), deletes_in_background: true }
    }

    /// Nothing happens between two flushes, so each run makes the same calls in the same order.
    #[cfg(test)]
    pub fn repeatable(chunk_bytes_max: u64) -> Self {
        Self { chunk_bytes_max, mark_delay: Duration::MAX, deletes_in_background: false }
    }
}

/// A [`LogStore`] in a folder of its own. Dropping it writes pending changes and ends its thread.
pub struct FileLog {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
}

struct Shared {
    folder: PathBuf,
    inner: Mutex<Inner>,
    /// The first wakes the writer, and the second a change that waits for it.
    requested: Condvar,
    flushed: Condvar,
    flushes: Flushes,
}

struct Inner {
    queue: LogQueue,
    /// Nothing is tried again after it, because it is unknown what the kernel kept of a failed fsync.
    failure: Option<io::Error>,
    is_closed: bool,
}

impl FileLog {
    /// Opens the log in `folder`, which must exist. An empty folder is an empty log.
    ///
    /// A torn end is cut off if nothing of it was flushed, so that nothing of it was acknowledged. Everything that remains is
    /// made durable before this returns, because a killed process may have left it in the kernel's cache.
    ///
    /// # Errors
    /// When files cannot be read, or have damage that is not a torn end. The error names file, offset and remedy.
    pub fn open(folder: &Path) -> Result<Self, OpenError> {
        Self::start(folder, read_log(folder)?.content, LogOptions::of(folder))
    }

    #[cfg(test)]
    pub(super) fn open_with(folder: &Path, chunk_bytes_max: u64) -> Result<Self, OpenError> {
        Self::start(folder, read_log(folder)?.content, LogOptions::repeatable(chunk_bytes_max))
    }

    /// Continues a log that [`read_log`] has just read.
    pub(super) fn start(folder: &Path, content: LogContent, options: LogOptions) -> Result<Self, OpenError> {
        let mark = FlushedMark::open(folder)?;
        let start = || {
            let inner =
                Inner { queue: LogQueue::new(content, options.chunk_bytes_max)?, failure: None, is_closed: false };
            let shared = Arc::new(Shared {
                folder: folder.to_owned(),
                inner: Mutex::new(inner),
                requested: Condvar::new(),
                flushed: Condvar::new(),
                flushes: Flushes::new(),
            });
            let mark = MarkWriter::start(mark, options.mark_delay)?;
            let deleter = ChunkDeleter::new(folder, options.deletes_in_background);
            let of_writer = Arc::clone(&shared);
            let writer = std::thread::Builder::new()
                .name("log-writer".to_owned())
                .spawn(move || of_writer.run(mark, deleter))?;
            let log = Self { shared, writer: Some(writer) };
            // Make the first record of a new log durable: the identity must not become durable before it.
            log.flush_and_wait().map(|()| log)
        };
        start().map_err(|error| OpenError::io("write to", folder, error))
    }

    /// Fails on a full disk, instead of waiting for space.
    fn flush_and_wait(&self) -> io::Result<()> {
        let (sender, receiver) = channel();
        self.flush(Box::new(move |result| drop(sender.send(result))));
        loop {
            match receiver.recv_timeout(FULL_PAUSE) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Timeout) if !self.waits_for_space() => {}
                Err(RecvTimeoutError::Timeout) => return Err(io::ErrorKind::StorageFull.into()),
                Err(RecvTimeoutError::Disconnected) => return Err(io::Error::other("the log's writer has stopped")),
            }
        }
    }
}

impl Inner {
    fn check(&self) -> io::Result<()> {
        self.failure.as_ref().map_or(Ok(()), |error| Err(copy(error)))
    }
}

fn closed() -> io::Error {
    io::Error::other("the log is closed, because the node stops")
}

fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

impl Shared {
    /// The writer's thread. Closing the log flushes it once more, so that the mark covers all of it.
    fn run(&self, mut mark: MarkWriter, mut deleter: ChunkDeleter) {
        let mut files = ChunkWriter::new(&self.folder);
        let mut is_last = false;
        while !is_last {
            let mut inner = self.inner.lock();
            self.requested.wait_while(&mut inner, |inner| !inner.queue.has_flush_requests() && !inner.is_closed);
            is_last = inner.is_closed;
            let group = inner.queue.take_group();
            let earlier = inner.check();
            drop(inner);
            let result = earlier.and_then(|()| self.save(&group, &mut files));
            if result.is_ok() {
                mark.advance(group.end);
                if let Err(error) = deleter.delete(&group.purged_chunks) {
                    self.fail(&self.folder, &error);
                }
            }
            if is_last {
                if let Err(error) = files.close() {
                    tracing::debug!(%error, "the log is closed with its padding");
                }
                mark.close();
            }
            for done in group.waiting {
                done(result.as_ref().copied().map_err(copy));
            }
        }
    }

    /// `done` gets the result of the next flush, which may be the last.
    fn request_flush(&self, done: FlushDone, is_last: bool) {
        let mut inner = self.inner.lock();
        if inner.is_closed {
            drop(inner);
            return done(Err(closed()));
        }
        inner.is_closed = is_last;
        inner.queue.request_flush(done);
        drop(inner);
        self.requested.notify_one();
    }

    fn save(&self, group: &Group, files: &mut ChunkWriter) -> io::Result<()> {
        let began = Instant::now();
        for piece in &group.pieces {
            let written = self.write_when_space(piece, files);
            written.map_err(|error| self.fail(&chunk_path(&self.folder, piece.chunk), &error))?;
        }
        self.flushes.note((!group.pieces.is_empty()).then(|| began.elapsed()));
        self.inner.lock().queue.note_flushed(group.end);
        self.flushed.notify_all();
        Ok(())
    }

    fn write_when_space(&self, piece: &Piece, files: &mut ChunkWriter) -> io::Result<()> {
        loop {
            match files.write(piece) {
                Err(full) if is_full(&full) => self.wait_for_space(piece.bytes.len() as u64, &full)?,
                result => return result,
            }
        }
    }

    /// Fails when the log is closed in the meantime.
    fn wait_for_space(&self, bytes: u64, full: &io::Error) -> io::Result<()> {
        if !self.flushes.is_full.swap(true, Ordering::Relaxed) {
            tracing::error!(
                folder = %self.folder.display(),
                "the disk is full ({full}): writes wait and are not acknowledged. Free disk space, or enlarge the \
                 disk; the node then continues by itself"
            );
        }
        while !self.inner.lock().is_closed {
            self.flushed.notify_all();
            std::thread::sleep(FULL_PAUSE);
            if free(&self.folder).is_none_or(|free| free >= bytes + FULL_MARGIN_BYTES) {
                return Ok(());
            }
        }
        Err(io::Error::new(io::ErrorKind::StorageFull, "the log is closed while the disk is full"))
    }

    /// Stops the log. Returns the error with which the node stops, with advice for the person who runs it.
    fn fail(&self, file: &Path, error: &io::Error) -> io::Error {
        let reason = format!(
            "cannot write or sync {}: {error}. It is unknown what the disk has saved, so the node does not try again. \
             Check the disk, then start this node again; if it refuses its data, it says whether to use an empty \
             DATA_DIR or a restore",
            file.display()
        );
        let error = io::Error::new(error.kind(), reason);
        self.inner.lock().failure = Some(copy(&error));
        self.flushed.notify_all();
        error
    }
}

impl LogStore for FileLog {
    fn bind(&self, node: u64, boot: u64) -> io::Result<()> {
        {
            let queue = &mut self.shared.inner.lock().queue;
            let state = queue.content.replay.state();
            let is_empty = state.vote.is_none() && state.last.is_none();
            let reason = match queue.content.replay.owner() {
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
            queue.set_owner(Owner { node, boot })?;
        }
        self.flush_and_wait()
    }

    fn state(&self) -> LogState {
        self.shared.inner.lock().queue.content.replay.state()
    }

    fn write(&self, change: Change) -> io::Result<()> {
        let mut inner = self.shared.inner.lock();
        if inner.is_closed {
            return Err(closed());
        }
        // A node with a full disk must go on, to refuse requests and to free space.
        while inner.queue.unflushed_bytes() > UNFLUSHED_BYTES_MAX && inner.failure.is_none() && !self.waits_for_space()
        {
            inner.queue.request_flush(Box::new(drop));
            self.shared.requested.notify_one();
            self.shared.flushed.wait(&mut inner);
        }
        inner.check()?;
        inner.queue.change(change)
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        self.shared.inner.lock().queue.content.read(&self.shared.folder, range, bytes_max)
    }

    fn flush(&self, done: FlushDone) {
        self.shared.request_flush(done, false);
    }

    fn close(&self, done: FlushDone) {
        self.shared.request_flush(done, true);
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
        self.close(Box::new(drop));
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the log's writer panicked");
        }
    }
}

#[cfg(test)]
mod tests;
