//! Backups, restores, and the recovery from a lost quorum, with the commands of docs/guides/backup.md.

use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::figure;
use quorate_harness::files::{repository_text, target_folder};
use quorate_harness::s3::{ACCESS_KEY, SECRET_KEY};
use quorate_kubernetes_tests::commands::{apply, kubectl, try_run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, healthy_voters, policy};
use quorate_kubernetes_tests::s3::start_s3;
use serde_json::{Value, json};
use tempfile::TempDir;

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

/// The shell of a user who has the plugin, and whose context has the scenario's namespace.
struct Shell(TempDir);

impl Shell {
    fn new(namespace: &TestNamespace<'_>) -> Self {
        let shell = Self(tempfile::tempdir().expect("a directory"));
        std::fs::write(shell.0.path().join("kubeconfig"), kubectl("config view --minify --flatten")).unwrap();
        shell.run(&format!("kubectl config set-context --current --namespace {}", namespace.name()));
        shell
    }

    fn try_run(&self, commands: &str) -> Result<String, String> {
        let (directory, programs) = (self.0.path().display(), target_folder().join("debug"));
        let result = try_run_shell(&format!(
            "cd {directory}\nexport KUBECONFIG={directory}/kubeconfig PATH={}:$PATH\n\
             AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY}\n{commands}",
            programs.display()
        ));
        println!("$ {}\n{}", commands.trim_end(), result.as_ref().unwrap_or_else(|error| error).trim_end());
        result
    }

    fn run(&self, commands: &str) -> String {
        self.try_run(commands).unwrap_or_else(|error| panic!("{error}"))
    }
}

/// The `sh` blocks in a section of the guide.
fn guide<const BLOCKS: usize>(heading: &str) -> [String; BLOCKS] {
    let page = repository_text("docs/guides/backup.md");
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading));
    let blocks = section.unwrap_or_else(|| panic!("the guide has no section {heading}")).split("```sh\n").skip(1);
    let blocks: Vec<_> = blocks.map(|rest| rest.split("```").next().unwrap().to_owned()).collect();
    blocks.try_into().unwrap_or_else(|blocks| panic!("{heading} should have {BLOCKS} blocks: {blocks:#?}"))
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
    let [preview, recover] = guide("Recover from a lost quorum");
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
    let [restore] = guide("Start a new cluster from a scheduled backup");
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
    let [restore] = guide("Restore a file");
    shell.run(&restore);
    assert_restored(&namespace, &old_id, 1).await;

    let pods = namespace.pod_uids("edge").await;
    namespace.kubectl("delete ratelimitcluster edge --cascade=orphan");
    namespace.apply(&cluster("edge", 1)).await;
    namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "NotOurs")).await;
    let [adopt] = guide("Adopt a cluster that Velero has restored");
    assert!(shell.run(&adopt).contains("adopted StatefulSet edge"));
    assert_restored(&namespace, &old_id, 1).await;
    assert_eq!(namespace.pod_uids("edge").await, pods, "no pod is restarted");
}

pub async fn nightly_three_of_five_claims_deleted_and_recovered(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "recover-five", 5).await;
    lose_quorum(lab, &namespace, 2, 5).await;
    Shell::new(&namespace).run("kubectl quorate recover edge --yes");
    assert_restored(&namespace, &old_id, 5).await;
}

pub async fn nightly_recovery_killed_after_each_step_is_run_again(lab: &Lab) {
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

pub async fn nightly_backups_to_a_claim_are_pruned_and_restored(lab: &Lab) {
    let (namespace, old_id) = used_cluster(lab, "claim", 1).await;
    let shell = Shell::new(&namespace);
    let backup = json!({"schedule": "* * * * *", "keep": 1, "claimName": "backups"});
    namespace.patch_spec("edge", &json!({ "backup": backup })).await;
    let failed = wait_for_backup(&namespace, "lastFailure").await;
    assert!(failed["lastFailure"].as_str().unwrap().contains(r#""backups" not found"#), "{failed}");
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups", "namespace": namespace.name()},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "256Mi"}}},
    });
    apply(&claim.to_string());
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
