//! Measures many overrides next to a few: decisions, writes and memory. `import` measures their import under load.

mod import;
mod setup;

use std::time::{Duration, Instant};

use hyper::Method;
use quorate_harness::cluster::{Cluster, ClusterBuilder};

use self::setup::{Overrides, PREFIXES};
use crate::Options;
use crate::memory::settled_memory;
use crate::report::{Figure, format_count, median};
use crate::rows::{BATCHES, Row, SINGLES};
use crate::servers::HUGE_LIMIT;
use crate::throughput::{Target, checked_sample};

/// HTTP takes most of the time of single requests. Batches show the cost of matching.
const COMPARED_ROWS: [Row; 2] = [SINGLES, BATCHES];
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
    let mut figures = compare(options, sizes.overrides).await?;
    figures.extend(import::measure(options, sizes.overrides).await?);
    Ok(figures)
}

async fn compare(options: Options, clients: u32) -> Result<Vec<Figure>, String> {
    println!("overrides: {} in one cluster, {PREFIXES} in another", format_count(clients));
    // With a limit of 0, a decision that misses its override is a denial, and fails the row.
    let few = setup::cluster(ClusterBuilder::new(3).exclusive(), 0).await?;
    let many = setup::cluster(ClusterBuilder::new(3).with_lock_of(&few), 0).await?;
    let sides = [(&few, Overrides::ByPrefix), (&many, Overrides::ByClient(clients))];
    setup::import(&few, Overrides::ByPrefix.batches(0)).await?;
    let memory = memory(&many, clients).await?;

    let mut figures = vec![];
    for row in COMPARED_ROWS.map(|row| Row { keys: clients, ..row }) {
        for (cluster, _) in sides {
            decisions_per_second(cluster, row, options.span()).await?;
        }
        let span = options.span();
        let rate = async |cluster: &Cluster, _| decisions_per_second(cluster, row, span).await;
        figures.extend(in_turns(options, sides, row.name, "decisions/s", rate).await?);
    }
    for (name, write) in [("create one override", Write::Create), ("change one override", Write::Change)] {
        let time = async |cluster: &Cluster, overrides| write_time(cluster, overrides, write).await;
        figures.extend(in_turns(options, sides, name, "ms", time).await?);
    }
    figures.extend(memory);
    Ok(figures)
}

/// Measures both clusters in each run. Returns a figure for each, and their ratio.
async fn in_turns(
    options: Options,
    sides: [(&Cluster, Overrides); 2],
    name: &str,
    unit: &'static str,
    measure: impl AsyncFn(&Cluster, Overrides) -> Result<f64, String>,
) -> Result<[Figure; 3], String> {
    let counts = sides.map(|(_, overrides)| format_count(overrides.count()));
    let mut figures = counts.each_ref().map(|count| Figure::new(format!("{name}, {count} overrides"), unit, vec![]));
    for run in 1..=options.runs {
        println!("run {run} of {}: {name}", options.runs);
        // The second one may pay for work that the first has left, such as a snapshot.
        for side in if run % 2 == 1 { [0, 1] } else { [1, 0] } {
            let (cluster, overrides) = sides[side];
            let value = measure(cluster, overrides).await;
            let value = value.map_err(|why| format!("{}: not reported, because {why}", figures[side].name))?;
            figures[side].runs.push(value);
        }
    }
    let [few, many] = figures;
    let ratios = many.runs.iter().zip(&few.runs).map(|(many, few)| many / few).collect();
    Ok([few, many, Figure::new(format!("{name}, {} / {} overrides", counts[1], counts[0]), "ratio", ratios)])
}

/// Imports an override for each client into a cluster that has none. Resident memory has one value for each node.
async fn memory(cluster: &Cluster, clients: u32) -> Result<[Figure; 2], String> {
    // The first batches also grow what does not depend on the number of overrides, such as buffers for parsing.
    let first = clients / 10;
    setup::import(cluster, Overrides::ByClient(first).batches(0)).await?;
    setup::wait_for_overrides(cluster, first).await;
    let before = settled_memory(cluster).await?;
    setup::import(cluster, Overrides::ByClient(clients).batches(first)).await?;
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

async fn decisions_per_second(cluster: &Cluster, row: Row, span: Duration) -> Result<f64, String> {
    Ok(checked_sample(row, &Target::plain(cluster), span).await?.rate)
}

#[derive(Clone, Copy)]
enum Write {
    Create,
    Change,
}

/// The median time of a `PUT` in milliseconds.
async fn write_time(cluster: &Cluster, overrides: Overrides, write: Write) -> Result<f64, String> {
    let (mut admin, mut times) = (cluster.node(0).admin_client(), vec![]);
    for at in (0..WRITES).map(|step| step * (overrides.count() - 1) / (WRITES - 1)) {
        let path = Overrides::path(at);
        let body = |limit| overrides.document(at, limit).to_string().into();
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
