//! A service behind an Envoy that fails open, as its guide describes, is not slowed by an outage of the nodes.
//!
//! The gate kills all nodes once. `make bench-durations` causes every fault at 500 requests a second, and asserts the times.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome, limit, policy};
use quorate_harness::cluster::{
    Cluster, ClusterBuilder, Node, Signal, TIMEOUT, checks_durations, documented_duration, eventually, figure, pause,
};
use quorate_harness::files::repository_text;
use quorate_harness::gateways::{Backend, Gateway, recipe};
use quorate_harness::load::{Pace, RunningLoad, Workload};
use serde_json::json;

use super::ext_proc::scene::{binding, with_files};

/// Each recipe, its setting for failures, and what that becomes.
const RECIPES: [(&str, (&str, &str)); 3] = [
    ("envoy-rate-limit-service.yaml", ("failure_mode_deny: true", "failure_mode_deny: false")),
    ("envoy-ext-authz.yaml", ("failure_mode_allow: false", "failure_mode_allow: true")),
    ("envoy-token-budget.yaml", ("failure_mode_allow: false", "failure_mode_allow: true")),
];
const KNOWN_AFTER: Duration = Duration::from_secs(5);
const FAULT_TIME: Duration = Duration::from_secs(9);
const SLOWDOWN_MAX: Duration = Duration::from_millis(5);
const RECOVERY_MAX: Duration = Duration::from_secs(3);
const KILL_TIME_MAX: Duration = Duration::from_millis(50);
const FAILOVER_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    AllKilled,
    AllFrozen,
    NoQuorum,
    LeaderKilled,
    LeaderFrozen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AdmittedBy {
    Decision,
    Policy,
    Envoy,
}

#[derive(Debug)]
struct Sample {
    due: Instant,
    took: Duration,
    admitted_by: Option<AdmittedBy>,
}

/// Only requests with a decision count as admitted.
struct Requests;

impl Workload for Requests {
    type Record = Sample;

    async fn send(&self, client: &mut Client, _: u64, due: Instant) -> (Outcome, Sample) {
        let response = client.get("/").await.ok().filter(|response| response.status == 200);
        let admitted_by = response.map(|response| match response.header("x-ratelimit-decision") {
            "admit" => AdmittedBy::Decision,
            "allow-unavailable" => AdmittedBy::Policy,
            _ => AdmittedBy::Envoy,
        });
        let outcome = if admitted_by == Some(AdmittedBy::Decision) { Outcome::Admitted } else { Outcome::Failed };
        (outcome, Sample { due, took: due.elapsed(), admitted_by })
    }
}

async fn cluster_that_fails_open() -> Cluster {
    let mut open = policy("open", "", &json!([limit("FixedWindow", 1_000_000, "1h")]));
    (open["spec"]["domain"], open["spec"]["onUnavailable"]) = ("edge".into(), "Allow".into());
    let keys = json!([{"key": "client_id", "from": "Header", "name": "X-Client-Id"}]);
    let binding = binding(&json!({"domain": "edge", "timeout": "3s", "keys": keys}));
    let cluster = with_files(ClusterBuilder::new(3), &[open, binding]).await;
    cluster.start_nodes(..).await;
    cluster
}

struct Envoy {
    gateway: Gateway,
    admin: SocketAddr,
}

impl Envoy {
    async fn start(cluster: &Cluster, number: u8, backend: &Backend) -> Self {
        let (name, failure_mode) = RECIPES[usize::from(number)];
        let text = recipe(name);
        let is_grpc = text.contains("grpc_health_check");
        let nodes: Vec<_> = cluster.nodes().iter().map(if is_grpc { Node::grpc } else { Node::data }).collect();

        let guide = repository_text("docs/guides/envoy.md");
        let block = guide.split("```").find(|block| block.contains("healthy_panic_threshold")).unwrap();
        let mut checks = block.strip_prefix("yaml\n").unwrap().to_owned();
        if !is_grpc {
            checks = checks.replace("grpc_health_check: {}", "http_health_check: {path: /ready}");
        }
        let former_checks =
            &text[text.find("    health_checks:").unwrap()..text.rfind("    load_assignment:").unwrap()];

        let admin = SocketAddr::from((cluster.spare_address(110 + number), 9901));
        let address = format!("{{socket_address: {{address: {}, port_value: {}}}}}", admin.ip(), admin.port());
        let with_admin = format!("admin: {{address: {address}}}\nstatic_resources:");
        let changes = [failure_mode, (former_checks, &checks), ("static_resources:", &with_admin)];
        Self { gateway: Gateway::envoy(cluster, number, name, backend, &nodes, &changes).await, admin }
    }

    fn load(&self, clients: usize, interval: Duration) -> RunningLoad<Sample> {
        let clients = (0..clients).map(|_| self.gateway.client("one").with_timeout(Duration::from_mins(1)));
        RunningLoad::start(Requests, clients, Pace::Scheduled(interval))
    }

    /// The requests that it has admitted because no node answered.
    async fn failed_open(&self) -> usize {
        let stats = Client::new(self.admin).get("/stats?filter=failure_mode_allowed").await.unwrap().text();
        // Some filters count for the listener and for the backend.
        stats.lines().map(|line| line.rsplit_once(": ").unwrap().1.parse().unwrap()).max().unwrap_or(0)
    }
}

fn count(samples: &[Sample], admitted_by: AdmittedBy) -> usize {
    samples.iter().filter(|sample| sample.admitted_by == Some(admitted_by)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_killed_every_request_passes_and_is_counted() {
    let cluster = cluster_that_fails_open().await;
    let backend = Backend::start(&cluster).await;
    let mut running = Vec::new();
    for number in 0..3 {
        let envoy = Envoy::start(&cluster, number, &backend).await;
        let load = envoy.load(8, Duration::from_millis(50));
        load.wait_for_more_admitted(1).await;
        running.push((envoy, load));
    }
    cluster.nodes().iter().for_each(Node::kill);
    for (envoy, _) in &running {
        eventually(TIMEOUT, "Envoy fails open", async || match envoy.failed_open().await {
            10.. => Ok(()),
            fewer => Err(fewer.to_string()),
        })
        .await;
    }
    cluster.start_nodes(..).await;
    for (envoy, load) in running {
        load.wait_for_more_admitted(1).await;
        let samples = load.stop().await.records;
        assert!(samples.iter().all(|sample| sample.admitted_by.is_some()), "{samples:?}");
        assert_eq!(count(&samples, AdmittedBy::Envoy), envoy.failed_open().await);
    }
}

fn p99<'a>(samples: impl Iterator<Item = &'a Sample>) -> Duration {
    let mut times: Vec<_> = samples.map(|sample| sample.took).collect();
    times.sort_unstable();
    times[times.len() * 99 / 100]
}

/// Returns all requests, when the fault began, and when it was repaired.
async fn under_fault(cluster: &Cluster, envoy: &Envoy, fault: Fault) -> (Vec<Sample>, Instant, Instant) {
    let leader = cluster.leader().await;
    let affected = match fault {
        Fault::AllKilled | Fault::AllFrozen => 3,
        Fault::NoQuorum => 2,
        Fault::LeaderKilled | Fault::LeaderFrozen => 1,
    };
    let nodes: Vec<_> = (0..affected).map(|next| cluster.node((leader + next) % 3)).collect();
    let is_frozen = matches!(fault, Fault::AllFrozen | Fault::LeaderFrozen);
    let load = envoy.load(2500, Duration::from_millis(2));
    load.wait_for_more_admitted(1500).await;
    let began = Instant::now();
    for node in &nodes {
        if is_frozen { node.signal(Signal::STOP) } else { node.kill() }
    }
    pause(FAULT_TIME).await;
    let repaired = Instant::now();
    for node in &nodes {
        if is_frozen { node.signal(Signal::CONT) } else { node.start() }
    }
    pause(RECOVERY_MAX).await;
    load.wait_for_more_admitted(500).await;
    cluster.wait_until_ready().await;
    (load.catch_up_and_stop().await.records, began, repaired)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes five minutes, and needs an idle machine"]
async fn outage_is_known_within_5_s_and_an_election_is_waited_for() {
    assert!(checks_durations(), "run it with make bench-durations");
    super::failover::allow_many_files();
    let cluster = cluster_that_fails_open().await;
    let backend = Backend::start(&cluster).await;
    for (number, (name, _)) in (0..).zip(RECIPES) {
        let envoy = Envoy::start(&cluster, number, &backend).await;
        for fault in [Fault::AllKilled, Fault::AllFrozen, Fault::NoQuorum, Fault::LeaderKilled, Fault::LeaderFrozen] {
            let (what, counted_before) = (format!("{name}, {fault:?}"), envoy.failed_open().await);
            let (samples, began, repaired) = under_fault(&cluster, &envoy, fault).await;
            assert!(samples.iter().all(|sample| sample.admitted_by.is_some()), "{what}: a request has failed");
            assert_eq!(count(&samples, AdmittedBy::Envoy), envoy.failed_open().await - counted_before, "{what}");
            let undecided = samples.iter().filter(|sample| sample.admitted_by != Some(AdmittedBy::Decision));
            let last = undecided.map(|sample| sample.due).max();
            let last_after =
                |moment: Instant| last.map_or(Duration::ZERO, |last| last.saturating_duration_since(moment));
            match fault {
                // With external processing, a stream that is open at that node fails before its response gets the header.
                Fault::LeaderKilled => {
                    assert_eq!(count(&samples, AdmittedBy::Policy), 0, "{what}");
                    documented_duration(&format!("{what}: until all are decided"), last_after(began), KILL_TIME_MAX);
                }
                Fault::LeaderFrozen => {
                    assert_eq!(count(&samples, AdmittedBy::Policy), 0, "{what}");
                    documented_duration(&format!("{what}: until all are decided"), last_after(began), FAILOVER_MAX);
                }
                _ => {
                    let usual = p99(samples.iter().filter(|it| it.due + it.took < began));
                    let known = p99(samples.iter().filter(|it| (began + KNOWN_AFTER..repaired).contains(&it.due)));
                    figure(&format!("{what}: p99 is {usual:.2?}, and {known:.2?} in the outage"));
                    documented_duration(&format!("{what}: slowdown"), known.saturating_sub(usual), SLOWDOWN_MAX);
                    documented_duration(&format!("{what}: recovery"), last_after(repaired), RECOVERY_MAX);
                }
            }
        }
    }
}
