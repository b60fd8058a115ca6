//! Replays the data of a stopped node, to compare its state with that of others.

use std::path::Path;

use quorate_limits::StateMachine;

use super::PIECE_BYTES;
use crate::consensus::{StoredEntry, decode_entry, decode_snapshot};
use crate::storage::{LogCopy, LogStore as _, SnapshotStore as _, read_snapshots};

/// The hash of the state after the log entry with this index.
pub async fn at(dir: &Path, index: u64) -> Result<u128, String> {
    let (covered, mut state) = match read_snapshots(dir).last().await.map_err(|error| error.to_string())? {
        Some(image) => decode_snapshot(&image).await.map_err(|error| error.to_string())?,
        None => (None, StateMachine::default()),
    };
    let copy = LogCopy::open(dir)?.ok_or_else(|| format!("there is no log in {}", dir.display()))?;
    let first = covered.map_or(0, |id| id.index);
    let last = copy.log.state().last.map_or(0, |id| id.index).max(first);
    if !(first..=last).contains(&index) {
        return Err(format!("--hash-at: {} can replay only entries {first} to {last}", dir.display()));
    }
    let mut next = covered.map_or(0, |id| id.index + 1);
    while next <= index {
        let records = copy.log.read(next..index + 1, PIECE_BYTES).map_err(|error| error.to_string())?;
        if records.first().is_none_or(|record| record.id.index != next) {
            return Err(format!("the log in {} lacks entry {next}", dir.display()));
        }
        for record in records {
            match decode_entry(&record.payload).map_err(|error| format!("entry {}: {error}", record.id))? {
                StoredEntry::Blank => {}
                StoredEntry::Membership(members) => state.set_members(members),
                StoredEntry::Batch(batch) => drop(state.apply(&batch)),
            }
            drop((state.take_lock_events(), state.take_called_waiters(), state.take_recalled_leases()));
            next += 1;
        }
    }
    Ok(state.state_hash())
}
