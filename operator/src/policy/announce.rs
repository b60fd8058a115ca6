//! Announces an edit that takes accounts or overrides away before the cluster gets it: first in an Event, and then in the policy's status.
//! A restarted operator could not find the warning again, so a crash may repeat the Event, but never loses it.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures::stream::{self, StreamExt as _};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use quorate_api::http::policy_ref;
use quorate_crds::StatusWarning;
use quorate_limits::PolicyName;

use super::cache::policy_summary::PolicySummary;
use super::cache::watched::Summary as _;
use super::policies::account_edits::{AccountEdits, balances, warning_of_rename, warnings_in_status, warnings_of_edit};
use super::policies::change::{Change, Changes};
use super::policies::documents::new_documents;
use super::policies::outlines::Outlines;
use super::policies::status::{DeniedRequests, PolicyState, policy_status};
use super::status_writer::{StatusWrite, StatusWriter, WRITES_IN_A_ROW, WRITES_MAX};

/// Announces the edits among `changes`, and removes those that are not announced yet, so that they hold up no others. If there
/// are any, returns why they wait. `stored` are the cluster's policies.
pub async fn announce_edits(
    writer: &StatusWriter<'_>,
    announced: &mut AccountEdits,
    stored: &Outlines,
    changes: &mut Changes,
) -> Option<String> {
    let has_overrides = |name: &PolicyName| writer.cache.overrides().names(name).next().is_some();
    let at_risk =
        |name: &PolicyName| stored.limits_of(name).filter(|it| it.options.accounts.is_some() || has_overrides(name));
    let is_new = |name: &PolicyName| stored.limits_of(name).is_none();
    let mut with_balances: HashMap<&str, Vec<_>> = HashMap::new();
    if changes.keys().any(is_new) {
        for policy in stored.whole().filter(|policy| balances(policy).next().is_some()) {
            with_balances.entry(&policy.name.namespace).or_default().push(policy);
        }
    }
    let predecessors = |name: &PolicyName| with_balances.get(name.namespace.as_str()).filter(|_| is_new(name));
    let mut edits = changes.clone();
    edits.retain(|name, _| at_risk(name).is_some() || predecessors(name).is_some());
    let (documents, unreadable) = new_documents(writer.context, writer.heartbeat, &edits).await;
    let crd_lacks_warnings = writer.cache.policies().crd_lacks_warnings;
    let mut events = Vec::new();
    let mut statuses = Vec::new();
    let mut waiting = BTreeSet::new();
    for (name, change) in edits {
        let Change::Put(policy, _) = change else { continue };
        let Some(document) = documents.get(&name) else {
            waiting.insert(name);
            continue;
        };
        let warnings = match stored.limits_of(&name) {
            Some(before) => warnings_of_edit(before, document, writer.cache),
            None => Vec::from_iter(predecessors(&name).and_then(|others| warning_of_rename(others, document))),
        };
        let has_event = announced.warnings(&policy) == warnings;
        if warnings.is_empty() || has_event && (crd_lacks_warnings || warnings_in_status(&policy) == warnings) {
            continue;
        }
        if statuses.len() >= WRITES_IN_A_ROW {
            waiting.insert(name);
            continue;
        }
        if !has_event {
            events.extend(warnings.iter().map(|warning| (policy.reference(), warning.clone())));
            announced.note(&policy, warnings.clone());
        }
        statuses.push(status_before_sending(policy, warnings));
    }
    let publish = |(policy, StatusWarning { reason, message })| async move {
        writer.context.events.publish_warning(&policy, &reason, message).await;
        writer.heartbeat.beat();
    };
    stream::iter(events).for_each_concurrent(WRITES_MAX, publish).await;
    waiting.extend(writer.write_all(statuses).await);
    changes.retain(|name, _| !waiting.contains(name));
    let first = policy_ref(waiting.first()?);
    unreadable.or_else(|| Some(format!("the edit of {first} has a warning, and waits until its status shows that")))
}

fn status_before_sending(policy: Arc<PolicySummary>, warnings: Vec<StatusWarning>) -> StatusWrite {
    let warned = PolicySummary { warnings, ..PolicySummary::clone(&policy) };
    let state = PolicyState::NotSent { why: "the operator is about to send it" };
    StatusWrite::Policy(policy, policy_status(&warned, &state, DeniedRequests::default(), &Time(Timestamp::now())))
}
