//! Turns openraft's timer off while it has nothing to find out. It fires every 20 ms, which is most of the work of an idle
//! node.
//!
//! A leader needs the timer only for heartbeats, so it requests those itself. A follower needs it only to start an election,
//! which it never does within the lease of a leader from which it has heard.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft_rt::{AsyncRuntime as _, Select2};
use quorate_node_platform::Platform;

use super::convert::Convert as _;
use super::leader_contact::LeaderContact;
use super::{RaftOf, Tuning};

/// Ends with consensus.
pub async fn keep_time<P: Platform>(
    raft: RaftOf<P>,
    contact: Arc<LeaderContact<P>>,
    is_quiet: Arc<AtomicBool>,
    tuning: Tuning,
) {
    let mut server = raft.server_metrics();
    loop {
        let (leads, vote) = {
            let server = server.borrow_and_update();
            (server.state == ServerState::Leader, server.vote.convert())
        };
        let lease_left = contact.silence(vote.node, vote.term).and_then(|it| tuning.election_max.checked_sub(it));
        let lease_left = lease_left.filter(|left| vote.committed && !left.is_zero());
        raft.runtime_config().tick(!leads && lease_left.is_none());
        if leads && raft.trigger().heartbeat().await.is_err() {
            return;
        }
        // In a quiet cluster no load delays a heartbeat, so half of them are enough.
        let heartbeat = if is_quiet.load(Ordering::Relaxed) { 2 * tuning.heartbeat } else { tuning.heartbeat };
        let pause = if leads { P::next_round(heartbeat) } else { P::sleep(lease_left.unwrap_or(tuning.election_max)) };
        if matches!(P::Rt::select2(Box::pin(server.changed()), Box::pin(pause)).await, Select2::First(Err(_))) {
            return;
        }
    }
}
