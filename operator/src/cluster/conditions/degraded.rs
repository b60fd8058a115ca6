//! The condition `Degraded`, which reports the gravest problem of a cluster.

use quorate_crds::ConditionStatus::{False, True};
use quorate_crds::ConditionType::Degraded;
use quorate_crds::Reason;
use quorate_crds::conditions::Finding;

use super::{Evaluation, Problem, Progress, Quorum, message};

impl Evaluation<'_> {
    pub(super) fn degraded(&self) -> Finding {
        // An alert depends on this reason, so nothing may hide it.
        if let Some(problem) = self.deleted_claims().or_else(|| self.blocked_operator()) {
            return self.report(Degraded, True, &problem);
        }
        if let Some(problem) = self.stalled_operation().or_else(|| self.pod_that_cannot_run()) {
            return self.report(Degraded, True, &problem);
        }
        if let Some(finding) = self.quorum_problem(Degraded, True) {
            return finding;
        }
        if self.quorum == Quorum::NotBootstrapped {
            let reason = if self.plan.reason == Reason::Restoring { Reason::Restoring } else { Reason::Founding };
            let message = message(&self.desired.names.cluster(), reason, "there are no problems so far", false);
            return Finding { condition: Degraded, status: False, reason, message };
        }
        let capacity = self.state.capacity.problem.as_ref().map(|(reason, what)| self.problem(*reason, what.clone()));
        // A bad spread can last for long, and must not hide the other problem meanwhile.
        let crowded = self.crowded_voters().map(|crowded| match &capacity {
            Some(other) => Problem { what: format!("{}; also, {}", crowded.what, other.what), ..crowded },
            None => crowded,
        });
        match self.missing_redundancy().or(crowded).or(capacity) {
            Some(problem) => self.report(Degraded, True, &problem),
            None => self.healthy(),
        }
    }

    fn blocked_operator(&self) -> Option<Problem> {
        use Reason::{ForeignClaims, FounderLost, NotOurs, RestoreFailed, StorageClassMissing};
        let reason = self.plan.reason;
        // A mistyped class harms no running member, so it must not hide a failed one.
        let has_failed_member =
            || self.quorum != Quorum::Met || self.obstacle().or_else(|| self.missing_redundancy()).is_some();
        let lacks_only_class =
            reason == StorageClassMissing && (self.quorum == Quorum::NotBootstrapped || !has_failed_member());
        if lacks_only_class || matches!(reason, ForeignClaims | FounderLost | NotOurs | RestoreFailed) {
            return Some(self.problem(reason, self.with_obstacle(self.waits_for())));
        }
        Some(self.problem(Reason::Refused, self.with_obstacle(self.api_error()?.to_owned())))
    }

    /// If a member causes the delay, its remedy is the one that ends it.
    fn stalled_operation(&self) -> Option<Problem> {
        if self.progress != Progress::Stalled || matches!(self.quorum, Quorum::Lost | Quorum::NoLeader) {
            return None;
        }
        let mut stalled = self.problem(Reason::RolloutStalled, self.with_cause(self.waits_for()));
        let member = || self.unhealthy_member().filter(|_| self.state.stuck_pod.is_none());
        if let Some(cause) = self.obstacle().or_else(member) {
            stalled.remedy = format!("{} {}", cause.remedy, stalled.remedy);
        }
        Some(stalled)
    }

    /// A lost quorum is graver, unless a restore already repairs it and waits for the pod.
    fn pod_that_cannot_run(&self) -> Option<Problem> {
        if self.quorum == Quorum::Lost && self.plan.reason != Reason::Restoring {
            return None;
        }
        self.obstacle().or_else(|| Some(self.problem(Reason::PodCannotStart, self.state.stuck_pod.clone()?)))
    }

    fn healthy(&self) -> Finding {
        let mut finding = match self.unavoidable_majority().or_else(|| self.unverified_majority()) {
            Some(problem) => self.report(Degraded, False, &problem),
            None => self.finding(Degraded, False, Reason::AsWanted, &self.healthy_voters_text()),
        };
        if let Some(note) = &self.state.capacity.note {
            finding.message = format!("{}. {note}", finding.message.trim_end_matches('.'));
        }
        finding
    }
}
