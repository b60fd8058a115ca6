//! Explains why a pod does not exist or does not start, in the words of Kubernetes. It changes nothing, and sends no
//! request while all nodes respond.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt as _;
use quorate_crds::{RateLimitClusterStatus, Reason};

use super::machines::scheduling_failure;
use super::observe::Observation;
use super::records::Records;
use super::state::ClusterState;
use super::validate::DesiredCluster;
use super::warning_events::{Involved, WarningEvent, latest_warning, one_line};
use crate::context::Context;
use crate::write_status::Namespaced;

/// A pod that starts normally also causes warnings, for example until its claim is bound.
pub(super) const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Clone, Copy)]
pub(super) struct StuckPods<'a> {
    pub context: &'a Context,
    pub records: &'a Records,
    pub desired: &'a DesiredCluster,
    pub observation: &'a Observation,
}

impl StuckPods<'_> {
    /// Sets `stuck_pod` and `unready_pod`.
    pub async fn explain(self, state: &mut ClusterState, before: &RateLimitClusterStatus) {
        // A restarted operator must not withdraw what was reported.
        let reasons = [Reason::PodCannotStart, Reason::PodNotReady].map(Reason::as_str);
        let is_reported = before.conditions.iter().any(|it| reasons.contains(&it.reason.as_str()));
        let patience = if is_reported { Duration::ZERO } else { PATIENCE };
        let silent =
            self.records.with(&self.desired.key(), |record| record.silent_pods.update(state, patience, Instant::now()));
        state.unready_pod = silent.iter().copied().find(|ordinal| state.pods.get(ordinal).is_none_or(|pod| !pod.ready));
        for ordinal in silent {
            if state.stuck_pod.is_none()
                && state.pods.get(&ordinal).is_none_or(|pod| pod.node.is_none() && pod.obstacle.is_none())
            {
                state.stuck_pod = self.cause(ordinal, state).await;
            }
        }
    }

    async fn cause(self, ordinal: usize, state: &ClusterState) -> Option<String> {
        let name = self.desired.names.pod(ordinal);
        let claim = self.desired.names.claim(ordinal);
        let Some(pod) = self.observation.pods.iter().find(|pod| pod.name_any() == name) else {
            let set = self.observation.stateful_set.as_ref()?;
            let see = || format!("see `kubectl describe statefulset {}`", set.name_any());
            let why = self.warning(set).await.map_or_else(see, |warning| warning.to_string());
            return Some(format!("pod {name} is not created: {why}"));
        };
        // The scheduler only says that the claim is unbound.
        let unbound = self.observation.claims.iter().find(|it| {
            it.name_any() == claim && it.status.as_ref().is_some_and(|it| it.phase.as_deref() != Some("Bound"))
        });
        if let Some(unbound) = unbound
            && let Some(warning) = self.warning(unbound).await
        {
            return Some(format!("claim {claim} has no volume: {warning}"));
        }
        let why = match cause_in_status(pod) {
            Some(why) => why,
            None if pod.status.as_ref()?.phase.as_deref() != Some("Pending") => return None,
            // The pod has a node by now, so the scheduler's warnings are outdated.
            None => self.warning(pod).await.filter(|warning| warning.reason != "FailedScheduling")?.to_string(),
        };
        // Some versions of the scheduler examine only the machine of a local volume, and do not mention the volume.
        if scheduling_failure(pod).is_some() && unbound.is_none() && state.membership.is_some() {
            return Some(format!(
                "pod {name} cannot start: {}. If its volume ties it to a node that it cannot use, run \
                 `kubectl quorate replace {} {name}`",
                why.trim_end_matches('.'),
                self.desired.names.cluster()
            ));
        }
        Some(format!("pod {name} cannot start: {why}"))
    }

    async fn warning<K: Namespaced>(self, object: &K) -> Option<WarningEvent> {
        let kind = K::kind(&());
        let name = object.name_any();
        let uid = object.meta().uid.as_deref();
        latest_warning(self.context, Involved { kind: &kind, namespace: &self.desired.namespace, name: &name, uid })
            .await
    }
}

/// Unlike an Event, the status is never outdated, and needs no request.
fn cause_in_status(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    if let Some(condition) = scheduling_failure(pod) {
        return Some(reason_and_message(condition.reason.as_deref(), condition.message.as_deref()));
    }
    status.init_container_statuses.iter().chain(&status.container_statuses).flatten().find_map(container_failure)
}

fn container_failure(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref().filter(|state| state.running.is_none())?;
    // The message of a crash loop changes with each delay, and does not say how the container ended.
    let waiting =
        state.waiting.as_ref().filter(|it| it.message.is_some() && it.reason.as_deref() != Some("CrashLoopBackOff"));
    if let Some(waiting) = waiting {
        return Some(reason_and_message(waiting.reason.as_deref(), waiting.message.as_deref()));
    }
    let ended = state.terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref())?;
    let name = &container.name;
    let code = ended.exit_code;
    let reason = ended.reason.as_deref().unwrap_or("Error");
    (code != 0).then(|| format!("container {name} exits with code {code} ({reason}); see `kubectl logs --previous`"))
}

fn reason_and_message(reason: Option<&str>, message: Option<&str>) -> String {
    one_line(&reason.into_iter().chain(message).collect::<Vec<_>>().join(": "))
}
