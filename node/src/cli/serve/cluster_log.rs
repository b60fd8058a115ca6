//! Logs who leads and which members answer, whenever that changes. Without it, an outage would leave no line in the log.

use std::convert::Infallible;
use std::time::Duration;

use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::node::{ClusterStatus, MemberStatus, Node};
use tracing::{info, warn};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn follow(node: &Node<Tokio>) -> Infallible {
    let mut before = None;
    loop {
        Tokio::next_round(POLL_INTERVAL).await;
        // A node that starts or stops logs that instead.
        let now = node.ready().is_ok().then(|| node.status());
        if let Some(now) = &now {
            log_changes(before.as_ref(), now);
        }
        before = now;
    }
}

fn log_changes(before: Option<&ClusterStatus>, now: &ClusterStatus) {
    let known = before.map_or(&[][..], |before| &before.members);
    for MemberStatus { id, name, reachable, .. } in &now.members {
        match known.iter().find(|member| member.id == *id).map(|member| (member.reachable, reachable)) {
            Some((true, false)) => warn!(member = name, "a member does not answer; check that it runs"),
            Some((false, true)) => info!(member = name, "a member answers"),
            _ => {}
        }
    }
    if before.is_some_and(|before| before.leader == now.leader) {
        return;
    }
    if let Some(leader) = now.members.iter().find(|member| Some(member.id) == now.leader) {
        info!(leader = leader.name, term = now.term, "the cluster has a leader");
    } else {
        warn!("the cluster has no leader, so requests get no decision; a majority of the voters must reach each other");
    }
}
