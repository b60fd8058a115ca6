//! Decodes the snapshots and log entries that consensus has stored, for people who inspect the disk of a stopped node.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use quorate_limits::{Batch, StateMachine};

use super::convert::decode_payload;
use super::image::{Head, read_state};
use super::types::Proposal;
use crate::storage::{Image, LogId, invalid};

/// The size of the pieces in which a snapshot is read, in bytes.
const PIECE_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredEntry {
    /// A new leader writes one.
    Blank,
    /// The names of the members, by their ids.
    Membership(BTreeMap<u64, String>),
    Batch(Batch),
}

/// Decodes the payload of a log record.
///
/// # Errors
/// When this release does not know its version, or the bytes are damaged.
pub fn decode_entry(payload: &Bytes) -> io::Result<StoredEntry> {
    Ok(match decode_payload(payload)? {
        EntryPayload::Blank => StoredEntry::Blank,
        EntryPayload::Membership(membership) => {
            StoredEntry::Membership(membership.nodes().map(|(id, member)| (*id, member.name.clone())).collect())
        }
        EntryPayload::Normal(Proposal(bytes)) => {
            StoredEntry::Batch(Batch::decode(&bytes).map_err(|error| invalid(format!("log entry: {error}")))?)
        }
    })
}

/// Decodes a snapshot: the state, and the last log entry that it reflects.
///
/// # Errors
/// When the snapshot cannot be read or is damaged.
pub async fn decode_snapshot(image: &Arc<dyn Image>) -> io::Result<(Option<LogId>, StateMachine)> {
    let (head, offset) = Head::read(image).await?;
    Ok((head.last, read_state(image, offset, PIECE_BYTES).await?))
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use crate::consensus::types::StoredMembership;
    use crate::storage::SnapshotStore;

    /// Stores a snapshot of a state that reflects the log up to `last`.
    pub async fn store_snapshot(store: &dyn SnapshotStore, last: LogId, state: &StateMachine) {
        let head = Head::new(Some(last.into()), &StoredMembership::default());
        let image = store.begin().await.unwrap();
        for piece in [head.encode(), state.freeze().encode()] {
            Arc::clone(&image).append(piece.into()).await.unwrap();
        }
        image.keep().await.unwrap();
    }
}
