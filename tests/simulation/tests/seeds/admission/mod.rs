//! Blocks, resets and waits, as the nodes of a cluster handle them. The reference model checks every command.

mod lockouts;
mod nonces;
mod waiting;

use std::time::Duration;

use quorate_limits::{Algorithm, Limit, Owner, Policy, PolicyChange, PolicyName, Request};
use quorate_node_replica::admission::{AttemptOptions, AttemptVerdict, Reservation, Unavailable, Verdict};
use quorate_simulation::oracles::model::DOMAIN;
use quorate_simulation::run::run_scenario;
use quorate_simulation::scenarios::cluster::{self, Cluster, LEADER, sleep_ms};
use quorate_simulation::wall_clock::SECOND;
use quorate_simulation::workload::Kind;

use super::scenario_seeds;

const DEADLINE: Duration = Duration::from_secs(3);
const WAIT: Duration = Duration::from_secs(30);

#[track_caller]
#[expect(clippy::needless_pass_by_value, reason = "every caller writes the closure in place")]
fn with_policies(policies: &[Policy], steps: impl AsyncFn(&Cluster)) {
    let steps = &steps;
    for seed in scenario_seeds() {
        let report = run_scenario(seed, None, cluster::config, |run| async move {
            let cluster = Cluster { run };
            cluster.bootstrap().await;
            put(&cluster, policies).await;
            sleep_ms(200).await;
            steps(&cluster).await;
        });
        assert!(report.violation.is_none(), "{report}");
    }
}

async fn put(cluster: &Cluster, policies: &[Policy]) {
    let change = PolicyChange::Put(Owner::Api, policies.to_vec());
    cluster.node(LEADER).node.limiter().change_policies(change, DEADLINE).await.unwrap();
}

fn name(name: &str) -> PolicyName {
    PolicyName { namespace: DOMAIN.to_owned(), name: name.to_owned() }
}

fn policy(named: &str, algorithm: Algorithm, hits: u64, seconds: u64) -> Policy {
    let plain = Kind::Long.policy(hits);
    let limit = Limit { algorithm, window_ns: seconds * SECOND, ..plain.limits[0].clone() };
    Policy { name: name(named), domain: DOMAIN.to_owned(), matches: Vec::new(), limits: vec![limit], ..plain }
}

fn request(hits: i64) -> Request {
    Request { domain: DOMAIN.into(), hits, ..Request::of_client("bob") }
}

async fn decide(cluster: &Cluster, host: usize, hits: i64) -> Verdict {
    cluster.node(host).node.limiter().decide(&request(hits), DEADLINE).await.unwrap()
}

async fn check(cluster: &Cluster, host: usize, hits: i64, wait: Duration) -> Result<Verdict, Unavailable> {
    let running = cluster.node(host);
    let answer =
        running.node.limiter().check_and_wait(&request(hits), AttemptOptions::default(), wait, DEADLINE).await?;
    Ok(answer.unwrap().verdict)
}

async fn reserve(cluster: &Cluster, host: usize, hits: i64, wait: Duration) -> Result<AttemptVerdict, Unavailable> {
    let reservation = Some(Reservation { ttl: 2 * WAIT, slots: 1, wait, owner: None });
    let options = AttemptOptions { reservation, ..AttemptOptions::default() };
    Ok(cluster.node(host).node.limiter().attempt(&request(hits), options, DEADLINE).await?.unwrap())
}

async fn after<T>(millis: u64, step: impl Future<Output = T>) -> T {
    sleep_ms(millis).await;
    step.await
}
