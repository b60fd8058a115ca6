//! Decodes the snapshots and log entries that consensus has stored, and replays them outside of Raft: for backups, and for people who
//! inspect the disk of a stopped node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use quorate_limits::feature_level::LATEST as FEATURE_LEVEL;
use quorate_limits::{Batch, Frozen, StateMachine};
use quorate_node_platform::long_work;
use quorate_node_storage::{Image, LogId, LogStore, Record, SnapshotStore, invalid};

use super::convert::{Convert as _, decode_payload};
use super::image::{Head, read_state};
use super::types::{Member, Proposal, StoredMembership};

/// The size of the pieces in which snapshots and the log are read and written, in bytes.
const PIECE_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredEntry {
    /// A new leader writes one.
    Blank,
    Membership {
        /// The names of the members, by their ids.
        names: BTreeMap<u64, String>,
        /// While the voters change, the smaller of both numbers.
        voters: usize,
    },
    Batch(Batch),
}

impl StoredEntry {
    pub(super) fn of_membership(membership: &openraft::Membership<u64, Member>) -> Self {
        Self::Membership {
            names: membership.nodes().map(|(id, member)| (*id, member.name.clone())).collect(),
            voters: membership.get_joint_config().iter().map(BTreeSet::len).min().unwrap_or(0),
        }
    }

    pub(super) fn apply(self, state: &mut StateMachine) {
        match self {
            Self::Blank => state.begin_term(),
            Self::Membership { names, voters } => {
                state.set_members(names);
                state.set_voters(voters as u64);
            }
            Self::Batch(batch) => drop(state.apply(&batch)),
        }
    }
}

/// Applies the entries of `log` that follow `applied`, up to the index `last`. Returns the last entry that `state` reflects then.
///
/// # Errors
/// When an entry is missing or cannot be read, or needs a newer release.
pub fn replay(
    log: &dyn LogStore,
    state: &mut StateMachine,
    mut applied: Option<LogId>,
    last: u64,
) -> io::Result<Option<LogId>> {
    loop {
        let next = applied.map_or(0, |id| id.index + 1);
        if next > last {
            return Ok(applied);
        }
        let records = log.read(next..last + 1, PIECE_BYTES)?;
        if records.first().is_none_or(|record| record.id.index != next) {
            return Err(invalid(format!("the log lacks entry {next}")));
        }
        for Record { id, payload } in records {
            decode_entry(&payload).map_err(|error| invalid(format!("entry {id}: {error}")))?.apply(state);
            if state.feature_level() > FEATURE_LEVEL {
                return Err(invalid(format!("entry {id} needs a newer release; use the one that the node ran")));
            }
            applied = Some(id);
        }
    }
}

/// Decodes the payload of a log record.
///
/// # Errors
/// When this release does not know its version, or the bytes are damaged.
pub fn decode_entry(payload: &Bytes) -> io::Result<StoredEntry> {
    Ok(match decode_payload(payload)? {
        EntryPayload::Blank => StoredEntry::Blank,
        EntryPayload::Membership(membership) => StoredEntry::of_membership(&membership),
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

/// Stores a snapshot without members, of a state that reflects the log up to `last`.
///
/// # Errors
/// When the disk is full or fails.
pub async fn store_snapshot(store: &dyn SnapshotStore, last: LogId, state: Frozen) -> io::Result<()> {
    write_image(store, &Head::new(Some(last.convert()), &StoredMembership::default()), state).await?.keep().await
}

/// Writes an image next to the last snapshot. Does not wait for disk space.
pub(super) async fn write_image(store: &dyn SnapshotStore, head: &Head, state: Frozen) -> io::Result<Arc<dyn Image>> {
    let image = store.begin().await?;
    for piece in std::iter::once(head.encode()).chain(long_work(|| state.into_pieces(PIECE_BYTES))) {
        Arc::clone(&image).append(piece.into()).await?;
    }
    Ok(image)
}
