//! Measures what clients notice when the leader ends or freezes under load, with TLS for clients and between the nodes.

use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal, TIMEOUT};
use quorate_harness::load::{Load, LoadHistory};

use crate::report::Figure;
use crate::rows::{LIMIT, LIMITED_LEASED_PREFIX, LIMITED_PREFIX, PREFIX};
use crate::servers::HUGE_LIMIT;
use crate::{Options, servers};

/// Admissions of the main load before the failure, and again after it.
const ADMISSIONS: u64 = 5000;

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let (cluster, mut figures) = (servers::start_encrypted(ClusterBuilder::new(3).exclusive()).await?, vec![]);
    for (name, signal) in [("SIGKILL", Signal::KILL), ("SIGTERM", Signal::TERM), ("SIGSTOP", Signal::STOP)] {
        let mut runs = vec![];
        for run in 1..=options.runs {
            println!("run {run} of {}: {name} to the leader", options.runs);
            runs.push(Failover::measure(&cluster, signal, &format!("{name}-{run}")).await?);
        }
        let each = |what, value: fn(&Failover) -> f64| {
            Figure::new(format!("{name}: {what}"), "ms", runs.iter().map(value).collect())
        };
        let sum = |what, value: fn(&Failover) -> u64| {
            Figure::new(format!("{name}: {what}"), "requests", vec![runs.iter().map(value).sum::<u64>() as f64])
        };
        figures.extend([
            each("longest time without a decision", |run| longest_gap_ms(&run.history)),
            each("slowest request", |run| run.history.slowest().as_secs_f64() * 1000.0),
            sum("failed requests", |run| run.history.unknown()),
            sum("lost acknowledgements", |run| run.lost),
            sum("over-admissions", |run| run.over_limit),
        ]);
    }
    Ok(figures)
}

/// The longest time without a decision when the leader is killed, in milliseconds. `id` must be new.
pub async fn outage_ms(cluster: &Cluster, id: &str) -> Result<f64, String> {
    match Failover::measure(cluster, Signal::KILL, id).await? {
        Failover { history, lost: 0, over_limit: 0 } => Ok(longest_gap_ms(&history)),
        Failover { lost, over_limit, .. } => {
            Err(format!("{lost} admissions were lost, and {over_limit} exceeded a limit"))
        }
    }
}

struct Failover {
    /// Of a client that never reaches its limit.
    history: LoadHistory,
    /// Its admissions that the counter lacks afterwards.
    lost: u64,
    /// Admissions beyond the limit, of an exact and a leased client that began just before the failure.
    over_limit: u64,
}

impl Failover {
    /// `id` must be new. The leader runs again afterwards.
    async fn measure(cluster: &Cluster, signal: Signal, id: &str) -> Result<Self, String> {
        let authority = cluster.dir().join("certs/node/ca.crt");
        let authority = std::fs::read_to_string(authority).map_err(|error| error.to_string())?;
        let start = |prefix, connections| {
            let load = Load { connections, ..Load::increments(cluster.addresses(), &format!("{prefix}{id}")) };
            load.start_as(|client| client.trusting(&authority))
        };
        let leader = cluster.node(cluster.leader().await);
        let load = start(PREFIX, 64);
        load.wait_for_admitted(ADMISSIONS).await;
        let limited = [LIMITED_PREFIX, LIMITED_LEASED_PREFIX].map(|prefix| start(prefix, 3));
        limited[1].wait_for_admitted(LIMIT / 10).await;
        leader.signal(signal);
        if signal != Signal::STOP {
            leader.wait_for_exit(TIMEOUT).await;
        }
        load.wait_for_admitted(load.admitted() + ADMISSIONS).await;
        if signal == Signal::STOP {
            leader.signal(Signal::CONT);
        }
        let (history, mut over_limit) = (load.stop().await, 0);
        for load in limited {
            load.wait_for_denied(load.denied() + LIMIT / 10).await;
            over_limit += load.stop().await.admitted().saturating_sub(LIMIT);
        }
        if signal != Signal::STOP {
            leader.start();
        }
        cluster.wait_until_ready().await;
        let remaining = leader.client().check(&format!("{PREFIX}{id}")).await?.remaining_quota;
        let charged = HUGE_LIMIT - remaining.ok_or("the load matched no policy")?;
        Ok(Self { lost: history.admitted().saturating_sub(charged), over_limit, history })
    }
}

pub fn longest_gap_ms(history: &LoadHistory) -> f64 {
    let mut ends: Vec<_> =
        history.records.iter().filter(|record| record.is_decided()).map(|record| record.ended).collect();
    ends.sort_unstable();
    ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default().as_secs_f64() * 1000.0
}
