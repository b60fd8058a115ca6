//! Measures one value of two clusters in turns, so that a host that gets slower or faster affects both.

use quorate_harness::cluster::Cluster;

use crate::Options;
use crate::report::Figure;

/// Returns the figure "WHAT, SIDE" of each side, and their ratio "WHAT, FIRST / SECOND". `measure` also gets the number of
/// the run.
pub async fn in_turns(
    options: Options,
    sides: [(&str, &Cluster); 2],
    what: &str,
    unit: &'static str,
    measure: impl AsyncFn(&Cluster, u32) -> Result<f64, String>,
) -> Result<[Figure; 3], String> {
    let mut figures = sides.map(|(side, _)| Figure::new(format!("{what}, {side}"), unit, vec![]));
    for run in 1..=options.runs {
        println!("run {run} of {}: {what}", options.runs);
        // The second one may pay for work that the first has left, such as a snapshot.
        for side in if run % 2 == 1 { [0, 1] } else { [1, 0] } {
            let value = measure(sides[side].1, run).await;
            let value = value.map_err(|why| format!("{}: not reported, because {why}", figures[side].name))?;
            figures[side].runs.push(value);
        }
    }
    let [first, second] = figures;
    let ratios = first.runs.iter().zip(&second.runs).map(|(first, second)| first / second).collect();
    let ratio = Figure::new(format!("{} / {}", first.name, sides[1].0), "ratio", ratios);
    Ok([first, second, ratio])
}
