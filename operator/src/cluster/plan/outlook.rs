//! What follows the next step, for people: briefly in the status, and completely in `kubectl quorate plan`. No decision
//! of the operator depends on it.

use quorate_crds::Reason;
use quorate_crds::cluster_status::NEXT_STEPS_MAX;

use super::{ClusterPlanner, ClusterState, DesiredCluster, Plan, Step};

/// A change of the pods that the spec requires.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PodChange {
    ScaleTo(usize),
    Remove(usize),
    Replace(usize),
    ReplaceMember(usize),
}

/// All steps of a plan that is not applied yet, each with what blocks it now.
pub fn describe(desired: &DesiredCluster, template: &str, state: &ClusterState, plan: &Plan) -> String {
    let mut lines = Vec::new();
    for (before, (step, mut blockers)) in
        ClusterPlanner::new(desired, template, state).steps(plan).into_iter().enumerate()
    {
        if before > 0 {
            blockers.insert(0, format!("step {before}"));
        }
        lines.push(format!("{}. {step}", before + 1));
        if blockers.is_empty() {
            lines.push("   starts immediately".to_owned());
        }
        lines.extend(blockers.iter().map(|blocker| format!("   waits for {blocker}")));
    }
    if lines.is_empty() {
        lines.push("No pod needs to be added, removed or replaced.".to_owned());
        if !plan.waits_for.is_empty() {
            lines.push(format!("The operator waits for {}.", plan.waits_for));
        } else if plan.reason != Reason::Steady {
            lines.push(plan.reason.meaning().to_owned());
        }
    }
    lines.join("\n")
}

impl ClusterPlanner<'_> {
    /// The first steps after the plan's objects are applied.
    pub(super) fn next_steps(&self, plan: &Plan) -> Vec<String> {
        let mut steps: Vec<String> = plan.step.iter().map(ToString::to_string).collect();
        let is_on_hold = self.desired.spec.paused || !self.desired.unknown.is_empty();
        if self.desired.deleting || is_on_hold || self.state.name_conflict.is_some() {
            return steps;
        }
        let changes = self.changes(plan.pods.or(self.state.replicas).unwrap_or(0));
        steps.extend(changes.into_iter().filter(|it| Some(*it) != begun_by(plan)).map(|it| self.text(it)));
        steps.truncate(NEXT_STEPS_MAX);
        steps
    }

    /// The changes in their order, if the cluster has or gets this number of pods first.
    fn changes(&self, pods: usize) -> Vec<PodChange> {
        let desired = self.desired.replicas;
        let scale = self.state.replicas.is_some_and(|replicas| replicas < pods).then_some(PodChange::ScaleTo(pods));
        let outdated = self.rollout_order().into_iter().filter(|pod| *pod < desired && !self.is_due(*pod));
        scale
            .into_iter()
            .chain(self.replacement_order().into_iter().map(PodChange::ReplaceMember))
            .chain((desired..pods).rev().map(PodChange::Remove))
            .chain(outdated.map(PodChange::Replace))
            .collect()
    }

    fn text(&self, change: PodChange) -> String {
        match change {
            PodChange::ScaleTo(pods) => format!("scale to {pods} pods"),
            PodChange::Remove(pod) => format!("remove pod {}", self.desired.names.pod(pod)),
            PodChange::ReplaceMember(pod) => format!("replace member {} and its volume", self.desired.names.pod(pod)),
            PodChange::Replace(pod) => format!("replace pod {}", self.desired.names.pod(pod)),
        }
    }

    /// Each step, and what it waits for in addition to the previous one.
    fn steps(&self, plan: &Plan) -> Vec<(String, Vec<String>)> {
        if self.desired.deleting {
            return Vec::new();
        }
        let mut steps = Vec::new();
        if self.state.replicas.is_none() {
            steps.push((format!("scale to {} pods", self.pods()), Vec::new()));
            if self.state.bootstrap.is_none() {
                steps.push(("bootstrap the cluster".to_owned(), vec!["all pods to start".to_owned()]));
            }
        }
        // A step that replaces a pod is among the changes.
        let changes = self.changes(self.pods());
        let is_listed = begun_by(plan).is_some_and(|begun| changes.contains(&begun));
        steps.extend(plan.step.iter().filter(|_| !is_listed).map(|step| (step.to_string(), Vec::new())));
        for (index, change) in changes.iter().enumerate() {
            let blockers = match *change {
                _ if Some(*change) == begun_by(plan) => Vec::new(),
                PodChange::ScaleTo(_) => Vec::new(),
                // The plan itself knows best, for example that another operation must finish first.
                _ if steps.is_empty() && plan.pods.is_some() && !plan.waits_for.is_empty() => {
                    vec![plan.waits_for.clone()]
                }
                PodChange::ReplaceMember(pod) => {
                    let held = self.hold_replacement(pod).filter(|_| index == 0);
                    held.map(|held| held.waits_for).into_iter().filter(|what| !what.is_empty()).collect()
                }
                PodChange::Remove(pod) => self.blocker_of_removal(pod).into_iter().collect(),
                PodChange::Replace(pod) => self.blockers_of_replacement(pod, &changes[..index]),
            };
            steps.push((self.text(*change), blockers));
        }
        if let Some((_, blockers)) = steps.first_mut().filter(|_| plan.pods.is_none()) {
            blockers.push(match plan.reason {
                Reason::Paused => "spec.paused to be false".to_owned(),
                Reason::UnknownField => format!("an operator that supports {}", self.desired.unknown.join(", ")),
                _ => plan.waits_for.clone(),
            });
        }
        steps
    }

    fn blocker_of_removal(&self, pod: usize) -> Option<String> {
        let Some(membership) = &self.state.membership else { return Some("a leader".to_owned()) };
        let is_blocked = membership.voters().count() > 2 && !self.keeps_majority_without(pod);
        is_blocked.then(|| format!("enough healthy voters to remove {}", self.desired.names.pod(pod)))
    }

    fn blockers_of_replacement(&self, pod: usize, earlier: &[PodChange]) -> Vec<String> {
        let names = &self.desired.names;
        if let Some(held) = self.hold_restart(pod) {
            return vec![held.waits_for];
        }
        if !self.is_automatic() {
            return vec![format!("pod {} to be deleted by hand", names.pod(pod))];
        }
        if self.is_stuck(pod) {
            return Vec::new();
        }
        if self.state.membership.is_none() {
            return vec!["a leader".to_owned()];
        }
        let others = (0..self.desired.replicas).filter(|other| *other != pod);
        let unhealthy =
            others.filter(|other| !self.is_healthy(*other) && !earlier.contains(&PodChange::Replace(*other)));
        unhealthy.map(|other| format!("pod {} to become a healthy member", names.pod(other))).collect()
    }
}

/// The change that the plan's step begins.
fn begun_by(plan: &Plan) -> Option<PodChange> {
    match plan.step {
        Some(Step::Evict { pod, .. } | Step::DeletePod { pod, .. }) => Some(PodChange::Replace(pod)),
        _ => None,
    }
}
