use super::*;

mod health;

const CRON_JOB: &str = "/apis/batch/v1/namespaces/shop/cronjobs/edge-backup";
const RESTORE_JOB: &str = "/apis/batch/v1/namespaces/shop/jobs/edge-restore";
const CREDENTIAL: &str = "/api/v1/namespaces/shop/secrets/edge-backup-keys";

fn hourly() -> Value {
    let s3 = json!({"bucket": "backups", "endpoint": "http://s3.test", "credentialsSecretName": "s3"});
    json!({"schedule": "@hourly", "s3": s3})
}

/// The requests that concern backups.
fn own(mut requests: Vec<String>) -> Vec<String> {
    requests.retain(|request| request.contains("/batch/") || request.contains("backup"));
    requests
}

impl Scene {
    /// Changes the spec of a cluster with keys, and reconciles until the Jobs follow.
    async fn set_spec(&self, mut fields: Value) {
        fields["version"] = "0.3.0".into();
        fields["rollout"] = json!({"strategy": "Manual"});
        let mut cluster = self.kubernetes.get(CLUSTER).unwrap();
        cluster["spec"] = spec(&fields)["spec"].take();
        self.kubernetes.put(CLUSTER, cluster);
        self.settle().await;
    }

    async fn settle(&self) {
        for _ in 0..4 {
            self.reconcile().await.unwrap();
        }
    }

    fn backup_ends(&self, minute: u8, result: &str) {
        let time = format!("2026-01-01T00:{minute:02}:00Z");
        let conditions = json!([{"type": result, "status": "True", "message": "backoff limit"}]);
        let metadata = json!({"name": format!("b{minute}"), "uid": format!("j{minute}"), "creationTimestamp": time});
        let job = json!({"metadata": metadata, "status": {"conditions": conditions, "completionTime": time}});
        self.kubernetes.put(&format!("/apis/batch/v1/namespaces/shop/jobs/b{minute}"), job);
    }

    fn pod_of_job(&self, job: &Value, state: &Value) {
        let owners = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "job", "uid": job}]);
        let container =
            json!({"name": "backup", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let pod = json!({"metadata": {"name": "job", "ownerReferences": owners}, "status": {"containerStatuses": [container]}});
        self.kubernetes.put("/api/v1/namespaces/shop/pods/job", pod);
    }

    fn has_metric(&self, name: &str, value: i64) -> bool {
        self.has_series(&format!("backup_{name}"), value)
    }
}

#[tokio::test]
async fn backups_cost_no_writes_at_rest_and_no_requests_when_absent() {
    let scene = Scene::running().await;
    scene.set_spec(json!({})).await;
    assert_eq!(own([scene.kubernetes.reads(), scene.kubernetes.writes()].concat()), [""; 0]);
    scene.set_spec(json!({"backup": hourly()})).await;
    assert_eq!(own(scene.kubernetes.writes()), [CREDENTIAL, CRON_JOB].map(|path| format!("PATCH {path}")));
    scene.reconcile().await.unwrap();
    let writes = scene.kubernetes.writes();
    assert!(!writes.contains(&STATUS.to_owned()) && own(writes).is_empty());

    scene.kubernetes.change(CRON_JOB, &json!({"spec": {"schedule": "@yearly"}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.get(CRON_JOB).unwrap()["spec"]["schedule"], "@hourly");

    scene.set_spec(json!({})).await;
    assert_eq!((scene.kubernetes.get(CRON_JOB), &scene.status()["backup"]), (None, &Value::Null));
    scene.kubernetes.reads();
    scene.reconcile().await.unwrap();
    assert_eq!(own(scene.kubernetes.reads()), [""; 0]);
}

#[tokio::test]
async fn pod_of_a_backup_is_no_node_but_reaches_the_admin_port() {
    let scene = Scene::running().await;
    scene.set_spec(json!({"backup": hourly()})).await;
    let pod = scene.kubernetes.get(CRON_JOB).unwrap()["spec"]["jobTemplate"]["spec"]["template"].take();
    let nodes = scene.kubernetes.get(SET).unwrap()["spec"].take();
    let selects = |selector: &Value| {
        let labels = selector["matchLabels"].as_object();
        labels.is_some_and(|labels| labels.iter().all(|(name, value)| pod["metadata"]["labels"][name] == *value))
    };
    assert!(!selects(&nodes["selector"]));
    let policy = scene.kubernetes.get("/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/edge").unwrap();
    let admitting = policy["spec"]["ingress"].as_array().unwrap().iter();
    let admitting: Vec<_> = admitting.filter(|rule| selects(&rule["from"][0]["podSelector"])).collect();
    assert_eq!(admitting.iter().map(|rule| &rule["ports"][0]["port"]).collect::<Vec<_>>(), ["admin"]);
    for field in ["/securityContext", "/containers/0/securityContext", "/containers/0/image"] {
        assert_eq!(pod["spec"].pointer(field), Some(nodes["template"]["spec"].pointer(field).unwrap()), "{field}");
    }
    let arguments = &pod["spec"]["containers"][0]["args"].as_array().unwrap()[..4];
    assert_eq!(
        arguments,
        ["backup", "s3://backups/shop/edge/", "--keep=7", "--server=https://edge-peers.shop.svc:8180"]
    );
}

#[tokio::test]
async fn last_success_and_last_failure_outlive_their_jobs() {
    let scene = Scene::running().await;
    scene.backup_ends(1, "Complete");
    scene.backup_ends(2, "Failed");
    scene.pod_of_job(&json!("j2"), &json!({"terminated": {"exitCode": 1, "message": "2 s: 1 MB\nS3 is down\n"}}));
    scene.set_spec(json!({"backup": hourly()})).await;
    let failed = json!({
        "lastSuccessTime": "2026-01-01T00:01:00Z", "lastFailureTime": "2026-01-01T00:02:00Z",
        "lastFailure": "Job b2: S3 is down", "dueTime": "2026-01-01T02:00:00Z",
    });
    assert_eq!(scene.status()["backup"], failed);
    assert!(scene.has_metric("failing", 1) && scene.has_metric("last_success_timestamp_seconds", 1_767_225_660));
    for job in ["b1", "b2"] {
        scene.kubernetes.remove(&format!("/apis/batch/v1/namespaces/shop/jobs/{job}"));
    }
    scene.reconcile().await.unwrap();
    assert_eq!(scene.status()["backup"], failed);
    scene.backup_ends(3, "Complete");
    scene.reconcile().await.unwrap();
    assert_eq!(scene.status()["backup"]["lastSuccessTime"], "2026-01-01T00:03:00Z");
}

#[tokio::test]
async fn foreign_cron_job_is_reported_and_the_cluster_is_still_managed() {
    let scene = Scene::running().await;
    let foreign = json!({"metadata": {"name": "edge-backup"}, "spec": {"schedule": "@daily", "jobTemplate": {}}});
    scene.kubernetes.put(CRON_JOB, foreign);
    scene.set_spec(json!({"backup": hourly(), "replicas": 5})).await;
    assert!(scene.status()["backup"]["problem"].as_str().unwrap().contains("does not belong to this cluster"));
    assert!(scene.has_metric("failing", 1));
    assert_eq!(scene.kubernetes.get(CRON_JOB).unwrap()["spec"]["schedule"], "@daily");
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"]["replicas"], 5);
}

#[tokio::test]
async fn failed_restore_is_reported_and_a_corrected_one_is_recorded() {
    let scene = Scene::started().await;
    let arguments = || {
        let job = scene.kubernetes.get(RESTORE_JOB).unwrap();
        job["spec"]["template"]["spec"]["containers"][0]["args"].as_array().unwrap()[..4].to_vec()
    };
    scene.set_spec(json!({"backup": hourly(), "restore": {"from": "s3://backups/typo/"}})).await;
    let server = "--server=https://edge-0.edge-peers.shop.svc:8180";
    assert_eq!(arguments(), ["restore", "s3://backups/typo/", "--members=3", server]);
    assert_eq!(scene.condition("Ready"), "Ready=False Restoring");
    let job = scene.kubernetes.get(RESTORE_JOB).unwrap()["metadata"]["uid"].take();
    scene.pod_of_job(&job, &json!({"waiting": {"message": "secret \"s3\" not found"}}));
    scene.settle().await;
    assert_eq!(scene.condition("Degraded"), "Degraded=True RestoreFailed");
    assert!(scene.message("Reconciling").contains("secret \"s3\" not found"));
    assert_eq!([BOOTSTRAP_RECORD, CRON_JOB].map(|path| scene.kubernetes.get(path)), [None, None]);

    scene.set_spec(json!({"backup": hourly(), "restore": {"from": "s3://backups/edge/"}})).await;
    assert_eq!(arguments()[1], "s3://backups/edge/");
    assert_eq!(scene.condition("Progressing"), "Progressing=True Restoring");
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, Some(member(ordinal)));
    }
    scene.settle().await;
    assert_eq!(scene.kubernetes.get(BOOTSTRAP_RECORD).unwrap()["data"]["restored"], "s3://backups/edge/");
    assert_eq!(scene.status()["restore"], json!({"from": "s3://backups/edge/", "completed": true}));
    assert!(!scene.kubernetes.writes().iter().any(|write| write.contains("/bootstrap")));
}

#[tokio::test]
async fn recovered_cluster_is_accepted_with_its_new_id() {
    let scene = Scene::running().await;
    let request = |phase: &str| {
        let request = json!({"phase": phase, "file": "/edge.backup"}).to_string();
        scene.kubernetes.change(CLUSTER, &json!({"metadata": {"annotations": {"quorate.dev/restore": request}}}));
    };
    request("Stop");
    scene.settle().await;
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"]["replicas"], 0);
    for path in (0..3).flat_map(|ordinal| [pod(ordinal), claim(ordinal)]).chain([BOOTSTRAP_RECORD.to_owned()]) {
        scene.kubernetes.remove(&path);
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Progressing"), "Progressing=True Restoring");
    }
    request("Start");
    for ordinal in 0..3 {
        scene.pod_starts(ordinal, &template_name(&desired()));
        scene.kubernetes.set_node(ordinal, Some(empty(ordinal)));
    }
    scene.settle().await;
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"]["replicas"], 3);
    assert_eq!(scene.kubernetes.get(BOOTSTRAP_RECORD), None);
    for ordinal in 0..3 {
        let mut answer = member(ordinal);
        answer["clusterId"] = "c2".into();
        scene.kubernetes.set_node(ordinal, Some(answer));
    }
    scene.settle().await;
    scene.settle().await;
    assert_eq!(scene.status()["clusterId"], "c2");
    assert_eq!(scene.condition("Progressing"), "Progressing=False Steady");
    assert!(!scene.kubernetes.writes().iter().any(|write| write.contains("/bootstrap")));
}

#[tokio::test]
async fn restored_cluster_keeps_the_file_and_time_that_its_job_reports() {
    let scene = Scene::started().await;
    scene.set_spec(json!({"restore": {"from": "edge/", "claimName": "backups"}})).await;
    let asks_for_report = || scene.kubernetes.get(RESTORE_JOB).unwrap().to_string().contains("--report=");
    assert!(!asks_for_report(), "an older image would reject the flag");
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"version": "0.6.0"}}));
    scene.settle().await;
    assert!(asks_for_report());
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, Some(member(ordinal)));
    }
    scene.settle().await;
    let restored = Timestamp::from_second(Timestamp::now().as_second()).unwrap();
    scene.kubernetes.change(BOOTSTRAP_RECORD, &json!({"metadata": {"creationTimestamp": Time(restored)}}));
    for cluster in ["earlier", "c1"] {
        let file = format!("/backups/edge/{cluster}.backup");
        let report = json!({"clusterId": cluster, "file": file, "backupTime": "2026-01-01T00:00:00Z"});
        scene.pod_of_job(&json!("job"), &json!({"terminated": {"exitCode": 0, "message": report.to_string()}}));
        scene.reconcile().await.unwrap();
    }
    scene.kubernetes.remove("/api/v1/namespaces/shop/pods/job");
    scene.reconcile().await.unwrap();
    let expected = json!({
        "from": "edge/", "completed": true, "completionTime": Time(restored),
        "file": "edge/c1.backup", "backupTime": "2026-01-01T00:00:00Z",
    });
    assert_eq!(scene.status()["restore"], expected);
    assert!(scene.has_series("restore_timestamp_seconds", restored.as_second()));
}
