//! `status.conditions` of all resources.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use schemars::{Schema, SchemaGenerator, json_schema};

use crate::reason::{ConditionStatus, ConditionType, Reason};

pub const CONDITIONS_MAX: usize = 16;
/// Maximum length of a condition's message, in characters; longer ones are truncated.
pub const MESSAGE_CHARS_MAX: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub condition: ConditionType,
    pub status: ConditionStatus,
    pub reason: Reason,
    /// Which object is affected, and what to do.
    pub message: String,
}

/// Sets the condition that the finding describes. The time of the last transition changes only with the status, so an
/// unchanged finding does not change the object.
///
/// # Panics
/// In debug builds, if the reason is not valid for this condition and status.
pub fn set_condition(conditions: &mut Vec<Condition>, finding: &Finding, generation: Option<i64>, now: &Time) {
    debug_assert!(
        finding.reason.conditions().contains(&(finding.condition, finding.status)),
        "{}={:?} cannot be {}",
        finding.condition,
        finding.status,
        finding.reason
    );
    let mut next = Condition {
        type_: finding.condition.as_str().to_owned(),
        status: finding.status.as_str().to_owned(),
        reason: finding.reason.as_str().to_owned(),
        message: finding.message.chars().take(MESSAGE_CHARS_MAX).collect(),
        observed_generation: generation,
        last_transition_time: now.clone(),
    };
    match conditions.iter_mut().find(|condition| condition.type_ == next.type_) {
        Some(current) => {
            if current.status == next.status {
                next.last_transition_time = current.last_transition_time.clone();
            }
            *current = next;
        }
        None => conditions.push(next),
    }
}

/// How long a problem that another object can end is `Reconciling`, before it is `Stalled`. Objects that are applied
/// together arrive in any order.
pub const GRACE_SECONDS: i64 = 60;

/// Problems that are `Stalled` without a grace time: no object that is on its way ends them, or they have had their own.
/// Nothing evaluates an object again that is `NotManaged`.
pub const STALLED_AT_ONCE: [Reason; 6] = [
    Reason::Invalid,
    Reason::InvalidSpec,
    Reason::NotManaged,
    Reason::RolloutStalled,
    Reason::ForeignClaims,
    Reason::FounderLost,
];
/// The other problems of a cluster that do not end before somebody changes something.
const CLUSTER_STALLED_LATER: [Reason; 5] =
    [Reason::VolumeNotExpandable, Reason::RestoreFailed, Reason::NotOurs, Reason::Refused, Reason::StorageClassMissing];
/// Why an object is not enforced while it makes progress.
const ON_ITS_WAY: [Reason; 3] = [Reason::NotSent, Reason::Spreading, Reason::WaitingForGateway];

const RECONCILING: &str = "Reconciling";
const STALLED: &str = "Stalled";

/// What a status records about the grace time. Times are Unix seconds, because a status has whole seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Grace {
    #[default]
    NotBegun,
    /// The object is `Reconciling` because of a problem.
    Running { since: i64 },
    /// The object is `Stalled`.
    Over { since: i64 },
}

impl Grace {
    /// Only conditions of this generation count.
    pub fn of(conditions: &[Condition], generation: Option<i64>) -> Self {
        let mut current = conditions.iter().filter(|condition| condition.observed_generation == generation);
        let grace = current.find_map(|condition| {
            let since = condition.last_transition_time.0.as_second();
            match condition.type_.as_str() {
                STALLED => Some(Self::Over { since }),
                RECONCILING if is_problem(&condition.reason) => Some(Self::Running { since }),
                _ => None,
            }
        });
        grace.unwrap_or_default()
    }

    /// When the object has to be evaluated again, in Unix seconds.
    pub fn end(self) -> Option<i64> {
        match self {
            Self::Running { since } => Some(since + GRACE_SECONDS),
            Self::NotBegun | Self::Over { .. } => None,
        }
    }
}

fn is_among(reasons: &[Reason], reason: &str) -> bool {
    reasons.iter().any(|it| it.as_str() == reason)
}

/// Whether this reason makes an object `Stalled`, at once or after the grace time.
fn is_problem(reason: &str) -> bool {
    let is_not_enforced = |it: &Reason| {
        it.as_str() == reason && it.conditions().contains(&(ConditionType::Enforced, ConditionStatus::False))
    };
    is_among(&STALLED_AT_ONCE, reason)
        || is_among(&CLUSTER_STALLED_LATER, reason)
        || !is_among(&ON_ITS_WAY, reason)
            && !is_among(&Reason::INTENDED, reason)
            && Reason::ALL.iter().any(is_not_enforced)
}

fn find_problem(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|condition| {
        let state = (condition.type_.as_str(), condition.status.as_str());
        matches!(state, ("Accepted", "False" | "Unknown") | ("Enforced", "False") | ("Degraded", "True"))
            && is_problem(&condition.reason)
    })
}

fn find_progress(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|condition| match (condition.type_.as_str(), condition.status.as_str()) {
        ("Progressing", "True") => true,
        ("Enforced", "False") => is_among(&ON_ITS_WAY, &condition.reason),
        _ => false,
    })
}

/// Sets `Reconciling` or `Stalled`, or removes them. Flux, Argo CD and `kubectl` plugins wait for an object by these two
/// conditions, which exist only while they are true (kstatus). Each repeats the other condition that causes it.
///
/// The grace time of a problem begins at the last transition of `Reconciling`. A new generation restarts it, and so does
/// progress in between, but not another problem. The caller has to call again at its [end](Grace::end).
pub fn set_kstatus(conditions: &mut Vec<Condition>, now: &Time) {
    let generation = find_problem(conditions).and_then(|problem| problem.observed_generation);
    let grace = Grace::of(conditions, generation);
    continue_kstatus(conditions, grace, &STALLED_AT_ONCE, now);
}

/// Like [`set_kstatus`], for a caller that keeps only the `grace` of the previous conditions, and knows which problems are
/// stalled `at_once`.
pub fn continue_kstatus(conditions: &mut Vec<Condition>, grace: Grace, at_once: &[Reason], now: &Time) {
    let time = |second| Timestamp::from_second(second).map_or_else(|_| now.clone(), Time);
    let continued = |type_: &str, cause: &Condition| {
        conditions.iter().find(|before| before.type_ == type_).unwrap_or(cause).last_transition_time.clone()
    };
    let next = match find_problem(conditions) {
        Some(cause) if is_among(at_once, &cause.reason) => Some((STALLED, continued(STALLED, cause), cause)),
        Some(cause) => Some(match grace {
            Grace::NotBegun => (RECONCILING, now.clone(), cause),
            Grace::Running { since } if Some(now.0.as_second()) < grace.end() => (RECONCILING, time(since), cause),
            Grace::Running { .. } => (STALLED, now.clone(), cause),
            Grace::Over { since } => (STALLED, time(since), cause),
        }),
        None => find_progress(conditions).map(|cause| (RECONCILING, continued(RECONCILING, cause), cause)),
    };
    let next = next.map(|(type_, last_transition_time, cause)| Condition {
        type_: type_.to_owned(),
        status: ConditionStatus::True.as_str().to_owned(),
        last_transition_time,
        ..cause.clone()
    });
    conditions.retain(|condition| ![RECONCILING, STALLED].contains(&condition.type_.as_str()));
    conditions.extend(next);
}

/// The schema of a condition in k8s-openapi has no bounds.
pub(crate) fn schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "description": "The current conditions. docs/reference/conditions.md explains every reason.",
        "maxItems": CONDITIONS_MAX,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["lastTransitionTime", "message", "reason", "status", "type"],
            "properties": {
                "type": { "type": "string", "maxLength": 64, "description": "The condition's type." },
                "status": { "type": "string", "enum": ["True", "False", "Unknown"], "description": "Its status." },
                "reason": { "type": "string", "maxLength": 64, "description": "Why it has this status, in one word." },
                "message": {
                    "type": "string",
                    "maxLength": MESSAGE_CHARS_MAX,
                    "description": "The affected object, and what to do."
                },
                "observedGeneration": {
                    "type": "integer",
                    "format": "int64",
                    "description": "The generation of the spec that it describes."
                },
                "lastTransitionTime": {
                    "type": "string",
                    "format": "date-time",
                    "description": "When the status last changed."
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ConditionStatus::{False, True};
    use ConditionType::{Accepted, Degraded, Enforced, Progressing};

    fn at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    fn finding(status: ConditionStatus, reason: Reason) -> Finding {
        Finding { condition: ConditionType::Ready, status, reason, message: "edge: m".to_owned() }
    }

    #[test]
    fn condition_set_again_keeps_its_time_until_its_status_changes() {
        let mut conditions = Vec::new();
        set_condition(&mut conditions, &finding(ConditionStatus::False, Reason::Founding), Some(1), &at(10));
        set_condition(&mut conditions, &finding(ConditionStatus::False, Reason::NoLeader), Some(1), &at(20));
        assert_eq!((conditions[0].reason.as_str(), &conditions[0].last_transition_time), ("NoLeader", &at(10)));
        let before = conditions.clone();
        set_condition(&mut conditions, &finding(ConditionStatus::False, Reason::NoLeader), Some(1), &at(30));
        assert_eq!(conditions, before, "nothing to write");
        set_condition(&mut conditions, &finding(ConditionStatus::True, Reason::Serving), Some(2), &at(40));
        assert_eq!(conditions.len(), 1);
        assert_eq!((conditions[0].observed_generation, &conditions[0].last_transition_time), (Some(2), &at(40)));
    }

    #[test]
    fn tools_see_reconciling_or_stalled_only_while_it_is_true() {
        let of = |findings: &[(ConditionType, ConditionStatus, Reason)]| {
            let mut conditions = Vec::new();
            // Twice, because the second time they exist already.
            for second in [10, 20] {
                for &(condition, status, reason) in findings {
                    let finding = Finding { condition, status, reason, message: String::new() };
                    set_condition(&mut conditions, &finding, Some(1), &at(second));
                }
                set_kstatus(&mut conditions, &at(second));
            }
            let added = conditions.into_iter().skip(findings.len());
            added
                .map(|c| format!("{}={} {} {:?}", c.type_, c.status, c.reason, c.last_transition_time))
                .collect::<Vec<_>>()
        };
        let expect = |type_: &str, reason: Reason| vec![format!("{type_}=True {reason} {:?}", at(10))];
        let steady = [(Progressing, False, Reason::Steady), (Degraded, False, Reason::AsWanted)];
        assert_eq!(of(&steady), Vec::<String>::new());
        let unmanaged = [(Accepted, ConditionStatus::Unknown, Reason::NotManaged)];
        assert_eq!(of(&unmanaged), expect("Stalled", Reason::NotManaged));
        let scaling = [(Progressing, True, Reason::ScalingUp), (Degraded, True, Reason::MemberUnhealthy)];
        assert_eq!(of(&scaling), expect("Reconciling", Reason::ScalingUp));
        let stalled = [(Progressing, True, Reason::RollingOut), (Degraded, True, Reason::RolloutStalled)];
        assert_eq!(of(&stalled), expect("Stalled", Reason::RolloutStalled));
        assert_eq!(
            of(&[(Accepted, False, Reason::Invalid), (Enforced, False, Reason::Invalid)]),
            expect("Stalled", Reason::Invalid)
        );
        assert_eq!(
            of(&[(Accepted, True, Reason::Valid), (Enforced, False, Reason::Spreading)]),
            expect("Reconciling", Reason::Spreading)
        );
        for reason in Reason::INTENDED {
            assert_eq!(of(&[(Accepted, True, Reason::Valid), (Enforced, False, reason)]), Vec::<String>::new());
        }
    }

    /// Reports this reason as an operator would. Returns the condition for tools: `Stalled NotOurs 70`.
    fn report(conditions: &mut Vec<Condition>, reason: Reason, generation: i64, second: i64) -> String {
        if reason.conditions() == [(Enforced, False)] {
            let valid = Finding { condition: Accepted, ..finding(True, Reason::Valid) };
            set_condition(conditions, &valid, Some(generation), &at(second));
        }
        for &(condition, status) in reason.conditions() {
            set_condition(conditions, &Finding { condition, ..finding(status, reason) }, Some(generation), &at(second));
        }
        set_kstatus(conditions, &at(second));
        let added = conditions.iter().filter(|it| [RECONCILING, STALLED].contains(&it.type_.as_str()));
        let texts = added.map(|it| format!("{} {} {}", it.type_, it.reason, it.last_transition_time.0.as_second()));
        texts.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn problem_that_another_object_can_end_is_stalled_after_the_grace_time() {
        let of_others = "ClusterNotFound ClusterDeleted NamespaceNotAllowed Unsupported OwnedElsewhere TooMany \
                         PolicyNotFound LimitNotFound Hidden TargetNotFound Conflicted GatewayApiDisabled \
                         ClientCertificateNeeded GatewayRefused CountsNothing RouteBroken \
                         VolumeNotExpandable RestoreFailed NotOurs Refused StorageClassMissing";
        for &reason in Reason::ALL {
            let mut conditions = Vec::new();
            let seen = [10, 69, 70, 500].map(|second| report(&mut conditions, reason, 1, second));
            let waits = format!("Reconciling {reason} 10");
            let stalled = format!("Stalled {reason} 70");
            if of_others.split(' ').any(|name| name == reason.as_str()) {
                assert_eq!(seen, [waits.clone(), waits, stalled.clone(), stalled]);
            } else if STALLED_AT_ONCE.contains(&reason) {
                assert!(seen.iter().all(|it| *it == format!("Stalled {reason} 10")), "{seen:?}");
            } else {
                assert!(seen.iter().all(|it| !it.contains(STALLED)), "{seen:?}");
            }
        }
    }

    #[test]
    fn problems_that_alternate_share_one_grace_time() {
        let mut conditions = Vec::new();
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 1, 0), "Reconciling TargetNotFound 0");
        assert_eq!(report(&mut conditions, Reason::Hidden, 1, 30), "Reconciling Hidden 0");
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 1, 60), "Stalled TargetNotFound 60");
        assert_eq!(report(&mut conditions, Reason::Hidden, 1, 90), "Stalled Hidden 60");
    }

    #[test]
    fn progress_and_a_new_generation_restart_the_grace_time() {
        let mut conditions = Vec::new();
        report(&mut conditions, Reason::ClusterNotFound, 1, 0);
        assert_eq!(report(&mut conditions, Reason::NotSent, 1, 1), "Reconciling NotSent 0");
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 1, 200), "Reconciling TargetNotFound 200");
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 2, 250), "Reconciling TargetNotFound 250");
        assert_eq!(Grace::of(&conditions, Some(2)).end(), Some(310));
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 2, 310), "Stalled TargetNotFound 310");
        assert_eq!(report(&mut conditions, Reason::TargetNotFound, 3, 320), "Reconciling TargetNotFound 320");
    }

    #[test]
    fn object_that_0_4_0_has_marked_as_stalled_is_not_changed() {
        let mut conditions = Vec::new();
        report(&mut conditions, Reason::ClusterNotFound, 1, 0);
        conditions[2].type_ = STALLED.to_owned();
        let before = conditions.clone();
        report(&mut conditions, Reason::ClusterNotFound, 1, 5);
        assert_eq!(conditions, before);
    }

    #[test]
    fn long_message_is_truncated() {
        let mut conditions = Vec::new();
        let long =
            Finding { message: "ä".repeat(2 * MESSAGE_CHARS_MAX), ..finding(ConditionStatus::True, Reason::Serving) };
        set_condition(&mut conditions, &long, None, &at(0));
        assert_eq!(conditions[0].message.chars().count(), MESSAGE_CHARS_MAX);
    }

    #[test]
    #[should_panic(expected = "Ready=True cannot be NoLeader")]
    fn reason_that_is_invalid_for_a_condition_panics() {
        set_condition(&mut Vec::new(), &finding(ConditionStatus::True, Reason::NoLeader), None, &at(0));
    }
}
