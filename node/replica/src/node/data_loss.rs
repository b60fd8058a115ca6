//! What a node does while its data directory is removed, replaced or unmounted.
//!
//! Its writes would not survive a restart, so it acknowledges none: it gives up the leadership or refuses proposals, as
//! with low disk space, and as a follower it refuses entries. It still confirms its leader and serves reads, and so
//! backups. It does not stop, because its memory may be the last copy of the state. A log that does not grow also needs
//! no new file, whose creation would fail and stop the node.

use bytes::Bytes;
use quorate_node_platform::Platform;
use quorate_node_storage::DataLoss;
use tracing::{error, info};

use super::Node;
use crate::peers::Kind;
use crate::peers::raft::Append;

impl<P: Platform> Node<P> {
    /// What was missing at the last check of the data directory.
    pub fn data_loss(&self) -> Option<DataLoss> {
        self.data_loss.lock().clone()
    }

    /// Checks the data directory, and returns whether it is lost.
    pub(super) fn check_data(&self) -> bool {
        let loss = self.disk.volume.loss();
        let before = std::mem::replace(&mut *self.data_loss.lock(), loss.clone());
        match (before, &loss) {
            (None, Some(loss)) => error!("{loss}"),
            (Some(_), None) => info!("the data directory is back; this node stores decisions again"),
            _ => {}
        }
        loss.is_some()
    }

    /// Whether a message of Raft must be refused, because this node would acknowledge it as stored.
    pub(super) fn cannot_store(&self, kind: Kind, body: &Bytes) -> bool {
        let has_entries = || Append::decode(body.clone()).is_ok_and(|append| !append.records.is_empty());
        self.data_loss().is_some() && (kind == Kind::Snapshot || kind == Kind::Append && has_entries())
    }
}
