//! Members whose data is out of reach, or about to be deleted. A replacement copies the data from the other members, so
//! without a quorum the remedy is another one.

use quorate_crds::Reason;
use quorate_crds::cluster_backup::RestorePhase;

use super::{Evaluation, Problem, Quorum};
use crate::cluster::state::Obstacle;
use crate::names::Names;

pub(super) fn describe_deleted(names: &Names, claims: &[usize]) -> String {
    let claims = claims.iter().map(|ordinal| names.claim(*ordinal)).collect::<Vec<_>>().join(", ");
    format!("back up now: claims are being deleted, and lose their data when their pods stop: {claims}")
}

impl Evaluation<'_> {
    /// Claims that exist only because their pods still run.
    pub(super) fn deleted_claims(&self) -> Option<Problem> {
        if self.desired.deleting || self.is_stopping_for_restore() {
            return None;
        }
        let names = &self.desired.names;
        let deleted =
            self.state.claims.iter().filter(|(ordinal, claim)| claim.terminating && self.is_in_use(**ordinal));
        let deleted: Vec<usize> = deleted.map(|(ordinal, _)| *ordinal).collect();
        let first = names.pod(*deleted.first()?);
        let what = describe_deleted(names, &deleted);
        // No healthy member is replaced while another one is down.
        let stays = |name: &str| names.ordinal_of_pod(name).is_some_and(|pod| self.state.pods.contains_key(&pod));
        let down = self
            .state
            .members()
            .find(|member| !member.reachable && stays(&member.name))
            .map(|member| member.name.clone());
        let blocked = self.state.pods.iter().find(|(_, pod)| pod.obstacle.is_some());
        let next = blocked.map(|(ordinal, _)| names.pod(*ordinal)).or(down).unwrap_or(first);
        let mut problem = self.problem(Reason::ClaimDeleted, self.with_cause(what)).about(&next);
        let cluster = names.cluster();
        if self.quorum == Quorum::Lost {
            problem.what = format!("{}; {}", problem.what, self.missing_voters());
            problem.remedy = format!("Do not delete pods. {}", Reason::QuorumLost.remedy_for(&cluster));
        } else if self.quorum != Quorum::Met {
            problem.remedy = format!(
                "Do not delete pods. Run `kubectl quorate backup {cluster} -o FILE`. If no pod can start, set the reclaim \
                 policy of the volumes to Retain, and run `kubectl quorate restore {cluster} -f FILE` with your last backup."
            );
        }
        // A machine that returns completes the eviction of its pods, and their claims go with them.
        if let Some(cause) = self.obstacle().filter(|_| self.quorum != Quorum::Met) {
            problem.remedy =
                format!("Do not delete pods. First set the reclaim policy of the volumes to Retain. {}", cause.remedy);
        }
        Some(problem)
    }

    /// Whether a member may still run on this claim. The operator itself deletes a claim only after its member has left.
    fn is_in_use(&self, ordinal: usize) -> bool {
        let Some(pod) = self.state.pods.get(&ordinal) else { return false };
        if self.state.membership.is_some() {
            let name = self.desired.names.pod(ordinal);
            // The others have the data, and the obstacle is reported.
            return pod.obstacle.is_none() && self.state.members().any(|member| member.name == name);
        }
        match &pod.node {
            Some(node) => self.state.voters.contains_key(&node.id),
            None if self.state.voters.is_empty() => self.is_marked(ordinal),
            None => self.state.voters.values().any(|voter| *voter == ordinal) && self.is_marked(ordinal),
        }
    }

    fn is_marked(&self, claim: usize) -> bool {
        self.state.claims.get(&claim).is_some_and(|claim| claim.cluster.is_some())
    }

    fn is_stopping_for_restore(&self) -> bool {
        self.desired.restore_request.as_ref().is_some_and(|request| request.phase == RestorePhase::Stop)
    }

    /// Describes all pods that have an [`Obstacle`], with the remedy for the first that nobody has asked to replace.
    pub(super) fn obstacle(&self) -> Option<Problem> {
        let blocked = || self.state.pods.iter().filter_map(|(ordinal, pod)| Some((*ordinal, pod.obstacle?)));
        let is_requested =
            |pod: usize| self.state.claims.get(&pod).is_some_and(|it| self.desired.replaces(pod, &it.uid));
        let (ordinal, obstacle) = blocked().min_by_key(|(ordinal, _)| is_requested(*ordinal))?;
        let described = blocked().map(|(ordinal, obstacle)| self.describe(ordinal, obstacle));
        // The remedy may work only once another pod has started.
        let all: Vec<_> = described.chain(self.state.stuck_pod.clone()).collect();
        let (reason, repair) = match obstacle {
            Obstacle::MachineDown => (Reason::NodeDown, "Start the node again."),
            Obstacle::VolumeElsewhere => (
                Reason::VolumeUnreachable,
                "Make the volume's node available to the pod again, for example with the previous `spec.placement`.",
            ),
        };
        let problem = self.problem(reason, all.join("; ")).about(&self.desired.names.pod(ordinal));
        Some(match self.instead_of_replacement(ordinal) {
            Some(otherwise) => Problem { remedy: format!("{repair} {otherwise}"), ..problem },
            None => problem,
        })
    }

    fn describe(&self, ordinal: usize, obstacle: Obstacle) -> String {
        let pod = self.desired.names.pod(ordinal);
        match obstacle {
            Obstacle::MachineDown => {
                let machine = self.state.pods.get(&ordinal).and_then(|pod| pod.machine.as_deref()).unwrap_or_default();
                format!("pod {pod} is on node {machine}, which is down")
            }
            Obstacle::VolumeElsewhere => {
                let claim = self.desired.names.claim(ordinal);
                // A recovery may lose charges, so every message without a quorum names the harmless remedy.
                let is_needed = self.quorum == Quorum::Lost;
                let hint = if is_needed {
                    " (if you have changed it, first restore the previous `spec.placement`)"
                } else {
                    ""
                };
                format!("pod {pod} cannot be scheduled where the volume of claim {claim} is{hint}")
            }
        }
    }

    /// What to do if the pod's machine does not return; `None` if its member can be replaced.
    fn instead_of_replacement(&self, ordinal: usize) -> Option<String> {
        let names = &self.desired.names;
        let cluster = names.cluster();
        let delete_pod = format!("`kubectl delete pod {} --force`", names.pod(ordinal));
        if self.desired.deleting || self.is_stopping_for_restore() {
            return Some(format!("If you are sure that it is off, run {delete_pod}."));
        }
        Some(match self.quorum {
            Quorum::Met => return None,
            Quorum::NotBootstrapped if !self.is_marked(ordinal) => format!(
                "Or give the pod a new volume: `kubectl delete pvc {} --wait=false`, then {delete_pod}.",
                names.claim(ordinal)
            ),
            // Without a leader, a node that was removed looks like a survivor, so the message names both ways.
            Quorum::Lost => format!(
                "If the volume is lost, run `kubectl quorate recover {cluster}`. If no other member is left, run \
                 `kubectl quorate restore {cluster} -f FILE` instead."
            ),
            Quorum::NoLeader => "The member can be replaced once there is a leader.".to_owned(),
            // The leader has the data, so nothing must be restored.
            Quorum::Unknown if self.state.knows_leader => {
                "The member can be replaced once the condition `QuorumHealthy` is `True`.".to_owned()
            }
            Quorum::NotBootstrapped | Quorum::Unknown => {
                let pods = self.state.pods_of_used_claims();
                if pods > self.plan.pods.or(self.state.replicas).unwrap_or(0) {
                    format!(
                        "Claims without a pod may have the data too. To find out, run \
                         `kubectl scale ratelimitcluster {cluster} --replicas {pods}`."
                    )
                } else {
                    format!("If no volume with the data is left, run `kubectl quorate restore {cluster} -f FILE`.")
                }
            }
        })
    }
}
