//! Measures reports with ids next to reports without, for long enough that the ids fill their memory.

use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::overrides::dated_cluster;
use serde_json::json;

use super::{account_policy, monthly};
use crate::Options;
use crate::report::{Figure, ratio};
use crate::rows::{RequestKind, Row, SINGLES};
use crate::throughput::{self, Target};

const WITH_IDS: Row = Row { name: "with ids", kind: RequestKind::ReportWithId, ..SINGLES };
const WITHOUT_IDS: Row = Row { name: "without ids", kind: RequestKind::Report, ..SINGLES };

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the part `reports`")]
pub struct ReportSizes {
    /// Seconds of each of the two loads.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=3600))]
    report_seconds: u64,
}

/// The rounds follow the long loads, so they show what ids cost once there are many. They take turns, so the speed of the
/// host affects their ratio less.
pub async fn measure(options: Options, sizes: ReportSizes) -> Result<Vec<Figure>, String> {
    let policies = [account_policy(&json!([monthly("monthly")]))];
    let with = dated_cluster(ClusterBuilder::new(3).exclusive(), &policies).await;
    let without = dated_cluster(ClusterBuilder::new(3).with_lock_of(&with), &policies).await;
    let rows = [(WITH_IDS, Target::plain(&with)), (WITHOUT_IDS, Target::plain(&without))];

    let mut figures = Vec::new();
    for (phase, options) in [("sustained", Options { runs: 1, seconds: sizes.report_seconds }), ("afterwards", options)]
    {
        let mut measured = throughput::measure(options, &rows).await?;
        measured.push(ratio(&measured, WITH_IDS.name, WITHOUT_IDS.name));
        figures.extend(measured.into_iter().map(|it| Figure { name: format!("{phase}: {}", it.name), ..it }));
    }
    for node in with.nodes() {
        if node.client().metric("quorate_repeated_reports_total").await? > 0 {
            return Err("not reported, because some reports had the id of another".to_owned());
        }
    }
    figures.push(of_domain(&with, "quorate_report_ids", "ids at the end", "ids").await?);
    figures.push(of_domain(&with, "quorate_report_ids_horizon_seconds", "horizon at the end", "s").await?);
    Ok(figures)
}

async fn of_domain(cluster: &Cluster, metric: &str, name: &str, unit: &'static str) -> Result<Figure, String> {
    let value = cluster.node(0).client().metric(&format!(r#"{metric}{{domain="default"}}"#)).await?;
    Ok(Figure::new(name, unit, vec![value as f64]))
}
