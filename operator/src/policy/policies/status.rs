//! Computes the status of a policy: its conditions and the columns of `kubectl get quotapolicies`. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use quorate_api::spec::Enforcement;
use quorate_crds::conditions::{Finding, set_condition, set_kstatus};
use quorate_crds::{ConditionStatus, ConditionType, QuotaPolicyStatus, Reason, StatusWarning};

use super::plan::DISABLED_FOR;
use crate::policy::admission::Rejection;
use crate::policy::cache::describe::warnings_text;
use crate::policy::cache::policy_summary::PolicySummary;
use crate::policy::cache::watched::bounded;

use ConditionStatus::{False, True, Unknown};

/// The live members of a cluster, with the revision of the policies that each enforces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveMembers(pub Vec<u64>);

impl LiveMembers {
    /// The number of members that enforce this revision or a later one.
    pub fn enforcing(&self, revision: u64) -> usize {
        self.0.iter().filter(|applied| **applied >= revision).count()
    }

    pub fn all_enforce(&self, revision: u64) -> bool {
        self.enforcing(revision) == self.count()
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyState<'a> {
    Rejected {
        rejection: &'a Rejection,
        previous: PreviousVersion,
    },
    /// The cluster has not received it yet.
    NotSent {
        why: &'a str,
    },
    Accepted {
        /// The revision at which it took effect.
        revision: u64,
        /// The members that enforce it; `None` if no node responded.
        members: Option<&'a LiveMembers>,
    },
}

/// The version of a rejected policy that the cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreviousVersion {
    None,
    InForce,
    /// The operator has disabled it, because it is no longer admitted.
    DisabledSince(Timestamp),
}

#[derive(Clone, Debug, PartialEq)]
pub struct PolicyStatusUpdate {
    pub status: QuotaPolicyStatus,
    /// The conditions `Accepted` and `Enforced`.
    pub findings: [Finding; 2],
}

/// The numbers of requests that a policy denied; `None` if unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeniedRequests {
    /// Including earlier runs of the nodes, for `status.deniedRequests`.
    pub total: Option<u64>,
    /// Since each of the current nodes started, for `status.denied`.
    pub since_start: Option<u64>,
}

pub fn policy_status(
    policy: &PolicySummary,
    state: &PolicyState<'_>,
    denied: DeniedRequests,
    now: &Time,
) -> PolicyStatusUpdate {
    let current = policy.status.as_ref();
    let findings = findings(policy, state);
    let mut status = QuotaPolicyStatus {
        observed_generation: policy.generation,
        limits: Some(policy.limits.clone()).filter(|text| !text.is_empty()),
        // The number of denied requests stays valid even if the cluster no longer has the policy.
        denied_requests: current.and_then(|status| status.denied_requests),
        conditions: current.map_or_default(|status| status.conditions.clone()),
        ..QuotaPolicyStatus::default()
    };
    if let PolicyState::Accepted { revision, members } = state {
        status.revision = i64::try_from(*revision).ok();
        status.warnings.clone_from(&policy.warnings);
        let is_on = policy.enforcement != Enforcement::Disabled;
        status.enforced_on = members.filter(|_| is_on).map(|m| format!("{}/{}", m.enforcing(*revision), m.count()));
        status.denied = denied.since_start.map(denied_text);
        status.denied_requests = denied.total.map(rounded_down).or(status.denied_requests);
    }
    if matches!(state, PolicyState::NotSent { .. }) {
        status.warnings = edit_warnings(policy);
    }
    status.disabled_since = match state {
        PolicyState::Rejected { previous: PreviousVersion::DisabledSince(since), .. } => Some(Time(*since)),
        PolicyState::NotSent { .. } => current.and_then(|status| status.disabled_since.clone()),
        PolicyState::Rejected { .. } | PolicyState::Accepted { .. } => None,
    };
    for finding in &findings {
        set_condition(&mut status.conditions, finding, policy.generation, now);
    }
    set_kstatus(&mut status.conditions, now);
    PolicyStatusUpdate { status, findings }
}

/// Returns the status to write, or `None` if nothing relevant has changed.
///
/// With thousands of policies, each member that fails or returns would cause thousands of writes. So a policy that all
/// members enforced keeps its status unless the members are `settled`: all are live and up to date, and have been for a
/// while. Their number has then changed only if the cluster was scaled.
pub fn changed_status(
    current: Option<&QuotaPolicyStatus>,
    mut next: QuotaPolicyStatus,
    settled: bool,
) -> Option<QuotaPolicyStatus> {
    let Some(current) = current else { return Some(next) };
    let of = |status: &QuotaPolicyStatus| (status.observed_generation, status.revision);
    let is_enforced = |status: &QuotaPolicyStatus| {
        status.conditions.iter().any(|c| c.type_ == ConditionType::Enforced.as_str() && c.status == "True")
    };
    if !settled && is_enforced(current) && of(current) == of(&next) && next.revision.is_some() {
        next.enforced_on.clone_from(&current.enforced_on);
        // Its warnings depend on other policies, not on members.
        let is_accepted = |condition: &&Condition| condition.type_ == ConditionType::Accepted.as_str();
        let accepted = next.conditions.iter().find(is_accepted).cloned();
        next.conditions.clone_from(&current.conditions);
        if let Some((kept, accepted)) = next.conditions.iter_mut().find(|it| is_accepted(&&**it)).zip(accepted) {
            *kept = accepted;
        }
    }
    (next != *current).then_some(next)
}

/// The status keeps these while the policy is not sent, because the cluster may have got it nevertheless.
fn edit_warnings(policy: &PolicySummary) -> Vec<StatusWarning> {
    policy.warnings.iter().filter(|warning| warning.is_about_an_edit()).cloned().collect()
}

fn findings(policy: &PolicySummary, state: &PolicyState<'_>) -> [Finding; 2] {
    let cluster = &policy.cluster.as_ref().map_or_default(ToString::to_string);
    let (accepted, enforced) = match state {
        PolicyState::Rejected { rejection, previous } => {
            let kept = match previous {
                PreviousVersion::None => String::new(),
                PreviousVersion::InForce => ". The previous version stays in force".to_owned(),
                PreviousVersion::DisabledSince(since) => {
                    let end = since.checked_add(DISABLED_FOR).unwrap_or(*since);
                    format!(". The policy is disabled, and the cluster keeps its counters until {end}")
                }
            };
            let status = if rejection.reason == Reason::NotManaged { Unknown } else { False };
            let both = (status, rejection.reason, format!("{}{kept}", rejection.message));
            (both.clone(), both)
        }
        PolicyState::NotSent { why } => {
            let message = format!("RateLimitCluster {cluster} has not received the policy yet: {why}");
            let warned = format!("{message}{}", bounded(&warnings_text(&edit_warnings(policy))));
            ((Unknown, Reason::NotSent, warned), (False, Reason::NotSent, message))
        }
        PolicyState::Accepted { revision, members } => {
            let valid =
                format!("RateLimitCluster {cluster} accepts the policy{}", bounded(&warnings_text(&policy.warnings)));
            ((True, Reason::Valid, valid), enforcement(policy.enforcement, cluster, *revision, *members))
        }
    };
    [(ConditionType::Accepted, accepted), (ConditionType::Enforced, enforced)]
        .map(|(condition, (status, reason, message))| Finding { condition, status, reason, message })
}

fn enforcement(
    mode: Enforcement,
    cluster: &str,
    revision: u64,
    members: Option<&LiveMembers>,
) -> (ConditionStatus, Reason, String) {
    match members {
        _ if mode == Enforcement::Disabled => {
            (False, Reason::Disabled, "spec.enforcement is Disabled, so the policy has no effect".to_owned())
        }
        Some(members) if members.count() > 0 && members.all_enforce(revision) => {
            let message = if mode == Enforcement::Shadow {
                format!(
                    "every live member applies the policy since revision {revision}; in shadow mode it counts but \
                     denies nothing"
                )
            } else {
                format!("every live member enforces the policy since revision {revision}")
            };
            (True, Reason::OnEveryMember, message)
        }
        Some(members) => {
            let enforcing = members.enforcing(revision);
            let live = members.count();
            let message = format!("{enforcing} of {live} live members enforce the policy since revision {revision}");
            (False, Reason::Spreading, message)
        }
        None => {
            let message =
                format!("RateLimitCluster {cluster} has the policy, but no pod reports which members enforce it");
            (False, Reason::Spreading, message)
        }
    }
}

/// Rounds a number of requests down to 1, 2 or 5 times a power of ten. So the status of a policy that denies
/// continuously is updated less and less often.
fn rounded_down(denied: u64) -> i64 {
    let size = denied.checked_ilog10().map_or(0, |digits| 10_u64.pow(digits));
    let step = match denied.checked_div(size) {
        Some(5..) => 5 * size,
        Some(2..5) => 2 * size,
        _ => size,
    };
    i64::try_from(step).unwrap_or(i64::MAX)
}

/// A number of requests as in `status.denied`: `0`, `20+`, `5k+`.
fn denied_text(denied: u64) -> String {
    match rounded_down(denied) {
        0 => "0".to_owned(),
        step @ 1_000_000_000.. => format!("{}G+", step / 1_000_000_000),
        step @ 1_000_000.. => format!("{}M+", step / 1_000_000),
        step @ 1_000.. => format!("{}k+", step / 1_000),
        step => format!("{step}+"),
    }
}

#[cfg(test)]
mod tests;
