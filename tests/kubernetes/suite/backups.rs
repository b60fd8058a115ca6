//! Backups, restores, and the recovery from a lost quorum, with the commands of docs/guides/backup.md and
//! docs/guides/restore.md.

use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::commands::{apply, kubectl, try_run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, healthy_voters, policy, quota_override};
use quorate_kubernetes_tests::s3::start_s3;
use serde_json::{Value, json};

use crate::shell::{Shell, commands_in};
use crate::stuck_pods::{apply_quota, assert_named};

const TIMEOUT: Duration = Duration::from_mins(4);
const EDGE: (&str, &str) = ("RateLimitCluster", "edge");
const QUOTA: u64 = 10;
/// The hits of the quota that are used before a backup or a loss.
const USED: u64 = 4;

/// Takes the place of `kubectl`. Kills the plugin, which is its parent, after each step that it has not seen before.
const INTERRUPTING_KUBECTL: &str = r#"#!/bin/bash
"$REAL_KUBECTL" "$@" || exit
case "$*" in
patch* | delete* | *'ratelimiter backup - '* | *'ratelimiter inspect '* | *'ratelimiter restore '*)
  grep -qxF -- "$*" steps || { echo "$*" >>steps && kill -KILL "$PPID"; } ;;
esac
"#;

fn guide<const BLOCKS: usize>(heading: &str) -> [String; BLOCKS] {
    commands_in("docs/guides/backup.md", &format!("## {heading}"))
}

fn restore_guide<const BLOCKS: usize>(heading: &str) -> [String; BLOCKS] {
    commands_in("docs/guides/restore.md", &format!("## {heading}"))
}

async fn use_quota(namespace: &TestNamespace<'_>, hits: u64) {
    let mut client = Client::new(namespace.service("edge").await);
    for _ in 0..hits {
        assert_eq!(client.increment("counted").await, Outcome::Admitted);
    }
}

/// Creates `edge`, uses a part of the quota, and returns the cluster's id.
async fn used_cluster<'a>(lab: &'a Lab, name: &str, replicas: usize) -> (TestNamespace<'a>, Value) {
    let namespace = lab.create_cluster_from(name, &cluster("edge", replicas), "counted", QUOTA, TIMEOUT).await;
    use_quota(&namespace, USED).await;
    (namespace, namespace.status("edge").await["clusterId"].take())
}

/// Asserts that `edge` is a new and complete cluster, in which exactly [`USED`] hits are used.
async fn assert_restored(namespace: &TestNamespace<'_>, old_id: &Value, voters: usize) {
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    let has_voters = |edge: &Value| {
        if edge["status"]["voters"] == healthy_voters(voters) { Ok(()) } else { Err(edge["status"].to_string()) }
    };
    namespace.wait_for(TIMEOUT, EDGE, "has all voters", has_voters).await;
    let status = namespace.status("edge").await;
    assert_ne!(status["clusterId"], *old_id);
    assert_eq!(status["restore"]["completed"], true, "{status}");
    let service = namespace.service("edge").await;
    let check = eventually(TIMEOUT, "a check is decided", async || Client::new(service).check("counted").await).await;
    assert_eq!(check.remaining_quota, Some(QUOTA - USED));
}

/// Deletes the claims and pods of all but the first `survivors`.
async fn lose_quorum(lab: &Lab, namespace: &TestNamespace<'_>, survivors: usize, replicas: usize) {
    // A follower may lack the last hits. Every member that enforces this later policy has them.
    namespace.apply(&policy("later", "edge", "later", 1, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "later").await;
    let names = |prefix: &str| (survivors..replicas).map(|n| format!("{prefix}edge-{n}")).collect::<Vec<_>>().join(" ");
    namespace.kubectl(&format!("delete persistentvolumeclaims {} --wait=false", names("data-")));
    namespace.kubectl(&format!("delete pods {}", names("")));
    namespace.wait_for_reason(TIMEOUT, EDGE, "QuorumHealthy", ("False", "QuorumLost")).await;
    lab.provide_volumes().await;
}

pub async fn two_of_three_claims_deleted_one_command_recovers_the_counters(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "recover", 3).await;
    let shell = Shell::new(&namespace);
    let [preview, recover] = restore_guide("Recover from a lost quorum");
    assert!(shell.run(&recover).contains("nothing to recover"));
    lose_quorum(lab, &namespace, 1, 3).await;
    let volume = || namespace.kubectl("get persistentvolumeclaim data-edge-0 --output jsonpath={.spec.volumeName}");
    let survivor = volume();
    kubectl(&format!(
        r#"patch persistentvolume {survivor} --patch {{"spec":{{"persistentVolumeReclaimPolicy":"Delete"}}}}"#
    ));

    let plan = shell.try_run(&preview).expect_err("nobody confirms it");
    assert!(plan.contains("Save the state of edge-0") && plan.contains("nothing was changed"), "{plan}");
    assert_eq!(volume(), survivor);

    let started = Instant::now();
    let output = shell.run(&recover);
    figure(&format!("two of three claims lost: recovered in {:.1} s", started.elapsed().as_secs_f64()));
    assert_restored(&namespace, &old_id, 3).await;
    assert!(output.contains(&format!("until you delete them: {survivor}")), "{output}");
    let reclaim =
        kubectl(&format!("get persistentvolume {survivor} --output jsonpath={{.spec.persistentVolumeReclaimPolicy}}"));
    assert_eq!(reclaim, "Retain");
    assert_eq!(shell.run("stat --format %a edge-*.backup"), "600\n");
}

pub async fn deleted_namespace_is_restored_from_the_last_scheduled_backup(lab: &Lab) {
    let s3 = start_s3(lab, "backups").await;
    // One pod is enough as the source, and starts sooner.
    let (namespace, old_id) = used_cluster(lab, "shop", 1).await;
    let shell = Shell::new(&namespace);
    let [schedule, status, _] = guide("Schedule backups");
    shell.run(&schedule);
    namespace.patch_spec("edge", &json!({"backup": {"schedule": "* * * * *"}})).await;
    wait_for_backup(&namespace, "lastSuccessTime").await;
    assert!(shell.run(&status).contains("last backup: 2"));
    namespace.patch_spec("edge", &json!({"backup": null})).await;
    namespace.kubectl("wait --for=delete cronjob/edge-backup --timeout=2m");
    namespace.kubectl("wait --for=delete pods --selector app.kubernetes.io/component=backup --timeout=2m");
    let keys = s3.keys("backups").await;
    assert!(!keys.is_empty() && keys.iter().all(|key| key.starts_with("shop/edge/quorate-")), "{keys:?}");
    // These are after the last backup.
    use_quota(&namespace, 2).await;
    kubectl("delete namespace shop --timeout=3m");

    let namespace = lab.create_namespace("shop").await;
    let mut mistaken = cluster("edge", 3);
    mistaken["spec"]["restore"] = json!({"from": "edge/", "claimName": "missing"});
    namespace.apply(&mistaken).await;
    let message = namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "RestoreFailed")).await;
    assert!(message.contains(r#""missing" not found"#), "{message}");
    assert_eq!(namespace.status("edge").await["clusterId"], Value::Null, "it was bootstrapped");

    let started = Instant::now();
    let [restore] = restore_guide("Start a new cluster from a scheduled backup");
    shell.run(&restore);
    figure(&format!("cluster restored from S3 in {:.1} s", started.elapsed().as_secs_f64()));
    // Once this one is enforced, the operator has sent a set of policies without the restored one.
    namespace.apply(&policy("first", "edge", "first", 1, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "first").await;
    namespace.apply(&policy("counted", "edge", "counted", QUOTA, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "counted").await;
    assert_restored(&namespace, &old_id, 3).await;
    let record = namespace.kubectl("get configmap edge-founding --output jsonpath={.data.restored}");
    assert_eq!(record, "s3://backups/shop/edge/");

    let restored_id = namespace.status("edge").await["clusterId"].take();
    lose_claims(lab, &namespace, "0 1 2").await;
    wait_for_other_cluster(&namespace, &restored_id).await;
    assert_restored(&namespace, &restored_id, 3).await;
    // Nobody has asked for this restore, so the status must say to which state the cluster went back.
    let newest = format!("s3://backups/{}", keys.iter().max().unwrap());
    let names_backup = |edge: &Value| {
        let restore = &edge["status"]["restore"];
        if restore["file"] == newest && restore["backupTime"].is_string() { Ok(()) } else { Err(restore.to_string()) }
    };
    namespace.wait_for(TIMEOUT, EDGE, &format!("names {newest} and its time"), names_backup).await;
}

/// Deletes the claims and pods with these numbers.
async fn lose_claims(lab: &Lab, namespace: &TestNamespace<'_>, numbers: &str) {
    let names = |prefix: &str| numbers.split(' ').map(|n| format!("{prefix}edge-{n}")).collect::<Vec<_>>().join(" ");
    lab.provide_volumes().await;
    namespace.kubectl(&format!("delete persistentvolumeclaims {} --wait=false", names("data-")));
    namespace.kubectl(&format!("delete pods {}", names("")));
}

async fn wait_for_other_cluster(namespace: &TestNamespace<'_>, old_id: &Value) {
    let is_other = |edge: &Value| {
        let status = &edge["status"];
        if status["clusterId"].is_string() && status["clusterId"] != *old_id { Ok(()) } else { Err(status.to_string()) }
    };
    namespace.wait_for(TIMEOUT, EDGE, "is another cluster", is_other).await;
}

fn create_backup_claim(namespace: &TestNamespace<'_>) {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups", "namespace": namespace.name()},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "256Mi"}}},
    });
    apply(&claim.to_string());
}

pub async fn optional_restore_starts_empty_and_later_restores_lost_claims(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("from-git").await;
    create_backup_claim(&namespace);
    let mut edge = cluster("edge", 3);
    edge["spec"]["backup"] = json!({"schedule": "@yearly", "claimName": "backups"});
    edge["spec"]["restore"] = json!({"from": "edge/", "optional": true});
    namespace.apply(&edge).await;
    namespace.apply(&policy("counted", "edge", "counted", QUOTA, "24h")).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    namespace.wait_until_enforced(TIMEOUT, "counted").await;
    namespace.kubectl("wait --for=delete job/edge-restore --timeout=1m");
    use_quota(&namespace, USED).await;
    let ([_, status, now], shell) = (guide("Schedule backups"), Shell::new(&namespace));
    assert!(shell.run(&status).contains("started empty, because edge/ had no backup"));
    shell.run(&now);

    // The survivor has no quorum when the empty pods start, and must not make them members of the lost cluster.
    let old_id = namespace.status("edge").await["clusterId"].take();
    lose_quorum(lab, &namespace, 1, 3).await;
    namespace.kubectl("wait --for=jsonpath={.status.phase}=Running pod/edge-1 pod/edge-2 --timeout=2m");
    lose_claims(lab, &namespace, "0").await;
    wait_for_other_cluster(&namespace, &old_id).await;
    assert_restored(&namespace, &old_id, 3).await;
    assert!(shell.run(&status).contains("restored from edge/"));
}

pub async fn failing_backups_are_named_and_a_correction_takes_effect(lab: &Lab) {
    let _s3 = start_s3(lab, "backups").await;
    let (namespace, _) = used_cluster(lab, "failing-backups", 1).await;
    let shell = Shell::new(&namespace);
    let [schedule, _, _] = guide("Schedule backups");
    shell.run(&schedule);
    let assert_fails = async |cause| assert_named(&namespace, ("BackedUp", "False"), cause).await;
    let set_secret = async |name: &str| {
        let backup = json!({"schedule": "* * * * *", "s3": {"credentialsSecretName": name}});
        namespace.patch_spec("edge", &json!({ "backup": backup })).await;
    };
    let hour_25 =
        r#"kubectl patch ratelimitcluster edge --type merge --patch 'spec: {backup: {schedule: "0 25 * * *"}}'"#;
    assert!(shell.try_run(hour_25).unwrap_err().contains("is not a valid schedule"));

    set_secret("typo").await;
    assert_fails(r#"secret "typo" not found"#).await;
    assert!(namespace.kubectl("get events --field-selector reason=BackupFailed").contains("typo"));
    // The Job that cannot start would block all others for an hour.
    set_secret("s3").await;
    namespace.wait_for_reason(TIMEOUT, EDGE, "BackedUp", ("True", "BackupSucceeded")).await;

    apply_quota(&namespace, "pods", "1");
    assert_fails("exceeded quota").await;
    namespace.kubectl("delete resourcequota strict");
    shell.run(
        "kubectl create secret generic wrong --from-literal=AWS_ACCESS_KEY_ID=a --from-literal=AWS_SECRET_ACCESS_KEY=b",
    );
    set_secret("wrong").await;
    namespace.wait_for_reason(TIMEOUT, EDGE, "BackedUp", ("False", "BackupOverdue")).await;
    assert_fails("403").await;
}

pub async fn copy_in_another_namespace_keeps_overrides_and_names_its_policies(lab: &Lab) {
    let (live, _) = used_cluster(lab, "live", 1).await;
    live.apply(&quota_override("counted-gold", "counted", 50)).await;
    live.wait_for_condition(TIMEOUT, ("QuotaOverride", "counted-gold"), "Enforced", "True").await;
    let copy = lab.create_namespace("copy").await;
    let mut edge = cluster("edge", 1);
    edge["spec"]["restore"] = json!({});
    copy.apply(&edge).await;
    copy.wait_for_reason(TIMEOUT, EDGE, "Ready", ("False", "Restoring")).await;
    copy.kubectl("wait --for=jsonpath={.status.phase}=Running pod/edge-0 --timeout=2m");
    let shell = Shell::new(&copy);
    shell.run(
        "kubectl quorate -n live backup edge -o edge.backup
kubectl quorate restore edge -f edge.backup --yes",
    );
    copy.apply(&policy("own", "edge", "own", 1, "24h")).await;
    copy.apply(&quota_override("own-gold", "own", 5)).await;
    copy.wait_for_condition(TIMEOUT, ("QuotaOverride", "own-gold"), "Enforced", "True").await;
    let check = Client::new(copy.service("edge").await).check("counted-gold").await.unwrap();
    assert_eq!(check.remaining_quota, Some(50));
    assert!(shell.run("kubectl quorate status edge").contains("live/counted"));
    let (Ok(found) | Err(found)) = shell.try_run("kubectl quorate check");
    assert!(found.contains("live/counted"), "{found}");
}

/// Returns `status.backup` once it has this field.
async fn wait_for_backup(namespace: &TestNamespace<'_>, field: &str) -> Value {
    let probe = |edge: &Value| {
        let backup = &edge["status"]["backup"];
        if backup[field].is_null() { Err(backup.to_string()) } else { Ok(backup.clone()) }
    };
    namespace.wait_for(TIMEOUT, EDGE, field, probe).await
}

pub async fn file_is_restored_and_objects_without_owners_are_adopted(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "file", 1).await;
    let shell = Shell::new(&namespace);
    let [backup] = guide("Save a backup in a file");
    shell.run(&backup);
    use_quota(&namespace, 2).await;
    let pods = namespace.pod_uids("edge").await;
    let damaged = shell.try_run("head --bytes=-1 edge.backup >short\nkubectl quorate restore edge -f short --yes");
    assert!(damaged.expect_err("it is incomplete").contains("cannot verify short"));
    assert_eq!(namespace.pod_uids("edge").await, pods);
    let [restore] = restore_guide("Restore a file");
    shell.run(&restore);
    assert_restored(&namespace, &old_id, 1).await;

    let pods = namespace.pod_uids("edge").await;
    namespace.kubectl("delete ratelimitcluster edge --cascade=orphan");
    namespace.apply(&cluster("edge", 1)).await;
    namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "NotOurs")).await;
    let [adopt] = restore_guide("Adopt a cluster that Velero has restored");
    assert!(shell.run(&adopt).contains("adopted StatefulSet edge"));
    assert_restored(&namespace, &old_id, 1).await;
    assert_eq!(namespace.pod_uids("edge").await, pods, "no pod is restarted");
}

pub async fn three_of_five_claims_deleted_and_recovered(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "recover-five", 5).await;
    lose_quorum(lab, &namespace, 2, 5).await;
    Shell::new(&namespace).run("kubectl quorate recover edge --yes");
    assert_restored(&namespace, &old_id, 5).await;
}

pub async fn recovery_killed_after_each_step_is_run_again(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "interrupted", 3).await;
    lose_quorum(lab, &namespace, 1, 3).await;
    let shell = Shell::new(&namespace);
    shell.run("mkdir bin && touch steps");
    let program = shell.0.path().join("bin/kubectl");
    std::fs::write(&program, INTERRUPTING_KUBECTL).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let recover = "REAL_KUBECTL=$(type -P kubectl) PATH=$PWD/bin:$PATH kubectl-quorate recover edge --yes";
    let steps = || std::fs::read_to_string(shell.0.path().join("steps")).unwrap();
    let mut interruptions = 0;
    while let Err(error) = shell.try_run(recover) {
        interruptions += 1;
        assert_eq!(steps().lines().count(), interruptions, "it failed by itself: {error}");
        assert!(interruptions < 20, "{}", steps());
    }
    let expected = ["backup -", "inspect -", "patch persistentvolume ", "Stop", "delete persistentvolumeclaims"];
    for step in expected.into_iter().chain(["delete configmap", "Start", "restore -", ":null"]) {
        assert!(steps().contains(step), "it was not interrupted after {step}:\n{}", steps());
    }
    assert_restored(&namespace, &old_id, 3).await;
}

pub async fn backups_to_a_claim_are_pruned_and_restored(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "claim", 1).await;
    let shell = Shell::new(&namespace);
    let backup = json!({"schedule": "* * * * *", "keep": 1, "claimName": "backups"});
    namespace.patch_spec("edge", &json!({ "backup": backup })).await;
    let failed = wait_for_backup(&namespace, "lastFailure").await;
    assert!(failed["lastFailure"].as_str().unwrap().contains(r#""backups" not found"#), "{failed}");
    create_backup_claim(&namespace);
    wait_for_backup(&namespace, "lastSuccessTime").await;
    namespace.patch_spec("edge", &json!({"backup": {"schedule": "@yearly"}})).await;
    let [_, _, now] = guide("Schedule backups");
    shell.run(&now);
    let volume = namespace.kubectl("get persistentvolumeclaim backups --output jsonpath={.spec.volumeName}");
    let list = format!("ls $QUORATE_KUBERNETES_RUN/*/lib/volumes/{volume}/edge");
    // A scheduled backup may still run.
    eventually(TIMEOUT, "one backup is kept", async || {
        let files = try_run_shell(&list)?;
        if files.lines().count() == 1 { Ok(()) } else { Err(files) }
    })
    .await;

    namespace.kubectl("delete ratelimitcluster edge --cascade=foreground");
    namespace.kubectl("wait --for=delete persistentvolumeclaim/data-edge-0 --timeout=2m");
    let mut edge = cluster("edge", 3);
    edge["spec"]["restore"] = json!({"from": "edge/missing.backup", "claimName": "backups"});
    namespace.apply(&edge).await;
    let message = namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "RestoreFailed")).await;
    assert!(message.contains("/backups/edge/missing.backup"), "it lacks the error of the Job: {message}");
    namespace.patch_spec("edge", &json!({"restore": {"from": "edge/"}})).await;
    assert_restored(&namespace, &old_id, 3).await;
}
