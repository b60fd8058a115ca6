//! Complete, one-way and partial network partitions, and a link that is slow and loses packets.

use std::time::{Duration, Instant};

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, documented_duration, eventually, figure, pause};
use quorate_harness::load::{Load, LoadHistory, assert_charged};
use quorate_harness::netns::TestNetwork;
use serde_json::json;

const LIMIT: u64 = 100_000_000;
/// The default deadline of a decision in the HTTP API.
const DEADLINE: Duration = Duration::from_secs(3);
/// How late a response at the deadline may be on a busy host.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// The documented maximum of a failover.
const FAILOVER_MAX: Duration = Duration::from_secs(3);
/// The guaranteed time to recover after a partition ends.
const RECOVERY_MAX: Duration = Duration::from_secs(5);

/// Broken links, and the expected effect on the nodes. Nodes in neither group may decide or not.
struct Fault<'a> {
    name: &'a str,
    /// The broken links, each in one direction.
    cuts: Vec<(usize, usize)>,
    /// Nodes that keep deciding.
    majority: Vec<usize>,
    /// Nodes that cannot decide.
    minority: Vec<usize>,
}

impl<'a> Fault<'a> {
    /// Breaks all links between the two groups, in both directions. Only the first group keeps deciding.
    fn between(name: &'a str, majority: &[usize], minority: &[usize]) -> Self {
        let pairs = minority.iter().flat_map(|this| majority.iter().map(move |that| (*this, *that)));
        let cuts = pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect();
        Self { name, cuts, majority: majority.to_vec(), minority: minority.to_vec() }
    }
}

/// The test's own requests, in addition to the load.
#[derive(Default)]
struct OwnRequests {
    admitted: u64,
    unknown: u64,
}

async fn start(net: &TestNetwork, nodes: u8) -> Cluster {
    let cluster = ClusterBuilder::new(nodes).at_locations(net.locations()).under_load().start().await;
    let policy = policy("part", "part-", &json!([limit("FixedWindow", LIMIT, "24h")]));
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    cluster
}

fn new_load(cluster: &Cluster, client_id: &str) -> Load {
    Load { connections: 16, ..Load::increments(cluster.addresses(), client_id) }
}

/// The time until each of these nodes admits a request that is sent now.
async fn wait_until_admitted(cluster: &Cluster, nodes: &[usize], client_id: &str, own: &mut OwnRequests) -> Duration {
    let started = Instant::now();
    for node in nodes {
        eventually(TIMEOUT, &format!("node {node} decides"), async || {
            match cluster.node(*node).client().increment(client_id).await {
                Outcome::Admitted => Ok(()),
                other => {
                    own.unknown += 1;
                    Err(format!("{other:?}"))
                }
            }
        })
        .await;
        own.admitted += 1;
    }
    started.elapsed()
}

/// Sends a request to each of these nodes concurrently. Each must report within the deadline that there is no decision.
async fn assert_unavailable(cluster: &Cluster, nodes: &[usize], client_id: &str, own: &mut OwnRequests) -> Duration {
    let responses = nodes.iter().map(|node| async move {
        let started = Instant::now();
        let outcome = cluster.node(*node).client().increment(client_id).await;
        assert_eq!(outcome, Outcome::Unavailable, "node {node} has no majority");
        started.elapsed()
    });
    own.unknown += nodes.len() as u64;
    let longest = futures::future::join_all(responses).await.into_iter().max().unwrap_or_default();
    documented_duration("an answer without a majority", longest, DEADLINE + DELAY_MAX);
    longest
}

/// Asserts that the load and the test's own requests were charged exactly.
async fn assert_requests_charged(cluster: &Cluster, history: &LoadHistory, own: &OwnRequests, client_id: &str) {
    let used = LIMIT - cluster.node(0).client().check(client_id).await.unwrap().remaining_quota.unwrap();
    assert_charged(used, history.admitted() + own.admitted, history.unknown() + own.unknown);
}

/// Breaks links under load, observes both sides, and repairs the links. Returns the measured times as text.
async fn partition_and_heal(cluster: &Cluster, net: &TestNetwork, fault: &Fault<'_>) -> String {
    let client_id = format!("part-{}", fault.name.replace([' ', ',', ';'], "-"));
    let all: Vec<usize> = (0..cluster.nodes().len()).collect();
    let mut own = OwnRequests::default();
    let running = new_load(cluster, &client_id).paced().start();
    running.wait_for_admitted(200).await;
    for (from, to) in &fault.cuts {
        net.cut(*from, *to);
    }
    let broken_at = Instant::now();
    let decided = wait_until_admitted(cluster, &fault.majority, &client_id, &mut own).await;
    let reported = assert_unavailable(cluster, &fault.minority, &client_id, &mut own).await;
    running.wait_for_admitted(running.admitted() + 200).await;
    let healed_at = Instant::now();
    net.heal();
    let recovered = wait_until_admitted(cluster, &all, &client_id, &mut own).await;
    let history = running.stop().await;

    let isolated = history.records.iter().filter(|record| fault.minority.contains(&record.target));
    let during = isolated.filter(|record| record.started >= broken_at && record.ended < healed_at);
    let decided_alone = during.filter(|record| record.is_decided()).count();
    assert_eq!(decided_alone, 0, "{}: decided without a majority", fault.name);
    assert_requests_charged(cluster, &history, &own, &client_id).await;
    documented_duration(&format!("{}: until the majority decides", fault.name), decided, FAILOVER_MAX);
    documented_duration(&format!("{}: until all nodes decide after the repair", fault.name), recovered, RECOVERY_MAX);
    let name = fault.name;
    format!(
        "{name}: the majority decides after {decided:.2?}, the others report unavailability after {reported:.2?}, \
         recovered after {recovered:.2?}"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn node_cut_off_from_the_others_decides_nothing_the_others_continue() {
    let net = TestNetwork::of(3);
    let cluster = start(&net, 3).await;
    for is_leader in [true, false] {
        let leader = cluster.leader().await;
        let isolated = if is_leader { leader } else { (leader + 1) % 3 };
        let others = [(isolated + 1) % 3, (isolated + 2) % 3];
        let name = if is_leader { "leader isolated" } else { "follower isolated" };
        figure(&partition_and_heal(&cluster, &net, &Fault::between(name, &others, &[isolated])).await);
    }
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_one_way_link_decides_nothing_the_others_continue() {
    let net = TestNetwork::of(3);
    let cluster = start(&net, 3).await;
    for (is_leader, cuts_outgoing) in [(true, true), (true, false), (false, true), (false, false)] {
        let leader = cluster.leader().await;
        let isolated = if is_leader { leader } else { (leader + 1) % 3 };
        let others = [(isolated + 1) % 3, (isolated + 2) % 3];
        let cuts = others.map(|other| if cuts_outgoing { (isolated, other) } else { (other, isolated) }).to_vec();
        let role = if is_leader { "leader" } else { "follower" };
        let name = if cuts_outgoing { format!("{role} cannot send") } else { format!("{role} cannot receive") };
        figure(
            &partition_and_heal(
                &cluster,
                &net,
                &Fault { name: &name, cuts, majority: others.to_vec(), minority: vec![isolated] },
            )
            .await,
        );
    }
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn partially_connected_nodes_with_a_majority_keep_deciding() {
    let net = TestNetwork::of(5);
    let cluster = start(&net, 5).await;
    // The leader keeps its majority through the bridge. The two others reach the bridge too, but it receives the
    // leader's heartbeats, so it votes for neither of them.
    let leader = cluster.leader().await;
    let [near, bridge, far, further] = [1, 2, 3, 4].map(|step| (leader + step) % 5);
    let mut fault = Fault::between("leader with three of five", &[leader, near], &[far, further]);
    fault.majority.push(bridge);
    figure(&partition_and_heal(&cluster, &net, &fault).await);

    // The leader reaches only the bridge, and must step down although the bridge receives its heartbeats (openraft
    // #2080). It can decide again only once the bridge leads.
    let leader = cluster.leader().await;
    let [bridge, rest @ ..] = [1, 2, 3, 4].map(|step| (leader + step) % 5);
    let mut fault = Fault::between("leader with two of five", &rest, &[leader]);
    fault.majority.push(bridge);
    fault.minority.clear();
    figure(&partition_and_heal(&cluster, &net, &fault).await);
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_link_is_slow_and_lossy_counters_stay_exact() {
    let net = TestNetwork::of(3);
    let cluster = start(&net, 3).await;
    let leader = cluster.leader().await;
    let client_id = "part-slow";
    let mut own = OwnRequests::default();
    let running = new_load(&cluster, client_id).start();
    running.wait_for_admitted(200).await;
    net.degrade(leader, 512, 10);
    let before = running.admitted();
    pause(Duration::from_secs(10)).await;
    let during = running.admitted() - before;
    net.heal();
    let recovered = wait_until_admitted(&cluster, &[0, 1, 2], client_id, &mut own).await;
    let history = running.stop().await;
    assert_requests_charged(&cluster, &history, &own, client_id).await;
    documented_duration("a slow link: until all nodes decide after the repair", recovered, RECOVERY_MAX);
    figure(&format!(
        "leader's link at 512 kbit/s and 10 % of packets lost in each direction, for 10 s: {during} admitted during \
         that time, {} unknown, recovered after {recovered:.2?}",
        history.unknown()
    ));
    drop(cluster);
}
