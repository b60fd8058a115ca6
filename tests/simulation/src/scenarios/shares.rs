//! A small maximum of counters: new clients are refused when it is reached, and those that are counted never are.

use quorate_limits::{Algorithm, Consistency, Descriptor, Limit, Request};
use quorate_node_replica::admission::UnavailableReason;
use quorate_node_replica::bugs::Bug;

use super::cluster::{Cluster, HOSTS, TIMEOUT, config, script, sleep_ms, with_policy};
use crate::chance;
use crate::oracles::ledger::SHARES_DOMAIN as DOMAIN;
use crate::run::Report;
use crate::wall_clock::SECOND;
use crate::workload::policy_in;
use crate::world::WorldConfig;

const COUNTERS_MAX: u64 = 200;
const CUSTOMERS: u64 = 20;

/// A policy with a bucket that is soon full again, and a window that outlasts the run.
fn small() -> WorldConfig {
    let limit = |name: &str, algorithm, window_ns| Limit {
        name: name.to_owned(),
        algorithm,
        limit: 10,
        window_ns,
        burst: 10,
        calendar: None,
        soft: false,
        block_ns: 0,
        unit: None,
    };
    let mut policy = policy_in(DOMAIN, "plan", limit("second", Algorithm::TokenBucket, SECOND), Consistency::Exact);
    policy.limits.push(limit("month", Algorithm::FixedWindow, 30 * 86_400 * SECOND));
    with_policy(WorldConfig { counters_max: COUNTERS_MAX, ..config() }, policy)
}

/// Customers pause until their buckets are full, while new clients take all the room. In between, a node restarts.
pub fn new_clients_fill_the_share(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, small, async |cluster| {
        let mut next = CUSTOMERS;
        for round in 0..4 {
            for customer in 0..CUSTOMERS {
                assert_eq!(decide(cluster, customer).await, Ok(true), "customer {customer} in round {round}");
            }
            if chance::happens(400) {
                let host = chance::index(HOSTS.len());
                cluster.world().crash(host);
                cluster.start(&[host]).await;
            }
            sleep_ms(3000 + chance::below(3000)).await;
            while decide(cluster, next).await != Err(UnavailableReason::CountersFull) {
                next += 1;
                assert!(next <= COUNTERS_MAX, "no new client is refused");
            }
        }
    })
}

async fn decide(cluster: &Cluster, client: u64) -> Result<bool, UnavailableReason> {
    let descriptors = [Descriptor::of([("kind", "plan"), ("client_id", &client.to_string())])].into();
    let request = Request { domain: DOMAIN.into(), descriptors, hits: 1 };
    let running = cluster.node(chance::index(HOSTS.len()));
    let answer = running.until_crash(running.node.limiter().decide(&request, TIMEOUT)).await.unwrap();
    answer.map(|verdict| verdict.admitted).map_err(|unavailable| unavailable.reason)
}
