//! Detects changes that no Kubernetes object shows, such as a new leader or a lost member: the operator polls the
//! leader of each cluster, and reconciles the cluster when the response has changed or is missing.

use quorate_api::http::{ClusterAnswer, KeysAnswer};

use super::clocks;
use super::observe::leader_of;
use super::state::Membership;
use crate::limiter::{Limiters, Target};

/// The leader of a cluster, and the membership that it reported to the last reconciliation.
#[derive(Clone)]
pub struct PolledLeader {
    pub target: Target,
    pub known: Membership,
    /// The files that it had loaded. Secrets are not watched, so only this shows soon that somebody has changed them.
    pub keys: KeysAnswer,
    /// See [`clocks_in`].
    pub clocks: String,
    /// It rises a moment after the last member was upgraded, when no pod changes any more.
    pub feature_level: Option<u32>,
}

impl PolledLeader {
    /// Polls the leader. Returns whether its response has changed or is missing.
    pub async fn has_changed(&self, limiters: &Limiters) -> bool {
        limiters.cluster(&self.target).await.map_or(true, |answer| {
            let has_other_clocks = clocks_in(&answer, &self.clocks).is_some_and(|clocks| clocks != self.clocks);
            answer.keys != self.keys
                || answer.feature_level != self.feature_level
                || has_other_clocks
                || differs(&self.known, &answer)
        })
    }
}

/// What the status would say about the clocks, if it says `reported` now.
pub fn clocks_in(leader: &ClusterAnswer, reported: &str) -> Option<String> {
    clocks::finding("", leader, reported).map(|finding| finding.message)
}

/// A node that is no longer the leader does not know the state of members, which also counts as a difference.
fn differs(known: &Membership, answer: &ClusterAnswer) -> bool {
    let lagged = |id| known.member(id).is_some_and(|member| !member.caught_up);
    leader_of([answer]).is_none_or(|leader| Membership::new(leader, lagged) != *known)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn changed_leader_or_member_is_detected_and_a_small_lag_is_ignored() {
        let answer = |leader: &str, role: &str, lag: u64, reachable: bool| -> ClusterAnswer {
            let member = json!({
                "name": "edge-1", "id": "2", "role": role, "lag": lag, "appliedRevision": 1, "version": "0.1.0",
                "reachable": reachable,
            });
            serde_json::from_value(json!({
                "clusterId": "c1", "node": "1", "leader": leader, "term": 1, "revision": 1, "members": [member],
                "intents": [], "autopilot": null,
            }))
            .unwrap()
        };
        let known = |answer: &ClusterAnswer| Membership::new(answer, |_| false);
        let before = known(&answer("1", "Voter", 0, true));
        assert!(!differs(&before, &answer("1", "Voter", 7, true)));
        for other in [
            answer("2", "Voter", 0, true),
            answer("1", "Learner", 0, true),
            answer("1", "Voter", 5000, true),
            answer("1", "Voter", 0, false),
        ] {
            assert!(differs(&before, &other), "{other:?}");
        }
        let lags = known(&answer("1", "Voter", 1001, true));
        assert_eq!([999, 1001, 500].map(|lag| differs(&lags, &answer("1", "Voter", lag, true))), [false, false, true]);
    }
}
