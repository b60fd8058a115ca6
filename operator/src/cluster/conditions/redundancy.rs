//! Whether a cluster with a quorum has all the members that its spec asks for. An operation excuses only the gap that it
//! has caused itself, and only while it has just [begun](Progress::Begun).

use quorate_crds::Reason;

use super::{Evaluation, Problem, Progress, healthy_voters};
use crate::cluster::operation::InFlight;
use crate::cluster::plan::Step;
use crate::cluster::state::MemberState;
use crate::cluster::validate::voters_of;

impl Evaluation<'_> {
    pub(super) fn missing_redundancy(&self) -> Option<Problem> {
        if let Some(pod) = self.lost_disk() {
            return Some(self.problem(Reason::DiskLost, format!("pod {pod} came back with an empty disk")));
        }
        self.unhealthy_member().or_else(|| self.too_few_voters()).or_else(|| self.unready_pod())
    }

    /// A pod with a new disk: a member other than its node has its name.
    pub(super) fn lost_disk(&self) -> Option<String> {
        self.state.pods.iter().find_map(|(ordinal, pod)| {
            let name = self.desired.names.pod(*ordinal);
            let node = pod.node.as_ref()?;
            let has_predecessor = self.state.members().any(|member| member.name == name && member.id != node.id);
            has_predecessor.then_some(name)
        })
    }

    pub(super) fn unhealthy_member(&self) -> Option<Problem> {
        let member = self.state.members().find(|member| !member.healthy() && !self.is_excused(member))?;
        let pod = self.desired.names.ordinal_of_pod(&member.name).and_then(|ordinal| self.state.pods.get(&ordinal));
        let place = pod.and_then(|pod| pod.machine.as_ref()).map_or_default(|name| format!(" on node {name}"));
        let symptom = if member.reachable { "lags behind" } else { "is unreachable" };
        let what = format!("member {}{place} {symptom}", member.name);
        Some(self.problem(Reason::MemberUnhealthy, what).about(&member.name))
    }

    fn too_few_voters(&self) -> Option<Problem> {
        let voters = self.state.membership.as_ref()?.voters().count();
        let desired = voters_of(self.desired.replicas);
        // A replacement is no excuse: it leaves fewer voters than there were.
        let was_replacing = matches!(self.state.operation, Some(InFlight::ReplaceMember(_)));
        let is_growing = self.plan.operation == Some(InFlight::ScaleUp);
        let is_about_to_grow = self.plan.reason == Reason::Tidying && self.state.replicas < Some(self.desired.replicas);
        if voters >= desired || self.may_excuse() && !was_replacing && (is_growing || is_about_to_grow) {
            return None;
        }
        Some(self.problem(Reason::TooFewVoters, format!("the cluster has {voters} of {desired} voters")))
    }

    /// The leader of an idle cluster does not notice that a member has stopped storing entries.
    fn unready_pod(&self) -> Option<Problem> {
        let ordinal = self.state.unready_pod?;
        let is_affected = |operation: InFlight| operation == InFlight::ScaleUp || operation.pod() == Some(ordinal);
        if self.may_excuse() && self.plan.operation.is_some_and(is_affected) {
            return None;
        }
        let pod = self.desired.names.pod(ordinal);
        Some(self.problem(Reason::PodNotReady, format!("pod {pod} is not ready")).about(&pod))
    }

    pub(super) fn healthy_voters_text(&self) -> String {
        let healthy = self.state.membership.as_ref().map_or(0, healthy_voters);
        let desired = voters_of(self.desired.replicas).max(self.state.voters.len());
        if healthy < desired {
            format!("{healthy} of {desired} voters are healthy, as expected at this step of the operation")
        } else {
            "Every voter is healthy".to_owned()
        }
    }

    /// The status is written before each step, so a member that was unhealthy before its pod was stopped is already
    /// reported. That report stays until the cluster is whole again.
    fn may_excuse(&self) -> bool {
        self.progress == Progress::Begun && self.plan.pods.is_some() && !self.state.lacked_redundancy
    }

    fn is_excused(&self, member: &MemberState) -> bool {
        // An operation that is not recorded yet has done nothing.
        let recorded = self.plan.operation.filter(|operation| self.state.operation == Some(*operation));
        let Some(operation) = recorded.filter(|_| self.may_excuse()) else { return false };
        if operation.pod().is_some_and(|pod| member.name != self.desired.names.pod(pod)) {
            return false;
        }
        match operation {
            InFlight::ReplacePod(_) => !matches!(self.plan.step, Some(Step::Evict { .. } | Step::DeletePod { .. })),
            InFlight::ScaleDown(pod) => member.leaving || self.state.replicas <= Some(pod),
            InFlight::ReplaceMember(_) => member.leaving || !member.voter,
            InFlight::ScaleUp => !member.voter,
            InFlight::Bootstrap | InFlight::ReclaimClaim(_) => false,
        }
    }
}
