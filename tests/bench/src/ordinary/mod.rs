//! Measures what a cluster costs at the rates that most have, next to others with the same guarantee.

pub mod callers;
pub mod growth;
mod plain_load;
mod sides;
pub mod writes;

use std::time::{Duration, Instant};

use self::sides::{NAMES, Side, Sides};
use crate::Options;
use crate::latency::arrivals::Pace;
use crate::process::total_cpu;
use crate::report::{Figure, format_count, percentile, ratio};

/// Decisions per second.
const RATES: [u32; 2] = [100, 1000];
/// Each row first runs this long, because an idle cluster has slowed down its heartbeats.
const LEAD_IN: Duration = Duration::from_secs(1);

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let dir = tempfile::tempdir().map_err(|error| error.to_string())?;
    let sides = Sides::start([dir.path(); 3]).await?;
    let mut figures = vec![];
    for (name, side) in NAMES.into_iter().zip(&sides.all) {
        side.load(Pace::Random(1000), Duration::from_secs(1)).await?;
        let memory = side.processes.iter().map(|process| process.memory()).collect::<Result<Vec<_>, _>>()?;
        figures.push(Figure::new(format!("{name}: memory"), "MiB", vec![Figure::mebibytes("", &memory).median()]));
    }
    figures.extend(ratios(&figures, ": memory"));
    let what = [("CPU time", "µs"), ("p50", "ms"), ("p99", "ms")];
    figures.extend(in_rounds(options, &sides, what, time_and_latency).await?);
    Ok(figures)
}

async fn time_and_latency(side: &Side, pace: Pace, span: Duration) -> Result<[f64; 3], String> {
    let (before, began) = (total_cpu(&side.processes)?, Instant::now());
    let times = side.load(pace, span).await?;
    let cpu = total_cpu(&side.processes)?.saturating_sub(before);
    if began.elapsed() > span + LEAD_IN {
        return Err("it did not keep up with the rate".to_owned());
    }
    Ok([cpu.as_secs_f64() * 1e6 / times.len() as f64, percentile(&times, 0.5), percentile(&times, 0.99)])
}

/// Returns the figures "SIDE, RATE/s: WHAT", and their [`ratios`].
async fn in_rounds<const N: usize>(
    options: Options,
    sides: &Sides,
    what: [(&str, &'static str); N],
    sample: impl AsyncFn(&Side, Pace, Duration) -> Result<[f64; N], String>,
) -> Result<Vec<Figure>, String> {
    let mut all = vec![];
    for rate in RATES {
        let endings = what.map(|(what, unit)| (format!(", {}/s: {what}", format_count(rate)), unit));
        let empty =
            |name| endings.each_ref().map(|(ending, unit)| Figure::new(format!("{name}{ending}"), unit, vec![]));
        let mut rows: Vec<_> = NAMES.into_iter().zip(&sides.all).map(|(name, side)| (side, empty(name))).collect();
        // The lower rate needs longer for enough requests.
        let span = if rate < 1000 { 2 * options.span() } else { options.span() };
        for run in 1..=options.runs {
            println!("run {run} of {}: {}/s", options.runs, format_count(rate));
            for (side, figures) in &mut rows {
                side.load(Pace::Random(rate), LEAD_IN).await?;
                let values = sample(side, Pace::Random(rate), span).await;
                let values = values.map_err(|why| format!("{}: not reported, because {why}", figures[0].name))?;
                figures.iter_mut().zip(values).for_each(|(figure, value)| figure.runs.push(value));
            }
            rows.reverse();
        }
        all.extend(rows.into_iter().flat_map(|(_, figures)| figures));
        for (ending, _) in endings {
            all.extend(ratios(&all, &ending));
        }
    }
    Ok(all)
}

/// The figures "this build / OTHER" with this ending of their names.
fn ratios(figures: &[Figure], ending: &str) -> Vec<Figure> {
    let [this, others @ ..] = NAMES;
    let of = |other| Figure {
        name: format!("{this} / {other}{ending}"),
        ..ratio(figures, &format!("{this}{ending}"), &format!("{other}{ending}"))
    };
    others.map(of).into()
}
