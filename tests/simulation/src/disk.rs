//! A simulated disk that loses everything that was not flushed.
//!
//! A write goes to a queue. A flush takes simulated time; when it is over, the writes before it are durable, and only
//! then is it reported. A crash keeps a given number of the queued writes, because a real disk may have written more
//! than it has reported, and drops the rest. Handles opened before a crash can no longer change anything.
//!
//! The disk can also be full for a while, stall or fail a flush, and be restored to an earlier state.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use quorate_node_platform::Platform as _;
use quorate_node_storage::{
    Change, Disk, FlushDone, Identity, IdentityStore, Image, LogState, LogStore, Record, SnapshotStore, Volume,
};

use super::Sim;

/// The error of a failed flush.
pub const FLUSH_FAILED: &str = "the simulated disk failed";
/// The interval between two checks whether a full disk has space again.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The range of the duration of a flush. Each one is derived from the seed.
#[derive(Clone, Copy, Debug)]
pub struct FlushTime {
    pub min: Duration,
    pub max: Duration,
}

impl Default for FlushTime {
    fn default() -> Self {
        Self { min: Duration::from_micros(100), max: Duration::from_millis(2) }
    }
}

impl FlushTime {
    async fn pass(self) {
        let spread = u64::try_from(self.max.checked_sub(self.min).unwrap().as_nanos()).unwrap();
        Sim::sleep(self.min + Duration::from_nanos(Sim::random() % (spread + 1))).await;
    }
}

/// The disk of a host. It outlives the node. Clones share the same disk.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    flush_time: FlushTime,
    state: Arc<Mutex<DiskState>>,
    snapshot_pieces: Arc<AtomicUsize>,
}

/// The disk as one incarnation of a node sees it.
#[derive(Clone, Debug)]
struct Handle {
    disk: SimDisk,
    epoch: u64,
}

#[derive(Debug, Default)]
struct DiskState {
    /// Incremented by each crash and wipe. Handles with an earlier number no longer work.
    epoch: u64,
    durable: Log,
    /// Everything written, flushed or not: `durable` with `queued` applied.
    written: Log,
    queued: VecDeque<Change>,
    /// The number of changes that have moved from the queue to the durable log.
    flushed: u64,
    snapshot: Option<Bytes>,
    identity: Option<Identity>,
    /// While the disk is full, flushes wait.
    full: bool,
    /// Flushes wait until the current node is gone.
    stalled: bool,
    /// Flushes fail until the current node is gone.
    failing: bool,
}

/// A copy of a disk's durable content.
#[derive(Clone)]
pub struct DiskCopy {
    durable: Log,
    snapshot: Option<Bytes>,
    identity: Identity,
}

impl DiskCopy {
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Adds `starts` to the number of starts. Use it when another copy of the disk was started that many times, so that
    /// this one does not count as stale.
    pub fn add_starts(mut self, starts: u64) -> Self {
        self.identity.boot += starts;
        self
    }
}

#[derive(Clone, Debug, Default)]
struct Log {
    state: LogState,
    records: BTreeMap<u64, Record>,
}

impl SimDisk {
    pub fn new(flush_time: FlushTime) -> Self {
        Self { flush_time, ..Self::default() }
    }

    /// Opens the disk for a node that starts now.
    pub fn open(&self) -> Disk {
        let handle = Arc::new(Handle { disk: self.clone(), epoch: self.state().epoch });
        Disk { volume: handle.clone(), log: handle.clone(), snapshots: handle.clone(), identity: handle }
    }

    pub fn identity(&self) -> Option<Identity> {
        self.state().identity.clone()
    }

    /// The number of writes that a crash could lose now.
    pub fn unflushed(&self) -> usize {
        self.state().queued.len()
    }

    /// How many pieces of snapshots were ever written. A wipe does not reset the count.
    pub fn snapshot_pieces(&self) -> usize {
        self.snapshot_pieces.load(Ordering::Relaxed)
    }

    /// Simulates a power loss. The first `kept` unflushed writes survive, the others are lost. Flushes in progress are
    /// never reported, and a snapshot that is being saved is not saved.
    pub fn crash(&self, kept: usize) {
        let mut state = self.state();
        let kept = kept.min(state.queued.len()) as u64;
        state.make_durable(kept);
        state.queued.clear();
        state.written = state.durable.clone();
        state.epoch += 1;
        (state.stalled, state.failing) = (false, false);
    }

    /// Makes the disk full, or frees its space again.
    pub fn set_full(&self, full: bool) {
        self.state().full = full;
    }

    /// Lets no flush of the log complete until the node is gone.
    pub fn stall_flushes(&self) {
        self.state().stalled = true;
    }

    /// Makes all flushes fail until the node is gone.
    pub fn fail_flushes(&self) {
        self.state().failing = true;
    }

    /// Copies the durable content; `None` if the disk is empty or belongs to no cluster.
    pub fn copy(&self) -> Option<DiskCopy> {
        let state = self.state();
        let identity = state.identity.clone().filter(|identity| identity.cluster.is_some())?;
        Some(DiskCopy { durable: state.durable.clone(), snapshot: state.snapshot.clone(), identity })
    }

    /// Restores the disk to a copy. Its node must be gone.
    pub fn restore(&self, copy: DiskCopy) {
        let mut state = self.state();
        let DiskCopy { durable, snapshot, identity } = copy;
        let written = durable.clone();
        *state = DiskState {
            epoch: state.epoch + 1,
            durable,
            written,
            snapshot,
            identity: Some(identity),
            ..DiskState::default()
        };
    }

    /// Replaces the disk with an empty one.
    pub fn wipe(&self) {
        let mut state = self.state();
        *state = DiskState { epoch: state.epoch + 1, ..DiskState::default() };
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock()
    }
}

impl DiskState {
    fn make_durable(&mut self, count: u64) {
        for _ in 0..count {
            let change = self.queued.pop_front().unwrap();
            self.durable.apply(change);
            self.flushed += 1;
        }
    }
}

impl Log {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Append(records) => {
                for record in records {
                    if let Some(last) = self.state.last {
                        assert_eq!(record.id.index, last.index + 1, "a gap in the log");
                    }
                    self.state.last = Some(record.id);
                    self.records.insert(record.id.index, record);
                }
            }
            Change::Vote(vote) => self.state.vote = Some(vote),
            Change::Committed(id) => {
                if self.state.last >= Some(id) && self.state.committed < Some(id) {
                    self.state.committed = Some(id);
                }
            }
            Change::TruncateAfter(last) => {
                assert!(last >= self.state.committed, "a committed record is truncated");
                if last < self.state.last {
                    self.records.split_off(&last.map_or(0, |last| last.index + 1));
                    self.state.last = last;
                }
            }
            Change::Purge(upto) => {
                if self.state.purged < Some(upto) {
                    self.records = self.records.split_off(&(upto.index + 1));
                    self.state.purged = Some(upto);
                    self.state.last = self.state.last.max(Some(upto));
                }
            }
        }
    }
}

impl Handle {
    /// The disk's state, unless the disk has crashed since this handle was opened.
    fn current_state(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.disk.state();
        if state.epoch == self.epoch {
            Ok(state)
        } else {
            Err(io::Error::other("the node that opened this disk has crashed"))
        }
    }

    /// Waits until the disk has space and does not stall.
    async fn wait_until_writable(&self) {
        while self.current_state().is_ok_and(|state| state.full || state.stalled) {
            Sim::sleep(SPACE_POLL_INTERVAL).await;
        }
    }
}

impl LogStore for Handle {
    fn state(&self) -> LogState {
        self.disk.state().written.state
    }

    fn write(&self, change: Change) -> io::Result<()> {
        let mut state = self.current_state()?;
        state.written.apply(change.clone());
        state.queued.push_back(change);
        Ok(())
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let state = self.current_state()?;
        let mut bytes = 0;
        let mut records = Vec::new();
        for record in state.written.records.range(range).map(|(_, record)| record) {
            bytes += record.payload.len();
            records.push(record.clone());
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(records)
    }

    fn waits_for_space(&self) -> bool {
        let state = self.disk.state();
        state.full && !state.queued.is_empty()
    }

    fn flush(&self, done: FlushDone) {
        let upto = match self.current_state() {
            Ok(state) => state.flushed + state.queued.len() as u64,
            Err(error) => return done(Err(error)),
        };
        let handle = self.clone();
        Sim::spawn(async move {
            handle.disk.flush_time.pass().await;
            handle.wait_until_writable().await;
            {
                // After a crash no flush is reported.
                let Ok(mut state) = handle.current_state() else { return };
                if state.failing {
                    drop(state);
                    return done(Err(io::Error::other(FLUSH_FAILED)));
                }
                let count = upto.saturating_sub(state.flushed);
                state.make_durable(count);
            }
            done(Ok(()));
        });
    }
}

impl SnapshotStore for Handle {
    fn begin(&self) -> BoxFuture<'static, io::Result<Arc<dyn Image>>> {
        let handle = self.clone();
        async move {
            handle.write_image().await?;
            Ok(Arc::new(SimImage { handle, bytes: Mutex::default() }) as Arc<dyn Image>)
        }
        .boxed()
    }

    fn last(&self) -> BoxFuture<'static, io::Result<Option<Arc<dyn Image>>>> {
        let handle = self.clone();
        async move {
            let bytes = handle.current_state()?.snapshot.clone();
            let image = |bytes: Bytes| Arc::new(SimImage { handle, bytes: Mutex::new(bytes.into()) }) as Arc<dyn Image>;
            Ok(bytes.map(image))
        }
        .boxed()
    }
}

impl Handle {
    /// Writes a part of an image. It is durable immediately, but a crash loses the image until `keep` has made it the
    /// snapshot.
    async fn write_image(&self) -> io::Result<()> {
        self.disk.flush_time.pass().await;
        let state = self.current_state()?;
        if state.failing {
            Err(io::Error::other(FLUSH_FAILED))
        } else if state.full {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }
}

/// An image that one incarnation reads or writes.
#[derive(Debug)]
struct SimImage {
    handle: Handle,
    bytes: Mutex<BytesMut>,
}

impl Image for SimImage {
    fn length(&self) -> u64 {
        self.bytes.lock().len() as u64
    }

    fn checksum(&self) -> u32 {
        crc32fast::hash(&self.bytes.lock())
    }

    fn append(self: Arc<Self>, piece: Bytes) -> BoxFuture<'static, io::Result<()>> {
        async move {
            self.handle.write_image().await?;
            self.handle.disk.snapshot_pieces.fetch_add(1, Ordering::Relaxed);
            self.bytes.lock().extend_from_slice(&piece);
            Ok(())
        }
        .boxed()
    }

    fn read(self: Arc<Self>, offset: u64, length: usize) -> BoxFuture<'static, io::Result<Bytes>> {
        async move {
            drop(self.handle.current_state()?);
            let offset = usize::try_from(offset).unwrap();
            let bytes = self.bytes.lock();
            let read = bytes.get(offset..offset + length).ok_or(io::ErrorKind::UnexpectedEof)?;
            Ok(Bytes::copy_from_slice(read))
        }
        .boxed()
    }

    fn keep(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>> {
        async move {
            self.handle.write_image().await?;
            let bytes = Bytes::copy_from_slice(&self.bytes.lock());
            self.handle.current_state()?.snapshot = Some(bytes);
            Ok(())
        }
        .boxed()
    }
}

impl Volume for Handle {
    fn free(&self) -> Option<u64> {
        Some(if self.disk.state().full { 0 } else { 2 * super::world::DISK_RESERVE })
    }
}

impl IdentityStore for Handle {
    fn load(&self) -> io::Result<Option<Identity>> {
        Ok(self.current_state()?.identity.clone())
    }

    fn save(&self, identity: &Identity) -> io::Result<()> {
        self.current_state()?.identity = Some(identity.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests;
