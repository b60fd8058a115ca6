//! Computes the status of an override. Pure. It names no revision, no member and no figure of the cluster: a change of these
//! would cause a write for each of thousands of overrides.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use quorate_api::Hidden;
use quorate_api::override_mistakes;
use quorate_crds::conditions::{Finding, STALLED_AT_ONCE, continue_kstatus, set_condition};
use quorate_crds::{ConditionStatus, ConditionType, QuotaOverrideStatus, Reason, StatusWarning, WarningReason};
use quorate_limits::Policy;

use crate::policy::admission::Rejection;
use crate::policy::cache::describe::{likely_mistake, warnings_text};
use crate::policy::cache::override_summary::{OverrideContent, OverrideSummary, ReportedStatus};

use ConditionStatus::{False, True, Unknown};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OverrideState {
    Enforced,
    Expired,
    /// The cluster has it, but another override takes precedence for some or all of its requests.
    Hidden(Hidden),
    /// The cluster has it, but its policy is disabled.
    Disabled,
    /// The cluster has not received this version yet, or that is unknown.
    NotSent,
    Rejected {
        rejection: Rejection,
        /// Whether the cluster has an earlier version.
        has_previous: bool,
    },
}

/// Returns the status to write, or `None` if the override has it. `policy` is the one that the cluster has, if that is known.
pub fn changed_override_status(
    summary: &OverrideSummary,
    policy: Option<&Policy>,
    state: &OverrideState,
    now: Timestamp,
) -> Option<QuotaOverrideStatus> {
    if is_reported_better(summary, state) {
        return None;
    }
    let texts = summary.content.as_ref().ok().map(OverrideContent::texts);
    let mut status = QuotaOverrideStatus {
        observed_generation: summary.generation,
        client: texts.as_ref().map(|texts| texts.client.to_string()),
        limits: texts.as_ref().map(|texts| texts.limits.to_string()),
        ..QuotaOverrideStatus::default()
    };
    let mut findings = findings(state);
    if findings[0].status == True {
        status.warnings.extend(texts.and_then(|texts| texts.warning));
        if let Some(policy) = policy
            && let Some(definition) = summary.content.as_ref().ok().and_then(OverrideContent::definition)
        {
            status.warnings.extend(override_mistakes(&definition, policy).iter().map(likely_mistake));
        }
        if let OverrideState::Hidden(Hidden { is_always: false, message }) = state {
            status.warnings.push(StatusWarning::new(WarningReason::PartlyHidden, &format!("the override {message}")));
        }
        findings[0].message += &warnings_text(&status.warnings);
    }
    for (finding, before) in findings.iter().zip(summary.status.conditions) {
        let since = before.filter(|(status, ..)| *status == finding.status).map_or(now, |(_, _, since)| since);
        set_condition(&mut status.conditions, finding, summary.generation, &Time(since));
    }
    // An override that is valid by itself is `Invalid` for a field that its limit lacks, which an edit of the policy can add.
    let at_once: &[Reason] = if summary.content.is_ok() { &[Reason::NotManaged] } else { &STALLED_AT_ONCE };
    continue_kstatus(&mut status.conditions, summary.grace(), at_once, &Time(now));
    (ReportedStatus::of(&status).digest != summary.status.digest).then_some(status)
}

/// Whether the status of this generation is from an operator that knew more: one that reached the cluster, or a newer one.
fn is_reported_better(summary: &OverrideSummary, state: &OverrideState) -> bool {
    use Reason::{ClusterDeleted, ClusterNotFound, Disabled, Expired, NotManaged, OnEveryMember, PolicyNotFound};
    let Some(reported) = summary.reported_reason() else { return false };
    match state {
        OverrideState::NotSent => !matches!(reported, PolicyNotFound | ClusterNotFound | ClusterDeleted | NotManaged),
        OverrideState::Rejected { rejection, .. } => {
            rejection.reason == Reason::Unsupported
                && summary.content.is_err()
                && matches!(reported, OnEveryMember | Expired | Disabled | Reason::Hidden)
        }
        OverrideState::Enforced | OverrideState::Expired | OverrideState::Hidden(_) | OverrideState::Disabled => false,
    }
}

fn findings(state: &OverrideState) -> [Finding; 2] {
    let accepted = |status, reason, message: &str| {
        [(True, Reason::Valid, "the cluster accepts the override".to_owned()), (status, reason, message.to_owned())]
    };
    let [first, second] = match state {
        OverrideState::Enforced => accepted(True, Reason::OnEveryMember, "every live member enforces the override"),
        OverrideState::Hidden(Hidden { is_always: true, message }) => {
            accepted(False, Reason::Hidden, &format!("the override {message}"))
        }
        OverrideState::Hidden(Hidden { message, .. }) => {
            accepted(True, Reason::OnEveryMember, &format!("every live member enforces the override, but it {message}"))
        }
        OverrideState::Expired => {
            accepted(False, Reason::Expired, "the override has expired; delete it, or set a later spec.expiresAt")
        }
        OverrideState::Disabled => {
            accepted(False, Reason::Disabled, "its policy is disabled, so the override has no effect")
        }
        OverrideState::NotSent => {
            let message = "the cluster has not received the override yet; if this takes long, check the conditions of its \
                           policy and of the cluster";
            [Unknown, False].map(|status| (status, Reason::NotSent, message.to_owned()))
        }
        OverrideState::Rejected { rejection, has_previous } => {
            let kept = if *has_previous { ". The previous version stays in force" } else { "" };
            let status = if rejection.reason == Reason::NotManaged { Unknown } else { False };
            [status; 2].map(|status| (status, rejection.reason, format!("{}{kept}", rejection.message)))
        }
    };
    [(ConditionType::Accepted, first), (ConditionType::Enforced, second)]
        .map(|(condition, (status, reason, message))| Finding { condition, status, reason, message })
}
