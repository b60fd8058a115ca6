//! Reads why Kubernetes cannot create or start an object. Often only an Event says so: a quota that refuses a pod, or a
//! Secret that cannot be mounted. Callers ask only about an object that is stuck, so a healthy cluster costs no request.

use std::fmt;

use k8s_openapi::api::core::v1::Event;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;

use crate::context::Context;

/// Several messages must fit into one condition.
const MESSAGE_BYTES_MAX: usize = 400;
/// Kubernetes combines repeated Events and deletes them after an hour, so one object has far fewer.
const EVENTS_MAX: u32 = 200;
/// Kubernetes gives the type `Normal` to the Event of a claim for which there is neither a volume nor a class.
const NORMAL_FAILURE: &str = "FailedBinding";

/// The object that an Event is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct Involved<'a> {
    pub kind: &'a str,
    pub namespace: &'a str,
    pub name: &'a str,
    /// Excludes the Events of earlier objects with the same name.
    pub uid: Option<&'a str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WarningEvent {
    pub reason: String,
    /// One line of at most [`MESSAGE_BYTES_MAX`] bytes.
    pub message: String,
    /// When it last occurred. An Event outlives its cause by up to an hour.
    pub time: Option<Timestamp>,
}

impl fmt::Display for WarningEvent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.reason, self.message)
    }
}

/// `None` also if Events cannot be read: they only explain a problem, so the operator works without that permission.
pub(super) async fn latest_warning(context: &Context, object: Involved<'_>) -> Option<WarningEvent> {
    let Involved { kind, namespace, name, .. } = object;
    let fields = format!("involvedObject.kind={kind},involvedObject.name={name}");
    let selected = ListParams::default().fields(&fields).limit(EVENTS_MAX);
    match context.api::<Event>(Some(namespace)).list(&selected).await {
        Ok(events) => latest(&events.items, object),
        Err(error) => {
            tracing::debug!("cannot list the Events of {kind} {namespace}/{name}: {error}");
            None
        }
    }
}

fn latest(events: &[Event], object: Involved<'_>) -> Option<WarningEvent> {
    let is_about_it = |event: &&Event| {
        let about = &event.involved_object;
        about.kind.as_deref() == Some(object.kind)
            && about.name.as_deref() == Some(object.name)
            && object.uid.is_none_or(|uid| about.uid.as_deref() == Some(uid))
    };
    let is_warning =
        |event: &&Event| event.type_.as_deref() == Some("Warning") || event.reason.as_deref() == Some(NORMAL_FAILURE);
    let event = events.iter().filter(is_about_it).filter(is_warning).max_by_key(|event| last_time(event))?;
    Some(WarningEvent {
        reason: one_line(event.reason.as_deref().unwrap_or("Warning")),
        message: one_line(event.message.as_deref().unwrap_or_default()),
        time: last_time(event),
    })
}

/// The scheduler writes `eventTime` and `series`; the kubelet and most controllers write `lastTimestamp`.
fn last_time(event: &Event) -> Option<Timestamp> {
    let repeated = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref()).map(|time| time.0);
    let first = event.event_time.as_ref().map(|time| time.0);
    repeated.max(first).max(event.last_timestamp.as_ref().map(|time| time.0))
}

/// Bounds a text that Kubernetes wrote, for use in a condition.
pub(super) fn one_line(text: &str) -> String {
    let mut line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.len() > MESSAGE_BYTES_MAX {
        line.truncate(line.floor_char_boundary(MESSAGE_BYTES_MAX - '…'.len_utf8()));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{FakeKubernetes, failure};

    const EVENTS: &str = "/api/v1/namespaces/shop/events";
    const POD: Involved<'_> = Involved { kind: "Pod", namespace: "shop", name: "edge-0", uid: Some("new") };

    fn put(kubernetes: &FakeKubernetes, reason: &str, change: &Value) {
        let path = format!("{EVENTS}/{reason}");
        let event = json!({
            "metadata": {"name": reason}, "type": "Warning", "reason": reason, "message": "it\n failed",
            "involvedObject": {"kind": "Pod", "name": "edge-0", "uid": "new"}, "lastTimestamp": "2026-01-01T00:09:00Z",
        });
        kubernetes.put(&path, event);
        kubernetes.change(&path, change);
    }

    #[tokio::test]
    async fn latest_warning_of_the_object_itself_is_returned() {
        let kubernetes = FakeKubernetes::default();
        put(&kubernetes, "Pulled", &json!({"type": "Normal"}));
        put(&kubernetes, "OfEarlierPod", &json!({"involvedObject": {"uid": "old"}}));
        put(&kubernetes, "OfOtherPod", &json!({"involvedObject": {"name": "edge-1"}}));
        put(&kubernetes, "FailedMount", &json!({"lastTimestamp": "2026-01-01T00:02:00Z"}));
        let context = kubernetes.context().await;
        assert_eq!(latest_warning(&context, POD).await.unwrap().to_string(), "FailedMount: it failed");
        let repeated = json!({
            "lastTimestamp": null, "eventTime": "2026-01-01T00:01:00.000000Z",
            "series": {"count": 2, "lastObservedTime": "2026-01-01T00:03:00.000000Z"},
        });
        put(&kubernetes, "FailedScheduling", &repeated);
        assert_eq!(latest_warning(&context, POD).await.unwrap().reason, "FailedScheduling");
        put(&kubernetes, "FailedBinding", &json!({"type": "Normal"}));
        assert_eq!(latest_warning(&context, POD).await.unwrap().reason, "FailedBinding");
    }

    #[tokio::test]
    async fn operator_that_may_not_list_events_gets_no_warning() {
        let kubernetes = FakeKubernetes::default();
        put(&kubernetes, "FailedMount", &json!({}));
        kubernetes.respond_once(&format!("GET {EVENTS}"), 403, failure(403, "Forbidden"));
        assert_eq!(latest_warning(&kubernetes.context().await, POD).await, None);
    }

    #[test]
    fn long_message_is_cut_between_characters() {
        let line = one_line(&"ä".repeat(1000));
        assert!(line.len() <= MESSAGE_BYTES_MAX && line.ends_with("ä…"), "{line}");
    }
}
