//! `GET /raft/stats`: Raft's statistics under the names of hashicorp/raft, all of them strings.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{HexId, RaftStats};
use quorate_node_replica::node::{ClusterStatus, MemberStatus};

use super::{SharedHttpState, answer};

pub(super) async fn stats(State(http_state): SharedHttpState) -> Response<Body> {
    answer::json(StatusCode::OK, &RaftStats { result: true, stats: to_stats(&http_state.node.status()) })
}

fn to_stats(status: &ClusterStatus) -> BTreeMap<&'static str, String> {
    let number = |value: Option<u64>| value.unwrap_or(0).to_string();
    let committed = status.committed.map(|id| id.index);
    let pending = committed.unwrap_or(0).saturating_sub(status.applied.unwrap_or(0));
    let other_voters = status.members.iter().filter(|member| member.voter && member.id != status.id).count();
    BTreeMap::from([
        ("state", format!("{:?}", status.role)),
        ("term", status.term.to_string()),
        ("last_log_index", number(status.last_log)),
        ("last_log_term", last_log_term(status).to_string()),
        ("commit_index", number(committed)),
        ("applied_index", number(status.applied)),
        ("fsm_pending", pending.to_string()),
        ("last_snapshot_index", number(status.snapshot.map(|id| id.index))),
        ("last_snapshot_term", number(status.snapshot.map(|id| id.term))),
        ("latest_configuration", configuration(status)),
        ("latest_configuration_index", number(status.membership_index)),
        ("last_contact", last_contact(status)),
        ("num_peers", other_voters.to_string()),
        ("protocol_version", "1".to_owned()),
        ("snapshot_version_min", "1".to_owned()),
        ("snapshot_version_max", "1".to_owned()),
    ])
}

/// The term of the last log entry. Entries after the last committed one are assumed to be of the current term.
fn last_log_term(status: &ClusterStatus) -> u64 {
    match (status.committed, status.last_log) {
        (_, None) => 0,
        (Some(committed), Some(last)) if last <= committed.index => committed.term,
        _ => status.term,
    }
}

/// Time since this node last heard from its leader, as far as it is known.
fn last_contact(status: &ClusterStatus) -> String {
    match status.leader {
        Some(leader) if leader == status.id => "0".to_owned(),
        Some(_) => "unknown".to_owned(),
        None => "never".to_owned(),
    }
}

/// `[{Suffrage:Voter ID:… Address:…} …]`; the address is the member's name.
fn configuration(status: &ClusterStatus) -> String {
    let member = |member: &MemberStatus| {
        let suffrage = if member.voter { "Voter" } else { "Nonvoter" };
        format!("{{Suffrage:{suffrage} ID:{} Address:{}}}", HexId(member.id), member.name)
    };
    format!("[{}]", status.members.iter().map(member).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use quorate_node_replica::consensus::Role;
    use quorate_node_storage::LogId;

    use super::*;

    fn member(id: u64, voter: bool) -> MemberStatus {
        MemberStatus {
            id,
            name: format!("node-{id}"),
            voter,
            reachable: true,
            answer: None,
            lag: None,
            clock_skew_ns: None,
        }
    }

    fn status() -> ClusterStatus {
        ClusterStatus {
            cluster: None,
            id: 2,
            role: Role::Follower,
            leader: Some(1),
            term: 3,
            revision: 4,
            last_log: Some(50),
            committed: Some(LogId { term: 2, index: 49 }),
            applied: Some(47),
            snapshot: Some(LogId { term: 2, index: 20 }),
            membership_index: Some(1),
            members: vec![member(1, true), member(2, true), member(3, true), member(4, false)],
            vacancy: None,
            leaving: Vec::new(),
            autopilot: None,
            leases: 0,
            gossip_peers: 4,
            date: None,
            clocks_agree: true,
            feature_level: 4,
        }
    }

    #[test]
    fn follower_reports_every_statistic_as_a_string() {
        let configuration = "[{Suffrage:Voter ID:0000000000000001 Address:node-1} \
                             {Suffrage:Voter ID:0000000000000002 Address:node-2} \
                             {Suffrage:Voter ID:0000000000000003 Address:node-3} \
                             {Suffrage:Nonvoter ID:0000000000000004 Address:node-4}]";
        let expected = [
            ("applied_index", "47"),
            ("commit_index", "49"),
            ("fsm_pending", "2"),
            ("last_contact", "unknown"),
            ("last_log_index", "50"),
            ("last_log_term", "3"),
            ("last_snapshot_index", "20"),
            ("last_snapshot_term", "2"),
            ("latest_configuration", configuration),
            ("latest_configuration_index", "1"),
            ("num_peers", "2"),
            ("protocol_version", "1"),
            ("snapshot_version_max", "1"),
            ("snapshot_version_min", "1"),
            ("state", "Follower"),
            ("term", "3"),
        ];
        assert_eq!(to_stats(&status()), expected.map(|(key, value)| (key, value.to_owned())).into());
    }

    #[test]
    fn last_contact_is_never_without_a_leader_and_0_on_the_leader() {
        let unheard = ClusterStatus { leader: None, ..status() };
        assert_eq!(to_stats(&unheard)["last_contact"], "never");
        let leader = ClusterStatus { leader: Some(2), role: Role::Leader, ..status() };
        assert_eq!(to_stats(&leader)["last_contact"], "0");
    }

    #[test]
    fn last_log_term_is_that_of_the_last_entry() {
        let all_committed = ClusterStatus { committed: Some(LogId { term: 2, index: 50 }), ..status() };
        assert_eq!(to_stats(&all_committed)["last_log_term"], "2");
        let empty = ClusterStatus { committed: None, last_log: None, ..status() };
        assert_eq!(to_stats(&empty)["last_log_term"], "0");
    }
}
