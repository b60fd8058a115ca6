//! Signals changes of this node's role, its vote, the leader and the members.
//!
//! openraft's server metrics have these, but on a follower they also change with every append. That would wake every pending part.

use openraft::async_runtime::watch::{WatchReceiver as _, WatchSender as _};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::WatchReceiverOf;
use quorate_node_platform::Platform;

use super::RaftOf;
use super::types::Types;

/// Closes when consensus stops.
pub type RoleChanges<P> = WatchReceiverOf<Types<P>, ()>;

pub fn watch<P: Platform>(raft: &RaftOf<P>) -> RoleChanges<P> {
    let mut server = raft.server_metrics();
    let (sender, changes) = Types::<P>::watch_channel(());
    P::spawn(async move {
        let mut known = None;
        loop {
            let roles = {
                let server = server.borrow_and_update();
                (server.state, server.vote, server.current_leader, *server.membership_config.log_id())
            };
            if known.replace(roles) != Some(roles) {
                let _ = sender.send(());
            }
            if server.changed().await.is_err() {
                return;
            }
        }
    });
    changes
}
