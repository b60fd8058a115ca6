//! How Jobs have ended, and why. Pure.

use k8s_openapi::api::batch::v1::{Job, JobCondition};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt as _};
use quorate_crds::cluster_backup::BackupStatus;

use super::jobs::JOB_CONTAINER;
use super::shortened;

/// How long an object may wait before its Events are read. Pods that start normally also get warnings at first.
pub(super) const PATIENCE: SignedDuration = SignedDuration::from_secs(20);

/// An object that makes no progress, and whose status does not say why.
#[derive(Clone, Copy)]
pub(super) struct Stuck<'a> {
    pub kind: &'static str,
    pub object: &'a ObjectMeta,
    /// Earlier Events have another cause.
    pub since: Timestamp,
}

/// Adds the result of a Job. Earlier results stay, because Kubernetes deletes old Jobs.
pub(super) fn record(status: &mut BackupStatus, job: &Job, pods: &[Pod], failure: Option<&str>) {
    let created = &job.metadata.creation_timestamp;
    // At the deadline Kubernetes deletes the pod, and then reports only that the time is over.
    let is_cause_lost = *created == status.last_failure_time && is_finished(job) && last_pod(job, pods).is_none();
    if is_complete(job) {
        let ended = job.status.as_ref().and_then(|status| status.completion_time.clone());
        status.last_success_time = status.last_success_time.take().max(ended);
    } else if let Some(failure) = failure.filter(|_| *created >= status.last_failure_time && !is_cause_lost) {
        status.last_failure_time.clone_from(created);
        status.last_failure = Some(shortened(&format!("Job {}: {failure}", job.name_any())));
    }
}

pub(super) fn is_finished(job: &Job) -> bool {
    is_complete(job) || condition(job, "Failed").is_some()
}

pub(super) fn is_complete(job: &Job) -> bool {
    condition(job, "Complete").is_some()
}

pub(super) fn has_found_no_backup(restore: &Job) -> bool {
    condition(restore, "Failed").is_some_and(|failed| failed.reason.as_deref() == Some("PodFailurePolicy"))
}

/// Why a Job has given up, or why its pod cannot start, as far as their status says.
pub(super) fn failure(job: &Job, pods: &[Pod]) -> Option<String> {
    let last = last_pod(job, pods);
    match condition(job, "Failed") {
        Some(failed) => last.and_then(last_words).or_else(|| failed.message.clone()).or_else(|| failed.reason.clone()),
        None => last.and_then(why_stuck),
    }
}

/// The pod that does not start, or the Job if it does not create its next pod.
pub(super) fn stuck<'a>(job: &'a Job, pods: &'a [Pod], now: Timestamp) -> Option<Stuck<'a>> {
    let last = last_pod(job, pods);
    let since = last.map_or(&job.metadata, |pod| &pod.metadata).creation_timestamp.as_ref()?.0;
    let stuck = match last.map(|pod| (pod, pod.status.as_ref().and_then(|status| status.phase.as_deref()))) {
        Some((pod, None | Some("Pending"))) => Stuck { kind: "Pod", object: &pod.metadata, since },
        Some((_, Some("Failed"))) | None => Stuck { kind: "Job", object: &job.metadata, since },
        Some(_) => return None,
    };
    (!is_finished(job) && now.duration_since(since) >= PATIENCE).then_some(stuck)
}

pub(super) fn is_owned_by(object: &impl Resource, owner: &impl Resource) -> bool {
    object.owner_references().iter().any(|reference| Some(&reference.uid) == owner.meta().uid.as_ref())
}

fn last_pod<'a>(job: &Job, pods: &'a [Pod]) -> Option<&'a Pod> {
    pods.iter().filter(|pod| is_owned_by(*pod, job)).max_by_key(|pod| &pod.metadata.creation_timestamp)
}

fn condition<'a>(job: &'a Job, type_: &str) -> Option<&'a JobCondition> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == type_ && condition.status == "True")
}

/// A service mesh may have added other containers.
pub(super) fn container_state(pod: &Pod) -> Option<&ContainerState> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    containers.iter().find(|container| container.name == JOB_CONTAINER)?.state.as_ref()
}

/// The last line of the log, which follows the progress reports; without a log, a reason such as `OOMKilled`.
fn last_words(pod: &Pod) -> Option<String> {
    let ended = container_state(pod)?.terminated.as_ref()?;
    let line = ended.message.as_deref().and_then(|log| log.trim().lines().next_back());
    let reason = ended.reason.as_deref();
    line.filter(|_| reason != Some("OOMKilled")).or(reason).map(ToOwned::to_owned)
}

/// For example a missing Secret, image or claim. A container that is being created has no message.
fn why_stuck(pod: &Pod) -> Option<String> {
    let waiting = container_state(pod).and_then(|state| state.waiting.as_ref()?.message.clone());
    waiting.or_else(|| {
        let conditions = pod.status.as_ref()?.conditions.as_ref()?;
        conditions.iter().find(|condition| condition.reason.as_deref() == Some("Unschedulable"))?.message.clone()
    })
}
