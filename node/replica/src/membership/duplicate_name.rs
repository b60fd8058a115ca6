//! Refuses to start a second node under the name of a member. The member is not affected.

use std::time::Duration;

use quorate_node_network::gossip::Peer;
use quorate_node_network::transport::Transport;
use quorate_node_platform::Platform;

use crate::consensus::Consensus;
use crate::peers::answers_as;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until this node is a member, or until another node of the cluster turns out to run under the same name.
/// Returns why this node must stop then. A node that returns on an empty disk finds no such node, and may take the
/// place of its old member.
pub async fn duplicate_name<P: Platform>(consensus: &Consensus<P>, transport: &dyn Transport) -> Option<String> {
    let is_member = || {
        let view = consensus.view();
        view.membership.members.contains_key(&view.me)
    };
    while !is_member() {
        let peers = consensus.link().gossip.peers();
        let (me, others) = peers.split_first()?;
        for peer in others.iter().filter(|peer| has_name_of(me, peer)) {
            if answers_as::<P>(transport, &peer.raft_address, peer.node).await && !is_member() {
                return Some(format!(
                    "another node of the cluster has the same NODE_ID {} at {}, as node {:016x}: set NODE_ID to a name \
                     that no other node has and start this node again; or, to replace that node, stop it",
                    peer.name, peer.raft_address, peer.node
                ));
            }
        }
        P::next_round(POLL_INTERVAL).await;
    }
    None
}

/// Whether a peer has this node's name, and belongs to its cluster or to one that may invite it.
fn has_name_of(me: &Peer, peer: &Peer) -> bool {
    peer.name == me.name
        && peer.raft_address != me.raft_address
        && peer.cluster.is_some_and(|theirs| me.cluster.is_none_or(|mine| mine == theirs))
}
