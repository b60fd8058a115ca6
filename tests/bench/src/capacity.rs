//! Measures a node's memory and disk space at rest, while it writes a snapshot, and while it installs one.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, Node, Signal, pause, poll_every};

use crate::Options;
use crate::memory::{self, CHECKS, StateSize, check_clients};
use crate::process::Process;
use crate::report::{Figure, format_count};

const POLL: Duration = Duration::from_millis(50);
/// Batches whose log is longer than the 64 MiB that a leader keeps behind a snapshot.
const BEYOND_KEPT_LOG: u32 = 4000;
/// A leader usually purges its log within this time after a snapshot, once its appends to the paused follower have timed
/// out. No metric shows it.
const PURGE: Duration = Duration::from_secs(6);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(2);

pub async fn measure(options: Options, size: StateSize) -> Result<Vec<Figure>, String> {
    println!("memory: filling the caches of three nodes");
    let cluster = size.cluster().await?;
    let warm = size.warm_up(&cluster).await?;
    let (mut figures, mut settled) = (vec![Figure::mebibytes("1,000 counters: memory of a node", &warm)], vec![]);
    for counters in size.steps() {
        println!("memory: creating {} counters", format_count(counters));
        settled = memory::fill(&cluster, counters).await?;
        figures.push(Figure::mebibytes(format!("{} counters: memory of a node", format_count(counters)), &settled));
    }
    let [_, counters] = size.steps();
    let growth = settled.iter().zip(warm).map(|(full, warm)| full.saturating_sub(warm) as f64 / f64::from(counters));
    figures.push(Figure::new("memory per counter", "bytes", growth.collect()));
    let mut runs = vec![];
    let mut missed = 0;
    while runs.len() < options.runs as usize {
        println!("run {} of {}: a follower falls behind and installs a snapshot", runs.len() + 1, options.runs);
        if let Some(peaks) = Peaks::measure(&cluster, counters).await? {
            println!("its memory peaked at {} MiB", peaks.installing >> 20);
            runs.push(peaks);
        } else if missed < options.runs {
            println!("it caught up from the log, so this run does not count");
            missed += 1;
        } else {
            return Err("not reported, because the follower kept catching up without a snapshot".to_owned());
        }
    }
    let figure = |what, peak: fn(&Peaks) -> u64| {
        let name = format!("{} counters: {what}", format_count(counters));
        Figure::mebibytes(name, &runs.iter().map(peak).collect::<Vec<_>>())
    };
    figures.extend([
        figure("peak memory under load", |run| run.under_load),
        figure("peak disk space", |run| run.disk),
        figure("peak memory while a snapshot is installed", |run| run.installing),
    ]);
    Ok(figures)
}

/// The bytes of all files below `path`. A file that the node deletes meanwhile counts as empty.
pub fn disk_usage(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| disk_usage(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// In bytes.
struct Peaks {
    /// The leader's memory under full load, until it has written a snapshot.
    under_load: u64,
    /// Its disk space meanwhile.
    disk: u64,
    /// The memory of a follower that installs this snapshot.
    installing: u64,
}

impl Peaks {
    /// Pauses a follower, which keeps its state in memory, until the leader has purged the entries that it lacks.
    /// `None` if the leader still had them.
    async fn measure(cluster: &Cluster, counters: u32) -> Result<Option<Self>, String> {
        let leader = cluster.leader().await;
        let [leader, follower] = [leader, (leader + 1) % 3].map(|index| cluster.node(index));
        follower.signal(Signal::STOP);
        Process(leader.pid()).reset_memory_peak()?;
        let (mut load, mut disk) = (std::pin::pin!(load_until_snapshot(leader, counters)), 0);
        loop {
            disk = disk_usage(leader.data_dir()).max(disk);
            tokio::select! {
                result = &mut load => break result?,
                () = pause(POLL) => {}
            }
        }
        let under_load = Process(leader.pid()).memory_peak()?;
        pause(PURGE).await;

        let applied = index(leader, "applied").await?;
        let installations = || follower.log().matches("installing a snapshot").count();
        let installed_before = installations();
        Process(follower.pid()).reset_memory_peak()?;
        follower.signal(Signal::CONT);
        poll_every(POLL, SNAPSHOT_TIMEOUT, "the follower catches up", async || {
            if index(follower, "applied").await? >= applied { Ok(()) } else { Err("it is behind".to_owned()) }
        })
        .await;
        memory::settled_memory(cluster).await?;
        let installing = Process(follower.pid()).memory_peak()?;
        Ok((installations() > installed_before).then_some(Self { under_load, disk, installing }))
    }
}

/// Sends batches until the leader has a snapshot, behind which it keeps none of the entries that it has now.
async fn load_until_snapshot(leader: &Node, counters: u32) -> Result<(), String> {
    // Each round uses every counter, so that a snapshot must copy what changes meanwhile.
    let round = async |batches: u32| {
        check_clients(&[leader.data()], "default", counters, batches.max(counters.div_ceil(CHECKS))).await
    };
    round(BEYOND_KEPT_LOG).await?;
    let (beyond, began) = (index(leader, "last_log").await?, Instant::now());
    while index(leader, "snapshot").await? < beyond {
        if began.elapsed() > SNAPSHOT_TIMEOUT {
            return Err(format!("the leader took no snapshot within {SNAPSHOT_TIMEOUT:?} of full load"));
        }
        round(200).await?;
    }
    Ok(())
}

async fn index(node: &Node, kind: &str) -> Result<u64, String> {
    node.client().metric(&format!("quorate_raft_{kind}_index")).await
}
