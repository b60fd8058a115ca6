//! The condition `BackedUp`, and what the Jobs get from the spec.

use k8s_openapi::jiff::SignedDuration;

use super::*;

const JOB: &str = "/apis/batch/v1/namespaces/shop/jobs/b";
const POD: &str = "/api/v1/namespaces/shop/pods/job";

fn ago(seconds: i64) -> String {
    Timestamp::from_second((Timestamp::now() - SignedDuration::from_secs(seconds)).as_second()).unwrap().to_string()
}

/// An interval, so that no test depends on the time of day.
fn backup(more: &Value) -> Value {
    let mut backup = hourly();
    backup["schedule"] = "@every 1h".into();
    backup.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({ "backup": backup })
}

impl Scene {
    async fn scheduled(seconds_ago: i64) -> Self {
        let scene = Self::running().await;
        scene.set_spec(backup(&json!({}))).await;
        // At rest, so that only the backups determine the next reconciliation.
        let pod = scene.kubernetes.get(SET).unwrap()["spec"]["template"].take();
        let template = pod["metadata"]["annotations"][names::TEMPLATE_ANNOTATION].as_str().unwrap();
        (0..3).for_each(|ordinal| scene.pod_returns(ordinal, template));
        scene.kubernetes.change(CRON_JOB, &json!({"metadata": {"creationTimestamp": ago(seconds_ago)}}));
        scene.settle().await;
        scene
    }

    fn job_starts(&self, seconds_ago: i64) {
        let cron_job = self.kubernetes.get(CRON_JOB).unwrap();
        let owner =
            json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "c", "uid": cron_job["metadata"]["uid"]});
        self.kubernetes.put(JOB, cron_job["spec"]["jobTemplate"].clone());
        let metadata =
            json!({"name": "b", "uid": "j", "creationTimestamp": ago(seconds_ago), "ownerReferences": [owner]});
        self.kubernetes.change(JOB, &json!({ "metadata": metadata }));
    }

    fn job_ends(&self, result: &str) {
        let conditions = json!([{"type": result, "status": "True", "message": "deadline exceeded"}]);
        self.kubernetes.change(JOB, &json!({"status": {"conditions": conditions, "completionTime": ago(0)}}));
    }

    fn kubernetes_warns(&self, kind: &str, object: &str, seconds_ago: i64, message: &str) {
        let metadata = self.kubernetes.get(object).unwrap()["metadata"].take();
        let event = json!({
            "metadata": {"name": kind}, "type": "Warning", "reason": "Failed", "message": message,
            "involvedObject": {"kind": kind, "name": metadata["name"], "uid": metadata["uid"]},
            "lastTimestamp": ago(seconds_ago),
        });
        self.kubernetes.put(&format!("/api/v1/namespaces/shop/events/{kind}"), event);
    }

    /// The condition, one Event, and the metric of the alert.
    async fn assert_backups_fail(&self, reason: &str, cause: &str) {
        self.settle().await;
        assert_eq!(self.condition("BackedUp"), format!("BackedUp=False {reason}"));
        let message = self.message("BackedUp");
        assert!(message.contains(cause) && !message.contains("NAME"), "{message}");
        assert_eq!((self.warnings(reason), self.has_metric("failing", 1)), (1, true));
    }

    async fn assert_requeue(&self, seconds: std::ops::RangeInclusive<u64>) {
        let action = format!("{:?}", self.reconcile().await.unwrap());
        let number = action.split("Some(").nth(1).and_then(|rest| rest.split(['.', 's']).next()?.parse().ok());
        assert!(number.is_some_and(|number| seconds.contains(&number)), "{action}");
    }
}

#[tokio::test]
async fn no_success_for_two_schedules_is_reported_until_one_succeeds() {
    let scene = Scene::scheduled(7200 - 40).await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=Unknown NoBackupYet");
    scene.assert_requeue(20..=40).await;
    assert!(scene.has_metric("failing", 0));
    scene.kubernetes.change(CRON_JOB, &json!({"metadata": {"creationTimestamp": ago(7200)}}));
    scene.assert_backups_fail("BackupOverdue", "two scheduled times").await;
    assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");

    scene.job_starts(5);
    scene.job_ends("Complete");
    scene.settle().await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=True BackupSucceeded");
    assert!(scene.has_metric("failing", 0) && scene.events().iter().any(|event| event["reason"] == "BackupSucceeded"));
    scene.set_spec(json!({})).await;
    assert!(!scene.status().to_string().contains("BackedUp"));
}

#[tokio::test]
async fn backups_become_overdue_while_the_spec_is_invalid() {
    let scene = Scene::scheduled(0).await;
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"replicas": 0}, "status": {"backup": {"dueTime": ago(1)}}}));
    scene.assert_backups_fail("BackupOverdue", "two scheduled times").await;
}

#[tokio::test]
async fn cron_job_that_cannot_create_a_job_is_reported_with_its_event() {
    let scene = Scene::scheduled(3600 - 20).await;
    scene.assert_requeue(20..=40).await;
    scene.kubernetes.change(CRON_JOB, &json!({"metadata": {"creationTimestamp": ago(3700)}}));
    scene.kubernetes_warns("CronJob", CRON_JOB, 1000, "an earlier problem");
    scene.settle().await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=Unknown NoBackupYet");
    scene.kubernetes_warns("CronJob", CRON_JOB, 90, "exceeded quota: count/jobs.batch");
    scene.assert_backups_fail("BackupNotScheduled", "starts no Job: Failed: exceeded quota").await;
}

#[tokio::test]
async fn pod_that_a_quota_refuses_is_reported_even_after_the_deadline() {
    let scene = Scene::scheduled(100).await;
    scene.job_starts(0);
    scene.kubernetes_warns("Job", JOB, 0, "exceeded quota: limits.cpu");
    scene.assert_requeue(10..=10).await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=Unknown NoBackupYet");
    scene.job_starts(30);
    scene.assert_backups_fail("BackupFailed", "Job b: Failed: exceeded quota: limits.cpu").await;
    scene.job_ends("Failed");
    scene.assert_backups_fail("BackupFailed", "exceeded quota").await;
}

#[tokio::test]
async fn pod_that_cannot_mount_a_secret_is_reported_with_its_event() {
    let scene = Scene::scheduled(100).await;
    scene.job_starts(30);
    scene.pod_of_job(&json!("j"), &json!({"waiting": {"reason": "ContainerCreating"}}));
    scene.kubernetes.change(POD, &json!({"metadata": {"creationTimestamp": ago(30)}}));
    scene.kubernetes_warns("Pod", POD, 10, "secret \"ca\" not found");
    scene.assert_backups_fail("BackupFailed", "secret \"ca\" not found").await;
}

#[tokio::test]
async fn schedule_that_is_invalid_or_never_due_is_reported() {
    for (more, cause) in [
        (json!({"schedule": "0 25 * * *"}), "is not a valid schedule"),
        (json!({"schedule": "0 0 30 2 *"}), "matches no date"),
        (json!({"timeZone": "posix/Europe/Berlin"}), "is not a known time zone"),
    ] {
        let scene = Scene::running().await;
        scene.set_spec(backup(&more)).await;
        scene.assert_backups_fail("BackupNotScheduled", cause).await;
    }
}

#[tokio::test]
async fn stuck_job_is_deleted_once_its_spec_is_corrected_and_a_running_one_stays() {
    let scene = Scene::scheduled(100).await;
    let secret = |name: &str| backup(&json!({"s3": {"bucket": "backups", "credentialsSecretName": name}}));
    scene.set_spec(secret("typo")).await;
    scene.job_starts(5);
    scene.pod_of_job(&json!("j"), &json!({"waiting": {"message": "secret \"typo\" not found"}}));
    scene.assert_backups_fail("BackupFailed", "secret \"typo\" not found").await;
    assert!(scene.kubernetes.get(JOB).is_some(), "the Secret may still be created");
    scene.set_spec(secret("s3")).await;
    assert_eq!(scene.kubernetes.get(JOB), None);

    scene.job_starts(4);
    scene.pod_of_job(&json!("j"), &json!({"running": {}}));
    scene.set_spec(secret("other")).await;
    assert!(scene.kubernetes.get(JOB).is_some());
}

#[tokio::test]
async fn suspended_backups_are_no_failure_unless_the_spec_lacks_it() {
    let scene = Scene::scheduled(9000).await;
    scene.set_spec(backup(&json!({"suspend": true}))).await;
    assert_eq!(scene.kubernetes.get(CRON_JOB).unwrap()["spec"]["suspend"], true);
    assert_eq!(scene.condition("BackedUp"), "BackedUp=Unknown BackupSuspended");
    assert!(scene.has_metric("failing", 0));
    scene.set_spec(backup(&json!({"suspend": false}))).await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=False BackupOverdue");
    scene.set_spec(backup(&json!({}))).await;
    scene.kubernetes.change(CRON_JOB, &json!({"spec": {"suspend": true}}));
    scene.assert_backups_fail("BackupNotScheduled", "was suspended directly").await;
}

#[tokio::test]
async fn cron_job_that_changes_during_an_apply_causes_no_warning() {
    let scene = Scene::scheduled(100).await;
    scene.kubernetes.change(CRON_JOB, &json!({"status": {"lastScheduleTime": ago(0)}}));
    scene.kubernetes.respond_once(&format!("PATCH {CRON_JOB}"), 409, failure(409, "Conflict"));
    scene.assert_requeue(10..=10).await;
    assert_eq!(scene.condition("BackedUp"), "BackedUp=Unknown NoBackupYet");
}

#[tokio::test]
async fn crd_with_no_place_for_the_condition_gets_the_rest_of_the_status() {
    let scene = Scene::scheduled(100).await;
    let mut rejection = failure(422, "Invalid");
    rejection["message"] = "\"edge\" is invalid: status.conditions: Too many: 9: must have at most 8 items".into();
    scene.kubernetes.respond_once(STATUS, 422, rejection);
    scene.job_starts(5);
    scene.job_ends("Complete");
    scene.reconcile().await.unwrap();
    assert!(scene.status()["backup"]["lastSuccessTime"].is_string());
}

#[tokio::test]
async fn job_gets_the_labels_node_affinity_resources_and_variables_of_the_spec() {
    let scene = Scene::running().await;
    let env = json!({"HTTPS_PROXY": "proxy:3128", "AWS_SSE_KMS_KEY_ID": "$(AWS_SECRET_ACCESS_KEY)"});
    let mut spec = backup(&json!({
        "timeZone": "europe/berlin", "resources": {"limits": {"cpu": "100m"}}, "podLabels": {"mesh": "off"},
        "podAnnotations": {"b": "2"}, "s3": {"bucket": "backups", "credentialsSecretName": "s3", "env": env},
    }));
    spec["podTemplate"] = json!({"labels": {"team": "a", "mesh": "on"}, "annotations": {"a": "1"}});
    let terms = json!([{"matchExpressions": [{"key": "pool", "operator": "Exists"}]}]);
    let affinity =
        json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}});
    spec["placement"] = json!({ "affinity": affinity });
    scene.set_spec(spec).await;
    let cron_job = scene.kubernetes.get(CRON_JOB).unwrap()["spec"].take();
    let pod = &cron_job["jobTemplate"]["spec"]["template"];
    let labels = &pod["metadata"]["labels"];
    let container = &pod["spec"]["containers"][0];
    assert_eq!(cron_job["timeZone"], "Europe/Berlin");
    assert_eq!([&labels["team"], &labels["mesh"], &labels["app.kubernetes.io/component"]], ["a", "off", "backup"]);
    assert_eq!(pod["metadata"]["annotations"], json!({"a": "1", "b": "2"}));
    assert_eq!((&pod["spec"]["affinity"], &container["resources"]), (&affinity, &json!({"limits": {"cpu": "100m"}})));
    let variables = container["env"].as_array().unwrap();
    let named = |name: &str| variables.iter().filter(|variable| variable["name"] == name).collect::<Vec<_>>();
    assert_eq!(named("HTTPS_PROXY"), [&json!({"name": "HTTPS_PROXY", "value": "proxy:3128"})]);
    assert_eq!(named("AWS_SSE_KMS_KEY_ID")[0]["value"], "$$(AWS_SECRET_ACCESS_KEY)");
    assert_eq!(named("AWS_SESSION_TOKEN")[0]["valueFrom"]["secretKeyRef"]["optional"], true);
}
