//! Begins a cluster with a snapshot instead of an empty log. Members that join later get the snapshot, because the log begins
//! after it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use quorate_limits::StateMachine;
use quorate_node_platform::Platform;
use quorate_node_storage::{LogId, SnapshotStore, Vote};

use super::Consensus;
use super::convert::{Convert as _, membership_to_raft};
use super::image::Head;
use super::stored::{StoredEntry, write_image};
use super::types::{Member, Snapshot, StoredMembership};

/// The position of a restored state that has no members yet. No leader has term 0, so every later entry is newer.
pub const RESTORED_AT: LogId = LogId { term: 0, index: 1 };
/// openraft installs snapshots only from a leader. No node has the id 0.
const SENDER: Vote = Vote { term: 1, node: 0, committed: true };

/// A snapshot that is on the disk, but not in use yet. Dropping it deletes it.
pub struct FirstSnapshot(Snapshot);

impl<P: Platform> Consensus<P> {
    /// Writes a snapshot of `state` in which this node, as `me`, is the only member.
    ///
    /// # Errors
    /// When the disk is full or fails. Nothing has changed then.
    pub async fn write_first_snapshot(
        &self,
        store: &dyn SnapshotStore,
        mut state: StateMachine,
        me: Member,
    ) -> io::Result<FirstSnapshot> {
        let id = self.link.me();
        let at = LogId { index: RESTORED_AT.index + 1, ..RESTORED_AT };
        let membership = membership_to_raft(vec![BTreeSet::from([id])], BTreeMap::from([(id, me)]))?;
        StoredEntry::of_membership(&membership).apply(&mut state);
        let head = Head::new(Some(at.convert()), &StoredMembership::new(Some(at.convert()), membership));
        let frozen = state.freeze();
        // Or the counters would stay in memory next to those of the installed state.
        drop(state);
        Ok(FirstSnapshot(Snapshot { meta: head.meta()?, snapshot: write_image(store, &head, frozen).await? }))
    }

    /// Replaces the empty state by this snapshot. The node then elects itself.
    ///
    /// # Errors
    /// When the disk fails or consensus has stopped. The snapshot may be in use after the next start.
    pub async fn install_first_snapshot(&self, FirstSnapshot(snapshot): FirstSnapshot) -> io::Result<()> {
        // Before the vote, so that a crash leaves either an unused disk or the whole state.
        snapshot.snapshot.clone().keep().await?;
        let installed = self.raft.install_full_snapshot(SENDER.convert(), snapshot).await;
        installed.map(drop).map_err(|fatal| io::Error::other(fatal.to_string()))
    }
}
