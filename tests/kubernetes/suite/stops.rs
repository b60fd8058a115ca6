//! The operator is stopped before and after its writes, and restarted each time. The result must be the same as without
//! interruptions.

use std::fs::{File, read_to_string, write};
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt as _;
use quorate_harness::client::Client;
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::commands::{start_operator, stop_operator};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, NODES};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, healthy_voters, next_version, policy};
use quorate_kubernetes_tests::stop_at_write::EXIT_CODE;
use quorate_kubernetes_tests::traffic::Traffic;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::replacements::{change_class, cluster_with_long_timers};

/// The name of a pod follows.
const BEFORE_DELETION: &str = "before delete persistentvolumeclaims data-";
const TIMEOUT: Duration = Duration::from_mins(5);
/// The number of points at which it stops, unless `STOP_AT` is `all`. A seed selects them, and `STOP_AT` can set it.
const POINTS: usize = 8;

/// The result of running a cluster from its bootstrap to its deletion.
struct Run {
    /// The state of the cluster after each change.
    states: Vec<Value>,
    /// The points that the operator passed, in order.
    passed: Vec<String>,
    /// The points at which it stopped.
    stopped: Vec<String>,
    took: Duration,
}

pub async fn operator_stopped_at_any_write_reaches_the_same_state(lab: &Lab) {
    lab.install_operator().await;
    stop_operator();

    let uninterrupted = run_lifecycle(lab, "clean", &[]).await;
    let writes = uninterrupted.passed.iter().filter_map(|point| point.strip_prefix("after "));
    println!("writes of an uninterrupted operator, in {:.0} s:", uninterrupted.took.as_secs_f64());
    for what in writes.clone() {
        println!("  {what}");
    }

    // The number of changes to the disruption budget depends on the timing of the operator's reconciliations.
    let is_deterministic = |point: &&String| !point.contains("apply poddisruptionbudgets");
    let points = select_points(&uninterrupted.passed.iter().filter(is_deterministic).cloned().collect::<Vec<_>>());
    let interrupted = run_lifecycle(lab, "stops", &points).await;
    assert_eq!(
        interrupted.stopped.len(),
        points.len(),
        "it stopped once at each of {points:#?}: {:#?}",
        interrupted.stopped
    );
    assert!(points.iter().all(|point| interrupted.stopped.contains(point)), "{points:#?}: {:#?}", interrupted.stopped);
    assert_eq!(interrupted.states, uninterrupted.states, "the resulting states are the same");
    figure(&format!(
        "an operator that was stopped at {} of the {} points before and after its {} writes, from bootstrap to \
         deletion: the same result in {:.0} s, {:.0} s without interruptions",
        points.len(),
        uninterrupted.passed.len(),
        writes.count(),
        interrupted.took.as_secs_f64(),
        uninterrupted.took.as_secs_f64()
    ));
    start_operator();
}

/// Selects the points at which to stop.
fn select_points(points: &[String]) -> Vec<String> {
    let at = std::env::var("STOP_AT").unwrap_or_else(|_| rand::random::<u32>().to_string());
    let chosen: Vec<String> = if at == "all" {
        points.to_vec()
    } else {
        let seed = at.parse().unwrap_or_else(|_| panic!("STOP_AT: {at:?} is neither a seed nor \"all\""));
        points.sample(&mut StdRng::seed_from_u64(seed), POINTS).cloned().collect()
    };
    println!("STOP_AT={at}: the operator stops");
    for point in &chosen {
        println!("  {point}");
    }
    chosen
}

/// Runs a cluster from its bootstrap to its deletion, with its own operator that stops at these points.
async fn run_lifecycle(lab: &Lab, name: &str, points: &[String]) -> Run {
    let namespace = lab.create_namespace(name).await;
    let folder = tempfile::tempdir().unwrap();
    write(folder.path().join("at"), points.join("\n")).unwrap();
    let started = Instant::now();
    let states = tokio::select! {
        states = states(&namespace) => states,
        // The operator must only exit at these points.
        exited = run_operator(name, folder.path()) => panic!("{exited}"),
    };
    let mut passed: Vec<String> = vec![];
    for point in lines(folder.path(), "passed") {
        // Each process reports the point again.
        if !passed.contains(&point) {
            passed.push(point);
        }
    }
    Run { states, passed, stopped: lines(folder.path(), "stopped"), took: started.elapsed() }
}

fn lines(folder: &Path, file: &str) -> Vec<String> {
    read_to_string(folder.join(file)).unwrap_or_default().lines().map(ToOwned::to_owned).collect()
}

/// Restarts the operator each time it stops at a point. Returns if it exits for another reason.
async fn run_operator(namespace: &str, folder: &Path) -> String {
    loop {
        if let Err(error) = run_until_stop(namespace, folder).await {
            return error;
        }
    }
}

async fn run_until_stop(namespace: &str, folder: &Path) -> Result<(), String> {
    let program = Path::new(env!("CARGO_BIN_EXE_quorate-operator-that-stops"));
    let log = folder.join("log");
    let mut process = Command::new(program);
    process.args(["--leader-election", "false", "--metrics-port", "0", "--watch-namespaces", namespace]);
    process.env("STOPS", folder).stderr(File::create(&log).unwrap()).kill_on_drop(true);
    let exited = process.status().await.unwrap_or_else(|error| panic!("{}: {error}", program.display()));
    if exited.code() == Some(EXIT_CODE) {
        return Ok(());
    }
    Err(format!("the operator exited by itself: {exited}\n{}", read_to_string(log).unwrap_or_default()))
}

async fn states(namespace: &TestNamespace<'_>) -> Vec<Value> {
    namespace.apply(&cluster("edge", 1)).await;
    namespace.apply(&policy("clients", "edge", "client", 100, "1m")).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    let mut states = vec![state(namespace).await];
    for (spec, replicas) in
        [(json!({"replicas": 3}), 3), (json!({"version": next_version()}), 3), (json!({"replicas": 1}), 1)]
    {
        namespace.patch_spec("edge", &spec).await;
        namespace.wait_until_reconciled(TIMEOUT, "edge").await;
        let state = state(namespace).await;
        assert_eq!(state["voters"], healthy_voters(replicas), "{spec}");
        states.push(state);
    }
    namespace.delete("RateLimitCluster", "edge").await;
    eventually(TIMEOUT, "pods and claims are deleted", async || {
        let (pods, claims) = (namespace.pods("edge").await.len(), namespace.claims("edge").await.len());
        if pods + claims == 0 { Ok(()) } else { Err(format!("{pods} pods, {claims} claims")) }
    })
    .await;
    namespace.wait_for_condition(TIMEOUT, ("QuotaPolicy", "clients"), "Accepted", "False").await;
    states
}

/// The state of the cluster once its policy is enforced, without names and times that differ in each run.
async fn state(namespace: &TestNamespace<'_>) -> Value {
    namespace.wait_until_enforced(TIMEOUT, "clients").await;
    let all = |object: &Value| match &object["status"]["policies"]["enforced"] {
        text if text == "1/1" => Ok(()),
        other => Err(other.to_string()),
    };
    namespace.wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "reports that its policy is enforced", all).await;
    let status = namespace.status("edge").await;
    let set = namespace.api::<StatefulSet>().get("edge").await.unwrap();
    let budget = namespace.api::<PodDisruptionBudget>().get_opt("edge").await.unwrap();
    let pods = namespace.pods("edge").await.into_iter().map(|pod| {
        let image = pod.spec.as_ref().unwrap().containers[0].image.clone();
        json!({"pod": pod.name_any(), "image": image})
    });
    let claims = namespace.claims("edge").await.into_iter().map(|claim| {
        let owners: Vec<_> = claim.owner_references().iter().map(|owner| owner.kind.clone()).collect();
        json!({"claim": claim.name_any(), "owners": owners})
    });
    json!({
        "voters": status["voters"],
        "replicas": set.spec.replicas,
        "available": budget.and_then(|budget| budget.spec?.min_available),
        "pods": pods.collect::<Vec<_>>(),
        "claims": claims.collect::<Vec<_>>(),
    })
}

/// A change of the storage class contains every write of a replacement.
pub async fn replacement_stopped_at_each_write_deletes_no_volume_of_a_member(lab: &Lab) {
    lab.install_operator().await;
    lab.add_fast_volumes(&NODES.repeat(2)).await;
    stop_operator();
    join_all([1, 3].map(|replicas| replace_with_stops(lab, replicas))).await;
    start_operator();
}

async fn replace_with_stops(lab: &Lab, replicas: usize) {
    let namespace = lab.create_namespace(&format!("stops-{replicas}")).await;
    let folder = tempfile::tempdir().unwrap();
    let edge = cluster_with_long_timers(replicas);
    tokio::select! {
        () = Traffic::create_cluster(&namespace, &edge) => {}
        exited = run_operator(namespace.name(), folder.path()) => panic!("{exited}"),
    }
    write(folder.path().join("at"), "all").unwrap();
    let traffic = Traffic::start(&namespace).await;
    tokio::select! {
        () = change_class(&namespace, replicas) => {}
        () = check_each_stop(&namespace, folder.path()) => {}
    }
    let stopped = lines(folder.path(), "stopped");
    // A cluster of one also deletes the claim of its additional pod.
    assert_eq!(stopped.iter().filter(|point| point.starts_with(BEFORE_DELETION)).count(), replicas.max(2));
    traffic.assert_exact(&format!("cluster of {replicas} replaced with {} stops", stopped.len())).await;
}

/// Never returns. Whenever the operator was about to delete a claim, asks the nodes whether its member has left.
async fn check_each_stop(namespace: &TestNamespace<'_>, folder: &Path) {
    let service = namespace.service("edge").await;
    loop {
        run_until_stop(namespace.name(), folder).await.unwrap();
        let stopped = lines(folder, "stopped");
        let point = stopped.last().unwrap();
        println!("{}: {point}", namespace.name());
        if point == "after delete statefulsets edge" {
            // The writes of the new `StatefulSet` have the same names, and must stop the operator again.
            let renamed = stopped.join("\n").replace("apply statefulsets", "apply old statefulsets");
            write(folder.join("stopped"), renamed + "\n").unwrap();
        }
        if let Some(pod) = point.strip_prefix(BEFORE_DELETION) {
            let members = Client::new(service).cluster_status().await.unwrap().members;
            assert!(!members.is_empty() && members.iter().all(|member| member.name != pod), "{point}: {members:?}");
        }
    }
}
