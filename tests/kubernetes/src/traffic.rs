//! Clients of the cluster `edge` that keep their own tally, and compare it with the cluster's counter.

use std::net::SocketAddr;
use std::time::Instant;

use quorate_harness::client::Client;
use quorate_harness::cluster::figure;
use quorate_harness::load::assert_charged;
use serde_json::Value;

use crate::eventually;
use crate::lab::TIMEOUT;
use crate::namespace::TestNamespace;
use crate::objects::policy;
use crate::service_clients::{RequestTotals, RunningClients, ServiceClients};

/// The name of the policy, and the id of its client.
const NAME: &str = "load";
/// Far more than the clients use, because only admitted requests go through the log.
const QUOTA: u64 = 1_000_000;

pub struct Traffic {
    service: SocketAddr,
    clients: RunningClients,
    remaining_before: u64,
    started: Instant,
}

impl Traffic {
    /// Creates the cluster with a policy for these clients, and waits until it enforces it.
    pub async fn create_cluster(namespace: &TestNamespace<'_>, edge: &Value) {
        namespace.apply(edge).await;
        namespace.apply(&policy(NAME, "edge", NAME, QUOTA, "24h")).await;
        namespace.wait_until_reconciled(2 * TIMEOUT, "edge").await;
        namespace.wait_until_enforced(TIMEOUT, NAME).await;
    }

    pub async fn start(namespace: &TestNamespace<'_>) -> Self {
        let service = namespace.service("edge").await;
        let remaining_before = remaining(service).await;
        let clients = ServiceClients::increments(service, NAME).start();
        Self { service, clients, remaining_before, started: Instant::now() }
    }

    /// Asserts that no request failed, and that each was charged once.
    pub async fn assert_exact(self, what: &str) {
        let totals = stop(self.clients, self.started, what).await;
        totals.assert_all_admitted(self.remaining_before, remaining(self.service).await);
    }

    /// For an outage: a request without a decision may have been charged.
    pub async fn assert_no_lost_charge(self, what: &str) {
        let totals = stop(self.clients, self.started, what).await;
        let used = self.remaining_before - remaining(self.service).await;
        assert!(totals.admitted > 0 && totals.denied == 0, "{totals}");
        assert_charged(used, totals.admitted, totals.failed + totals.unavailable);
    }
}

async fn stop(clients: RunningClients, started: Instant, what: &str) -> RequestTotals {
    let seconds = started.elapsed().as_secs();
    let totals = clients.stop().await;
    figure(&format!("{what}, {seconds} s: {totals}"));
    totals
}

async fn remaining(service: SocketAddr) -> u64 {
    let check = eventually(TIMEOUT, "the quota is read", async || Client::new(service).check(NAME).await).await;
    check.remaining_quota.expect("the policy applies")
}
