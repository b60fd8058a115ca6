//! Envoy and envoyproxy/ratelimit in front of a cluster, with the settings in docs/guides/replace-redis.md.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use quorate_harness::cluster::{
    Cluster, ClusterBuilder, Node, TIMEOUT, documented_duration, eventually, figure, pause, runs,
};
use quorate_harness::files::repository_text;
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::redis::{Connection, wait_for_keys};
use quorate_harness::server::Server;

use super::service::start_service;
use super::{SecuredNode, start_cluster, tool};

const LIMIT: u64 = 1000;
const CLIENTS: usize = 16;
/// The length of the unit `year`. Windows begin at its multiples since 1970.
const WINDOW_SECONDS: u64 = 365 * 24 * 3600;
/// The deadline for one call of [`Traffic::send`].
const PHASE_TIMEOUT: Duration = Duration::from_mins(2);

/// The lines of the guide's first code block with this word.
fn from_guide(word: &str) -> Vec<String> {
    let page = repository_text("docs/guides/replace-redis.md");
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(word)).unwrap();
    block.lines().skip(1).map(str::to_owned).collect()
}

/// Starts envoyproxy/ratelimit with the guide's variables and `more`, and with [`LIMIT`] for each client.
async fn start_ratelimit(cluster: &Cluster, number: u8, redis: SocketAddr, more: &[String]) -> Server {
    let root = cluster.dir().join(format!("ratelimit-{number}"));
    std::fs::create_dir_all(root.join("edge/config")).unwrap();
    let rule = format!("{{key: client_id, rate_limit: {{unit: year, requests_per_unit: {LIMIT}}}}}");
    std::fs::write(root.join("edge/config/edge.yaml"), format!("domain: edge\ndescriptors: [{rule}]")).unwrap();
    let ip = cluster.spare_address(80 + number);
    let mut command = Command::new(tool("bin/service_cmd"));
    command.env_clear();
    command.envs(from_guide("REDIS_TYPE=").iter().chain(more).map(|line| line.split_once('=').unwrap()));
    command.env("REDIS_URL", redis.to_string()).env("USE_STATSD", "false");
    command.env("RUNTIME_ROOT", &root).env("RUNTIME_SUBDIRECTORY", "edge").env("RUNTIME_WATCH_ROOT", "false");
    command.envs(["HOST", "GRPC_HOST", "DEBUG_HOST"].map(|name| (name, ip.to_string())));
    Server::start(command, (ip, 8081).into(), root.join("log")).await
}

/// Starts Envoy with the guide's timeout, and waits until it admits requests.
async fn start_envoy(cluster: &Cluster, backend: &Backend, services: &[SocketAddr]) -> Gateway {
    let filter = from_guide("failure_mode_deny: true");
    let timeout = filter.iter().map(|line| line.trim()).find(|line| line.starts_with("timeout:")).unwrap();
    // The gateways do not repeat calls of the rate limit service.
    let changes = [("timeout: 4s", timeout), ("num_retries: 3", "num_retries: 0")];
    let envoy = Gateway::envoy(cluster, 0, "envoy-rate-limit-service.yaml", backend, services, &changes).await;
    eventually(TIMEOUT, "a request is admitted", async || match envoy.client("first").get("/").await {
        Ok(response) if response.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    envoy
}

/// The start of a window that does not end during the test.
async fn lasting_window() -> u64 {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let left = Duration::from_secs(WINDOW_SECONDS - now() % WINDOW_SECONDS);
    if left < PHASE_TIMEOUT * 5 {
        pause(left + Duration::from_secs(1)).await;
    }
    now() / WINDOW_SECONDS * WINDOW_SECONDS
}

/// The requests of one client id, and what became of them.
#[derive(Default)]
struct Traffic {
    sent: Cell<u64>,
    /// For each admitted request, the remaining quota that its response has reported.
    admitted: RefCell<BTreeSet<u64>>,
    denied: Cell<u64>,
}

impl Traffic {
    /// Sends requests until `count` more are admitted or denied. Calls `fault` after a third of them, while the other
    /// clients wait for responses. Returns the longest time without a decision.
    async fn send(&self, envoy: &Gateway, count: u64, fault: impl Fn()) -> Duration {
        let (started, unclaimed, fault_at) = (Instant::now(), Cell::new(count), self.acknowledged() + count / 3);
        let (last_decision, longest_gap) = (Cell::new(started), Cell::new(Duration::ZERO));
        join_all((0..CLIENTS).map(|_| async {
            let mut client = envoy.client("one").with_timeout(TIMEOUT);
            while unclaimed.get() > 0 {
                unclaimed.update(|left| left - 1);
                loop {
                    self.sent.update(|sent| sent + 1);
                    let response = client.get("/").await.unwrap();
                    match response.status {
                        200 => break self.admit(response.header("x-ratelimit-remaining").parse().unwrap()),
                        429 => break self.denied.update(|denied| denied + 1),
                        status => assert_eq!(status, 500, "{response:?}"),
                    }
                    assert!(started.elapsed() < PHASE_TIMEOUT, "requests still fail");
                    pause(Duration::from_millis(50)).await;
                }
                longest_gap.update(|gap| gap.max(last_decision.replace(Instant::now()).elapsed()));
                if self.acknowledged() == fault_at {
                    fault();
                }
            }
        }))
        .await;
        longest_gap.get()
    }

    fn admit(&self, remaining: u64) {
        assert!(self.admitted.borrow_mut().insert(remaining), "an increment was lost: {remaining} remained twice");
    }

    fn admitted(&self) -> u64 {
        self.admitted.borrow().len() as u64
    }

    /// A denied request is counted too.
    fn acknowledged(&self) -> u64 {
        self.admitted() + self.denied.get()
    }

    /// Checks the stored total and returns it.
    async fn assert_stored(&self, node: &Node, window: u64) -> u64 {
        wait_for_keys(node).await;
        let reply =
            Connection::open(node.redis_address()).await.call(&format!("GET edge_client_id_one_{window}")).await;
        let stored = reply.split_once(' ').and_then(|(_, value)| value.parse().ok()).expect(&reply);
        let (acknowledged, sent) = (self.acknowledged(), self.sent.get());
        assert!((acknowledged..=sent).contains(&stored), "{stored} stored, {acknowledged} acknowledged, {sent} sent");
        stored
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_and_then_all_nodes_killed_the_limit_holds() {
    for _ in 0..runs() {
        kill_leader_and_then_all_nodes().await;
    }
}

async fn kill_leader_and_then_all_nodes() {
    let cluster = start_cluster(ClusterBuilder::new(3).under_load()).await;
    let service = start_service(&cluster).await;
    let first = start_ratelimit(&cluster, 0, service, &[]).await;
    let second = start_ratelimit(&cluster, 1, service, &[]).await;
    let backend = Backend::start(&cluster).await;
    let envoy = start_envoy(&cluster, &backend, &[first.address, second.address]).await;
    let (window, traffic) = (lasting_window().await, Traffic::default());

    let leader = cluster.leader().await;
    let failover = traffic.send(&envoy, 300, || cluster.node(leader).kill()).await;
    traffic.assert_stored(cluster.node((leader + 1) % 3), window).await;
    let failed_in_failover = traffic.sent.get() - traffic.acknowledged();
    cluster.start_nodes(leader..=leader).await;

    let restart_all = || {
        cluster.nodes().iter().for_each(Node::kill);
        cluster.nodes().iter().for_each(Node::start);
    };
    let restart = traffic.send(&envoy, 300, restart_all).await;
    cluster.wait_until_ready().await;
    traffic.assert_stored(cluster.node(0), window).await;

    traffic.send(&envoy, 600, || ()).await;
    let stored = traffic.assert_stored(cluster.node(0), window).await;
    let (admitted, acknowledged, sent) = (traffic.admitted(), traffic.acknowledged(), traffic.sent.get());
    // Only an increment whose reply was lost uses quota without admitting a request.
    let unacknowledged = stored - acknowledged;
    assert!(
        admitted <= LIMIT && admitted + unacknowledged >= LIMIT,
        "{admitted} admitted, {unacknowledged} lost replies"
    );
    figure(&format!(
        "envoyproxy/ratelimit: {admitted} of {LIMIT} admitted; {acknowledged} acknowledged, {stored} stored, {sent} sent; \
         leader killed: {failed_in_failover} failed, no decision for {failover:.2?}; all killed: none for {restart:.2?}"
    ));
    documented_duration("the failover behind envoyproxy/ratelimit", failover, Duration::from_secs(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn ratelimit_counts_with_a_token_over_tls() {
    let SecuredNode { cluster, address, token, ca } = SecuredNode::start().await;
    let fill = |line: &String| line.replace("TOKEN", &token).replace("/etc/quorate/ca.crt", &ca);
    let variables: Vec<_> = from_guide("REDIS_AUTH=").iter().map(fill).collect();
    let ratelimit = start_ratelimit(&cluster, 0, address, &variables).await;
    let backend = Backend::start(&cluster).await;
    let envoy = start_envoy(&cluster, &backend, &[ratelimit.address]).await;
    lasting_window().await;
    let traffic = Traffic::default();
    traffic.send(&envoy, 20, || ()).await;
    assert_eq!(traffic.admitted(), 20);
}
