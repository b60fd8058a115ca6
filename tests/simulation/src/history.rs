//! Records the events of a run in order, as text and as a hash that shows whether two runs are equal.

use std::fmt;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_node_platform::testing::SimInstant;

/// The events of one run.
#[derive(Debug)]
pub struct History {
    started: SimInstant,
    events: Vec<String>,
    hash: u64,
    violation: Option<String>,
}

impl History {
    /// Starts a history now. Must be called inside the simulator.
    pub fn begin() -> Self {
        Self { started: SimInstant::now(), events: Vec::new(), hash: 0xcbf2_9ce4_8422_2325, violation: None }
    }

    /// True time since the start.
    pub fn elapsed(&self) -> Duration {
        SimInstant::now().saturating_duration_since(self.started)
    }

    pub fn record(&mut self, event: fmt::Arguments<'_>) {
        let line = format!("{:>10.6} {event}", self.elapsed().as_secs_f64());
        self.add_to_hash(line.as_bytes());
        self.events.push(line);
    }

    /// Adds data to the hash only, because it would be too long as text.
    pub fn add_to_hash(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.hash = (self.hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// Records the violation of a guarantee. Only the first one is kept, and the run ends soon after it.
    pub fn record_violation(&mut self, what: fmt::Arguments<'_>) {
        self.record(format_args!("VIOLATION {what}"));
        self.violation.get_or_insert_with(|| what.to_string());
    }

    pub fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    pub fn take_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.events)
    }

    pub fn hash(&self) -> u64 {
        self.hash
    }
}
