//! Measures what locks cost that are only held and renewed.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::{Either, select, try_join_all};

use super::http::HttpOwner;
use crate::process::Process;
use crate::rows::{Access, BATCHES, Row};
use crate::{servers, wrk};
use quorate_harness::cluster::{Cluster, pause};

/// The locks of one domain may take 64 MiB, which is about 80,000 of these.
const OWNERS: u32 = 500;
const LOCKS_PER_OWNER: u32 = 100;
pub const LOCKS: u32 = OWNERS * LOCKS_PER_OWNER;
/// The number of connections that acquire the locks.
const CONNECTIONS: u32 = 64;
/// The number of connections that renew them. Each sends a request a second, so no renewal waits for another.
const RENEWING: u32 = 100;
/// How often each owner renews all its locks: after a third of their time.
const RENEWED_EVERY: Duration = Duration::from_secs(10);
/// How long to wait before the measurement. Then every lock has outlived the time for which it was acquired, and lasts
/// only because its owner was renewed.
const SETTLING: Duration = Duration::from_secs(30);
/// Each owner renews once in this time.
const MEASURED: Duration = RENEWED_EVERY;
/// The number of bytes that each node writes first: more than its log caches, so that these do not count as memory of
/// the locks.
const WARM_UP_BYTES: u64 = 192 << 20;

/// The results.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct IdleLocks {
    /// Processor time of the leader, as a part of one core.
    pub leader: f64,
    /// The same for the node that used most.
    pub busiest: f64,
    /// Memory per lock, in bytes: the mean of all nodes.
    pub bytes: f64,
}

/// Measures on its own cluster.
pub async fn measure() -> Result<IdleLocks, String> {
    let cluster = servers::cluster().await?;
    fill_caches(&cluster).await?;
    let (targets, are_acquired) = (cluster.addresses(), AtomicBool::new(false));
    let renewing = targets.iter().cycle().zip(0..RENEWING);
    let renewals = try_join_all(renewing.map(|(target, first)| renew(*target, first, &are_acquired)));
    let measured = async {
        let processes: Vec<_> = cluster.nodes().iter().map(|node| Process(node.pid())).collect();
        let memory = || processes.iter().map(|process| process.memory()).sum::<Result<u64, _>>();
        let cpu = || processes.iter().map(|process| process.cpu()).collect::<Result<Vec<_>, _>>();
        let memory_before = memory()?;
        let target = |connection| targets[connection as usize % targets.len()];
        try_join_all((0..CONNECTIONS).map(|connection| acquire(target(connection), connection))).await?;
        are_acquired.store(true, Ordering::Relaxed);
        pause(SETTLING).await;
        let (started, cpu_before) = (Instant::now(), cpu()?);
        pause(MEASURED).await;
        let span = started.elapsed();
        let cores = cpu()?
            .into_iter()
            .zip(cpu_before)
            .map(|(after, before)| after.saturating_sub(before).div_duration_f64(span));
        let cores: Vec<f64> = cores.collect();
        Ok(IdleLocks {
            leader: cores[cluster.leader().await],
            busiest: cores.into_iter().fold(0.0, f64::max),
            bytes: memory()?.saturating_sub(memory_before) as f64 / processes.len() as f64 / f64::from(LOCKS),
        })
    };
    match select(Box::pin(renewals), Box::pin(measured)).await {
        Either::Left((renewals, _)) => Err(renewals.err().unwrap_or_else(|| "the renewals ended".to_owned())),
        Either::Right((measured, _)) => measured,
    }
}

async fn fill_caches(cluster: &Cluster) -> Result<(), String> {
    let row = Row { keys: 3000, connections: 8, ..BATCHES };
    for node in cluster.nodes() {
        while Process(node.pid()).written()? < WARM_UP_BYTES {
            let targets = cluster.addresses();
            let load = tokio::task::spawn_blocking(move || {
                wrk::load(&targets, row, &Access::default(), Duration::from_secs(2))
            });
            load.await.map_err(|error| error.to_string())??;
        }
    }
    Ok(())
}

/// Acquires all locks of this owner and of every 64th after it.
async fn acquire(target: SocketAddr, first: u32) -> Result<(), String> {
    for owner in (first..OWNERS).step_by(CONNECTIONS as usize) {
        let mut client = HttpOwner::open(target, format!("owner-{owner}")).await?;
        for lock in 0..LOCKS_PER_OWNER {
            client.acquire(&format!("lock-{owner}-{lock}")).await?;
        }
    }
    Ok(())
}

/// Renews the locks of this owner and of every 100th after it in turn, forever. Fails if one is lost.
async fn renew(target: SocketAddr, first: u32, are_acquired: &AtomicBool) -> Result<(), String> {
    let mut client = HttpOwner::open(target, String::new()).await?;
    let started = Instant::now();
    for turn in (first..).step_by(RENEWING as usize) {
        pause((RENEWED_EVERY / OWNERS * turn).saturating_sub(started.elapsed())).await;
        let are_all_acquired = are_acquired.load(Ordering::Relaxed);
        let renewed = client.renew(&format!("owner-{}", turn % OWNERS)).await?;
        if are_all_acquired && renewed != u64::from(LOCKS_PER_OWNER) {
            return Err(format!("an owner has only {renewed} of its {LOCKS_PER_OWNER} locks"));
        }
    }
    Ok(())
}
