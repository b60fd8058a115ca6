//! The figures of a node for its metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use prometheus::Histogram;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use quorate_limits::{AccountMemory, PolicyId, ReportIdMemory, Rules, StateMachine};
use quorate_node_network::gossip;
use quorate_node_platform::Platform;
use quorate_node_platform::step_times::StepMetric;
use quorate_node_storage::{DataLoss, FLUSH_SECONDS};

use super::{ClusterStatus, Node};
use crate::consensus::{APPLY_SECONDS, QUEUE_SECONDS, SNAPSHOT_SECONDS};

/// The metrics of the steps that many requests share.
pub const STEPS: [StepMetric; 4] = [QUEUE_SECONDS, FLUSH_SECONDS, APPLY_SECONDS, SNAPSHOT_SECONDS];

/// What a node measures about itself. Totals count from its start. The help texts of the metrics explain each.
#[derive(Clone, Debug)]
pub struct Figures {
    pub ready: bool,
    pub has_outage: bool,
    pub counters: usize,
    pub keys: u64,
    pub counters_max: u64,
    /// In millionths.
    pub fullest_share_ppm: u64,
    pub accounts: Vec<AccountMemory>,
    pub events_bytes: u64,
    pub report_ids: Vec<ReportIdMemory>,
    pub refunded_denials: u64,
    pub locks: usize,
    pub holds: usize,
    /// By policy and the name of the limit.
    pub slots_in_use: BTreeMap<(PolicyId, Arc<str>), u64>,
    /// Leases that this node holds, and requests that it has admitted from them.
    pub leases: usize,
    pub leased_requests: u64,
    pub waiting_for_locks: usize,
    pub waiting_for_slots: usize,
    pub waiting: usize,
    pub entries_proposed: u64,
    pub flushes: u64,
    /// How long steps took that many requests share.
    pub steps: Vec<MetricFamily>,
    pub rules: Arc<Rules>,
    pub stale_disk_frames: u64,
    pub early_elections: u64,
    pub unexpected_outcomes: u64,
    /// Free bytes on its disk, if known.
    pub free: Option<u64>,
    pub low_disk_space: bool,
    pub data_loss: Option<DataLoss>,
    pub gossip: gossip::Counts,
    pub status: ClusterStatus,
    pub clock_skew_ns: Option<i64>,
}

impl<P: Platform> Node<P> {
    pub fn figures(&self) -> Figures {
        let (waiting_for_locks, waiting_for_slots) = self.limiter.waiting_clients();
        let (leases, leased_requests) = self.limiter.leased();
        let now = self.consensus.clock().now();
        Figures {
            accounts: self.consensus.state().read(StateMachine::account_memory),
            events_bytes: self.consensus.state().read(StateMachine::events_bytes),
            report_ids: self.consensus.state().read(StateMachine::report_ids),
            refunded_denials: self.limiter.refunded_denials(),
            leases,
            leased_requests,
            ready: self.ready().is_ok(),
            has_outage: self.limiter.has_outage(),
            counters: self.consensus.state().read(StateMachine::counters),
            keys: self.consensus.state().read(StateMachine::keys),
            counters_max: self.counters_max(),
            fullest_share_ppm: self.consensus.state().read(StateMachine::fullest_share_ppm),
            locks: self.consensus.state().read(StateMachine::locks),
            holds: self.consensus.state().read(StateMachine::reservations),
            slots_in_use: self.consensus.state().read(|state| state.slots_by_limit(now)),
            waiting_for_locks,
            waiting_for_slots,
            waiting: self.limiter.waiting() + self.queue.waiting(),
            entries_proposed: self.queue.entries(),
            flushes: self.disk.log.flush_times().map_or(0, Histogram::get_sample_count),
            steps: self.steps(),
            rules: self.rules(),
            stale_disk_frames: self.consensus.link().stale.uncounted(),
            early_elections: self.consensus.early_elections(),
            unexpected_outcomes: self.limiter.courier.unexpected.count(),
            free: self.disk_space.free(),
            low_disk_space: self.disk_space.is_low(),
            data_loss: self.data_loss(),
            gossip: self.consensus.link().gossip.counts(),
            status: self.status(),
            clock_skew_ns: self.clock_skew(),
        }
    }

    fn steps(&self) -> Vec<MetricFamily> {
        let state = self.consensus.state();
        let flush_times = self.disk.log.flush_times();
        let times = [Some(&self.queue.wait_times), flush_times, Some(&state.apply_times), Some(&state.snapshot_times)];
        times.into_iter().flatten().flat_map(Collector::collect).collect()
    }
}
