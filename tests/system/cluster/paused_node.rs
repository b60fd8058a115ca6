//! A node is paused for longer than any timeout, as by SIGSTOP, a stalled disk or a paused virtual machine. The others
//! keep deciding, and the node does not return stale results when it continues.

use std::time::{Duration, Instant};

use quorate_harness::client::{CheckResponse, Client, HttpResponse, Outcome, check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal, TIMEOUT, documented_duration, eventually, pause};
use quorate_harness::load::{Load, assert_charged};
use serde_json::{Value, json};

const PAUSE: Duration = Duration::from_secs(10);
/// How long the other nodes may take to resume decisions.
const OUTAGE_MAX: Duration = Duration::from_secs(3);

const LEDGER: u64 = 1000;
const CHARGED_DURING_PAUSE: u64 = 50;
const EDGE: u64 = 10;

/// Requests to a paused node, which wait in its sockets until it continues.
struct PendingRequests {
    responses: Vec<tokio::task::JoinHandle<HttpResponse>>,
}

impl PendingRequests {
    /// Opens connections that the node has accepted. Later requests over them reach its sockets immediately.
    async fn connections(cluster: &Cluster, node: usize, count: usize) -> Vec<Client> {
        let mut clients = vec![];
        for _ in 0..count {
            let mut client = cluster.node(node).client();
            assert_eq!(client.get("/health").await.unwrap().status, 200);
            clients.push(client);
        }
        clients
    }

    fn post(clients: impl Iterator<Item = Client>, path: &str, body: &Value) -> Self {
        let send = |mut client: Client| {
            let (path, body) = (path.to_owned(), body.clone());
            tokio::spawn(async move { client.post(&path, &body).await.unwrap() })
        };
        Self { responses: clients.map(send).collect() }
    }

    fn get(clients: impl Iterator<Item = Client>, path: &str) -> Self {
        let send = |mut client: Client| {
            let path = path.to_owned();
            tokio::spawn(async move { client.get(&path).await.unwrap() })
        };
        Self { responses: clients.map(send).collect() }
    }

    fn assert_pending(&self) {
        assert!(self.responses.iter().all(|response| !response.is_finished()), "a paused node has responded");
    }

    async fn all(self) -> Vec<HttpResponse> {
        futures::future::join_all(self.responses).await.into_iter().map(Result::unwrap).collect()
    }
}

/// Pauses a node under load for ten seconds. Returns how long the other nodes took to resume decisions.
async fn pause_and_resume(cluster: &Cluster, node: usize, role: &str) -> Duration {
    let others: Vec<usize> = (0..3).filter(|other| *other != node).collect();
    let (edge, ledger) = (format!("edge-{role}"), format!("ledger-{role}"));
    let mut connections = PendingRequests::connections(cluster, node, 12).await.into_iter();
    let running =
        Load { connections: 16, ..Load::increments(cluster.addresses(), &format!("load-{role}")) }.paced().start();
    running.wait_for_admitted(200).await;

    let paused_at = Instant::now();
    cluster.node(node).signal(Signal::STOP);
    let mut client = cluster.node(others[0]).client();
    eventually(TIMEOUT, "the other nodes decide", async || client.expect_admitted(&ledger).await).await;
    let outage = paused_at.elapsed();
    // The requests to the paused node below are sent after these were acknowledged.
    for turn in 1..CHARGED_DURING_PAUSE {
        let mut client = cluster.node(others[usize::try_from(turn).unwrap() % 2]).client();
        assert_eq!(client.increment(&ledger).await, Outcome::Admitted);
    }
    for _ in 0..EDGE {
        assert_eq!(client.increment(&edge).await, Outcome::Admitted);
    }
    let changed = policy("changed", "changed-", &json!([limit("FixedWindow", 1, "24h")]));
    let revision = cluster.node(others[1]).admin_client().put_policy(&changed).await.unwrap();

    let increments =
        PendingRequests::post(connections.by_ref().take(4), &format!("/rate/increment?client_id={edge}"), &Value::Null);
    let checks = PendingRequests::get(connections.by_ref().take(4), &format!("/rate/check?client_id={ledger}"));
    let local = PendingRequests::get(
        connections.by_ref().take(1),
        &format!("/rate/check?client_id={ledger}&consistency=local"),
    );
    let decisions =
        PendingRequests::post(connections, "/v1/check", &check_body(&[("client_id", &format!("changed-{role}"))], 2));
    pause(PAUSE.saturating_sub(paused_at.elapsed())).await;
    [&increments, &checks, &local, &decisions].into_iter().for_each(PendingRequests::assert_pending);
    cluster.node(node).signal(Signal::CONT);

    for response in increments.all().await {
        assert_eq!(Outcome::of(&response), Outcome::Denied, "the limit was used up: {}", response.text());
    }
    for response in checks.all().await {
        let left = response.expect_status(200).json::<Value>()["remaining_quota"].as_u64().unwrap();
        assert!(
            left <= LEDGER - CHARGED_DURING_PAUSE,
            "{left} left of {LEDGER}, although {CHARGED_DURING_PAUSE} are used"
        );
    }
    for response in local.all().await {
        // The state that this node has applied may be old, but it was correct at an earlier time.
        let left = response.expect_status(200).json::<Value>()["remaining_quota"].as_u64().unwrap();
        assert!((LEDGER - CHARGED_DURING_PAUSE..=LEDGER).contains(&left), "{left} left of {LEDGER}");
    }
    for response in decisions.all().await {
        let check: CheckResponse = response.expect_status(429).json();
        assert!(check.revision >= revision, "decided by revision {} after {revision}", check.revision);
    }
    let mut resumed = cluster.node(node).client();
    assert_eq!(resumed.check(&ledger).await.unwrap().remaining_quota, Some(LEDGER - CHARGED_DURING_PAUSE));
    let history = running.stop().await;
    let used = 1_000_000 - resumed.check(&format!("load-{role}")).await.unwrap().remaining_quota.unwrap();
    assert_charged(used, history.admitted(), history.unknown());
    outage
}

#[tokio::test(flavor = "multi_thread")]
async fn node_paused_for_ten_seconds_returns_no_stale_results() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut admin = cluster.node(0).admin_client();
    for (name, hits) in [("load", 1_000_000), ("ledger", LEDGER), ("edge", EDGE), ("changed", 100)] {
        let limits = json!([limit("FixedWindow", hits, "24h")]);
        admin.put_policy(&policy(name, &format!("{name}-"), &limits)).await.unwrap();
    }
    for role in ["follower", "leader"] {
        let changed = policy("changed", "changed-", &json!([limit("FixedWindow", 100, "24h")]));
        admin.put_policy(&changed).await.unwrap();
        let leader = cluster.leader().await;
        let node = if role == "leader" { leader } else { (leader + 1) % 3 };
        let outage = pause_and_resume(&cluster, node, role).await;
        documented_duration(
            &format!("{role} paused for {PAUSE:?} under load, until others decide"),
            outage,
            OUTAGE_MAX,
        );
        cluster.wait_until_ready().await;
    }
}
