//! No request fails behind any recipe while a node dies, or while many requests wait for a leader.
//!
//! The verdicts do not depend on the speed of the host: few requests are in flight, the gateways' own timeouts are raised,
//! and a request that the nodes could not decide within its whole deadline is late, not failed. `make bench-durations`
//! uses the recipes' own timeouts, keeps up to 2,500 requests in flight, and accepts no late request.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, checks_durations, eventually, figure};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::load::{Exchange, GatewayRequests, Pace, RunningLoad, assert_charged};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::JoinSet;

use super::{put_edge_policy, remaining, without_quorum};

const RATE_LIMIT_SERVICE: &str = "envoy-rate-limit-service.yaml";
const RESPONSE_COSTS: &str = "envoy-response-costs.yaml";
const EXT_AUTHZ: &str = "envoy-ext-authz.yaml";
const TRAEFIK: &str = "traefik.yaml";

const LIMIT: u64 = 1_000_000;
/// 1,000 requests a second.
const INTERVAL: Duration = Duration::from_millis(1);
/// The shortest time that a recipe gives a node for a decision.
const DEADLINE: Duration = Duration::from_millis(1950);

/// Each request in flight takes files here, and in the gateway, which inherits this.
pub(super) fn allow_many_files() {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
}

/// Starts the gateway of a recipe in front of some nodes.
async fn start(recipe: &str, cluster: &Cluster, number: u8, backend: &Backend, nodes: &[Node]) -> Gateway {
    allow_many_files();
    let data: Vec<_> = nodes.iter().map(Node::data).collect();
    let grpc: Vec<_> = nodes.iter().map(Node::grpc).collect();
    let patient =
        |changes: [(&'static str, &'static str); 2]| if checks_durations() { vec![] } else { changes.to_vec() };
    let connect = ("connect_timeout: 0.5s", "connect_timeout: 30s");
    match recipe {
        RATE_LIMIT_SERVICE | RESPONSE_COSTS => {
            let changes = patient([connect, ("timeout: 4s", "timeout: 30s")]);
            Gateway::envoy(cluster, number, recipe, backend, &grpc, &changes).await
        }
        EXT_AUTHZ => {
            let changes = patient([connect, ("timeout: 2.5s", "timeout: 30s")]);
            Gateway::envoy(cluster, number, recipe, backend, &data, &changes).await
        }
        TRAEFIK => {
            let forwarding = ("500ms, responseHeaderTimeout: 3s", "30s, responseHeaderTimeout: 30s");
            let changes = patient([forwarding, ("timeout: 3s", "timeout: 30s")]);
            Gateway::traefik(cluster, number, backend, &data, &changes).await
        }
        _ => {
            let changes =
                patient([("connect_timeout 500ms", "connect_timeout 30s"), ("read_timeout 3s", "read_timeout 30s")]);
            Gateway::nginx(cluster, number, recipe, backend, &data, &changes).await
        }
    }
}

fn client(gateway: &Gateway, id: &str) -> Client {
    gateway.client(id).header("x-tokens", b"1").with_timeout(Duration::from_mins(1))
}

/// Whether a node has answered that it has no decision, after the whole deadline. One recipe returns only the status.
fn is_late(exchange: &Exchange) -> bool {
    let response = exchange.response.as_ref();
    exchange.took >= DEADLINE
        && response.is_ok_and(|it| it.status == 429 || it.header("x-ratelimit-decision") == "unavailable")
}

#[track_caller]
fn assert_none_failed(what: &str, exchanges: &[Exchange], has_failed: impl Fn(&Exchange) -> bool) {
    let failed: Vec<_> = exchanges.iter().filter(|exchange| has_failed(exchange)).collect();
    let mut by_status = BTreeMap::new();
    for exchange in &failed {
        let status = exchange.response.as_ref().ok().map(|response| response.status);
        let (count, fastest, slowest) = by_status.entry(status).or_insert((0, exchange.took, exchange.took));
        *count += 1;
        (*fastest, *slowest) = (exchange.took.min(*fastest), exchange.took.max(*slowest));
    }
    assert!(
        failed.is_empty(),
        "{what}: {} of {} requests failed; (count, fastest, slowest) by status: {by_status:.2?}; the first: {:?}",
        failed.len(),
        exchanges.len(),
        failed.first()
    );
}

/// Kills a node under load. Returns how many requests were admitted, and how many more may have been charged.
async fn kill_under_load(what: &str, gateway: &Gateway, node: &Node) -> (u64, u64) {
    let is_strict = checks_durations();
    let clients = if is_strict { 2500 } else { 64 };
    let load =
        RunningLoad::start(GatewayRequests, (0..clients).map(|_| client(gateway, "one")), Pace::Scheduled(INTERVAL));
    load.wait_for_more_admitted(200).await;
    // So that it dies with requests that it has received and not answered.
    node.signal(Signal::STOP);
    load.wait_for_in_flight(32).await;
    node.kill();
    load.wait_for_more_admitted(if is_strict { 3000 } else { 500 }).await;
    let exchanges = load.stop().await.records;
    let is_excused = |exchange: &Exchange| is_late(exchange) && !is_strict;
    assert_none_failed(what, &exchanges, |exchange| !exchange.is_admitted() && !is_excused(exchange));
    let late = exchanges.iter().filter(|exchange| is_late(exchange)).count();
    let slowest = exchanges.iter().map(|exchange| exchange.took).max().unwrap();
    figure(&format!(
        "{what}: of {} requests 0 failed, {late} were late; the slowest took {slowest:.2?}",
        exchanges.len()
    ));
    ((exchanges.len() - late) as u64, (late + clients) as u64)
}

async fn follower_and_leader_killed(recipe: &str) {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    put_edge_policy(&cluster, LIMIT).await;
    let backend = Backend::start(&cluster).await;
    let gateway = start(recipe, &cluster, 0, &backend, cluster.nodes()).await;

    let follower = cluster.node((cluster.leader().await + 1) % 3);
    let first = kill_under_load(&format!("{recipe}: a follower killed"), &gateway, follower).await;
    follower.start();
    cluster.wait_until_ready().await;
    let leader = cluster.leader().await;
    let second = kill_under_load(&format!("{recipe}: the leader killed"), &gateway, cluster.node(leader)).await;

    // That recipe charges after the response, so no client knows when or whether it did.
    if recipe != RESPONSE_COSTS {
        let used = LIMIT - remaining(&cluster, (leader + 1) % 3, "one").await;
        assert_charged(used, first.0 + second.0, first.1 + second.1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_the_rate_limit_service_no_request_fails() {
    follower_and_leader_killed(RATE_LIMIT_SERVICE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_response_costs_no_request_fails() {
    follower_and_leader_killed(RESPONSE_COSTS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_ext_authz_no_request_fails() {
    follower_and_leader_killed(EXT_AUTHZ).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_nginx_403_no_request_fails() {
    follower_and_leader_killed("nginx-403.conf").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_nginx_429_no_request_fails() {
    follower_and_leader_killed("nginx-429.conf").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_nginx_open_no_request_passes_uncounted() {
    follower_and_leader_killed("nginx-open.conf").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_killed_behind_traefik_no_request_fails() {
    follower_and_leader_killed(TRAEFIK).await;
}

/// More requests wait than Envoy and nginx allow by default, as in an election. All must get the answer of a node.
async fn many_wait_for_a_leader(recipes: &[&str]) {
    let cluster = without_quorum(ClusterBuilder::new(3).under_load()).await;
    let backend = Backend::start(&cluster).await;
    for (number, recipe) in (0..).zip(recipes) {
        let gateway = start(recipe, &cluster, number, &backend, &cluster.nodes()[..1]).await;
        let clients = (0..1300).map(|_| client(&gateway, "shut-a"));
        let requests: JoinSet<_> = clients.map(|mut client| async move { Exchange::of(&mut client).await }).collect();
        assert_none_failed(recipe, &requests.join_all().await, |exchange| !is_late(exchange));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_lets_1300_requests_wait_for_a_leader() {
    many_wait_for_a_leader(&[RATE_LIMIT_SERVICE, RESPONSE_COSTS, EXT_AUTHZ]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nginx_and_traefik_let_1300_requests_wait_for_a_leader() {
    many_wait_for_a_leader(&["nginx-403.conf", "nginx-429.conf", "nginx-open.conf", TRAEFIK]).await;
}

/// Such a node accepts connections, but knows no policies.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_has_not_joined_is_passed_over() {
    let cluster = ClusterBuilder::new(2).contacts(1).build().await;
    let stranger = cluster.node(1);
    cluster.start_nodes(..1).await;
    put_edge_policy(&cluster, LIMIT).await;
    stranger.set("CLUSTERS", format!("{},{}:21011", stranger.gossip(), cluster.spare_address(50)));
    stranger.start();
    eventually(TIMEOUT, "it listens", async || stranger.client().get("/health").await.map_err(|it| it.to_string()))
        .await;
    let backend = Backend::start(&cluster).await;
    let recipes = [RATE_LIMIT_SERVICE, EXT_AUTHZ, "nginx-403.conf", "nginx-429.conf", "nginx-open.conf", TRAEFIK];
    for (number, recipe) in (0..).zip(recipes) {
        let gateway = start(recipe, &cluster, number, &backend, cluster.nodes()).await;
        let mut client = client(&gateway, recipe);
        for _ in 0..6 {
            assert_eq!(client.get("/").await.unwrap().status, 200, "{recipe}");
        }
        assert_eq!(remaining(&cluster, 0, recipe).await, LIMIT - 6, "{recipe}");
    }
}
