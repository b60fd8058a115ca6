//! `GET /v1/cluster`: the members as this node sees them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{
    AutopilotAnswer, ClusterAnswer, HexId, IntentAction, IntentAnswer, KeysAnswer, MemberAnswer, Role, WaitAnswer,
};
use quorate_node_network::security::{GossipKeys, TlsSource};
use quorate_node_replica::node::ClusterStatus;
use tokio::sync::watch;

use super::{HttpState, SharedHttpState, answer};

/// The certificates and keys that the node has loaded.
#[derive(Default)]
pub struct LoadedKeys {
    pub peers: TlsSource,
    pub admin: TlsSource,
    pub gossip: Option<watch::Receiver<Arc<GossipKeys>>>,
}

impl LoadedKeys {
    fn to_answer(&self) -> KeysAnswer {
        let tls = |source: &TlsSource| source.as_ref().map(|tls| tls.borrow().fingerprint.clone());
        KeysAnswer {
            peers: tls(&self.peers),
            admin: tls(&self.admin),
            gossip: self.gossip.as_ref().map(|keys| keys.borrow().fingerprint.clone()),
        }
    }
}

/// `GET /v1/cluster`. On a node that has not joined a cluster, the cluster id and the list of members are empty.
pub(super) async fn cluster(State(http_state): SharedHttpState) -> Response<Body> {
    answer::json(StatusCode::OK, &to_answer(http_state.node.survey().await, &http_state))
}

fn to_answer(status: ClusterStatus, http_state: &HttpState) -> ClusterAnswer {
    let members = status.members.into_iter().map(|member| MemberAnswer {
        name: member.name,
        id: HexId(member.id),
        role: if member.voter { Role::Voter } else { Role::Learner },
        lag: member.lag,
        applied_revision: member.answer.as_ref().map(|answer| answer.revision),
        supported_feature_level: member.answer.as_ref().map(|answer| answer.feature_level),
        version: member.answer.map(|answer| answer.version),
        reachable: member.reachable,
        clock_skew_seconds: member.clock_skew_ns.map(|skew| skew / 1_000_000_000),
    });
    ClusterAnswer {
        cluster_id: status.cluster.map_or_default(|id| id.to_string()),
        node: HexId(status.id),
        leader: status.leader.map(HexId),
        term: status.term,
        revision: status.revision,
        feature_level: status.cluster.map(|_| status.feature_level),
        members: members.collect(),
        intents: status
            .leaving
            .into_iter()
            .map(|id| IntentAnswer { action: IntentAction::Decommission, member: HexId(id) })
            .collect(),
        vacancy: status.vacancy.map(HexId),
        autopilot: status.autopilot.map(|report| AutopilotAnswer {
            operation: report.operation,
            waits: report.waits.into_iter().map(|(reason, message)| WaitAnswer { reason, message }).collect(),
        }),
        leases: status.leases,
        keys: http_state.keys.to_answer(),
        date: status.date.map(|date| date.to_string()),
        clocks_agree: (status.date.is_some() || !status.clocks_agree).then_some(status.clocks_agree),
        policy_reload_failed: http_state.metrics.policy_reload().has_failed(),
    }
}
