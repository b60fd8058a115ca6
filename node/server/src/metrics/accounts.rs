//! The memory of accounts and events. These metrics exist only for one scrape.

use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntGauge, IntGaugeVec, Opts};
use quorate_api::http::policy_ref;
use quorate_limits::AccountMemory;
use quorate_node_replica::node::Figures;

use super::by_policy::LABELLED_LIMITS_MAX;
use super::number;

/// What one of `countersMax` stands for.
const COUNTER_BYTES: u64 = 80;

pub(super) fn of(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let help = "Memory that a policy with accounts counts for: its accounts, with all periods that they may keep, its \
                adjustments and its other counters.";
    let bytes = IntGaugeVec::new(Opts::new("quorate_accounts_bytes", help), &["policy"])?;
    let help = "How much of its share of the counters a policy with accounts uses. At 1 it refuses new clients and adjustments.";
    let share = GaugeVec::new(Opts::new("quorate_accounts_share_used_ratio", help), &["policy"])?;
    let ppm =
        |memory: &AccountMemory| memory.counters.saturating_mul(1_000_000) / (memory.counters + memory.room).max(1);
    let mut fullest: Vec<_> = figures.accounts.iter().collect();
    fullest.sort_by_key(|memory| std::cmp::Reverse(ppm(memory)));
    for memory in fullest.into_iter().take(LABELLED_LIMITS_MAX) {
        let policy = policy_ref(&memory.policy);
        bytes.with_label_values(&[&policy]).set(number(memory.counters.saturating_mul(COUNTER_BYTES)));
        share.with_label_values(&[&policy]).set(f64::from(u32::try_from(ppm(memory)).unwrap_or(u32::MAX)) / 1e6);
    }
    let events = IntGauge::new("quorate_events_bytes", "Memory of the events of all namespaces.")?;
    events.set(number(figures.events_bytes));
    // The text format has no place for a metric without values.
    let families = [bytes.collect(), share.collect(), events.collect()].concat();
    Ok(families.into_iter().filter(|family| !family.get_metric().is_empty()).collect())
}
