//! Lost pods, processes, nodes and disks: the quorum survives, counters stay exact, and the cluster is restored.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::api::DeleteParams;
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{documented_duration, figure};
use quorate_kubernetes_tests::commands::{kubectl, run_shell, run_tool, start_operator, stop_operator};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{HELM_UPGRADE, Lab};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{NAMESPACE, OPERATOR, cluster, has_condition};
use quorate_kubernetes_tests::watcher::Watcher;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_mins(4);
const QUOTA: u64 = 100;

/// Causes the loss of a pod.
type CauseLoss = fn(&TestNamespace<'_>, &str);

async fn leader(namespace: &TestNamespace<'_>) -> String {
    namespace.status("edge").await["leader"].as_str().unwrap_or_default().to_owned()
}

/// Uses this many hits of the quota, and repeats each one until it is admitted. Returns the number of attempts without
/// a response, each of which may have been charged.
async fn use_quota(namespace: &TestNamespace<'_>, hits: u64) -> u64 {
    let service = namespace.service("edge").await;
    let mut unknown = 0;
    for _ in 0..hits {
        let outcome = eventually(TIMEOUT, "the request is decided", async || {
            // A new connection each time, because the pod of the previous one may be gone.
            match Client::new(service).increment("counted").await {
                outcome @ (Outcome::Admitted | Outcome::Denied) => Ok(outcome),
                other => {
                    unknown += 1;
                    Err(format!("{other:?}"))
                }
            }
        })
        .await;
        assert_eq!(outcome, Outcome::Admitted);
    }
    unknown
}

/// Asserts that the quota was charged for every admitted hit, and for at most every hit without a response.
async fn assert_exact(namespace: &TestNamespace<'_>, admitted: u64, unknown: u64) {
    let mut client = Client::new(namespace.service("edge").await);
    let check = client.check("counted").await.unwrap_or_else(|error| panic!("{error}"));
    let left = check.remaining_quota.expect("a policy applies");
    let most = QUOTA - admitted;
    assert!(
        (most.saturating_sub(unknown)..=most).contains(&left),
        "{left} of {QUOTA} hits left, {admitted} admitted, {unknown} unknown"
    );
    for _ in 0..left {
        assert_eq!(client.increment("counted").await, Outcome::Admitted);
    }
    assert_eq!(client.increment("counted").await, Outcome::Denied, "the quota is used up");
}

pub async fn lost_pods_processes_and_nodes_keep_quorum_and_counters(lab: &Lab) {
    let namespace = lab.create_cluster("losses", "counted", QUOTA, TIMEOUT).await;
    assert_eq!(nodes(&namespace).await.len(), 3, "each pod runs on its own node: {:?}", nodes(&namespace).await);
    let lost: [(&str, CauseLoss); 4] = [
        ("deleted", |namespace, pod| drop(namespace.kubectl(&format!("delete pod {pod} --wait=false")))),
        ("force-deleted", |namespace, pod| {
            drop(namespace.kubectl(&format!("delete pod {pod} --grace-period=0 --force")));
        }),
        ("killed", |namespace, pod| drop(run_tool(&format!("kill-pod {} {pod}", namespace.name())))),
        ("drained", |namespace, pod| {
            let node = namespace.kubectl(&format!("get pod {pod} --output jsonpath={{.spec.nodeName}}"));
            // As in an ordinary drain, all pods on the node are evicted, including the operator if it runs there.
            kubectl(&format!("drain {node} --ignore-daemonsets --delete-emptydir-data --timeout=90s"));
        }),
    ];
    let watcher = Watcher::start(&namespace, "edge").await;
    let (mut admitted, mut unknown) = (0, 0);
    for (how, cause) in lost {
        // The loss of the leader has the largest effect.
        let pod = leader(&namespace).await;
        let before = namespace.api::<Pod>().get(&pod).await.unwrap();
        let started = Instant::now();
        cause(&namespace, &pod);
        unknown += use_quota(&namespace, 5).await;
        admitted += 5;
        let decided = started.elapsed();
        // The pod returns to the same node, because its volume is there.
        kubectl("uncordon node1 node2 node3");
        // The cluster's status alone would not do: it may still be that from before the loss.
        eventually(TIMEOUT, "a new container is ready", async || {
            match namespace.api::<Pod>().get_opt(&pod).await.unwrap() {
                Some(now) if has_new_ready_container(&before, &now) => Ok(()),
                _ => Err(format!("{pod} is unchanged, missing or not ready")),
            }
        })
        .await;
        namespace.wait_until_reconciled(TIMEOUT, "edge").await;
        figure(&format!(
            "leader's pod {how}: five more decisions after {:.1} s, recovered after {:.1} s",
            decided.as_secs_f64(),
            started.elapsed().as_secs_f64()
        ));
        assert_eq!(voters(&namespace).await, 3, "{how}");
    }
    let observed = watcher.stop().await;
    assert!(observed.voters_min >= Some(3), "{observed:?}");
    assert_exact(&namespace, admitted, unknown).await;
    figure(&format!(
        "after these four losses: the counter is exact, {unknown} requests without a response, at least three voters \
         in {} polls",
        observed.polls
    ));
}

/// The Kubernetes nodes on which the cluster's pods run.
async fn nodes(namespace: &TestNamespace<'_>) -> BTreeSet<String> {
    namespace.pods("edge").await.into_iter().filter_map(|pod| pod.spec?.node_name).collect()
}

fn has_new_ready_container(before: &Pod, now: &Pod) -> bool {
    let container = |pod: &Pod| pod.status.as_ref()?.container_statuses.as_ref()?.first().cloned();
    container(now).is_some_and(|container_now| {
        let is_new = before.metadata.uid != now.metadata.uid
            || container(before).is_some_and(|it| container_now.restart_count > it.restart_count);
        is_new && container_now.ready
    })
}

pub async fn deleted_claim_and_pod_are_replaced_by_a_new_member(lab: &Lab) {
    let mut edge = cluster("edge", 3);
    // The shortest valid duration, because the scenario waits for it three times.
    edge["spec"]["recovery"]["replaceLostDiskAfter"] = "10s".into();
    let namespace = lab.create_cluster_from("disks", &edge, "counted", QUOTA, TIMEOUT).await;
    let unknown = use_quota(&namespace, 40).await;
    for ordinal in 0..3 {
        lab.provide_volumes().await;
        let (pod, claim) = (format!("edge-{ordinal}"), format!("data-edge-{ordinal}"));
        let old = member_id(&namespace, &pod).await;
        let started = Instant::now();
        // The claim is deleted once its pod is gone. Then both are created again.
        namespace.api::<PersistentVolumeClaim>().delete(&claim, &DeleteParams::default()).await.unwrap();
        namespace.api::<Pod>().delete(&pod, &DeleteParams::default()).await.unwrap();
        let new = eventually(TIMEOUT, "a new member replaces the old one", async || {
            let status = namespace.status("edge").await;
            let id =
                find_member_id(&status, &pod).filter(|id| *id != old).ok_or_else(|| status["members"].to_string())?;
            let members = status["members"].as_array().map_or(0, Vec::len);
            if members == 3 { Ok(id) } else { Err(status["members"].to_string()) }
        })
        .await;
        namespace.wait_until_reconciled(TIMEOUT, "edge").await;
        figure(&format!(
            "claim and pod {ordinal} deleted: {old} replaced by {new} after {:.1} s",
            started.elapsed().as_secs_f64()
        ));
        assert_eq!(voters(&namespace).await, 3);
    }
    assert_exact(&namespace, 40, unknown).await;
}

/// A drain evicts the pods of a node. The scenario sends that request itself, so that it affects no other scenario.
pub async fn drain_after_a_lost_disk_is_refused_and_the_quorum_survives(lab: &Lab) {
    let mut edge = cluster("edge", 3);
    // The lost voter stays a member for the whole scenario.
    edge["spec"]["recovery"]["replaceLostDiskAfter"] = "30m".into();
    let namespace = lab.create_cluster_from("drain", &edge, "counted", QUOTA, TIMEOUT).await;
    let mut unknown = use_quota(&namespace, 20).await;
    let wait_for_budget = async |expected: (i32, i32)| {
        eventually(TIMEOUT, "the budget requires these pods and allows these evictions", async || {
            let budget = namespace.api::<PodDisruptionBudget>().get("edge").await.map_err(|error| error.to_string())?;
            let found = serde_json::to_value(budget).unwrap()["status"].take();
            let is_expected = found["desiredHealthy"] == expected.0 && found["disruptionsAllowed"] == expected.1;
            if is_expected { Ok(()) } else { Err(found.to_string()) }
        })
        .await;
    };
    wait_for_budget((2, 1)).await;

    namespace.api::<PersistentVolumeClaim>().delete("data-edge-0", &DeleteParams::default()).await.unwrap();
    namespace.api::<Pod>().delete("edge-0", &DeleteParams::default()).await.unwrap();
    wait_for_budget((3, 0)).await;
    for pod in ["edge-1", "edge-2"] {
        let refused = namespace.try_evict(pod).expect_err("the majority needs this pod");
        assert!(refused.contains("disruption budget"), "{refused}");
    }
    unknown += use_quota(&namespace, 20).await;
    assert_exact(&namespace, 40, unknown).await;
}

pub async fn operator_is_down_decisions_continue_and_it_repairs_later(lab: &Lab) {
    let namespace = lab.create_cluster("away", "counted", QUOTA, TIMEOUT).await;
    stop_operator();
    let before = namespace.pod_uids("edge").await;
    namespace.kubectl(&format!("delete pod {} --wait=false", leader(&namespace).await));
    let unknown = use_quota(&namespace, 20).await;
    // An additional replica, while no operator runs that would remove it.
    namespace.kubectl("scale statefulset edge --replicas 4");
    eventually(TIMEOUT, "the deleted pod is recreated", async || {
        let now = namespace.pod_uids("edge").await;
        if now.len() == 4 && !before.iter().all(|uid| now.contains(uid)) { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
    start_operator();
    let restarted = Instant::now();
    eventually(TIMEOUT, "the fourth pod is removed", async || match namespace.pods("edge").await.len() {
        3 => Ok(()),
        pods => Err(format!("{pods} pods")),
    })
    .await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    assert_exact(&namespace, 20, unknown).await;
    figure(&format!(
        "operator stopped: decisions continued, {unknown} requests without a response; cluster repaired {:.1} s after \
         the operator was back",
        restarted.elapsed().as_secs_f64()
    ));
}

/// Twice the time for which a lease is valid without being renewed, because the other operator may just have checked
/// it.
const TAKEOVER_MAX: Duration = Duration::from_secs(30);

pub async fn second_operator_takes_over_when_the_first_is_deleted_or_killed(lab: &Lab) {
    lab.install_operator().await;
    // Otherwise a terminating pod of an earlier scenario could hold the lease.
    lab.operator_pod().await;
    let namespace = lab.create_namespace("two").await;
    namespace.create_cluster(TIMEOUT, 1).await;
    let before = namespace.pod_uids("edge").await;
    run_shell(&format!("{HELM_UPGRADE} --set replicas=2"));
    let leases = Api::<Lease>::namespaced(lab.client.clone(), NAMESPACE);
    let holder = async || {
        let lease = leases.get(OPERATOR).await.unwrap();
        lease.spec.and_then(|spec| spec.holder_identity).unwrap_or_default()
    };
    for (how, command) in [
        ("deleted", "kubectl --namespace quorate-system delete pod --wait=false"),
        ("killed", "tests/kubernetes/kill-pod quorate-system"),
    ] {
        let first = eventually(TIMEOUT, "one operator holds the lease", async || {
            let holder = holder().await;
            if holder.is_empty() { Err("no holder".to_owned()) } else { Ok(holder) }
        })
        .await;
        // The holder's name is that of its pod with a random suffix, which changes when a process restarts in the same
        // pod.
        let pod = first.split('_').next().unwrap_or_default();
        run_shell(&format!("{command} {pod}"));
        let started = Instant::now();
        eventually(TIMEOUT, "another operator holds the lease", async || match holder().await {
            other if other.is_empty() || other == first => Err(other),
            _ => Ok(()),
        })
        .await;
        let taken_over = started.elapsed();
        documented_duration(&format!("takeover from an operator that was {how}"), taken_over, TAKEOVER_MAX);
        namespace.kubectl(&format!(
            "patch ratelimitcluster edge --type merge --patch {{\"spec\":{{\"allowedNamespaces\":[\"{how}\"]}}}}"
        ));
        let reconciled = namespace.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Ready", "True").await;
        figure(&format!(
            "leading operator {how}: the other holds the lease after {:.1} s, and reconciles a change in {:.1} s",
            taken_over.as_secs_f64(),
            reconciled.as_secs_f64()
        ));
    }
    assert_eq!(namespace.pod_uids("edge").await, before, "no pod was replaced");
    lab.run_revoking_permissions(HELM_UPGRADE).await;
}

pub async fn cluster_recreated_over_its_claims_keeps_its_counters(lab: &Lab) {
    let mut kept = cluster("edge", 3);
    kept["spec"]["storage"]["retention"]["onDelete"] = "Retain".into();
    let namespace = lab.create_cluster_from("again", &kept, "counted", QUOTA, TIMEOUT).await;
    use_quota(&namespace, QUOTA).await;
    let id = cluster_id(&namespace).await;
    namespace.delete("RateLimitCluster", "edge").await;
    eventually(TIMEOUT, "the pods are deleted", async || match namespace.pods("edge").await.len() {
        0 => Ok(()),
        pods => Err(format!("{pods} pods")),
    })
    .await;
    namespace.apply(&kept).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    assert_eq!(cluster_id(&namespace).await, id, "the cluster has kept its id");
    assert_eq!(Client::new(namespace.service("edge").await).increment("counted").await, Outcome::Denied);
    for claim in namespace.claims("edge").await {
        let name = claim.metadata.name.unwrap_or_default();
        namespace.kubectl(&format!("annotate --overwrite persistentvolumeclaim {name} quorate.dev/cluster-id={name}"));
    }
    namespace
        .wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "reports foreign claims", |object| {
            has_condition(object, "Degraded", "True")?;
            let conditions = object["status"]["conditions"].to_string();
            if conditions.contains("ForeignClaims") { Ok(()) } else { Err(conditions) }
        })
        .await;
    assert_eq!(namespace.pods("edge").await.len(), 3, "no pod is deleted");
}

async fn voters(namespace: &TestNamespace<'_>) -> Value {
    namespace.status("edge").await["voters"]["current"].take()
}

async fn cluster_id(namespace: &TestNamespace<'_>) -> Value {
    namespace.status("edge").await["clusterId"].take()
}

async fn member_id(namespace: &TestNamespace<'_>, pod: &str) -> String {
    let status = namespace.status("edge").await;
    find_member_id(&status, pod).unwrap_or_else(|| panic!("{pod} is not a member: {status}"))
}

fn find_member_id(status: &Value, pod: &str) -> Option<String> {
    let member = status["members"].as_array()?.iter().find(|member| member["pod"] == pod)?;
    member["id"].as_str().map(ToOwned::to_owned)
}
