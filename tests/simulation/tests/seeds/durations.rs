//! The durations that the product promises, measured in simulated time with its default timing.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::cluster::figure;
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::Consistency;
use quorate_simulation::scenarios::cluster::{
    self, COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, script, with_policy,
};
use quorate_simulation::scenarios::{locks, slots};
use quorate_simulation::workload::{self, Key, Kind, SLOTS};
use quorate_simulation::{Sim, chance, clients};

use super::scenario_seeds;

/// A counter that is never used up, so that the cluster decides every request.
pub const COUNTER: Key = Key { kind: Kind::Long, client: "a" };
/// The default deadline of a decision in the HTTP API.
const DEADLINE: Duration = Duration::from_secs(3);
const CLIENTS_PER_HOST: usize = 3;

/// The longest duration that `measure` returns on any seed. All guarantees must hold meanwhile.
#[track_caller]
#[expect(clippy::needless_pass_by_value, reason = "every caller writes the closure in place")]
pub fn longest(what: &str, measure: impl AsyncFn(&Cluster) -> Duration) -> Duration {
    let config = || with_policy(cluster::config(), COUNTER.kind.policy(1_000_000));
    let mut longest = Duration::ZERO;
    for seed in scenario_seeds() {
        let report = script(seed, None, config, async |cluster| longest = longest.max(measure(cluster).await));
        assert!(report.violation.is_none(), "{report}");
    }
    figure(&format!("{what}: at most {longest:.3?} of simulated time in {} seeds", scenario_seeds().count()));
    longest
}

pub async fn timed(steps: impl Future) -> Duration {
    let started = Sim::now();
    steps.await;
    Sim::now() - started
}

/// Runs `steps` at a random moment while clients send requests to all nodes.
pub async fn under_load(cluster: &Cluster, steps: impl Future<Output = Duration>) -> Duration {
    let is_done = Cell::new(false);
    let client = async |host: usize| {
        while !is_done.get() && cluster.world().running(host).is_some() {
            cluster.decide(host, COUNTER, 1, DEADLINE).await;
            Sim::sleep(chance::millis(1, 40)).await;
        }
    };
    let measured = async {
        Sim::sleep(chance::millis(200, 400)).await;
        let duration = steps.await;
        is_done.set(true);
        duration
    };
    let load = join_all(HOSTS.repeat(CLIENTS_PER_HOST).into_iter().map(client));
    futures::join!(measured, load).0
}

/// Waits until each of these hosts has admitted a request that is sent now.
pub async fn all_admit(cluster: &Cluster, hosts: &[usize]) {
    join_all(hosts.iter().map(|host| cluster.admit(*host, COUNTER, 1))).await;
}

#[test]
fn policy_changes_under_load_all_nodes_enforce_it_within_1_s() {
    const LIMIT: u64 = 7;
    let delay = longest("from a policy change until all nodes enforce it", async |cluster| {
        let request = workload::request(&[Key { kind: Kind::Changing, client: "a" }], 1);
        // A local read shows the policies that the node itself has applied.
        let enforces = async |host: usize| {
            let running = cluster.node(host);
            let check = running.node.limiter().check(&request, Consistency::Local, DEADLINE);
            let verdict = running.until_crash(check).await.unwrap().unwrap();
            verdict.limits().map(|limit| limit.limit).eq([LIMIT])
        };
        let all_enforce = async {
            let deadline = Sim::now() + TIMEOUT;
            for host in HOSTS {
                while Sim::now() < deadline && !enforces(host).await {
                    Sim::sleep(Duration::from_millis(1)).await;
                }
            }
        };
        // The acknowledgement comes later, when all leases of the earlier policies have ended.
        let follower = cluster.node(FOLLOWER);
        let change = clients::put_policy(&cluster.run, &follower, Kind::Changing.policy(LIMIT), DEADLINE);
        Box::pin(under_load(cluster, async { futures::join!(timed(all_enforce), change).0 })).await
    });
    assert!(delay < Duration::from_secs(1), "{delay:?}");
}

#[test]
fn node_without_a_majority_reports_unavailable_by_the_deadline() {
    for (role, host) in [("leader", LEADER), ("follower", FOLLOWER)] {
        let delay = longest(&format!("until a {role} that is cut off reports Unavailable"), async |cluster| {
            let (running, request) = (cluster.node(host), workload::request(&[COUNTER], 1));
            let unavailable = async || {
                let counters = running.node.rules().match_request(&request).charges[0].counters.clone();
                cluster.run.witness().record_unknown(&counters, request.hits);
                let response = running.until_crash(running.node.limiter().decide(&request, DEADLINE)).await;
                assert!(matches!(response, Some(Err(_))), "{response:?}");
            };
            cluster.world().cut_off(host);
            // The node has not noticed the partition when the first request arrives.
            let first = timed(unavailable()).await;
            first.max(timed(unavailable()).await)
        });
        assert!(delay <= DEADLINE, "{role}: {delay:?}");
    }
}

#[test]
fn partition_ends_all_nodes_decide_within_5_s() {
    for (role, host) in [("leader", LEADER), ("follower", FOLLOWER)] {
        let recovery = longest(&format!("from the end of a {role}'s partition until all decide"), async |cluster| {
            cluster.world().cut_off(host);
            Sim::sleep(chance::millis(3000, 6000)).await;
            cluster.world().network().heal();
            timed(all_admit(cluster, &HOSTS)).await
        });
        assert!(recovery < Duration::from_secs(5), "{role}: {recovery:?}");
    }
}

/// The lock is released right after the crash, when the cluster cannot have noticed it. The bound is that of
/// `docs/guides/locks.md`; committing the release and the next grant comes on top.
#[test]
fn waiters_of_a_crashed_node_block_the_queue_for_at_most_3_s() {
    let blocked = longest("five waiters of a crashed node block a lock's queue", async |cluster| {
        let holder = locks::reservation(cluster, LEADER).await;
        let lost = join_all((0..5).map(|_| locks::acquire(cluster, FOLLOWER, TIMEOUT)));
        let survivor = async {
            Sim::sleep(COMMIT_TIME).await;
            assert!(locks::acquire(cluster, OTHER_FOLLOWER, TIMEOUT).await.is_some());
            Sim::now()
        };
        let crash = async {
            Sim::sleep(chance::millis(100, 1100)).await;
            cluster.world().crash(FOLLOWER);
            // The ledger cannot see a crash, and must allow the survivor to pass these waiters.
            cluster.run.ledger().node_is_gone();
            let crashed = Sim::now();
            holder.release(cluster).await;
            crashed
        };
        let (_, granted, crashed) = futures::join!(lost, survivor, crash);
        granted - crashed
    });
    assert!(blocked <= Duration::from_secs(3) + COMMIT_TIME, "{blocked:?}");
}

#[test]
fn wait_for_a_lock_or_a_slot_ends_the_client_is_answered_then() {
    const WAIT: Duration = Duration::from_secs(2);
    let answered = longest("until a client that waits in vain for 2 s is answered", async |cluster| {
        locks::reservation(cluster, LEADER).await;
        assert!(slots::take(cluster, LEADER, SLOTS, Duration::ZERO).await);
        let lock = |host| timed(async move { assert!(locks::acquire(cluster, host, WAIT).await.is_none()) });
        let slot = |host| timed(async move { assert!(!slots::take(cluster, host, 1, WAIT).await) });
        let (locks, slots) = futures::join!(join_all(HOSTS.map(lock)), join_all(HOSTS.map(slot)));
        let waits = [locks, slots].concat();
        assert!(waits.iter().all(|waited| *waited >= WAIT), "{waits:?}");
        waits.into_iter().max().unwrap()
    });
    assert!(answered <= WAIT + COMMIT_TIME, "{answered:?}");
}
