//! How long decisions take. The APIs measure that for their metrics, so reporting it costs a request nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use prometheus::HistogramVec;
use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;

/// The cumulative buckets of all APIs together. [`Duration::MAX`] has all decisions.
pub fn summed(seconds: &HistogramVec) -> BTreeMap<Duration, u64> {
    let mut sums = BTreeMap::new();
    for metric in seconds.collect().iter().flat_map(MetricFamily::get_metric) {
        let histogram = metric.get_histogram();
        *sums.entry(Duration::MAX).or_default() += histogram.get_sample_count();
        for bucket in histogram.get_bucket() {
            if let Ok(bound) = Duration::try_from_secs_f64(bucket.upper_bound()) {
                *sums.entry(bound).or_default() += bucket.cumulative_count();
            }
        }
    }
    sums
}
