//! Measures one cluster whose three nodes are in different regions: its latency, and whether it stays exact when its leader
//! freezes.

use std::time::Duration;

use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal};
use quorate_harness::load::Load;

use super::arrivals::Pace;
use super::envoy_load;
use super::relay::Relay;
use crate::failures::longest_gap_ms;
use crate::report::{Figure, percentile};
use crate::rows::{LIMIT, LIMITED_PREFIX};
use crate::{Options, servers};

/// In each direction.
const DELAY: Duration = Duration::from_millis(35);
const PACE: Pace = Pace::Random(200);
const CONNECTIONS: usize = 96;

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = ClusterBuilder::new(3).exclusive().build().await;
    let _relay = Relay::between(&cluster, DELAY).await.map_err(|error| format!("the relay: {error}"))?;
    cluster.start_nodes(..).await;
    servers::put_policies(cluster.node(0).admin_client()).await?;
    let names =
        ["leader: p50", "leader: p99", "follower: p50", "follower: p99", "frozen leader: time without a decision"];
    let mut figures = names.map(|name| Figure::new(name, "ms", vec![]));
    for run in 1..=options.runs {
        println!("run {run} of {}: three regions", options.runs);
        let (leader, mut values) = (cluster.leader().await, vec![]);
        for node in [leader, (leader + 1) % 3] {
            let times = envoy_load::run(vec![cluster.node(node).grpc()], PACE, options.span()).await?;
            values.extend([0.5, 0.99].map(|share| percentile(&times, share)));
        }
        if values[0] < 2000.0 * DELAY.as_secs_f64() {
            return Err(format!("not reported, because a decision took {:.1} ms, less than a round trip", values[0]));
        }
        values.push(freeze_leader(&cluster, &format!("{LIMITED_PREFIX}{run}")).await?);
        figures.iter_mut().zip(values).for_each(|(figure, value)| figure.runs.push(value));
    }
    Ok(figures.into())
}

/// Freezes the leader while all regions use up the limit of a new client. Returns the longest time without a decision, in
/// milliseconds. Fails unless the admissions are the limit, less the requests that got no answer.
async fn freeze_leader(cluster: &Cluster, client: &str) -> Result<f64, String> {
    let leader = cluster.node(cluster.leader().await);
    let load = Load { connections: CONNECTIONS, ..Load::increments(cluster.addresses(), client) }.start();
    load.wait_for_admitted(LIMIT / 4).await;
    leader.signal(Signal::STOP);
    load.wait_for_denied(LIMIT / 10).await;
    leader.signal(Signal::CONT);
    cluster.wait_until_ready().await;
    load.wait_for_denied(load.denied() + LIMIT / 10).await;
    let history = load.stop().await;
    let (admitted, unknown) = (history.admitted(), history.unknown());
    if admitted > LIMIT || admitted + unknown < LIMIT {
        return Err(format!("of a limit of {LIMIT}, {admitted} were admitted, and {unknown} got no answer"));
    }
    Ok(longest_gap_ms(&history))
}
