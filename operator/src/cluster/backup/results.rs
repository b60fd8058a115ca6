//! How Jobs have ended, and why. Pure.

use k8s_openapi::api::batch::v1::{Job, JobCondition};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use kube::ResourceExt as _;
use quorate_crds::cluster_backup::BackupStatus;

use super::shortened;

/// Adds the results of these Jobs. Earlier results stay, because Kubernetes deletes old Jobs.
pub(super) fn update(status: &mut BackupStatus, jobs: &[Job], pods: &[Pod]) {
    for job in jobs {
        if is_complete(job) {
            let ended = job.status.as_ref().and_then(|status| status.completion_time.clone());
            status.last_success_time = status.last_success_time.take().max(ended);
        } else if job.metadata.creation_timestamp >= status.last_failure_time
            && let Some(failure) = failure(job, pods)
        {
            status.last_failure_time.clone_from(&job.metadata.creation_timestamp);
            status.last_failure = Some(shortened(&format!("Job {}: {failure}", job.name_any())));
        }
    }
}

pub(super) fn is_complete(job: &Job) -> bool {
    condition(job, "Complete").is_some()
}

/// Why a Job has given up, or why its pod cannot start; `None` while it may succeed without help.
pub(super) fn failure(job: &Job, pods: &[Pod]) -> Option<String> {
    let is_own = |pod: &&Pod| pod.owner_references().iter().any(|owner| Some(&owner.uid) == job.metadata.uid.as_ref());
    let last = pods.iter().filter(is_own).max_by_key(|pod| &pod.metadata.creation_timestamp);
    match condition(job, "Failed") {
        Some(failed) => last.and_then(last_words).or_else(|| failed.message.clone()).or_else(|| failed.reason.clone()),
        None => last.and_then(why_stuck),
    }
}

fn condition<'a>(job: &'a Job, type_: &str) -> Option<&'a JobCondition> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == type_ && condition.status == "True")
}

fn container_state(pod: &Pod) -> Option<&ContainerState> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first()?.state.as_ref()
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
