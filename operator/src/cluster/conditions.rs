//! Computes the conditions of a `RateLimitCluster`. Pure: the same state results in the same conditions, so nothing is
//! written until something changes.

mod data_at_risk;
mod degraded;
mod redundancy;
mod spread;

use std::collections::BTreeSet;

use quorate_crds::conditions::{Finding, MESSAGE_CHARS_MAX};
use quorate_crds::{ConditionStatus, ConditionType, FieldError, Reason};

use super::encryption::Encryption;
use super::operation::InFlight;
use super::plan::Plan;
use super::state::{ClusterState, Membership};
use super::validate::DesiredCluster;
use crate::names::Names;

use ConditionStatus::{False, True, Unknown};
use ConditionType::{Degraded, Encrypted, Progressing, QuorumHealthy, Ready, Upgradeable};

const NOTHING: &str = "Nothing.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quorum {
    NotBootstrapped,
    /// There is a leader with a majority.
    Met,
    /// A majority responds, but there is no leader yet.
    NoLeader,
    /// Too few voters respond to elect a leader.
    Lost,
    /// No member responds to the operator, the leader does not, or too few voters have responded to the leader.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The operation has just started, or there is none. Waiting is normal, so the condition gives no advice.
    Begun,
    /// Long enough that the condition should say what to check, and report a member that the operation has stopped.
    Lasting,
    /// Longer than the progress deadline.
    Stalled,
}

pub fn evaluate(desired: &DesiredCluster, state: &ClusterState, plan: &Plan, progress: Progress) -> Vec<Finding> {
    let quorum = match quorum(state) {
        // The first election is in progress.
        Quorum::NoLeader if plan.operation == Some(InFlight::Bootstrap) => Quorum::NotBootstrapped,
        // A node names a leader only while it hears from it, and a leader needs a majority.
        Quorum::NoLeader | Quorum::Lost if state.membership.is_none() && state.knows_leader => Quorum::Unknown,
        // Only pods with empty disks respond. The others may serve.
        Quorum::NotBootstrapped if state.was_bootstrapped && state.bootstrap.is_some() && has_silent_pod(state) => {
            Quorum::Unknown
        }
        quorum => quorum,
    };
    let evaluation = Evaluation { desired, state, plan, progress, quorum };
    vec![
        evaluation.ready(),
        evaluation.progressing(),
        evaluation.degraded(),
        evaluation.quorum_healthy(),
        evaluation.upgradeable(),
        evaluation.encrypted(),
    ]
}

/// The conditions for an invalid spec. Running pods are not changed.
pub fn invalid_spec(errors: &[FieldError]) -> Vec<Finding> {
    let message = errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let finding = |condition, status| {
        let message = format!("{message}; until the spec is valid, the operator only renews certificates");
        Finding { condition, status, reason: Reason::InvalidSpec, message }
    };
    vec![finding(Progressing, False), finding(Degraded, True), finding(Upgradeable, False)]
}

/// The conditions of a cluster that could not be observed because of this error of the API server.
pub fn api_error(cluster: &str, error: &str) -> Vec<Finding> {
    [(Progressing, True), (Degraded, True), (Upgradeable, False)]
        .map(|(condition, status)| {
            let message = message(cluster, Reason::Refused, error, true);
            Finding { condition, status, reason: Reason::Refused, message }
        })
        .into()
}

/// `Degraded` for deleted claims, while an invalid spec or an error keeps the operator from replacing their members.
pub(super) fn deleted_claims(names: &Names, claims: &[usize]) -> Finding {
    let cluster = names.cluster();
    let remedy = format!(
        "Run `kubectl quorate backup {cluster} -o FILE` now. Do not delete pods or drain their nodes. Then fix what the \
         condition `Progressing` reports."
    );
    let message = render(&cluster, &data_at_risk::describe_deleted(names, claims), &remedy);
    Finding { condition: Degraded, status: True, reason: Reason::ClaimDeleted, message }
}

/// `what` defaults to the meaning of the reason.
pub(super) fn message(cluster: &str, reason: Reason, what: &str, with_remedy: bool) -> String {
    let what = if what.is_empty() { reason.meaning() } else { what };
    let remedy = reason.remedy_for(cluster);
    render(cluster, what, if with_remedy { &remedy } else { NOTHING })
}

/// Shortens `what`, so that the remedy always fits into the condition.
fn render(cluster: &str, what: &str, remedy: &str) -> String {
    let prefix = format!("{cluster}: ");
    let suffix = if remedy == NOTHING { String::new() } else { format!(". {remedy}") };
    let space = MESSAGE_CHARS_MAX.saturating_sub(prefix.len() + suffix.len());
    let what: String = what.trim_end_matches('.').chars().take(space).collect();
    format!("{prefix}{what}{suffix}")
}

fn joined(what: String, cause: Option<String>) -> String {
    match cause {
        Some(cause) if what.is_empty() => cause,
        Some(cause) => format!("{what}; {cause}"),
        None => what,
    }
}

/// Whether the reason is part of a normal operation.
fn is_progress(reason: Reason) -> bool {
    use Reason::{Founding, ReclaimingStorage, RollingOut, ScalingDown, ScalingUp, WaitingForMembers, WaitingForPods};
    [Founding, ScalingUp, ScalingDown, RollingOut, ReclaimingStorage, WaitingForPods, WaitingForMembers]
        .contains(&reason)
        || reason == Reason::ReplacingMember
}

pub(super) fn healthy_voters(membership: &Membership) -> usize {
    membership.voters().filter(|voter| voter.healthy()).count()
}

fn quorum(state: &ClusterState) -> Quorum {
    if let Some(membership) = &state.membership {
        let is_majority = |count: usize| 2 * count > membership.voters().count();
        // A node leads only while a majority acknowledges it. So the others may have missed just one question, for example
        // because new keys have closed their connections. If they are gone, it stops leading within seconds.
        if !is_majority(membership.voters().filter(|voter| voter.reachable).count()) {
            return Quorum::Unknown;
        }
        return if is_majority(healthy_voters(membership)) { Quorum::Met } else { Quorum::Lost };
    }
    if state.pods.values().all(|pod| pod.node.is_none()) {
        return if state.bootstrap.is_none() { Quorum::NotBootstrapped } else { Quorum::Unknown };
    }
    if state.cluster_id().is_none() || state.voters.is_empty() {
        return Quorum::NotBootstrapped;
    }
    if 2 * state.responding_voters().count() > state.voters.len() { Quorum::NoLeader } else { Quorum::Lost }
}

fn has_silent_pod(state: &ClusterState) -> bool {
    (0..state.replicas.unwrap_or(0)).any(|ordinal| state.pods.get(&ordinal).is_none_or(|pod| pod.node.is_none()))
}

struct Problem {
    reason: Reason,
    what: String,
    remedy: String,
}

impl Problem {
    /// Puts the name of a pod into the commands of the remedy.
    fn about(self, pod: &str) -> Self {
        Self { remedy: self.remedy.replace(" POD", &format!(" {pod}")), ..self }
    }
}

struct Evaluation<'a> {
    desired: &'a DesiredCluster,
    state: &'a ClusterState,
    plan: &'a Plan,
    progress: Progress,
    quorum: Quorum,
}

impl Evaluation<'_> {
    fn finding(&self, condition: ConditionType, status: ConditionStatus, reason: Reason, what: &str) -> Finding {
        // The general advice suspects the image, among other things.
        if reason == Reason::WaitingForPods
            && let Some(cause) = self.obstacle()
        {
            let what = joined(what.to_owned(), Some(cause.what));
            return self.report(condition, status, &Problem { reason, what, remedy: cause.remedy });
        }
        let is_quiet = self.progress == Progress::Begun && self.plan.operation.is_some() && is_progress(reason);
        let message = message(&self.desired.names.cluster(), reason, what, !is_quiet);
        Finding { condition, status, reason, message }
    }

    fn problem(&self, reason: Reason, what: String) -> Problem {
        Problem { reason, what, remedy: reason.remedy_for(&self.desired.names.cluster()) }
    }

    fn report(&self, condition: ConditionType, status: ConditionStatus, problem: &Problem) -> Finding {
        let what = if problem.what.is_empty() { problem.reason.meaning() } else { &problem.what };
        let message = render(&self.desired.names.cluster(), what, &problem.remedy);
        Finding { condition, status, reason: problem.reason, message }
    }

    /// The API server's error, if the operator currently wants to change anything.
    fn api_error(&self) -> Option<&str> {
        self.state.api_error.as_deref().filter(|_| self.plan.pods.is_some())
    }

    fn waits_for(&self) -> String {
        if self.plan.waits_for.is_empty() { String::new() } else { format!("waits for {}", self.plan.waits_for) }
    }

    /// Adds the likely cause to the description of a graver problem.
    fn with_cause(&self, what: String) -> String {
        joined(what, self.obstacle().map(|it| it.what).or_else(|| self.state.stuck_pod.clone()))
    }

    fn with_obstacle(&self, what: String) -> String {
        joined(what, self.obstacle().map(|it| it.what))
    }

    fn unsupported(&self) -> String {
        format!("this operator does not support {}, so it does not change pods", self.desired.unknown.join(", "))
    }

    /// The finding for a missing or unknown quorum. `status` is that of the condition without a quorum.
    fn quorum_problem(&self, condition: ConditionType, status: ConditionStatus) -> Option<Finding> {
        match self.quorum {
            Quorum::Lost => {
                Some(self.finding(condition, status, Reason::QuorumLost, &self.with_cause(self.missing_voters())))
            }
            Quorum::NoLeader => Some(self.finding(condition, status, Reason::NoLeader, "")),
            Quorum::Unknown => Some(self.finding(condition, Unknown, Reason::Unreachable, &self.why_unreachable())),
            Quorum::Met | Quorum::NotBootstrapped => None,
        }
    }

    fn why_unreachable(&self) -> String {
        if self.state.membership.is_some() {
            format!(
                "the leader reports that {}. If that lasts, check the network between the pods",
                self.missing_voters()
            )
        } else if self.state.knows_leader {
            "the cluster has a leader, but it does not answer the operator".to_owned()
        } else if self.state.is_operator_outside {
            "no pod answers the operator, which runs outside this Kubernetes cluster: the pods' NetworkPolicy does not \
             admit it to their admin port. Add a policy that does"
                .to_owned()
        } else {
            String::new()
        }
    }

    fn ready(&self) -> Finding {
        let waits_for = self.waits_for();
        if self.desired.deleting {
            return self.finding(Ready, False, Reason::Deleting, "");
        }
        let has_ready_pod = self.state.pods.values().any(|pod| pod.ready);
        match self.quorum {
            Quorum::NotBootstrapped => match self.plan.reason {
                reason @ (Reason::ForeignClaims | Reason::FounderLost | Reason::NotOurs) => {
                    self.finding(Ready, False, reason, &waits_for)
                }
                reason @ (Reason::Restoring | Reason::RestoreFailed) => self.finding(Ready, False, reason, &waits_for),
                reason @ Reason::UnknownField => self.finding(Ready, False, reason, &self.unsupported()),
                _ => self.finding(Ready, False, Reason::Founding, &waits_for),
            },
            Quorum::Unknown if !has_ready_pod => self.finding(Ready, False, Reason::WaitingForPods, &waits_for),
            Quorum::Met if !has_ready_pod => self.finding(Ready, False, Reason::WaitingForPods, "no pod is ready"),
            _ => self.quorum_problem(Ready, False).unwrap_or_else(|| self.finding(Ready, True, Reason::Serving, "")),
        }
    }

    fn progressing(&self) -> Finding {
        if let Some(what) = self.api_error() {
            return self.finding(Progressing, True, Reason::Refused, what);
        }
        let reason = self.plan.reason;
        if reason == Reason::NoLeader && self.quorum == Quorum::Unknown {
            return self.finding(Progressing, True, Reason::Unreachable, &self.why_unreachable());
        }
        let status = if reason.conditions().contains(&(Progressing, True)) { True } else { False };
        let encrypted = self.encrypted();
        if reason == Reason::Steady && encrypted.reason.conditions().contains(&(Progressing, True)) {
            return Finding { condition: Progressing, status: True, ..encrypted };
        }
        if let Some((reason, what)) = self.state.capacity.progress.as_ref().filter(|_| reason == Reason::Steady) {
            return self.finding(Progressing, True, *reason, what);
        }
        if let Some(what) = self.other_class().filter(|_| reason == Reason::Steady) {
            return self.finding(Progressing, False, reason, &what);
        }
        let what = if reason == Reason::UnknownField { self.unsupported() } else { self.waits_for() };
        self.finding(Progressing, status, reason, &what)
    }

    /// A volume that the operator keeps, because it has not seen the class change.
    fn other_class(&self) -> Option<String> {
        let names = &self.desired.names;
        let class = self.desired.spec.storage.storage_class_name.as_deref()?;
        let mut claims = self.state.claims.range(..self.desired.replicas);
        let (&pod, _) = claims.find(|(_, claim)| claim.class.as_deref().unwrap_or_default() != class)?;
        let command = format!("kubectl quorate replace {} {}", names.cluster(), names.pod(pod));
        Some(format!("claim {} does not have the class {class}. To change that, run `{command}`", names.claim(pod)))
    }

    fn quorum_healthy(&self) -> Finding {
        if self.quorum == Quorum::NotBootstrapped && self.plan.reason == Reason::FounderLost {
            return self.finding(QuorumHealthy, False, Reason::FounderLost, &self.waits_for());
        }
        if self.quorum == Quorum::NotBootstrapped {
            return self.finding(QuorumHealthy, False, Reason::Founding, "the cluster is not bootstrapped yet");
        }
        let met = || self.finding(QuorumHealthy, True, Reason::QuorumMet, "");
        self.quorum_problem(QuorumHealthy, False).unwrap_or_else(met)
    }

    fn upgradeable(&self) -> Finding {
        if let Some(what) = self.api_error() {
            return self.finding(Upgradeable, False, Reason::Refused, what);
        }
        let reason = self.plan.reason;
        if reason == Reason::UnknownField {
            return self.finding(Upgradeable, False, reason, &self.unsupported());
        }
        // The planner cannot tell a missing leader from one that does not answer.
        if !matches!(reason, Reason::Steady | Reason::NoLeader) && reason.conditions().contains(&(Upgradeable, False)) {
            return self.finding(Upgradeable, False, reason, &self.waits_for());
        }
        if self.quorum == Quorum::NotBootstrapped {
            return self.finding(Upgradeable, False, Reason::Founding, "");
        }
        if let Some(problem) = self.quorum_problem(Upgradeable, False) {
            return problem;
        }
        let in_flight = match self.plan.operation {
            Some(InFlight::Bootstrap) => Some(Reason::Founding),
            Some(InFlight::ScaleUp) => Some(Reason::ScalingUp),
            Some(InFlight::ScaleDown(_)) => Some(Reason::ScalingDown),
            Some(InFlight::ReplacePod(_)) => Some(Reason::RollingOut),
            Some(InFlight::ReplaceMember(_)) => Some(Reason::ReplacingMember),
            Some(InFlight::ReclaimClaim(_)) | None => None,
        };
        if let Some(reason) = in_flight {
            return self.finding(Upgradeable, False, reason, "");
        }
        if let Some(problem) = self.deleted_claims().or_else(|| self.missing_redundancy()) {
            return self.report(Upgradeable, False, &problem);
        }
        let versions: BTreeSet<_> = self.state.members().filter_map(|member| member.version.as_deref()).collect();
        if versions.len() > 1 {
            let versions: Vec<_> = versions.into_iter().collect();
            let what = format!("members run {}", versions.join(" and "));
            return self.finding(Upgradeable, False, Reason::RollingOut, &what);
        }
        self.finding(Upgradeable, True, Reason::SameVersion, "every member is healthy")
    }

    fn encrypted(&self) -> Finding {
        let Encryption { is_encrypted, is_rotating, missing, problem, .. } = &self.state.encryption;
        if let Some(problem) = problem {
            return self.finding(Encrypted, Unknown, Reason::NoCertificate, problem);
        }
        let waits_for = match &missing[..] {
            [] => String::new(),
            pods => format!("waits until {} load the new files", pods.join(", ")),
        };
        match (is_encrypted, is_rotating) {
            (true, false) => self.finding(Encrypted, True, Reason::KeysInUse, ""),
            (true, true) => self.finding(Encrypted, True, Reason::ReplacingKeys, &waits_for),
            (false, true) => self.finding(Encrypted, False, Reason::ChangingEncryption, &waits_for),
            (false, false) => self.finding(Encrypted, False, Reason::Plain, ""),
        }
    }

    /// Names the voters that are not healthy, as far as they are known.
    fn missing_voters(&self) -> String {
        let names = &self.desired.names;
        let responding: BTreeSet<usize> = self.state.responding_voters().collect();
        let missing: Vec<String> = if let Some(membership) = &self.state.membership {
            membership.voters().filter(|voter| !voter.healthy()).map(|voter| voter.name.clone()).collect()
        } else {
            self.state.voters.values().filter(|ordinal| !responding.contains(ordinal)).map(|o| names.pod(*o)).collect()
        };
        format!("too few voters are reachable; missing: {}", missing.join(", "))
    }
}
