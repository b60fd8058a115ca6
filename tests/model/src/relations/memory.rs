//! No counter is left soon after the last reset that the cluster has announced to a client.

use super::Difference;
use super::cluster::{Cluster, request_of};
use super::step::{Line, Step};
use super::story::Span;
use crate::SECOND;
use crate::generator::{CLIENTS, PLANS};

/// How long a counter may outlast its use.
const GRACE_NS: u64 = 60 * SECOND;
/// An idle leader writes at least so many entries in that time.
const TICKS: u64 = 30;

pub fn difference(history: &[Line], level: u32) -> Option<Difference> {
    let (mut cluster, mut last_reset) = (Cluster::new(level), 0);
    let reads: Vec<_> = CLIENTS.iter().flat_map(|client| PLANS.map(|plan| request_of(client, plan, 0))).collect();
    for (line, Line { step, .. }) in history.iter().enumerate() {
        let answer = cluster.perform(step);
        let answers = reads.iter().map(|read| cluster.read(read)).chain([answer]);
        for quota in answers.flat_map(|answer| answer.limits).filter(|quota| quota.is_in_use() || quota.state.exceeded)
        {
            last_reset = cluster.now().saturating_add(quota.state.reset_ns).max(last_reset);
        }
        // A bucket with a limit of 0 never refills, so its use counts for ever.
        if last_reset == u64::MAX {
            return None;
        }
        // Early lines too, because a long window of a later client would hide the counters of earlier ones.
        if line % 4 != 3 && line + 1 != history.len() {
            continue;
        }
        let (mut idle, left_ns) = (cluster.copy(), last_reset.saturating_sub(cluster.now()));
        idle.perform(&Step::Wait(left_ns));
        for _ in 0..TICKS {
            if idle.machine.counters() > 0 {
                idle.perform(&Step::Wait(GRACE_NS / TICKS));
            }
        }
        if let counters @ 1.. = idle.machine.counters() {
            let (left, grace) = (Span(left_ns), Span(GRACE_NS));
            let text = format!("all limits are reset within {left}, but {grace} later {counters} counters are left");
            return Some(Difference { line, text });
        }
    }
    None
}
