//! `status.conditions` of all resources.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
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

/// Problems that do not end before somebody changes something.
const STALLED: [Reason; 8] = [
    Reason::VolumeNotExpandable,
    Reason::RestoreFailed,
    Reason::RolloutStalled,
    Reason::ForeignClaims,
    Reason::FounderLost,
    Reason::NotOurs,
    Reason::Refused,
    Reason::InvalidSpec,
];

/// Sets `Reconciling` or `Stalled`, or removes them. Flux, Argo CD and `kubectl` plugins wait for an object by these two
/// conditions, which exist only while they are true (kstatus). Each repeats the other condition that causes it.
pub fn set_kstatus(conditions: &mut Vec<Condition>) {
    let find = |is_cause: fn(&Condition) -> bool| conditions.iter().find(|condition| is_cause(condition)).cloned();
    let stalled = find(|condition| match (condition.type_.as_str(), condition.status.as_str()) {
        ("Accepted", "False") => true,
        ("Accepted", "Unknown") => condition.reason == Reason::NotManaged.as_str(),
        ("Enforced", "False") => condition.reason == Reason::Hidden.as_str(),
        ("Degraded", "True") => STALLED.iter().any(|reason| reason.as_str() == condition.reason),
        _ => false,
    });
    let reconciling = find(|condition| match (condition.type_.as_str(), condition.status.as_str()) {
        ("Progressing", "True") => true,
        ("Enforced", "False") => !Reason::INTENDED.iter().any(|reason| reason.as_str() == condition.reason),
        _ => false,
    });
    let reconciling = reconciling.filter(|_| stalled.is_none());
    for (type_, cause) in [("Reconciling", reconciling), ("Stalled", stalled)] {
        let before = conditions.iter().position(|condition| condition.type_ == type_).map(|at| conditions.remove(at));
        conditions.extend(cause.map(|cause| Condition {
            type_: type_.to_owned(),
            status: ConditionStatus::True.as_str().to_owned(),
            last_transition_time: before.map_or(cause.last_transition_time, |before| before.last_transition_time),
            ..cause
        }));
    }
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
    use k8s_openapi::jiff::Timestamp;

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
                set_kstatus(&mut conditions);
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
