//! Measures the CPU time of nodes without requests.

use std::time::{Duration, Instant};

use quorate_harness::cluster::pause;

use crate::process::total_cpu;
use crate::report::Figure;
use crate::{Options, servers};

/// A leader writes fewer entries once it has had no request for 10 s.
const SETTLING: Duration = Duration::from_secs(12);

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = servers::cluster().await?;
    let (nodes, mut shares) = (servers::processes(&cluster), vec![]);
    println!("idle nodes: waiting for {SETTLING:?}");
    pause(SETTLING).await;
    for run in 1..=options.runs {
        println!("run {run} of {}: three idle nodes", options.runs);
        let (before, began) = (total_cpu(&nodes)?, Instant::now());
        pause(options.span()).await;
        shares.push(100.0 * total_cpu(&nodes)?.saturating_sub(before).div_duration_f64(began.elapsed()));
    }
    Ok(vec![Figure::new("three idle nodes", "% of a core", shares)])
}
