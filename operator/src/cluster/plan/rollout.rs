//! Replaces pods that were created from another template, one after another. The leader is last, so that leadership
//! moves only once, to a new pod.

use std::cmp::Reverse;

use quorate_crds::Reason;
use quorate_crds::cluster::RolloutStrategy;

use super::{ClusterPlanner, InFlight, Plan, Step};
use crate::cluster::state::PodState;

impl ClusterPlanner<'_> {
    /// Replaces pods with another template: unhealthy pods first, then learners, voters and the leader.
    pub(super) fn roll_out(&self) -> Option<Plan> {
        let order = self.rollout_order();
        let first = *order.first()?;
        if self.desired.spec.rollout.strategy == RolloutStrategy::Manual {
            let plan = Plan::new(None, self.pods(), Reason::RollingOut);
            let what = format!("pod {} to be deleted by hand", self.desired.names.pod(first));
            return Some(plan.waiting(Reason::WaitingForPerson, what));
        }
        self.replace(first)
    }

    pub(super) fn rollout_order(&self) -> Vec<usize> {
        let rank = |ordinal| {
            if !self.is_healthy(ordinal) {
                0
            } else if self.voters_of_pod(ordinal).next().is_none() {
                1
            } else {
                2 + u8::from(self.leads(ordinal))
            }
        };
        let outdated = self.state.pods.iter().filter(|(_, pod)| pod.template != self.template);
        let mut order: Vec<_> = outdated.map(|(ordinal, _)| *ordinal).collect();
        order.sort_by_cached_key(|ordinal| (rank(*ordinal), Reverse(*ordinal)));
        order
    }

    /// Complete when the pod has the current template and is healthy, so a broken template stops at its first pod.
    pub(super) fn replace(&self, ordinal: usize) -> Option<Plan> {
        if ordinal >= self.pods() {
            return None;
        }
        let plan = Plan::new(Some(InFlight::ReplacePod(ordinal)), self.pods(), Reason::RollingOut);
        let Some(pod) = self.state.pods.get(&ordinal).filter(|pod| !pod.terminating) else {
            return Some(self.wait_for_pod(plan, ordinal));
        };
        if pod.template == self.template {
            return (!self.is_healthy(ordinal)).then(|| self.wait_for_pod(plan, ordinal));
        }
        if self.is_stuck(ordinal) {
            return Some(plan.with_step(Step::DeletePod { pod: ordinal, uid: pod.uid.clone() }));
        }
        // It has become the leader since it was chosen.
        if self.leads(ordinal) && self.rollout_order().first() != Some(&ordinal) {
            return None;
        }
        // Wait for the other pods first: no pod is replaced while another one is starting or missing.
        if let Some(other) = (0..self.pods()).find(|other| *other != ordinal && !self.is_healthy(*other)) {
            return Some(self.wait_for_pod(plan, other));
        }
        if !self.keeps_majority_without(ordinal) {
            return Some(plan.waiting(Reason::WaitingForQuorum, "enough healthy voters to replace one"));
        }
        Some(plan.with_step(Step::Evict { pod: ordinal, uid: pod.uid.clone() }))
    }

    /// Whether the pod will not recover by waiting and can be deleted safely: it is not ready, its members are
    /// unreachable, and it was either created from another template (a `StatefulSet` would keep it forever,
    /// kubernetes#67250) or is needed again after it was removed from the cluster.
    pub(super) fn is_stuck(&self, ordinal: usize) -> bool {
        self.state.pods.get(&ordinal).filter(|pod| !pod.ready && !pod.terminating).is_some_and(|pod| {
            let is_automatic = self.desired.spec.rollout.strategy == RolloutStrategy::Automatic;
            let is_outdated = is_automatic && pod.template != self.template;
            let is_retired = pod.node.as_ref().is_some_and(|node| node.retired);
            (is_outdated || is_retired && ordinal < self.desired.replicas) && self.is_unreachable(ordinal, pod)
        })
    }

    fn leads(&self, ordinal: usize) -> bool {
        let node = self.state.pods.get(&ordinal).and_then(|pod| pod.node.as_ref());
        self.state.membership.as_ref().is_some_and(|known| node.is_some_and(|node| node.id == known.leader))
    }

    /// Whether its members are unreachable. Without a leader this means that its node does not respond.
    fn is_unreachable(&self, ordinal: usize, pod: &PodState) -> bool {
        let name = self.desired.names.pod(ordinal);
        match &self.state.membership {
            Some(membership) => !membership.members.iter().any(|member| member.name == name && member.reachable),
            None => pod.node.is_none(),
        }
    }
}
