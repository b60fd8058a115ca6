//! Computes the condition `BackedUp`. Pure. It needs only the status and the time, so backups become overdue even while the
//! spec is invalid or the cluster cannot be observed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use quorate_crds::cluster_backup::BackupStatus;
use quorate_crds::conditions::{Finding, set_condition};
use quorate_crds::{ConditionStatus, ConditionType, RateLimitCluster, Reason};

use crate::cluster::conditions::message;
use crate::cluster::status::StatusUpdate;

/// Sets the condition, or removes it from a cluster without backups. Returns whether it is `False`.
pub fn set_backed_up(update: &mut StatusUpdate, cluster: &RateLimitCluster, now: &Time) -> bool {
    let condition = ConditionType::BackedUp;
    let Some(backup) = &update.status.backup else {
        update.status.conditions.retain(|it| it.type_ != condition.as_str());
        return false;
    };
    let is_suspended = cluster.spec.backup.as_ref().is_some_and(|backup| backup.suspend == Some(true));
    let (status, reason, what) = evaluate(backup, is_suspended, now);
    let finding = Finding { condition, status, reason, message: message(&cluster.name_any(), reason, &what, true) };
    set_condition(&mut update.status.conditions, &finding, cluster.metadata.generation, now);
    update.findings.push(finding);
    status == ConditionStatus::False
}

fn evaluate(backup: &BackupStatus, is_suspended: bool, now: &Time) -> (ConditionStatus, Reason, String) {
    let failure = backup.last_failure.as_ref().filter(|_| backup.last_failure_time > backup.last_success_time);
    if let Some(problem) = &backup.problem {
        (ConditionStatus::False, Reason::BackupNotScheduled, format!("backups are not scheduled: {problem}"))
    } else if is_suspended {
        (ConditionStatus::Unknown, Reason::BackupSuspended, String::new())
    } else if backup.due_time.as_ref().is_some_and(|due| due <= now) {
        let last = backup.last_success_time.as_ref().map(|time| format!(", the last one at {}", time.0));
        let cause = failure.map(|failure| format!("; {failure}"));
        let [last, cause] = [last, cause].map(Option::unwrap_or_default);
        let what = format!("no backup has succeeded for two scheduled times{last}{cause}");
        (ConditionStatus::False, Reason::BackupOverdue, what)
    } else if let Some(failure) = failure {
        (ConditionStatus::False, Reason::BackupFailed, format!("the last backup has failed: {failure}"))
    } else if backup.last_success_time.is_some() {
        (ConditionStatus::True, Reason::BackupSucceeded, String::new())
    } else {
        (ConditionStatus::Unknown, Reason::NoBackupYet, String::new())
    }
}
