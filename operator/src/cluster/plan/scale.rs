//! Changes the number of pods: up in one step, down one pod at a time.

use quorate_crds::Reason;

use super::{ClusterPlanner, InFlight, Plan, Step};

impl ClusterPlanner<'_> {
    pub(super) fn scale(&self) -> Option<Plan> {
        let now = self.state.replicas.unwrap_or(0);
        if now < self.pods() {
            self.scale_up()
        } else if now > self.desired_pods() {
            self.scale_down(now - 1)
        } else {
            None
        }
    }

    /// Complete when all pods are healthy and enough of them vote. Cancelled if fewer pods are desired by then.
    pub(super) fn scale_up(&self) -> Option<Plan> {
        if self.state.replicas == Some(self.pods()) && self.pods() > self.desired_pods() {
            return None;
        }
        let plan = Plan::new(Some(InFlight::ScaleUp), self.pods(), Reason::ScalingUp);
        if self.state.replicas != Some(self.pods()) {
            return Some(plan);
        }
        if let Some(pod) = self.unhealthy_pod() {
            return Some(self.wait_for_pod(plan, pod));
        }
        self.wait_for_voters(plan)
    }

    /// Removes the pod first. It drains, so no client notices; a node that is no longer a member could only reject
    /// requests. Its member is removed soon afterwards. Until then the cluster tolerates one failure less. Complete
    /// when both are gone.
    pub(super) fn scale_down(&self, pod: usize) -> Option<Plan> {
        let now = self.state.replicas.unwrap_or(0);
        if now < self.pods() {
            return None;
        }
        if let Some(&stopping) = self.state.pods.keys().find(|ordinal| **ordinal >= now) {
            let plan = Plan::new(Some(InFlight::ScaleDown(stopping)), now, Reason::ScalingDown);
            return Some(plan.waiting(Reason::WaitingForPods, self.pod_to_stop(stopping)));
        }
        // It is no longer the last pod, because a user scaled the `StatefulSet` by hand.
        if pod != now && (pod + 1 != now || pod == 0) {
            return None;
        }
        let plan = Plan::new(Some(InFlight::ScaleDown(pod)), now, Reason::ScalingDown);
        let Some(membership) = &self.state.membership else {
            // A pod that never gets a volume would keep the operator from finding that all disks are empty.
            let is_unused = self.has_blank_claim(pod) && !self.state.voters.values().any(|voter| *voter == pod);
            if is_unused && pod < now && pod >= self.desired_pods() {
                return Some(Plan { pods: Some(pod), ..plan });
            }
            return Some(self.wait_for_leader(plan, Reason::NoLeader));
        };
        let name = self.desired.names.pod(pod);
        if pod == now {
            let member = membership.members.iter().find(|member| member.name == name);
            return member.map(|member| plan.with_step(Step::Decommission { id: member.id }));
        }
        // A member that is leaving may need this one to take over.
        let leaving = membership.members.iter().find(|member| member.leaving && member.reachable);
        if let Some(leaving) = leaving.filter(|_| self.is_healthy(pod)) {
            return Some(plan.waiting(Reason::WaitingForMembers, format!("member {} to leave", leaving.name)));
        }
        // This member may have the last copy that outlives its pod.
        let has_copy = self.members_of_pod(pod).any(|member| !member.leaving);
        if let Some(deleted) = (0..pod).find(|other| has_copy && self.is_claim_deleted(*other)) {
            return Some(self.wait_for_lasting_claim(deleted));
        }
        // If the pod is the only voter, another member must vote before the pod is removed. With two voters the cluster
        // needs both, so the member is removed first; its node drains before, as it would when the pod stops.
        let voter = membership.voters().find(|voter| voter.name == name);
        if let Some(voter) = voter.filter(|_| membership.voters().count() <= 2) {
            // A member that is leaving takes no new clients, and cannot be asked to stay.
            if !(0..pod).any(|other| self.is_healthy(other)) {
                return Some(self.wait_for_pod(plan, 0));
            }
            return Some(plan.with_step(Step::Decommission { id: voter.id }));
        }
        if !self.keeps_majority_without(pod) {
            return Some(plan.waiting(Reason::WaitingForQuorum, format!("enough healthy voters to remove {name}")));
        }
        Some(Plan { pods: Some(pod), ..plan })
    }
}
