//! Events, which `kubectl describe` shows below an object. Their reasons are those of the conditions.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use parking_lot::Mutex;
use quorate_crds::conditions::Finding;
use quorate_crds::{ConditionStatus, ConditionType, Reason};

use crate::error::is_end_of_namespace;

use ConditionType::{
    Accepted, BackedUp, ClocksSynchronized, Degraded, Encrypted, Enforced, Progressing, QuorumHealthy, Ready,
    Upgradeable,
};
use Reason::{Deleting, Founding, NotManaged, NotSent, WaitingForPods};

const CONTROLLER: &str = "quorate-operator";
/// The API server rejects longer notes.
const NOTE_BYTES_MAX: usize = 1000;
/// Maximum number of Events that are remembered, so that a repetition is counted and not published again.
const REMEMBERED_MAX: usize = 2048;

/// Publishes Events. If that fails, the error is only logged, because nothing depends on Events.
#[derive(Clone)]
pub struct Events {
    client: Client,
    reporter: Reporter,
    /// One for each Event, by a hash of its object and its texts. A recorder ignores the note when it recognizes a
    /// repetition, and has no bound.
    recorders: Arc<Mutex<HashMap<u64, Recorder>>>,
    hasher: RandomState,
}

impl Events {
    pub fn new(client: Client, instance: String) -> Self {
        let reporter = Reporter { controller: CONTROLLER.to_owned(), instance: Some(instance) };
        Self { client, reporter, recorders: Arc::default(), hasher: RandomState::new() }
    }

    /// Publishes an Event for each relevant change since the conditions `before`.
    pub async fn publish_changes(&self, about: &ObjectReference, before: &[Condition], findings: &[Finding]) {
        let mut published = Vec::new();
        for finding in findings {
            let before = before.iter().find(|condition| condition.type_ == finding.condition.as_str());
            let event_type = event_type(before, finding);
            // If `Ready` and `Degraded` change for the same reason, one Event is enough.
            if let Some(event_type) = event_type.filter(|_| !published.contains(&finding.reason)) {
                published.push(finding.reason);
                self.publish(about, finding, event_type).await;
            }
        }
    }

    /// Publishes that clients of a policy were denied, or that one had less than a fifth of a limit left. The texts are
    /// always the same, so that Kubernetes counts repetitions in one Event.
    pub async fn publish_use(&self, about: &ObjectReference, is_denied: bool) {
        let (type_, reason, what) = if is_denied {
            (EventType::Warning, "LimitReached", "clients were denied")
        } else {
            (EventType::Normal, "LimitNear", "a client has used more than 80 % of a limit")
        };
        let note = format!("{what}; `kubectl quorate policies CLUSTER` shows the heaviest clients");
        self.send(about, type_, reason, note, "Counting").await;
    }

    /// Publishes that deleting policies has reset their clients.
    pub async fn publish_lost_use(&self, about: &ObjectReference, mut note: String, is_serious: bool) {
        note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX));
        let type_ = if is_serious { EventType::Warning } else { EventType::Normal };
        self.send(about, type_, "UseDeleted", note, "DeletingPolicies").await;
    }

    /// Publishes that an edit of a policy, or deleting policies of a cluster, takes accounts or overrides away.
    pub async fn publish_warning(&self, about: &ObjectReference, reason: &str, mut note: String) {
        note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX));
        self.send(about, EventType::Warning, reason, note, "ChangingPolicies").await;
    }

    /// Publishes how a binding affects a user's route or extension policy.
    pub async fn publish_notice(&self, about: &ObjectReference, is_warning: bool, reason: &str, mut note: String) {
        note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX));
        let type_ = if is_warning { EventType::Warning } else { EventType::Normal };
        self.send(about, type_, reason, note, "Limiting").await;
    }

    async fn publish(&self, about: &ObjectReference, finding: &Finding, type_: EventType) {
        let note = note(&finding.message, finding.reason);
        self.send(about, type_, finding.reason.as_str(), note, finding.condition.as_str()).await;
    }

    async fn send(&self, about: &ObjectReference, type_: EventType, reason: &str, note: String, action: &str) {
        let recorder = self.recorder(self.hasher.hash_one((&about.uid, reason, &note, action)));
        let reason = reason.to_owned();
        let action = action.to_owned();
        let event = Event { type_, reason, note: Some(note), action, secondary: None };
        match recorder.publish(&event, about).await {
            Err(error) if !is_end_of_namespace(&error) => {
                tracing::warn!(reason = event.reason, "cannot publish an Event: {error}");
            }
            _ => {}
        }
    }

    fn recorder(&self, hash: u64) -> Recorder {
        let mut recorders = self.recorders.lock();
        if recorders.len() >= REMEMBERED_MAX && !recorders.contains_key(&hash) {
            recorders.clear();
        }
        recorders.entry(hash).or_insert_with(|| Recorder::new(self.client.clone(), self.reporter.clone())).clone()
    }
}

/// The Event for a change of a condition: a Warning for a new problem, a Normal one for its end or a new cluster.
/// Progress causes none, nor do the conditions that only repeat `Ready` and `Degraded`.
fn event_type(before: Option<&Condition>, finding: &Finding) -> Option<EventType> {
    let is_good = |status: &str| status == (if finding.condition == Degraded { "False" } else { "True" });
    let is_progress = matches!(finding.reason, Founding | WaitingForPods | Deleting | NotSent | NotManaged);
    // `NotManaged` does not mean that there was a problem.
    let was_good = before.is_some_and(|before| is_good(&before.status) || before.reason == NotManaged.as_str());
    let status = finding.status.as_str();
    let reason = finding.reason.as_str();
    match finding.condition {
        Progressing | Upgradeable | QuorumHealthy | ConditionType::Verified => None,
        // `Accepted` has all other problems too.
        Enforced => {
            let is_new = before.is_none_or(|before| before.reason != reason);
            (matches!(finding.reason, Reason::CountsNothing | Reason::RouteBroken) && is_new)
                .then_some(EventType::Warning)
        }
        Encrypted => {
            let is_new = before.is_none_or(|before| before.reason != reason);
            (finding.reason == Reason::NoCertificate && is_new).then_some(EventType::Warning)
        }
        BackedUp => match finding.status {
            ConditionStatus::False => before.is_none_or(|before| before.reason != reason).then_some(EventType::Warning),
            ConditionStatus::True => before.is_some_and(|before| before.status == "False").then_some(EventType::Normal),
            ConditionStatus::Unknown => None,
        },
        Ready | Degraded | ClocksSynchronized | Accepted => match before {
            Some(before) if before.status == status && before.reason == reason => None,
            _ if is_good(status) => {
                let was_wrong = before.is_some_and(|before| before.reason != NotSent.as_str()) && !was_good;
                (was_wrong || finding.condition == Ready && !was_good).then_some(EventType::Normal)
            }
            // A cluster that served requests no longer does.
            _ if is_progress => {
                (finding.condition == Ready && was_good && finding.reason != Deleting).then_some(EventType::Warning)
            }
            _ => Some(EventType::Warning),
        },
    }
}

fn note(message: &str, reason: Reason) -> String {
    let text = if message.is_empty() { reason.meaning() } else { message };
    text[..text.floor_char_boundary(NOTE_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use k8s_openapi::jiff::Timestamp;
    use quorate_crds::ConditionStatus::{False, True, Unknown};
    use quorate_crds::conditions::set_condition;

    use super::*;

    /// The Events for a sequence of conditions of the same type.
    fn events(condition: ConditionType, findings: &[(ConditionStatus, Reason)]) -> Vec<(Reason, bool)> {
        let mut conditions = Vec::new();
        let mut events = Vec::new();
        for &(status, reason) in findings {
            let finding = Finding { condition, status, reason, message: String::new() };
            let event_type = event_type(conditions.first(), &finding);
            events.extend(event_type.map(|it| (reason, matches!(it, EventType::Warning))));
            set_condition(&mut conditions, &finding, None, &Time(Timestamp::UNIX_EPOCH));
        }
        events
    }

    #[test]
    fn cluster_that_becomes_ready_has_one_event_and_progress_has_none() {
        let bootstrap = [(False, WaitingForPods), (False, Founding), (True, Reason::Serving), (True, Reason::Serving)];
        assert_eq!(events(Ready, &bootstrap), [(Reason::Serving, false)]);
        let operation = [(True, Founding), (True, WaitingForPods), (False, Reason::Steady), (True, Reason::RollingOut)];
        assert_eq!(events(Progressing, &operation), []);
        assert_eq!(events(Degraded, &[(False, Reason::AsWanted)]), []);
        assert_eq!(events(Accepted, &[(Unknown, NotSent), (True, Reason::Valid), (Unknown, NotSent)]), []);
        assert_eq!(events(Ready, &[(True, Reason::Serving), (False, Deleting)]), [(Reason::Serving, false)]);
    }

    #[test]
    fn namespace_managed_again_has_events_only_for_problems() {
        assert_eq!(events(Accepted, &[(True, Reason::Valid), (Unknown, NotManaged), (True, Reason::Valid)]), []);
        assert_eq!(events(Ready, &[(Unknown, NotManaged), (True, Reason::Serving)]), []);
        assert_eq!(events(Degraded, &[(Unknown, NotManaged), (False, Reason::AsWanted)]), []);
        let wrong = [(Unknown, NotManaged), (False, Reason::QuorumLost)];
        assert_eq!(events(Ready, &wrong), [(Reason::QuorumLost, true)]);
    }

    #[test]
    fn each_problem_has_one_event_and_so_has_its_end() {
        let lost = [(True, Reason::NoLeader), (True, Reason::NoLeader), (True, Reason::QuorumLost)];
        let expected = [(Reason::NoLeader, true), (Reason::QuorumLost, true), (Reason::AsWanted, false)];
        assert_eq!(events(Degraded, &[&lost[..], &[(False, Reason::AsWanted)]].concat()), expected);
        let gone = [(True, Reason::Serving), (False, WaitingForPods), (True, Reason::Serving)];
        assert_eq!(events(Ready, &gone)[1..], [(WaitingForPods, true), (Reason::Serving, false)]);
        let rejected = [(False, Reason::OwnedElsewhere), (True, Reason::Valid)];
        assert_eq!(events(Accepted, &rejected), [(Reason::OwnedElsewhere, true), (Reason::Valid, false)]);
    }

    #[tokio::test]
    async fn repeated_event_is_counted_unless_its_text_differs() {
        let kubernetes = crate::testing::FakeKubernetes::default();
        let events = Events::new(kubernetes.client(), "test".to_owned());
        let about = ObjectReference { namespace: Some("shop".to_owned()), ..ObjectReference::default() };
        for note in ["first", "second", "second"] {
            events.send(&about, EventType::Warning, "Invalid", note.to_owned(), "Accepted").await;
        }
        let published = kubernetes.list("/apis/events.k8s.io/v1/namespaces/shop/events");
        let found: Vec<_> = published.iter().map(|it| (it["note"].as_str(), it["series"]["count"].as_u64())).collect();
        assert_eq!(found, [(Some("first"), None), (Some("second"), Some(2))]);
    }

    #[test]
    fn long_note_is_truncated_to_the_limit_of_the_api_server() {
        assert_eq!(note(&"ä".repeat(2000), Reason::Serving).len(), NOTE_BYTES_MAX);
        assert_eq!(note("", Reason::Serving), Reason::Serving.meaning());
    }
}
