//! One quota for all APIs at the same time: `/v1/check` with single requests and batches, `/v1/authorize`, the rate
//! limit service, a real nginx, two real Envoys, and `/rate` or `/example`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, Node, Signal, TIMEOUT, documented_duration, eventually, figure, runs};
use tokio::task::JoinSet;

use super::apis::{ApiConnection, ApiGateways, Decision, QuotaDomain};

/// Longer than an election.
const LONG: Duration = Duration::from_secs(2);
/// Shorter than the election timers.
const SHORT: Duration = Duration::from_millis(100);
/// The labels of the APIs that have that timeout.
const SHORT_DOORS: [&str; 2] = ["authorize", "rls"];

fn count(decisions: &[Decision], decision: Decision) -> u64 {
    decisions.iter().filter(|other| **other == decision).count() as u64
}

/// The nodes in order, starting with this one.
fn nodes_from(cluster: &Cluster, first: usize) -> Vec<&Node> {
    (0..3).map(|offset| cluster.node((first + offset) % 3)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requests_through_all_apis_admit_exactly_the_limit() {
    assert_exact(QuotaDomain::Clients, ["default", "all"]).await;
}

/// Replaces the policy that the bootstrap created.
#[tokio::test(flavor = "multi_thread")]
async fn bucket_requests_through_all_apis_admit_exactly_the_limit() {
    assert_exact(QuotaDomain::Buckets, ["quorate", "bucket"]).await;
}

async fn assert_exact(quota: QuotaDomain, policy: [&str; 2]) {
    const LIMIT: u64 = 1000;
    /// The hits that each of two connections to each API requests.
    const HITS: usize = 150;
    let cluster = quota.cluster().await;
    quota.put_policy(&cluster, policy, LIMIT).await;
    let gateways = ApiGateways::open(&cluster, quota, LONG).await;
    let (runs, mut requested) = (runs(), 0);
    for run in 0..runs {
        let id = quota.client(&cluster, &format!("run-{run}")).await;
        let mut connections = JoinSet::new();
        for turn in 0..2 {
            for mut connection in gateways.connect(&nodes_from(&cluster, turn), &id).await {
                connections.spawn(async move {
                    let mut decisions = vec![];
                    while decisions.len() < HITS {
                        decisions.extend(connection.send().await);
                    }
                    (connection.name, decisions)
                });
            }
        }
        let mut admitted = BTreeMap::new();
        requested = 0;
        for (api, decisions) in connections.join_all().await {
            let undecided = count(&decisions, Decision::Unavailable) + count(&decisions, Decision::GatewayError);
            assert_eq!(undecided, 0, "a healthy cluster decides every request: {api}");
            *admitted.entry(api).or_insert(0) += count(&decisions, Decision::Admitted);
            requested += decisions.len();
        }
        assert_eq!(admitted.values().sum::<u64>(), LIMIT, "run {run}: {admitted:?}");
        assert!(admitted.len() == 8 && admitted.values().all(|count| *count > 0), "run {run}: {admitted:?}");
        assert_eq!(quota.remaining(&cluster, &id, &policy.join("/")).await, 0);
    }
    let apis = gateways.connect(&nodes_from(&cluster, 0), "names").await;
    let names: Vec<_> = apis.iter().map(|connection| connection.name).collect();
    figure(&format!("{}: exactly {LIMIT} of {requested} admitted in {runs} of {runs} runs", names.join(", ")));
}

#[tokio::test(flavor = "multi_thread")]
async fn denial_by_any_api_charges_no_limit() {
    for quota in [QuotaDomain::Clients, QuotaDomain::Buckets] {
        let cluster = quota.cluster().await;
        for (name, hits) in [("large", 100), ("small", 1), ("wide", 50)] {
            quota.put_policy(&cluster, ["default", name], hits).await;
        }
        let gateways = ApiGateways::open(&cluster, quota, LONG).await;
        let id = quota.client(&cluster, "denied").await;
        for turn in 0..3 {
            let connections = gateways.connect(&nodes_from(&cluster, turn), &id).await;
            for (number, mut connection) in connections.into_iter().enumerate() {
                let decisions = connection.send().await;
                let expected = if (turn, number) == (0, 0) { Decision::Admitted } else { Decision::Denied };
                assert!(decisions.iter().all(|it| *it == expected), "{}: {decisions:?}", connection.name);
                for (policy, remaining) in [("default/large", 99), ("default/small", 0), ("default/wide", 49)] {
                    let actual = quota.remaining(&cluster, &id, policy).await;
                    assert_eq!(actual, remaining, "{policy} after {}", connection.name);
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_killed_under_load_on_all_apis_the_limit_holds() {
    leader_killed(QuotaDomain::Clients).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_killed_under_bucket_load_on_all_apis_the_limit_holds() {
    leader_killed(QuotaDomain::Buckets).await;
}

/// The decisions of one connection, and the time from the kill to its first decision on a request that was sent after
/// it.
struct ConnectionResult {
    name: &'static str,
    label: Option<&'static str>,
    decisions: Vec<Decision>,
    outage: Duration,
}

fn total<'a>(results: impl IntoIterator<Item = &'a ConnectionResult>, decision: Decision) -> u64 {
    results.into_iter().map(|result| count(&result.decisions, decision)).sum()
}

async fn leader_killed(quota: QuotaDomain) {
    const LIMIT: u64 = 3000;
    let cluster = quota.cluster().await;
    quota.put_policy(&cluster, ["default", "all"], LIMIT).await;
    let gateways = ApiGateways::open(&cluster, quota, SHORT).await;
    let id = quota.client(&cluster, "one").await;
    let leader = cluster.leader().await;
    let survivors = [1, 2].map(|offset| cluster.node((leader + offset) % 3));
    let (killed, admitted) = (Arc::new(OnceLock::<Instant>::new()), Arc::new(AtomicU64::new(0)));
    let mut connections = JoinSet::new();
    for turn in 0..2 {
        for connection in gateways.connect(&[survivors[turn], survivors[1 - turn]], &id).await {
            connections.spawn(send_until_denied(connection, Arc::clone(&killed), Arc::clone(&admitted)));
        }
    }
    eventually(TIMEOUT, "requests are admitted", async || match admitted.load(Ordering::SeqCst) {
        enough if enough > LIMIT / 4 => Ok(()),
        few => Err(few.to_string()),
    })
    .await;
    // A killed leader may be replaced within the gateways' timeout, so it is silent until they have had timeouts.
    cluster.node(leader).signal(Signal::STOP);
    // Requests that are sent before this is set were sent to a cluster with a leader.
    killed.set(Instant::now()).expect("once");
    for label in SHORT_DOORS {
        eventually(TIMEOUT, "requests time out", async || {
            (unavailable_counted(label, survivors).await > 0).then_some(()).ok_or_else(|| format!("none at {label}"))
        })
        .await;
    }
    cluster.node(leader).kill();
    let results = connections.join_all().await;

    let admitted = total(&results, Decision::Admitted);
    let unknown = total(&results, Decision::Unavailable) + total(&results, Decision::GatewayError);
    assert!(admitted <= LIMIT, "{admitted} admitted");
    // If a gateway retries on another node, each request that was in flight may be charged twice.
    assert!(admitted + unknown + results.len() as u64 >= LIMIT, "{admitted} admitted, {unknown} without a decision");
    assert_unavailable_counted(&results, survivors).await;
    for api in gateways.connect(&survivors, &id).await {
        let results = || results.iter().filter(|result| result.name == api.name);
        let outage = results().map(|result| result.outage).max().unwrap();
        figure(&format!(
            "the leader killed under load on all APIs: {}: {} admitted, {} unavailable, {} gateway errors, decisions \
             resume after {outage:.2?}",
            api.name,
            total(results(), Decision::Admitted),
            total(results(), Decision::Unavailable),
            total(results(), Decision::GatewayError)
        ));
        documented_duration(&format!("the failover at {}", api.name), outage, Duration::from_secs(3));
    }
}

/// Sends requests until the leader was killed, a later request was decided, and the limit is used up. So no API is idle
/// before that.
async fn send_until_denied(
    mut connection: ApiConnection,
    killed: Arc<OnceLock<Instant>>,
    admitted: Arc<AtomicU64>,
) -> ConnectionResult {
    let (mut decisions, mut outage) = (vec![], None);
    loop {
        let sent = Instant::now();
        let response = connection.send().await;
        admitted.fetch_add(count(&response, Decision::Admitted), Ordering::SeqCst);
        let denied = count(&response, Decision::Denied);
        if let Some(killed) = killed.get()
            && sent > *killed
            && denied + count(&response, Decision::Admitted) > 0
        {
            outage.get_or_insert(killed.elapsed());
        }
        decisions.extend(response);
        if let (Some(outage), 1..) = (outage, denied) {
            return ConnectionResult { name: connection.name, label: connection.label, decisions, outage };
        }
    }
}

/// Asserts that the nodes' metrics count every request that was unavailable.
async fn assert_unavailable_counted(results: &[ConnectionResult], survivors: [&Node; 2]) {
    for label in ["http", "authorize", "rls", "bucket"] {
        let received = total(results.iter().filter(|result| result.label == Some(label)), Decision::Unavailable);
        let counted = unavailable_counted(label, survivors).await;
        assert!(counted >= received, "{label}: {received} were unavailable, {counted} are counted");
        assert!(!SHORT_DOORS.contains(&label) || received > 0, "{label}: an election takes longer than {SHORT:?}");
    }
}

async fn unavailable_counted(label: &str, survivors: [&Node; 2]) -> u64 {
    let (name, mut counted) = (format!(r#"quorate_unavailable_total{{answer="denied",door="{label}"}}"#), 0);
    for node in survivors {
        counted += node.client().metric(&name).await.unwrap();
    }
    counted
}
