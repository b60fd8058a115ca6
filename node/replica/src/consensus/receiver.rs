//! Receives a snapshot piece by piece into a file. There is one at a time: that of the latest leader.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft_rt::Instant as _;
use quorate_node_platform::{Instant, Platform};
use quorate_node_storage::{Image, SnapshotStore, Volume, Vote, is_full};
use tokio::sync::{Mutex, SetOnce};

use crate::peers::raft::SnapshotPiece;

/// After this long without a piece the sender has given up: a piece takes a few seconds on the slowest link.
const SILENCE_MAX: Duration = Duration::from_mins(1);

/// The shortest time between two log messages about refused snapshots, if the reason has changed.
const REFUSAL_LOG_PAUSE: Duration = Duration::from_secs(10);
/// The same, if the reason has not changed.
const SAME_REFUSAL_LOG_PAUSE: Duration = Duration::from_mins(10);

/// Receives any snapshot that fits on the disk next to the last one without using the reserve.
pub struct Receiver<P: Platform> {
    store: Arc<dyn SnapshotStore>,
    space: Arc<dyn Volume>,
    /// Disk space that snapshots must leave free, in bytes.
    reserve: u64,
    incoming: Mutex<Option<Incoming<P>>>,
    logged_refusal: parking_lot::Mutex<(String, Option<Instant<P>>)>,
    /// Set when the disk fails. The node must stop then: it may need no other write to notice, and would wait for a
    /// snapshot forever.
    failure: SetOnce<String>,
}

struct Incoming<P: Platform> {
    at: Instant<P>,
    from: u64,
    vote: Vote,
    total: u64,
    crc: u32,
    image: Arc<dyn Image>,
}

#[derive(Debug)]
pub enum Received {
    /// The next piece must begin at this offset; 0 starts over.
    Wanted(u64),
    Whole(Arc<dyn Image>),
    /// The sender no longer leads: another node sends a snapshot under this vote.
    Outvoted(Vote),
}

impl<P: Platform> Receiver<P> {
    pub fn new(store: Arc<dyn SnapshotStore>, space: Arc<dyn Volume>, reserve: u64) -> Self {
        let incoming = Mutex::default();
        let logged_refusal = parking_lot::Mutex::default();
        Self { store, space, reserve, incoming, logged_refusal, failure: SetOnce::new() }
    }

    /// Fails when there is too little disk space for a new snapshot of `total` bytes.
    fn check_space(&self, total: u64) -> io::Result<()> {
        let Some(free) = self.space.free() else { return Ok(()) };
        let needed = total.saturating_add(self.reserve);
        if needed <= free {
            return Ok(());
        }
        let reason = format!(
            "it has {total} bytes, {free} are free on the disk, and {} of these must stay free (DISK_RESERVE): {} \
             bytes are missing. Free disk space, or enlarge the disk",
            self.reserve,
            needed - free
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, reason))
    }

    /// Deletes a snapshot that was begun and not finished, because its sender may be gone.
    pub fn drop_interrupted(&self) {
        // If it is locked, a piece is being written, so the sender is alive.
        if let Ok(mut incoming) = self.incoming.try_lock() {
            incoming.take_if(|incoming| P::now().saturating_duration_since(incoming.at) > SILENCE_MAX);
        }
    }

    /// Writes a piece. If it is out of order, returns the offset that is expected instead. Fails when the disk has no
    /// space for the whole snapshot, or fails. What was received so far is deleted then.
    pub async fn take(&self, from: u64, piece: SnapshotPiece) -> io::Result<Received> {
        self.write(from, piece).await.inspect_err(|error| {
            self.log_refusal(from, error);
            if !is_full(error) && error.kind() != io::ErrorKind::InvalidData {
                // The first reason counts.
                let _ = self.failure.set(format!("cannot write a snapshot: {error}"));
            }
        })
    }

    /// Waits until the disk fails, and returns the reason.
    pub async fn failed(&self) -> String {
        self.failure.wait().await.clone()
    }

    async fn write(&self, from: u64, piece: SnapshotPiece) -> io::Result<Received> {
        // Locked during the write, so that pieces that are sent again wait for their turn.
        let mut incoming = self.incoming.lock().await;
        if let Some(other) = incoming.as_ref().filter(|other| piece.vote.term < other.vote.term) {
            return Ok(Received::Outvoted(other.vote));
        }
        let is_same =
            |of: &Incoming<P>| (of.from, of.vote, of.total, of.crc) == (from, piece.vote, piece.total, piece.crc);
        // openraft begins again after each lapse of its lease, which a slow transfer can cause. So the same snapshot continues.
        if piece.offset == 0 && !incoming.as_ref().is_some_and(is_same) {
            // Delete the previous attempt first, to free its disk space.
            *incoming = None;
            self.check_space(piece.total)?;
            let image = self.store.begin().await?;
            *incoming =
                Some(Incoming { at: P::now(), from, vote: piece.vote, total: piece.total, crc: piece.crc, image });
        }
        let Some(Incoming { image, at, .. }) = incoming.as_mut().filter(|it| is_same(it)) else {
            return Ok(Received::Wanted(0));
        };
        *at = P::now();
        let image = Arc::clone(image);
        if image.length() != piece.offset {
            return Ok(Received::Wanted(image.length()));
        }
        let end = piece.offset + piece.bytes.len() as u64;
        let appended = if end > piece.total {
            Err(io::ErrorKind::InvalidData.into())
        } else {
            Arc::clone(&image).append(Bytes::from(piece.bytes)).await
        };
        if appended.is_err() || end == piece.total {
            *incoming = None;
        }
        appended?;
        Ok(if end < piece.total {
            Received::Wanted(end)
        } else if image.checksum() == piece.crc {
            Received::Whole(image)
        } else {
            Received::Wanted(0)
        })
    }

    /// Logs why a snapshot is refused. The leader retries many times a second, so only some refusals are logged.
    fn log_refusal(&self, from: u64, error: &io::Error) {
        let refusal = format!("cannot receive a snapshot from node {from:016x}: {error}");
        let mut logged = self.logged_refusal.lock();
        let (last, at) = &mut *logged;
        let pause = if *last == refusal { SAME_REFUSAL_LOG_PAUSE } else { REFUSAL_LOG_PAUSE };
        if P::is_due(at, pause) {
            tracing::error!("{refusal}");
            *last = refusal;
        }
    }
}

#[cfg(test)]
mod tests;
