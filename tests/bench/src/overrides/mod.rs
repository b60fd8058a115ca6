//! Measures decisions with overrides next to none, and the writes and memory of many. `import` measures their import under
//! load.

mod import;
mod setup;

use std::time::Instant;

use hyper::Method;
use quorate_harness::cluster::{Cluster, ClusterBuilder};

use self::setup::Window;
use crate::Options;
use crate::memory::settled_memory;
use crate::report::{Figure, format_count, median};
use crate::rows::{BATCHES, Row, SINGLES};
use crate::servers::HUGE_LIMIT;
use crate::throughput::{self, Target};
use crate::turns::in_turns;

/// So few clients that their overrides and counters stay in the processor's caches.
const FEW_CLIENTS: u32 = 1000;
/// Writes are compared with those into a cluster that has this many overrides.
const WRITTEN_FEW: u32 = 10;
/// Writes of each kind in one run.
const WRITES: u32 = 11;

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the part `overrides`")]
pub struct OverrideSizes {
    /// Overrides and clients. A namespace may have no more than the default.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=100_000))]
    overrides: u32,
}

pub async fn measure(options: Options, sizes: OverrideSizes) -> Result<Vec<Figure>, String> {
    let names = ["batches with 1,000 overrides", "batches of 1,000 clients without"];
    let mut figures = with_few_clients(options, Window::Calendar, names).await?;
    let names = ["fixed windows with 1,000 overrides", "fixed windows without"];
    figures.extend(with_few_clients(options, Window::Fixed, names).await?);
    figures.extend(with_many_clients(options, sizes.overrides).await?);
    figures.extend(import::measure(options, sizes.overrides).await?);
    Ok(figures)
}

async fn with_few_clients(options: Options, window: Window, names: [&'static str; 2]) -> Result<Vec<Figure>, String> {
    let [with, without] = clusters(FEW_CLIENTS, window).await?;
    setup::import(&with, setup::batches(0..FEW_CLIENTS)).await?;
    setup::wait_for_overrides(&with, FEW_CLIENTS).await;
    let rows = [(Row { keys: FEW_CLIENTS, ..BATCHES }, names)];
    throughput::compare(options, [&with, &without].map(Target::plain), &rows).await
}

async fn with_many_clients(options: Options, clients: u32) -> Result<Vec<Figure>, String> {
    let [with, without] = clusters(clients, Window::Calendar).await?;
    let memory = memory(&with, clients).await?;
    // HTTP takes most of the time of single requests. Batches show the cost of matching.
    let rows = [
        (Row { keys: clients, ..SINGLES }, ["single with many overrides", "single without"]),
        (Row { keys: clients, ..BATCHES }, ["batches with many overrides", "batches without"]),
    ];
    let mut figures = throughput::compare(options, [&with, &without].map(Target::plain), &rows).await?;

    let (many, few) = (with, without);
    setup::import(&few, setup::batches(0..WRITTEN_FEW)).await?;
    setup::wait_for_overrides(&few, WRITTEN_FEW).await;
    for (what, write) in [("create one override", Write::Create), ("change one override", Write::Change)] {
        let time = async |cluster: &Cluster, _| write_time(cluster, write).await;
        figures.extend(in_turns(options, [("many", &many), ("few", &few)], what, "ms", time).await?);
    }
    figures.extend(memory);
    Ok(figures)
}

/// A cluster that is to get an override for each client, and one that admits them without. Their limits are of one kind.
async fn clusters(clients: u32, window: Window) -> Result<[Cluster; 2], String> {
    println!("overrides: {} in one cluster, none in another", format_count(clients));
    // With a limit of 0, a decision that misses its override is a denial, and fails the row.
    let with = setup::cluster(ClusterBuilder::new(3).exclusive(), window, 0).await?;
    let without = setup::cluster(ClusterBuilder::new(3).with_lock_of(&with), window, HUGE_LIMIT).await?;
    Ok([with, without])
}

/// Imports an override for each client into a cluster that has none. Resident memory has one value for each node.
async fn memory(cluster: &Cluster, clients: u32) -> Result<[Figure; 2], String> {
    // The first batches also grow what does not depend on the number of overrides, such as buffers for parsing.
    let first = clients / 10;
    setup::import(cluster, setup::batches(0..first)).await?;
    setup::wait_for_overrides(cluster, first).await;
    let before = settled_memory(cluster).await?;
    setup::import(cluster, setup::batches(first..clients)).await?;
    setup::wait_for_overrides(cluster, clients).await;
    let after = settled_memory(cluster).await?;
    let reported = cluster.node(0).client().metric("quorate_overrides_bytes").await?;
    let each = |bytes: u64| bytes as f64 / f64::from(clients - first);
    let growth = after.iter().zip(before).map(|(after, before)| each(after.saturating_sub(before)));
    Ok([
        Figure::new("resident memory of a node per override", "bytes", growth.collect()),
        Figure::new("quorate_overrides_bytes per override", "bytes", vec![reported as f64 / f64::from(clients)]),
    ])
}

#[derive(Clone, Copy)]
enum Write {
    Create,
    Change,
}

/// The median time of a `PUT` in milliseconds.
async fn write_time(cluster: &Cluster, write: Write) -> Result<f64, String> {
    let (mut admin, mut times) = (cluster.node(0).admin_client(), vec![]);
    let overrides = cluster.node(0).client().metric("quorate_overrides").await? as u32;
    for at in (0..WRITES).map(|step| step * (overrides - 1) / (WRITES - 1)) {
        let path = setup::path(at);
        let body = |limit| setup::document(at, limit).to_string().into();
        // This is not timed. The namespace may be full, and writing the same values again would change nothing.
        let before = match write {
            Write::Create => setup::write(&mut admin, Method::DELETE, &path, "".into()).await?,
            Write::Change => setup::write(&mut admin, Method::PUT, &path, body(HUGE_LIMIT + 1)).await?,
        };
        let began = Instant::now();
        let after = setup::write(&mut admin, Method::PUT, &path, body(HUGE_LIMIT)).await?;
        times.push(began.elapsed().as_secs_f64() * 1000.0);
        if after <= before {
            return Err(format!("PUT {path} changed nothing"));
        }
    }
    Ok(median(&times))
}
