//! Whether the scheduled backups of a cluster work. Pure.

use k8s_openapi::jiff::Timestamp;
use quorate_crds::Reason;
use serde_json::Value;

use super::finding::{Finding, name};
use crate::kubectl::printable;

const KIND: &str = "RateLimitCluster";

/// `None` for a cluster without backups.
pub fn backups(cluster: &Value, now: Timestamp) -> Option<Finding> {
    let spec = cluster["spec"]["backup"].as_object()?;
    let about = format!("{KIND} {}", name(cluster));
    let status = &cluster["status"]["backup"];
    let own_name = cluster["metadata"]["name"].as_str().unwrap_or_default();
    let remedy = |reason: Reason| reason.remedy_for(own_name);
    let text = |field: &str| status[field].as_str();
    let time = |field: &str| text(field)?.parse::<Timestamp>().ok();
    let problem = |what: &str, reason| Finding::problem(printable(&format!("{about}: {what}")), remedy(reason));
    // The fields decide, not the condition: an operator of 0.3 writes none, and a stopped one does not update it.
    Some(if let Some(why) = text("problem") {
        problem(&format!("backups are not scheduled: {why}"), Reason::BackupNotScheduled)
    } else if spec.get("suspend").is_some_and(|suspend| suspend == true) {
        Finding::advice(format!("{about}: backups are suspended"), remedy(Reason::BackupSuspended))
    } else if time("lastFailureTime") > time("lastSuccessTime") {
        let why = text("lastFailure").unwrap_or_default();
        problem(&format!("the last backup has failed: {why}"), Reason::BackupFailed)
    } else if time("dueTime").is_some_and(|due| due <= now) {
        let last = text("lastSuccessTime").map_or_default(|time| format!(", the last one at {time}"));
        problem(&format!("no backup has succeeded for two scheduled times{last}"), Reason::BackupOverdue)
    } else if let Some(time) = time("lastSuccessTime") {
        Finding::fine(format!("{about} was backed up at {time}"))
    } else {
        Finding::advice(format!("{about} has no backup yet"), remedy(Reason::NoBackupYet))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::check::rules::{InstallationSnapshot, installation};

    /// The lines of the whole check that concern backups.
    fn lines(backup: &Value, status: &Value) -> Vec<String> {
        let cluster = json!({
            "metadata": {"name": "edge", "namespace": "shop", "generation": 1},
            "spec": {"backup": backup}, "status": {"observedGeneration": 1, "backup": status},
        });
        let findings = installation(&InstallationSnapshot { clusters: Some(vec![cluster]), ..Default::default() });
        findings.iter().map(ToString::to_string).filter(|line| line.contains(" back")).collect()
    }

    #[test]
    fn backups_that_fail_are_overdue_or_are_not_scheduled_are_problems() {
        let first = "2020-01-01T00:00:00Z";
        let second = "2020-01-02T00:00:00Z";
        let future = "2999-01-01T00:00:00Z";
        let failed = json!({"lastSuccessTime": first, "lastFailureTime": second, "lastFailure": "403"});
        for (status, level, part) in [
            (json!({"problem": "exceeded quota"}), "PROBLEM", "not scheduled: exceeded quota"),
            (failed.clone(), "PROBLEM", "has failed: 403"),
            (failed.clone(), "PROBLEM", "--from cronjob/edge-backup"),
            (json!({"dueTime": first}), "PROBLEM", "for two scheduled times"),
            (json!({"lastSuccessTime": first, "dueTime": second}), "PROBLEM", "the last one at 2020-01-01"),
            (json!({"lastSuccessTime": second, "lastFailureTime": first, "dueTime": future}), "ok", second),
            (json!({"dueTime": future}), "advice", "no backup yet"),
        ] {
            let lines = lines(&json!({}), &status);
            assert!(matches!(&lines[..], [line] if line.starts_with(level) && line.contains(part)), "{lines:?}");
        }
        assert!(lines(&json!({"suspend": true}), &failed)[0].starts_with("advice"));
        assert_eq!(lines(&Value::Null, &Value::Null), [""; 0]);
    }
}
