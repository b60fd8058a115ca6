//! Requests the leader's heartbeats. openraft's own timer has a fixed interval, and would not share its wake-ups with the other
//! tasks of an idle node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft_rt::AsyncRuntime as _;
use quorate_node_platform::Platform;

use super::RaftOf;
use super::roles::RoleChanges;

/// Ends with consensus.
pub async fn send_while_leading<P: Platform>(
    raft: RaftOf<P>,
    mut roles: RoleChanges<P>,
    is_quiet: Arc<AtomicBool>,
    interval: Duration,
) {
    let server = raft.server_metrics();
    loop {
        while server.borrow_watched().state != ServerState::Leader {
            if roles.changed().await.is_err() {
                return;
            }
        }
        if raft.trigger().heartbeat().await.is_err() {
            return;
        }
        // In a quiet cluster no load delays a heartbeat, so half of them are enough.
        let interval = if is_quiet.load(Ordering::Relaxed) { 2 * interval } else { interval };
        P::Rt::select2(roles.changed(), P::next_round(interval)).await;
    }
}
