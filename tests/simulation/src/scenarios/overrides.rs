//! Overrides: once a write is answered, every node decides by it.

use std::time::Duration;

use quorate_limits::{Date, QuotaOverride};
use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;

use super::cluster::{
    COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script, sleep_ms, until,
};
use crate::oracles::overrides::POLICY_LIMIT;
use crate::override_clients::{Customer, EXACT, LEASED, ensure_overridden_policies, import};
use crate::run::Report;
use crate::wall_clock::SECOND;
use crate::{Sim, chance};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A node has not heard of a new override when it matches the next request.
pub fn request_through_a_node_that_lags(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let customer = Customer { policy: EXACT, number: 0 };
        put_policies(cluster).await;
        cluster.world().network().cut(LEADER, FOLLOWER);
        write(cluster, customer, customer.with_limit(Some(100))).await;
        cluster.world().network().heal();
        assert!(limit_on(cluster, FOLLOWER, customer).await.is_some());
    })
}

/// A node that holds a lease is cut off, and the client's limit is lowered.
pub fn override_changes_during_a_lease(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let (customer, follower) = (Customer { policy: LEASED, number: 0 }, cluster.node(FOLLOWER));
        put_policies(cluster).await;
        write(cluster, customer, customer.with_limit(Some(1000))).await;
        for _ in 0..2 {
            assert_eq!(limit_on(cluster, FOLLOWER, customer).await, Some(1000));
        }
        until("the node holds a lease", POLL_INTERVAL, || follower.node.limiter().leased().0 == 1).await;
        cluster.world().cut_off(FOLLOWER);
        write(cluster, customer, customer.with_limit(Some(1))).await;
        customer.decide(&cluster.run, &follower, POLL_INTERVAL).await;
    })
}

/// An override expires while all nodes are down.
pub fn override_expires_during_an_outage(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let customer = Customer { policy: EXACT, number: 0 };
        put_policies(cluster).await;
        let expires_at = Some(Date::from_seconds(cluster.world().date() / SECOND + 10));
        write(cluster, customer, QuotaOverride { expires_at, ..customer.with_limit(Some(100)) }).await;
        assert_eq!(limit_on(cluster, FOLLOWER, customer).await, Some(100));
        cluster.world().stop_all();
        sleep_ms(20_000).await;
        cluster.start(&HOSTS).await;
        until("all nodes are ready", POLL_INTERVAL, || HOSTS.iter().all(|host| cluster.node(*host).is_ready())).await;
        cluster.run.check_dates(TIMEOUT).await;
        assert_eq!(limit_on(cluster, FOLLOWER, customer).await, Some(POLICY_LIMIT));
    })
}

/// The leader crashes during an import that takes several log entries. A smaller import follows.
pub fn leader_crashes_during_an_import(seed: u64, bug: Option<Bug>) -> Report {
    const COUNT: u64 = 3500;
    script(seed, bug, config, async |cluster| {
        let (run, follower) = (&cluster.run, cluster.node(FOLLOWER));
        put_policies(cluster).await;
        let crash = async {
            until("the import has begun", POLL_INTERVAL, || run.ledger().counts().override_changes > 0).await;
            Sim::sleep(chance::micros(0, 3000)).await;
            cluster.world().crash(LEADER);
        };
        assert!(futures::join!(import(run, &follower, COUNT, 100), crash).0, "the import has failed");
        for number in (0..COUNT).step_by(250).chain([COUNT - 1]) {
            assert_eq!(limit_on(cluster, OTHER_FOLLOWER, Customer::imported(number)).await, Some(100));
        }
        assert!(import(run, &follower, 10, 200).await);
        for (number, limit) in [(9, 200), (10, POLICY_LIMIT), (COUNT - 1, POLICY_LIMIT)] {
            assert_eq!(limit_on(cluster, OTHER_FOLLOWER, Customer::imported(number)).await, Some(limit));
        }
    })
}

async fn put_policies(cluster: &Cluster) {
    ensure_overridden_policies(&cluster.run, &cluster.node(LEADER)).await;
    Sim::sleep(4 * COMMIT_TIME).await;
}

async fn write(cluster: &Cluster, customer: Customer, wanted: QuotaOverride) {
    assert!(customer.write(&cluster.run, &cluster.node(LEADER), Some(wanted)).await, "the write has failed");
}

async fn limit_on(cluster: &Cluster, host: usize, customer: Customer) -> Option<u64> {
    let verdict = customer.decide(&cluster.run, &cluster.node(host), TIMEOUT).await?;
    verdict.limits().next().map(|limit| limit.limit)
}
