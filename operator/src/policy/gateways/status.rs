//! Computes the status of a binding: conditions for each ancestor, as Gateway API specifies for policies, and the worst of
//! them for the whole binding. Pure.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use quorate_crds::binding_status::{ANCESTORS_MAX, AncestorRef, AncestorStatus, CONTROLLER_NAME, ROUTES_CHARS_MAX};
use quorate_crds::conditions::{Finding, MESSAGE_CHARS_MAX, set_condition, set_kstatus};
use quorate_crds::{ConditionStatus, ConditionType, QuotaBindingStatus, Reason, StatusWarning, WarningReason};

use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::describe::warnings_text;
use crate::policy::cache::foreign::kinds::Reference;

use ConditionStatus::{False, True, Unknown};

/// The reason and the message of the condition `Enforced`. `Accepted` follows from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub reason: Reason,
    pub message: String,
    /// What follows the message and is never shortened, such as an entry to paste.
    pub ending: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindingReport {
    /// As far as it depends on no gateway.
    pub whole: Outcome,
    /// For each route, under each of its parents.
    pub routes: Vec<(Reference, Outcome)>,
    /// For `status.warnings` and the condition `Accepted`.
    pub warnings: Vec<StatusWarning>,
}

impl Outcome {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), ending: String::new() }
    }

    pub fn ending_with(self, ending: impl Into<String>) -> Self {
        Self { ending: ending.into(), ..self }
    }

    /// The message of a condition.
    pub fn text(&self) -> String {
        let Self { message, ending, .. } = self;
        let start = &message[..message.floor_char_boundary(MESSAGE_CHARS_MAX.saturating_sub(ending.len()))];
        format!("{start}{ending}")
    }

    pub fn of_delivery(binding: &BindingSummary, delivery: &Delivery) -> Self {
        let cluster = binding.cluster.as_ref().map_or_default(ToString::to_string);
        match delivery {
            Delivery::Rejected { rejection, has_previous } => {
                let kept = if *has_previous { ". The previous version stays in force" } else { "" };
                Self::new(rejection.reason, rejection.message.as_str()).ending_with(kept)
            }
            Delivery::NotSent(why) => {
                Self::new(Reason::NotSent, format!("RateLimitCluster {cluster} has not confirmed the binding: {why}"))
            }
            Delivery::Stored { is_on_every_member: false, .. } => {
                Self::new(Reason::Spreading, format!("not every live member of {cluster} has the binding yet"))
            }
            Delivery::Stored { is_on_every_member: true, .. } => {
                if let Some(warning) = delivery.counts_nothing() {
                    return Self::new(Reason::CountsNothing, warning.message.as_str());
                }
                let routes = if binding.routes.is_empty() {
                    "it targets no route, so only requests that name it are counted"
                } else {
                    "Envoy Gateway sends the requests of its routes there"
                };
                Self::new(Reason::OnEveryMember, format!("every live member of {cluster} has the binding; {routes}"))
            }
        }
    }

    /// What needs a person is worse than what is in progress.
    fn severity(&self) -> u8 {
        match self.reason {
            Reason::OnEveryMember => 0,
            Reason::WaitingForGateway => 1,
            Reason::Spreading => 2,
            Reason::NotSent => 3,
            Reason::CountsNothing | Reason::RouteBroken => 4,
            _ => 5,
        }
    }

    /// Whether it needs a person.
    pub fn is_problem(&self) -> bool {
        self.severity() >= 4
    }

    /// Keeps the first of equally bad ones.
    pub fn worse<'a>(&'a self, other: &'a Self) -> &'a Self {
        if other.severity() > self.severity() { other } else { self }
    }

    fn findings(&self, binding: &BindingSummary, warnings: &str) -> [Finding; 2] {
        let own = |status| (status, self.reason, self.text());
        let cluster = binding.cluster.as_ref().map_or_default(ToString::to_string);
        let valid = (True, Reason::Accepted, format!("RateLimitCluster {cluster} accepts the binding{warnings}"));
        let (accepted, enforced) = match self.reason {
            Reason::OnEveryMember => (valid, own(True)),
            Reason::WaitingForGateway | Reason::Spreading | Reason::CountsNothing | Reason::RouteBroken => {
                (valid, own(False))
            }
            Reason::NotSent => (own(Unknown), own(False)),
            Reason::NotManaged => (own(Unknown), own(Unknown)),
            _ => (own(False), own(False)),
        };
        [(ConditionType::Accepted, accepted), (ConditionType::Enforced, enforced)]
            .map(|(condition, (status, reason, message))| Finding { condition, status, reason, message })
    }
}

/// `Enforced` does not depend on it, because installations of 0.4.0 wait for that with fewer permissions.
fn verification(enforced: &Finding, warnings: &[StatusWarning]) -> Finding {
    let (status, reason, message) = match warnings.iter().find(|it| it.is(WarningReason::Unverified)) {
        _ if enforced.status != True => (False, Reason::NotEnforced, "the condition Enforced says why"),
        Some(warning) => (False, Reason::Unverified, warning.message.as_str()),
        None => (True, Reason::AllChecked, "the operator has found nothing that breaks a route of the binding"),
    };
    Finding { condition: ConditionType::Verified, status, reason, message: message.to_owned() }
}

/// The status, and the findings of its top-level conditions `Accepted` and `Enforced`.
pub fn binding_status(
    binding: &BindingSummary,
    report: &BindingReport,
    now: &Time,
) -> (QuotaBindingStatus, [Finding; 2]) {
    let current = binding.status.clone().unwrap_or_default();
    let updated = |mut conditions: Vec<Condition>, findings: &[Finding]| {
        for finding in findings {
            set_condition(&mut conditions, finding, binding.generation, now);
        }
        conditions
    };
    let mut outcomes: BTreeMap<&Reference, &Outcome> = BTreeMap::new();
    for (parent, outcome) in &report.routes {
        outcomes.entry(parent).and_modify(|worst| *worst = worst.worse(outcome)).or_insert(outcome);
    }
    let ancestor = |(parent, outcome): (&Reference, &Outcome)| {
        let Reference { group, kind, namespace, name, section_name } = parent.clone();
        let ancestor_ref =
            AncestorRef { group: group.unwrap_or_default(), kind, name, namespace: Some(namespace), section_name };
        let before = current.ancestors.iter().find(|before| before.ancestor_ref == ancestor_ref);
        let conditions = before.map_or_default(|before| before.conditions.clone());
        let conditions = updated(conditions, &outcome.findings(binding, ""));
        AncestorStatus { ancestor_ref, controller_name: CONTROLLER_NAME.to_owned(), conditions }
    };
    // Of equally bad ones, a route's also says what its requests get.
    let of_routes = report.routes.iter().map(|(_, outcome)| outcome).reduce(Outcome::worse);
    let worst = of_routes.map_or(&report.whole, |outcome| outcome.worse(&report.whole));
    let findings = worst.findings(binding, &warnings_text(&report.warnings));
    let mut status = QuotaBindingStatus {
        observed_generation: binding.generation,
        routes: Some(routes_text(&binding.routes)).filter(|text| !text.is_empty()),
        ancestors: outcomes.into_iter().take(ANCESTORS_MAX).map(ancestor).collect(),
        conditions: updated(current.conditions.clone(), &findings),
        // A problem on one route does not hide the warnings about another.
        warnings: if report.whole.findings(binding, "")[0].status == True {
            report.warnings.clone()
        } else {
            Vec::new()
        },
    };
    set_condition(&mut status.conditions, &verification(&findings[1], &report.warnings), binding.generation, now);
    set_kstatus(&mut status.conditions, now);
    (status, findings)
}

fn routes_text(routes: &[String]) -> String {
    let mut text = routes.join(", ");
    if text.len() > ROUTES_CHARS_MAX {
        text.truncate(text.floor_char_boundary(ROUTES_CHARS_MAX - "...".len()));
        text.push_str("...");
    }
    text
}
