//! The image of a snapshot: the log position that it covers and the membership, followed by the state. It is as large
//! as the state, so it is processed in pieces: from the state to the disk, to another node, and back into a state.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_limits::{Decoder, StateMachine};
use quorate_node_platform::{Platform, long_work};
use quorate_node_storage::{Image, LogId, invalid, is_full};
use serde::{Deserialize, Serialize};

use super::convert::{Convert, membership_to_raft};
use super::types::{RaftLogId, SnapshotMeta, StoredMembership};
use super::view::Membership;
use crate::peers::{decode, encode};

/// The first byte of an image.
const VERSION: u8 = 1;
/// The version, and the length of the encoded [`Head`].
const START_BYTES: usize = 1 + 4;
/// The pause between two attempts to write to a full disk.
const FULL_PAUSE: Duration = Duration::from_secs(1);

/// The part of an image before the state.
#[derive(Serialize, Deserialize)]
pub struct Head {
    pub last: Option<LogId>,
    membership: Membership,
}

impl Head {
    pub fn new(last: Option<RaftLogId>, membership: &StoredMembership) -> Self {
        Self { last: last.map(Convert::convert), membership: membership.into() }
    }

    /// The image's metadata for openraft. Fails when the membership contradicts itself.
    pub fn meta(&self) -> io::Result<SnapshotMeta> {
        let Membership { at, configs, members } = self.membership.clone();
        let last_membership = StoredMembership::new(at.map(Convert::convert), membership_to_raft(configs, members)?);
        Ok(SnapshotMeta { last_log_id: self.last.map(Convert::convert), last_membership })
    }

    /// Encodes everything that precedes the state: version, length and head.
    pub fn encode(&self) -> Vec<u8> {
        let head = encode(self);
        let mut out = vec![VERSION];
        out.extend(u32::try_from(head.len()).unwrap_or(u32::MAX).to_le_bytes());
        out.extend(head);
        out
    }

    /// Reads the head of an image. Also returns the offset of the state. Fails when the head cannot be read or is of
    /// another version.
    pub async fn read(image: &Arc<dyn Image>) -> io::Result<(Self, u64)> {
        let start = read(image, 0, START_BYTES).await?;
        if start[0] != VERSION {
            return Err(invalid(format!(
                "snapshot: this release does not know version {}; run a newer release",
                start[0]
            )));
        }
        let length = u32::from_le_bytes([start[1], start[2], start[3], start[4]]) as usize;
        let head = decode(&read(image, START_BYTES as u64, length).await?)?;
        Ok((head, (START_BYTES + length) as u64))
    }
}

/// Reads bytes after checking that the image has them, so that a damaged length causes no large allocation.
async fn read(image: &Arc<dyn Image>, offset: u64, length: usize) -> io::Result<Bytes> {
    if image.length() < offset + length as u64 {
        return Err(invalid("snapshot: too short"));
    }
    Arc::clone(image).read(offset, length).await
}

/// Reads the piece at `offset`: `bytes_max` bytes, or all that follow. It is empty at the end of the image.
pub async fn read_piece(image: &Arc<dyn Image>, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
    let left = image.length().saturating_sub(offset);
    read(image, offset, usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max)).await
}

/// Reads the state of an image, which begins at `offset`. Fails when it is damaged.
pub async fn read_state(image: &Arc<dyn Image>, mut offset: u64, piece_bytes: usize) -> io::Result<StateMachine> {
    let damaged = |error| invalid(format!("snapshot: {error}"));
    let mut decoder = Decoder::default();
    while offset < image.length() {
        let piece = read_piece(image, offset, piece_bytes).await?;
        long_work(|| decoder.push(&piece)).map_err(damaged)?;
        offset += piece.len() as u64;
    }
    long_work(|| decoder.finish()).map_err(damaged)
}

/// Reads the whole image and compares its checksum, because data on a disk can be corrupted.
pub async fn verify(image: &Arc<dyn Image>, piece_bytes: usize) -> io::Result<()> {
    let mut crc = crc32fast::Hasher::new();
    let mut offset = 0;
    while offset < image.length() {
        let piece = read_piece(image, offset, piece_bytes).await?;
        crc.update(&piece);
        offset += piece.len() as u64;
    }
    if crc.finalize() == image.checksum() {
        Ok(())
    } else {
        Err(invalid("the snapshot on the disk is damaged; it cannot be sent until a new one is written"))
    }
}

/// Repeats an operation on an image for as long as the disk is full.
pub async fn when_space<P: Platform, T>(
    mut write: impl FnMut() -> BoxFuture<'static, io::Result<T>> + Send,
) -> io::Result<T> {
    let mut waits = false;
    loop {
        match write().await {
            Err(error) if is_full(&error) => {
                if !std::mem::replace(&mut waits, true) {
                    tracing::error!("the disk is full, and a snapshot waits for free space: {error}");
                }
                P::sleep(FULL_PAUSE).await;
            }
            done => return done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::Member;

    #[test]
    fn head_has_the_bytes_of_version_1() {
        let membership = Membership {
            at: Some(LogId { term: 1, index: 3 }),
            configs: vec![[7].into()],
            members: [(7, Member { name: "a".to_owned(), address: "a:1".to_owned() })].into(),
        };
        let head = Head { last: Some(LogId { term: 2, index: 9 }), membership };
        // Existing snapshots and nodes of other releases have them. Other bytes need another version.
        let expected = [1, 17, 0, 0, 0, 1, 2, 9, 1, 1, 3, 1, 1, 7, 1, 7, 1, b'a', 3, b'a', b':', b'1'];
        assert_eq!(head.encode(), expected);
    }
}
