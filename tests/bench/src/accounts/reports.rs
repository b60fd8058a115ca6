//! Measures reports with ids next to reports without, for long enough that the ids fill their memory.
//!
//! The two clusters take turns, so that a host that gets slower or faster affects both.

use std::time::Duration;

use quorate_harness::backups::set_counters_max;
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::overrides::dated_cluster;

use super::monthly_accounts;
use crate::process::total_cpu;
use crate::report::{Figure, format_value, ratio};
use crate::rows::{Access, RequestKind, Row, SINGLES};
use crate::servers::processes;
use crate::usage::Usage;
use crate::wrk::{self, Summary};

const WITH_IDS: Row = Row { name: "with ids", kind: RequestKind::ReportWithId, ..SINGLES };
const WITHOUT_IDS: Row = Row { name: "without ids", kind: RequestKind::Report, ..SINGLES };

const TURN_WITH_IDS: Duration = Duration::from_secs(20);
/// Shorter, because the cluster with ids rests meanwhile.
const TURN_WITHOUT_IDS: Duration = Duration::from_secs(10);
/// The turns with ids that add up to a minute.
const LAST_TURNS: usize = 3;
/// An account counts as 5 counters, so three quarters of the maximum are left for ids.
const COUNTERS_PER_CLIENT: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the part `reports`")]
pub struct ReportSizes {
    /// Seconds of the load with ids, in turns of 20 s.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=3600))]
    report_seconds: u64,
    /// The maximum of counters. With the default, ids fill their memory within five minutes at 5,000 reports/s.
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u32).range(10_000..=20_000_000))]
    report_counters: u32,
}

pub async fn measure(sizes: ReportSizes) -> Result<Vec<Figure>, String> {
    let mut with = Side::start(ClusterBuilder::new(3).exclusive(), WITH_IDS, sizes).await?;
    let mut without = Side::start(ClusterBuilder::new(3).with_lock_of(&with.cluster), WITHOUT_IDS, sizes).await?;
    let turns = sizes.report_seconds.div_ceil(TURN_WITH_IDS.as_secs());
    for turn in 1..=turns {
        for (side, span) in [(&mut with, TURN_WITH_IDS), (&mut without, TURN_WITHOUT_IDS)] {
            let rate = side.take_turn(span).await?;
            println!("turn {turn} of {turns}: {:<12} {:>9} reports/s", side.row.name, format_value(rate));
        }
    }

    let mut figures = with.figures().await?;
    figures.extend(without.figures().await?);
    for what in ["all turns", "last minute", "one turn", "CPU time"] {
        let [of, by] = [WITH_IDS, WITHOUT_IDS].map(|row| format!("{what}, {}", row.name));
        figures.push(Figure { name: format!("{what}, ratio"), ..ratio(&figures, &of, &by) });
    }
    for node in with.cluster.nodes() {
        if node.client().metric("quorate_repeated_reports_total").await? > 0 {
            return Err("not reported, because some reports had the id of another".to_owned());
        }
    }
    figures.push(of_domain(&with.cluster, "quorate_report_ids", "ids at the end", "ids").await?);
    figures.push(of_domain(&with.cluster, "quorate_report_ids_horizon_seconds", "horizon at the end", "s").await?);
    Ok(figures)
}

/// One cluster, its load, and what it has done since the warm-up.
struct Side {
    cluster: Cluster,
    row: Row,
    usage_before: Usage,
    cpu_before: Duration,
    /// The reports per second that succeeded, for each turn.
    rates: Vec<f64>,
    succeeded: u64,
    failed: u64,
}

impl Side {
    async fn start(builder: ClusterBuilder, row: Row, sizes: ReportSizes) -> Result<Self, String> {
        let row = Row { keys: sizes.report_counters / COUNTERS_PER_CLIENT, ..row };
        let cluster = dated_cluster(builder, &[monthly_accounts()]).await;
        set_counters_max(cluster.node(0), sizes.report_counters.into()).await?;
        println!("warming up: {}", row.name);
        send(&cluster, row, TURN_WITHOUT_IDS).await?;
        let (usage_before, cpu_before) = (Usage::of(&cluster).await?, total_cpu(&processes(&cluster))?);
        Ok(Self { cluster, row, usage_before, cpu_before, rates: vec![], succeeded: 0, failed: 0 })
    }

    /// A failed request is counted and does not end the part: whether the load can be sustained is its result.
    async fn take_turn(&mut self, span: Duration) -> Result<f64, String> {
        let mut rate = 0.0;
        for summary in send(&self.cluster, self.row, span).await? {
            let succeeded = summary.succeeded();
            rate += succeeded.rate;
            self.succeeded += succeeded.requests;
            self.failed += summary.failed();
        }
        self.rates.push(rate);
        Ok(rate)
    }

    async fn figures(&self) -> Result<Vec<Figure>, String> {
        let name = self.row.name;
        let usage = Usage::of(&self.cluster).await?.since(&self.usage_before);
        // A report that no policy has matched gets 200 too.
        let (charged, unmatched) = (usage.count("admitted"), usage.count("unmatched"));
        if charged + unmatched < self.succeeded {
            return Err(format!("{name}: not reported, because the nodes charged {charged} of {}", self.succeeded));
        }
        // It includes the pauses, in which a node may finish a snapshot.
        let cpu = total_cpu(&processes(&self.cluster))?.saturating_sub(self.cpu_before);
        let mean = |rates: &[f64]| vec![rates.iter().sum::<f64>() / rates.len() as f64];
        let figure = |what: &str, unit, runs| Figure::new(format!("{what}, {name}"), unit, runs);
        Ok(vec![
            figure("all turns", "reports/s", mean(&self.rates)),
            figure("last minute", "reports/s", mean(&self.rates[self.rates.len().saturating_sub(LAST_TURNS)..])),
            figure("one turn", "reports/s", self.rates.clone()),
            figure("CPU time", "µs", vec![cpu.as_secs_f64() * 1e6 / self.succeeded as f64]),
            figure("succeeded", "reports", vec![self.succeeded as f64]),
            figure("failed", "reports", vec![self.failed as f64]),
            figure("unmatched", "reports", vec![unmatched as f64]),
            figure("elections", "terms", vec![usage.terms as f64]),
        ])
    }
}

async fn send(cluster: &Cluster, row: Row, span: Duration) -> Result<Vec<Summary>, String> {
    let addresses = cluster.addresses();
    let load = tokio::task::spawn_blocking(move || wrk::run(&addresses, row, &Access::default(), span));
    load.await.map_err(|error| error.to_string())?
}

async fn of_domain(cluster: &Cluster, metric: &str, name: &str, unit: &'static str) -> Result<Figure, String> {
    let value = cluster.node(0).client().metric(&format!(r#"{metric}{{domain="default"}}"#)).await?;
    Ok(Figure::new(name, unit, vec![value as f64]))
}
