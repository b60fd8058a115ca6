//! Detects that this node is leaving its cluster, or was removed from it.

use std::time::Duration;

use quorate_node_network::gossip::Peer;
use quorate_node_platform::Platform;

use crate::consensus::Consensus;
use crate::peers::Link;

/// Interval at which a follower calls another node, which would notify it of its removal.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Whether this member is being decommissioned, according to the log entries that this node has applied.
pub fn is_leaving<P: Platform>(consensus: &Consensus<P>) -> bool {
    let me = consensus.link().me();
    consensus.state().read(|state| state.members().leaving().contains_key(&me))
}

/// Waits until this node was removed from its cluster. Returns false if consensus stops before.
///
/// Any member that it calls notifies it. A learner with nothing to forward calls nobody, so it polls the others.
pub async fn removed<P: Platform>(consensus: &Consensus<P>) -> bool {
    let link = consensus.link();
    let mut turn = 0;
    while consensus.is_running() && !link.was_removed() {
        P::next_round(POLL_INTERVAL).await;
        if consensus.state().is_removed(link.me()) {
            link.note_removed();
        } else if !link.was_removed() && consensus.leadership().is_none() {
            call_another(link, turn).await;
            turn += 1;
        }
    }
    link.was_removed()
}

/// Calls one of the nodes of this cluster. The content of the response does not matter: the link records it if the
/// other node refuses this one.
async fn call_another<P: Platform>(link: &Link<P>, turn: usize) {
    let cluster = link.cluster();
    let is_other = |peer: &Peer| peer.node != link.me() && cluster.is_some() && peer.cluster == cluster;
    let others: Vec<u64> = link.gossip.peers().into_iter().filter(is_other).map(|peer| peer.node).collect();
    if let Some(other) = others.get(turn % others.len().max(1)) {
        link.status_of(*other, TIMEOUT).await;
    }
}
