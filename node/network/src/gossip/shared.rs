//! What the gossip task and its handles share.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_node_platform::wait_until;
use tokio::sync::Notify;

use super::Peer;

/// The number of packets since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub sent: u64,
    /// Includes refused packets.
    pub received: u64,
    /// Refused because they came from another cluster.
    pub foreign: u64,
    /// Refused because they have no seal, or one by an unknown key.
    pub unsealed: u64,
    /// Refused because they were received before.
    pub repeated: u64,
    /// Refused for any other reason.
    pub malformed: u64,
}

pub(super) struct GossipState {
    pub(super) view: Mutex<PeerView>,
    pub(super) counts: Mutex<Counts>,
    /// Wakes the task when this node's record or the phase has changed.
    pub(super) wake: Notify,
    /// Notified when the view has changed.
    pub(super) changes: Notify,
}

pub(super) struct PeerView {
    /// This node. Its version changes once the task has applied a new record.
    pub(super) me: Peer,
    pub(super) others: BTreeMap<u64, Known>,
    pub(super) generation: u64,
    pub(super) phase: AgentPhase,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) peer: Arc<Peer>,
    pub(super) alive: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AgentPhase {
    Running,
    Leaving,
    Stopping,
    Ended,
}

impl GossipState {
    /// Asks the task to end. Does nothing if it is already ending.
    pub(super) fn end(&self, phase: AgentPhase) {
        let mut view = self.view.lock();
        if view.phase == AgentPhase::Running {
            view.phase = phase;
            self.wake.notify_one();
        }
    }

    /// Waits until `f` returns something for the view.
    pub(super) async fn wait_for<T>(&self, f: impl Fn(&PeerView) -> Option<T>) -> T {
        wait_until(&self.changes, || f(&self.view.lock())).await
    }
}
