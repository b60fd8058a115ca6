//! A disk in memory on which every write is durable immediately. A real disk has threads, and paused time would advance while
//! the node waits for them.

use std::collections::BTreeMap;
use std::future::ready;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_node_storage::{
    Change, Disk, FlushDone, Identity, IdentityStore, Image, LogState, LogStore, Record, SnapshotStore, Volume,
};

/// Clones share the disk, which outlives its node.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryDisk(Arc<Mutex<Content>>);

#[derive(Debug, Default)]
struct Content {
    log: LogState,
    records: BTreeMap<u64, Record>,
    snapshot: Option<Vec<u8>>,
    identity: Option<Identity>,
}

impl MemoryDisk {
    pub fn open(&self) -> Disk {
        let disk = Arc::new(self.clone());
        Disk { volume: disk.clone(), log: disk.clone(), snapshots: disk.clone(), identity: disk }
    }

    fn image(&self, bytes: Vec<u8>) -> Arc<dyn Image> {
        Arc::new(MemoryImage { disk: self.clone(), bytes: Mutex::new(bytes) })
    }
}

impl Volume for MemoryDisk {
    fn free(&self) -> Option<u64> {
        None
    }
}

impl IdentityStore for MemoryDisk {
    fn load(&self) -> io::Result<Option<Identity>> {
        Ok(self.0.lock().identity.clone())
    }

    fn save(&self, identity: &Identity) -> io::Result<()> {
        self.0.lock().identity = Some(identity.clone());
        Ok(())
    }
}

impl LogStore for MemoryDisk {
    fn state(&self) -> LogState {
        self.0.lock().log
    }

    fn write(&self, change: Change) -> io::Result<()> {
        let Content { log, records, .. } = &mut *self.0.lock();
        match change {
            Change::Append(appended) => {
                log.last = appended.last().map(|record| record.id).or(log.last);
                records.extend(appended.into_iter().map(|record| (record.id.index, record)));
            }
            Change::Vote(vote) => log.vote = Some(vote),
            Change::Committed(id) if log.last >= Some(id) => log.committed = log.committed.max(Some(id)),
            Change::Committed(_) => {}
            Change::TruncateAfter(last) => {
                records.retain(|_, record| Some(record.id.index) <= last.map(|last| last.index));
                log.last = log.last.min(last);
            }
            Change::Purge(last) => {
                records.retain(|index, _| *index > last.index);
                (log.purged, log.last) = (log.purged.max(Some(last)), log.last.max(Some(last)));
            }
        }
        Ok(())
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for (_, record) in self.0.lock().records.range(range) {
            found.push(record.clone());
            bytes += record.payload.len();
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(found)
    }

    fn flush(&self, done: FlushDone) {
        done(Ok(()));
    }
}

impl SnapshotStore for MemoryDisk {
    fn begin(&self) -> BoxFuture<'static, io::Result<Arc<dyn Image>>> {
        Box::pin(ready(Ok(self.image(Vec::new()))))
    }

    fn last(&self) -> BoxFuture<'static, io::Result<Option<Arc<dyn Image>>>> {
        let bytes = self.0.lock().snapshot.clone();
        Box::pin(ready(Ok(bytes.map(|bytes| self.image(bytes)))))
    }
}

#[derive(Debug)]
struct MemoryImage {
    disk: MemoryDisk,
    bytes: Mutex<Vec<u8>>,
}

impl Image for MemoryImage {
    fn length(&self) -> u64 {
        self.bytes.lock().len() as u64
    }

    fn checksum(&self) -> u32 {
        crc32fast::hash(&self.bytes.lock())
    }

    fn append(self: Arc<Self>, piece: Bytes) -> BoxFuture<'static, io::Result<()>> {
        self.bytes.lock().extend_from_slice(&piece);
        Box::pin(ready(Ok(())))
    }

    fn read(self: Arc<Self>, offset: u64, length: usize) -> BoxFuture<'static, io::Result<Bytes>> {
        let offset = usize::try_from(offset).unwrap();
        let piece = self.bytes.lock().get(offset..offset + length).map(Bytes::copy_from_slice);
        Box::pin(ready(piece.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())))
    }

    fn keep(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>> {
        self.disk.0.lock().snapshot = Some(self.bytes.lock().clone());
        Box::pin(ready(Ok(())))
    }
}
