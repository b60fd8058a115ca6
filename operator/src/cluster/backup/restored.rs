//! The status of a completed restore. Only the Job knows which file of a directory it has chosen, and reports that in its
//! termination message. The status keeps it, because Kubernetes deletes the Job.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::cluster_backup::RestoreStatus;
use serde::Deserialize;

use super::jobs::{CLAIM_PATH, RESTORE_KEPT_SECONDS, writes_report};
use super::results::container_state;
use super::{Backups, shortened};

/// What `ratelimiter restore --report` writes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RestoreReport {
    cluster_id: String,
    file: String,
    backup_time: Time,
}

impl RestoreReport {
    fn of(pod: &Pod) -> Option<Self> {
        serde_json::from_str(container_state(pod)?.terminated.as_ref()?.message.as_deref()?).ok()
    }
}

impl Backups<'_> {
    /// `cluster` is the id of the cluster that was restored `from` a file or a directory.
    pub(super) async fn restored(self, cluster: &str, from: &str, before: Option<&RestoreStatus>) -> RestoreStatus {
        let record = self.observation.bootstrap_record.as_ref();
        let completion_time = record.and_then(|record| record.metadata.creation_timestamp.clone());
        if let Some(known) = before.filter(|it| it.file.is_some() && it.completion_time == completion_time) {
            return known.clone();
        }
        let mut status =
            RestoreStatus { from: shortened(from), completed: true, completion_time, ..RestoreStatus::default() };
        let is_recent = |time: &Time| self.now.duration_since(time.0).as_secs() < i64::from(RESTORE_KEPT_SECONDS);
        if !writes_report(self.desired) || !status.completion_time.as_ref().is_some_and(is_recent) {
            return status;
        }
        // After an error, the next reconciliation tries again.
        let pods = self.list::<Pod>().await.unwrap_or_default();
        if let Some(report) = pods.iter().filter_map(RestoreReport::of).find(|report| report.cluster_id == cluster) {
            status.file = Some(shortened(report.file.strip_prefix(CLAIM_PATH).unwrap_or(&report.file)));
            status.backup_time = Some(report.backup_time);
        }
        status
    }
}
