//! Measures this build next to the previous release, in the same rounds: throughput with and without accounts, memory,
//! failover and a restart.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, poll_every};

use crate::accounts::{self, AccountSizes};
use crate::memory::{self, StateSize};
use crate::report::Figure;
use crate::rows::{BATCHES, Row, SINGLES};
use crate::throughput::{self, Target};
use crate::turns::in_turns;
use crate::{Options, failures, servers};

/// The release that the template names.
const RELEASE: &str = "0.5.0";
const SIDES: [&str; 2] = ["this build", "previous"];
const ROWS: [(Row, [&str; 2]); 2] =
    [(BATCHES, ["batches, this build", "batches, previous"]), (SINGLES, ["single, this build", "single, previous"])];
/// Batches are first, so that their warm-up creates all accounts.
const ACCOUNT_ROWS: [(Row, [&str; 2]); 2] = [
    (BATCHES, ["account batches, this build", "account batches, previous"]),
    (SINGLES, ["account single, this build", "account single, previous"]),
];

pub async fn measure(options: Options, size: StateSize, account_sizes: AccountSizes) -> Result<Vec<Figure>, String> {
    let program = program()?;
    let mut figures = with_accounts(options, account_sizes.accounts, &program).await?;
    figures.extend(under_load(options, size, &program).await?);
    figures.extend(fresh_and_catching_up(options, &program).await?);
    figures.extend(failover(options, &program).await?);
    figures.extend(restart(options, size, &program).await?);
    Ok(figures)
}

pub fn program() -> Result<PathBuf, String> {
    let remedy = "`make bench ONLY=previous` builds the release and sets the variable";
    let program = std::env::var_os("PREVIOUS_RATELIMITER_BIN");
    let program = PathBuf::from(program.ok_or_else(|| format!("PREVIOUS_RATELIMITER_BIN is not set; {remedy}"))?);
    let output = Command::new(&program).arg("--version").output();
    let output = output.map_err(|error| format!("{}: {error}; {remedy}", program.display()))?;
    if !String::from_utf8_lossy(&output.stdout).split_whitespace().any(|word| word == RELEASE) {
        return Err(format!("{} is not release {RELEASE}; {remedy}", program.display()));
    }
    Ok(program)
}

async fn with_accounts(options: Options, clients: u32, program: &Path) -> Result<Vec<Figure>, String> {
    let policies = [accounts::monthly_accounts()];
    let this = accounts::start(ClusterBuilder::new(3).exclusive(), &policies).await?;
    let previous = accounts::start(ClusterBuilder::new(3).with_lock_of(&this).program(program), &policies).await?;
    let rows = ACCOUNT_ROWS.map(|(row, names)| (Row { keys: clients, ..row }, names));
    throughput::compare(options, [&this, &previous].map(Target::plain), &rows).await
}

async fn under_load(options: Options, size: StateSize, program: &Path) -> Result<Vec<Figure>, String> {
    let this = servers::cluster().await?;
    let previous = servers::start(ClusterBuilder::new(3).with_lock_of(&this).program(program)).await?;
    let sides = [(SIDES[0], &this), (SIDES[1], &previous)];
    for (side, cluster) in sides {
        println!("filling the caches: {side}");
        size.warm_up(cluster).await?;
    }
    // Memory is first, because the other rows create more counters.
    let mut figures = Vec::from(in_turns(options, sides, "memory of a node", "MiB", memory_after_load).await?);
    figures.extend(throughput::compare(options, [&this, &previous].map(Target::plain), &ROWS).await?);
    Ok(figures)
}

/// The median of the nodes, in MiB.
async fn memory_after_load(cluster: &Cluster, _run: u32) -> Result<f64, String> {
    memory::check_few_clients(cluster).await?;
    Ok(Figure::mebibytes("", &memory::settled_memory(cluster).await?).median())
}

async fn fresh_and_catching_up(options: Options, program: &Path) -> Result<Vec<Figure>, String> {
    let this = servers::cluster().await?;
    let previous = servers::start(ClusterBuilder::new(3).with_lock_of(&this).program(program)).await?;
    let sides = [(SIDES[0], &this), (SIDES[1], &previous)];
    let fresh =
        async |cluster: &Cluster, _| Ok(Figure::mebibytes("", &memory::settled_memory(cluster).await?).median());
    let mut figures = Vec::from(in_turns(options, sides, "fresh memory", "MiB", fresh).await?);
    figures.extend(in_turns(options, sides, "memory to catch up", "MiB", memory_to_catch_up).await?);
    Ok(figures)
}

/// The peak of a follower that was frozen during two million checks, in MiB.
async fn memory_to_catch_up(cluster: &Cluster, _run: u32) -> Result<f64, String> {
    let index = cluster.leader().await;
    let (leader, follower) = (cluster.node(index), cluster.node((index + 1) % cluster.nodes().len()));
    let applied =
        async |node: &Node| node.client().stats().await?["applied_index"].parse::<u64>().map_err(|it| it.to_string());
    follower.signal(Signal::STOP);
    memory::check_clients(&[leader.data()], "default", 100_000, 2000).await?;
    let (wanted, before) = (applied(leader).await?, follower.resident_bytes());
    let growth = follower.peak_growth_bytes(async {
        follower.signal(Signal::CONT);
        poll_every(Duration::from_millis(50), TIMEOUT, "the follower catches up", async || {
            match applied(follower).await? {
                index if index >= wanted => Ok(()),
                index => Err(format!("it has applied {index} of {wanted}")),
            }
        })
        .await;
    });
    Ok(Figure::mebibytes("", &[before + growth.await]).median())
}

async fn restart(options: Options, size: StateSize, program: &Path) -> Result<[Figure; 3], String> {
    let this = servers::cluster().await?;
    let previous = servers::start(ClusterBuilder::new(3).with_lock_of(&this).program(program)).await?;
    for cluster in [&this, &previous] {
        memory::fill(cluster, size.steps()[0]).await?;
    }
    in_turns(options, [(SIDES[0], &this), (SIDES[1], &previous)], "restart", "ms", restart_follower).await
}

/// The milliseconds from the start of a killed follower until it is ready.
async fn restart_follower(cluster: &Cluster, _run: u32) -> Result<f64, String> {
    let follower = cluster.node((cluster.leader().await + 1) % cluster.nodes().len());
    follower.kill();
    let began = Instant::now();
    follower.start();
    poll_every(Duration::from_millis(5), TIMEOUT, "the follower is ready", async || {
        let response = follower.client().get("/ready").await.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(response.text()) }
    })
    .await;
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}

async fn failover(options: Options, program: &Path) -> Result<[Figure; 3], String> {
    let this = servers::start_encrypted(ClusterBuilder::new(3).exclusive()).await?;
    let previous = servers::start_encrypted(ClusterBuilder::new(3).with_lock_of(&this).program(program)).await?;
    let outage = async |cluster: &Cluster, run: u32| failures::outage_ms(cluster, &run.to_string()).await;
    in_turns(options, [(SIDES[0], &this), (SIDES[1], &previous)], "time without a decision", "ms", outage).await
}
