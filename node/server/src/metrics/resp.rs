//! The metrics of the Redis protocol. All labels are looked up once, because a command takes less time than a lookup.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, IntGauge};

use super::{Metrics, add, described};

const DOOR: &str = "resp";
/// The label of all commands that are not supported. Their names would be labels without a bound.
const UNKNOWN: &str = "unknown";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandResult {
    Ok,
    /// The client has made a mistake.
    Error,
    /// The cluster has not decided, or has no counter left.
    Unavailable,
}

pub struct RespMetrics {
    /// By command, and then by [`CommandResult`].
    commands: Vec<[IntCounter; 3]>,
    unknown: IntCounter,
    /// By position in the list of features.
    unsupported: Vec<IntCounter>,
    connections: IntGauge,
    seconds: Histogram,
    undecided: IntCounter,
}

/// Counts a connection as open, until this is dropped.
pub struct OpenConnection(IntGauge);

impl RespMetrics {
    /// # Errors
    /// They exist already.
    pub fn new(metrics: &Metrics, commands: &[&str], features: &[&str]) -> prometheus::Result<Self> {
        let total = add(&metrics.registry, described::RESP_COMMANDS_TOTAL.counters()?)?;
        let results =
            |command| ["ok", "error", "unavailable"].map(|result| total.with_label_values(&[command, result]));
        let unsupported = add(&metrics.registry, described::RESP_UNSUPPORTED_TOTAL.counters()?)?;
        let connections = IntGauge::with_opts(described::RESP_CONNECTIONS.opts())?;
        Ok(Self {
            commands: commands.iter().copied().map(results).collect(),
            unknown: total.with_label_values(&[UNKNOWN, "error"]),
            unsupported: features.iter().map(|feature| unsupported.with_label_values(&[feature])).collect(),
            connections: add(&metrics.registry, connections)?,
            seconds: metrics.seconds.with_label_values(&[DOOR]),
            undecided: metrics.unavailable.with_label_values(&["denied", DOOR]),
        })
    }

    /// `command` is a position in the list that [`RespMetrics::new`] got.
    pub fn count(&self, command: Option<usize>, result: CommandResult) {
        let results = command.and_then(|command| self.commands.get(command));
        results.map_or(&self.unknown, |results| &results[result as usize]).inc();
    }

    /// `feature` is a position in the list that [`RespMetrics::new`] got.
    pub fn count_unsupported(&self, feature: usize) {
        if let Some(counter) = self.unsupported.get(feature) {
            counter.inc();
        }
    }

    /// Counts the commands that were submitted together as one request, so that the alerts about requests cover them.
    pub fn submitted(&self, elapsed: Duration, is_decided: bool) {
        if !is_decided {
            self.undecided.inc();
        }
        self.seconds.observe(elapsed.as_secs_f64());
    }

    pub fn connection(&self) -> OpenConnection {
        self.connections.inc();
        OpenConnection(self.connections.clone())
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}
