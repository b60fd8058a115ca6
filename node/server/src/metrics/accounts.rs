//! The memory of accounts, events and the ids of reports. These metrics exist only for one scrape.

use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntGauge};
use quorate_api::http::policy_ref;
use quorate_limits::AccountMemory;
use quorate_node_replica::node::Figures;

use super::by_policy::LABELLED_LIMITS_MAX;
use super::{described, number};

/// What one of `countersMax` stands for.
const COUNTER_BYTES: u64 = 80;

pub(super) fn of(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let bytes = described::ACCOUNTS_BYTES.gauges()?;
    let share =
        GaugeVec::new(described::ACCOUNTS_SHARE_USED_RATIO.opts(), described::ACCOUNTS_SHARE_USED_RATIO.labels)?;
    let ppm =
        |memory: &AccountMemory| memory.counters.saturating_mul(1_000_000) / (memory.counters + memory.room).max(1);
    let mut fullest: Vec<_> = figures.accounts.iter().collect();
    fullest.sort_by_key(|memory| std::cmp::Reverse(ppm(memory)));
    for memory in fullest.into_iter().take(LABELLED_LIMITS_MAX) {
        let policy = policy_ref(&memory.policy);
        bytes.with_label_values(&[&policy]).set(number(memory.counters.saturating_mul(COUNTER_BYTES)));
        share.with_label_values(&[&policy]).set(f64::from(u32::try_from(ppm(memory)).unwrap_or(u32::MAX)) / 1e6);
    }
    let events = IntGauge::with_opts(described::EVENTS_BYTES.opts())?;
    events.set(number(figures.events_bytes));
    let ids = described::REPORT_IDS.gauges()?;
    let horizon = described::REPORT_IDS_HORIZON_SECONDS.gauges()?;
    let mut shortest: Vec<_> = figures.report_ids.iter().collect();
    shortest.sort_by_key(|memory| memory.horizon_seconds);
    for memory in shortest.into_iter().take(LABELLED_LIMITS_MAX) {
        ids.with_label_values(&[&memory.domain]).set(number(memory.ids));
        horizon.with_label_values(&[&memory.domain]).set(number(memory.horizon_seconds));
    }
    // The text format has no place for a metric without values.
    let families = [bytes.collect(), share.collect(), events.collect(), ids.collect(), horizon.collect()].concat();
    Ok(families.into_iter().filter(|family| !family.get_metric().is_empty()).collect())
}
