//! Histograms of how long a step takes that many requests share, such as a flush.

use prometheus::{Histogram, HistogramOpts};

/// Upper bounds in seconds, from a fast disk to one that is overloaded.
const BUCKETS: [f64; 9] = [0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0];

/// The name and the help text of a step's metric.
#[derive(Clone, Copy, Debug)]
pub struct StepMetric {
    pub name: &'static str,
    pub help: &'static str,
}

impl StepMetric {
    /// A new histogram. It is in no registry, because the simulation runs many nodes in one process.
    #[expect(clippy::expect_used, clippy::missing_panics_doc, reason = "constants, which the tests of the metrics use")]
    pub fn histogram(self) -> Histogram {
        Histogram::with_opts(HistogramOpts::new(self.name, self.help).buckets(BUCKETS.to_vec()))
            .expect("the name and the buckets are valid")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prometheus::TextEncoder;
    use prometheus::core::Collector as _;

    use super::*;

    #[test]
    fn times_are_counted_in_cumulative_buckets() {
        let times = StepMetric { name: "a_seconds", help: "Time." }.histogram();
        for micros in [0, 100, 101, 2_000_000] {
            times.observe(Duration::from_micros(micros).as_secs_f64());
        }
        let text = TextEncoder::new().encode_to_string(&times.collect()).unwrap();
        for line in [
            r#"a_seconds_bucket{le="0.0001"} 2"#,
            r#"a_seconds_bucket{le="0.0003"} 3"#,
            r#"a_seconds_bucket{le="1"} 3"#,
            r#"a_seconds_bucket{le="+Inf"} 4"#,
            "a_seconds_sum 2.000201",
            "a_seconds_count 4",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in:\n{text}");
        }
        assert_eq!(times.get_sample_count(), 4);
    }
}
