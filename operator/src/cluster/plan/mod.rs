//! Plans what to do next: one operation at a time, and one step of it. Pure: the same state results in the same plan,
//! so after a crash the operator simply observes and plans again. `tests/world` uses it to explore every path through a
//! small model.
//!
//! An operation is recorded in the status before its first step, and completed before another begins, even if the spec
//! changes in the meantime. Only the replacement of a member interrupts it. Each step that removes a pod or a member
//! first checks that the cluster keeps its majority without it.

mod bootstrap;
mod claims;
mod observed;
mod outlook;
mod replace_member;
mod restore;
mod rollout;
mod scale;
mod step;
mod storage;
mod tidy;

use std::collections::BTreeSet;

use quorate_crds::Reason;
use quorate_crds::cluster::RolloutStrategy;
use quorate_crds::cluster_status::Observed;

use super::operation::InFlight;
use super::ownership::Ownership;
use super::state::{ClusterState, MemberState, Obstacle};
use super::validate::{DesiredCluster, voters_of};

pub use observed::observed;
pub use outlook::describe;
pub use step::Step;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Apply the cluster's objects with this number of pods; `None` leaves them unchanged.
    pub pods: Option<usize>,
    /// The operation from now on. If it is a new one, it is recorded before anything is changed.
    pub operation: Option<InFlight>,
    /// The step to perform after applying the objects.
    pub step: Option<Step>,
    pub reason: Reason,
    /// What the operation waits for, and what to check; empty while it makes progress, and when there is nothing to do.
    pub waits_for: String,
    pub next_steps: Vec<String>,
}

impl Plan {
    fn new(operation: Option<InFlight>, pods: usize, reason: Reason) -> Self {
        Self { pods: Some(pods), operation, step: None, reason, waits_for: String::new(), next_steps: Vec::new() }
    }

    /// A plan that changes nothing, not even the cluster's objects.
    fn unchanged(operation: Option<InFlight>, reason: Reason) -> Self {
        Self { pods: None, ..Self::new(operation, 0, reason) }
    }

    fn with_step(mut self, step: Step) -> Self {
        self.step = Some(step);
        self
    }

    fn waiting(mut self, reason: Reason, what: impl Into<String>) -> Self {
        self.reason = reason;
        self.waits_for = what.into();
        self
    }
}

/// `template` is the name of the template for new pods ([`super::build::template_name`]).
pub fn plan(desired: &DesiredCluster, template: &str, state: &ClusterState) -> Plan {
    let planner = ClusterPlanner::new(desired, template, state);
    let mut plan = if desired.deleting {
        // Kubernetes deletes the objects that the cluster owns, including claims if they should be deleted.
        Plan::unchanged(None, Reason::Deleting)
    } else if desired.spec.paused {
        Plan::unchanged(state.operation, Reason::Paused)
    } else if !desired.unknown.is_empty() {
        Plan::unchanged(state.operation, Reason::UnknownField)
    } else {
        let held = planner.name_conflict().or_else(|| planner.stop_for_restore()).or_else(|| planner.change_storage());
        held.or_else(|| planner.bootstrap()).unwrap_or_else(|| planner.operate())
    };
    // This takes precedence over any operation, because Argo CD may prune a new claim as soon as it exists.
    if plan.pods.is_some() && plan.step.is_none() {
        plan.step = planner.protect_claim();
    }
    plan.next_steps = planner.next_steps(&plan);
    plan
}

struct ClusterPlanner<'a> {
    desired: &'a DesiredCluster,
    template: &'a str,
    state: &'a ClusterState,
    observed: Observed,
}

impl<'a> ClusterPlanner<'a> {
    fn new(desired: &'a DesiredCluster, template: &'a str, state: &'a ClusterState) -> Self {
        Self { desired, template, state, observed: observed(desired, state).unwrap_or_default() }
    }

    /// While an object of someone else has a name that the cluster needs, nothing is changed.
    fn name_conflict(&self) -> Option<Plan> {
        let conflict = self.state.name_conflict.as_ref()?;
        let object = &conflict.object;
        let operation = self.state.operation;
        let what = match conflict.ownership {
            Ownership::Ours => return None,
            Ownership::Predecessor => {
                let plan = Plan::unchanged(operation.or(Some(InFlight::Bootstrap)), Reason::Founding);
                let what = format!("{object} to be deleted; its cluster was deleted");
                return Some(plan.waiting(Reason::Founding, what));
            }
            Ownership::Orphan => format!(
                "{object} to be assigned to this cluster with `kubectl quorate adopt {}`; it has no owner, as after a \
                 restore by Velero or a deletion with --cascade=orphan",
                self.desired.names.cluster()
            ),
            Ownership::Foreign => format!("{object} to be deleted; it does not belong to this cluster"),
        };
        Some(Plan::unchanged(operation, Reason::NotOurs).waiting(Reason::NotOurs, what))
    }

    /// For a bootstrapped cluster: continues the operation in progress, or starts the most urgent one.
    fn operate(&self) -> Plan {
        let mut plan = self
            .change_claim_template()
            .or_else(|| self.replace_next_member())
            .or_else(|| self.continue_operation(self.state.operation?))
            .or_else(|| self.tidy())
            .or_else(|| self.scale())
            .or_else(|| self.report_held_replacement())
            .or_else(|| self.roll_out())
            .or_else(|| self.report_held_class())
            .unwrap_or_else(|| self.steady());
        // An operation may be waiting for a pod that got a new claim. Before a member leaves, the claims of the others are
        // annotated, because one of them may soon have the only copy.
        if plan.pods.is_some() && matches!(plan.step, None | Some(Step::Decommission { .. })) {
            plan.step = self.accept_new_claim().or(plan.step).or_else(|| self.end_vacancy());
        }
        plan
    }

    /// The plan for the operation in progress; `None` if it is complete.
    fn continue_operation(&self, operation: InFlight) -> Option<Plan> {
        match operation {
            // The first election is in progress.
            InFlight::Bootstrap => self.state.membership.is_none().then(|| {
                let plan = Plan::new(Some(operation), self.pods(), Reason::Founding);
                self.wait_for_leader(plan, Reason::Founding)
            }),
            InFlight::ScaleUp => self.scale_up(),
            InFlight::ScaleDown(pod) => self.scale_down(pod),
            InFlight::ReplacePod(pod) => self.replace_pod(pod),
            InFlight::ReplaceMember(pod) => self.finish_replacement(pod),
            InFlight::ReclaimClaim(claim) => self.reclaim(claim),
        }
    }

    /// The number of pods unless the cluster shrinks: the maximum of the current pods, the desired pods and the voters'
    /// pods. If a user scaled the `StatefulSet` down by hand, this restores the voters. If a user scaled it up, the
    /// additional pods are later removed by scaling down. A voter without a pod needs it back only while there is no
    /// leader; otherwise the voter can be removed.
    fn pods(&self) -> usize {
        let has_leader = self.state.membership.is_some();
        let is_needed = |ordinal: &&usize| {
            !self.is_being_removed(**ordinal) && (!has_leader || self.state.pods.contains_key(ordinal))
        };
        let voters = self.state.voters.values().filter(is_needed).max().map_or(0, |ordinal| ordinal + 1);
        // Pods outlive a `StatefulSet` that is replaced.
        let orphans = || self.state.pods.iter().rfind(|(_, pod)| !pod.terminating).map_or(0, |(last, _)| last + 1);
        self.state.replicas.unwrap_or_else(orphans).max(self.desired_pods()).max(voters)
    }

    /// Whether this pod is being removed, and the other voters can decide or at least elect a leader.
    fn is_being_removed(&self, ordinal: usize) -> bool {
        let others = self.state.responding_voters().filter(|voter| *voter != ordinal).count();
        matches!(self.state.operation, Some(InFlight::ScaleDown(pod) | InFlight::ReplaceMember(pod)) if pod == ordinal)
            && (self.state.membership.is_some() || 2 * others > self.state.voters.len())
    }

    /// There is nothing to do, but the plan may contain something to report.
    fn steady(&self) -> Plan {
        let plan = Plan::new(None, self.pods(), Reason::Steady);
        if self.state.membership.is_none() {
            return self.wait_for_leader(plan, Reason::NoLeader);
        }
        match self.unhealthy_pod() {
            Some(pod) => self.wait_for_pod(plan, pod),
            None => plan,
        }
    }

    fn wait_for_leader(&self, plan: Plan, reason: Reason) -> Plan {
        if let Some(step) = self.delete_stuck_pod() {
            return plan.with_step(step);
        }
        // No node is running yet that could report a missing leader.
        let has_no_node = |pod: &usize| self.state.pods.get(pod).is_none_or(|pod| pod.node.is_none());
        match (0..self.pods()).find(has_no_node).filter(|_| self.state.voters.is_empty()) {
            Some(pod) => self.wait_for_pod(plan, pod),
            None => plan.waiting(reason, "a leader"),
        }
    }

    /// Waits for this pod. If a pod is stuck, deletes it instead.
    fn wait_for_pod(&self, plan: Plan, ordinal: usize) -> Plan {
        if let Some(step) = self.delete_stuck_pod() {
            return plan.with_step(step);
        }
        let name = self.desired.names.pod(ordinal);
        match self.state.pods.get(&ordinal) {
            Some(pod) if pod.terminating => plan.waiting(Reason::WaitingForPods, format!("pod {name} to stop")),
            Some(pod) if pod.node.is_some() => {
                plan.waiting(Reason::WaitingForMembers, format!("pod {name} to become a healthy member"))
            }
            Some(pod) if pod.obstacle == Some(Obstacle::VolumeElsewhere) => {
                let remedy = if self.can_spare(ordinal) {
                    format!("To move it, run {}", self.replace_command(ordinal))
                } else {
                    "That node must be available, and spec.placement must allow it".to_owned()
                };
                let what = format!("pod {name} to be scheduled on the node of its volume. {remedy}");
                plan.waiting(Reason::WaitingForPods, what)
            }
            Some(_) => plan.waiting(
                Reason::WaitingForPods,
                format!("pod {name} to start{}", self.missing_volume(ordinal).unwrap_or_default()),
            ),
            None => plan.waiting(Reason::WaitingForPods, format!("pod {name} to be created")),
        }
    }

    /// Names the class, because not every operator may check that it exists.
    fn missing_volume(&self, ordinal: usize) -> Option<String> {
        let claim = self.state.claims.get(&ordinal).filter(|claim| claim.is_blank && self.state.was_bootstrapped)?;
        Some(format!("; it has no volume of StorageClass {} yet", claim.class.as_ref()?))
    }

    /// What to wait for while a pod is removed for good. Kubernetes never confirms that on a dead machine.
    fn pod_to_stop(&self, ordinal: usize) -> String {
        let name = self.desired.names.pod(ordinal);
        if self.state.pods.get(&ordinal).is_some_and(|pod| pod.obstacle == Some(Obstacle::MachineDown)) {
            return format!("pod {name} to stop. If its node stays down, run `kubectl delete pod {name} --force`");
        }
        format!("pod {name} to stop")
    }

    /// Waits until as many members vote as the pods allow; `None` if they do.
    fn wait_for_voters(&self, plan: Plan) -> Option<Plan> {
        let voters = self.state.members().filter(|member| member.voter).count();
        let due = voters_of(self.pods());
        (voters < due).then(|| plan.waiting(Reason::WaitingForMembers, format!("{due} voters; there are {voters}")))
    }

    fn delete_stuck_pod(&self) -> Option<Step> {
        let (&pod, stuck) = self.state.pods.iter().find(|(pod, _)| self.is_stuck(**pod))?;
        Some(Step::DeletePod { pod, uid: stuck.uid.clone() })
    }

    fn is_automatic(&self) -> bool {
        self.desired.spec.rollout.strategy == RolloutStrategy::Automatic
    }

    /// The lower, the less the cluster misses this pod.
    fn rank(&self, ordinal: usize) -> u8 {
        if !self.is_healthy(ordinal) {
            0
        } else if self.voters_of_pod(ordinal).next().is_none() {
            1
        } else {
            2 + u8::from(self.leads(ordinal))
        }
    }

    fn leads(&self, ordinal: usize) -> bool {
        let node = self.state.pods.get(&ordinal).and_then(|pod| pod.node.as_ref());
        self.state.membership.as_ref().is_some_and(|known| node.is_some_and(|node| node.id == known.leader))
    }

    fn unhealthy_pod(&self) -> Option<usize> {
        (0..self.pods()).find(|pod| !self.is_healthy(*pod))
    }

    fn is_healthy(&self, ordinal: usize) -> bool {
        let pod = self.state.pods.get(&ordinal).filter(|pod| pod.ready && !pod.terminating);
        let Some(node) = pod.and_then(|pod| pod.node.as_ref()) else { return false };
        let member = self.state.membership.as_ref().and_then(|membership| membership.member(node.id));
        member.is_some_and(|member| member.healthy() && !member.leaving)
    }

    /// The members that are lost when this pod is removed: that of its node, and any with its name.
    fn members_of_pod(&self, ordinal: usize) -> impl Iterator<Item = &MemberState> {
        let name = self.desired.names.pod(ordinal);
        let node = self.state.pods.get(&ordinal).and_then(|pod| pod.node.as_ref()).map(|node| node.id);
        self.state.members().filter(move |member| member.name == name || Some(member.id) == node)
    }

    fn voters_of_pod(&self, ordinal: usize) -> impl Iterator<Item = u64> {
        self.members_of_pod(ordinal).filter(|member| member.voter).map(|member| member.id)
    }

    /// Whether the voters keep a healthy majority without this pod. A single voter never has one: its cluster is
    /// unavailable while the pod is replaced, which the user accepted by choosing one replica.
    fn keeps_majority_without(&self, ordinal: usize) -> bool {
        let Some(membership) = &self.state.membership else { return false };
        let voters = membership.voters().count();
        if voters == 1 && !self.desired.is_redundant() {
            return true;
        }
        // The member of a pod that drains is healthy only for a few more seconds.
        let stopping = self.state.pods.iter().filter(|(_, pod)| pod.terminating).map(|(other, _)| *other);
        let lost: BTreeSet<u64> = stopping.chain([ordinal]).flat_map(|pod| self.voters_of_pod(pod)).collect();
        let left = membership.voters().filter(|member| member.healthy() && !lost.contains(&member.id)).count();
        left > voters / 2
    }
}

#[cfg(test)]
mod tests;
