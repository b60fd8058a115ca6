//! Reconciles the capacity of a running cluster: its bound of counters and the size of its volumes. Both changes can be
//! repeated and restart no pod, so they need no operation and run next to whatever the planner does. Memory or a volume
//! that is too small for the bound is reported, and never changed.

use quorate_crds::capacity_status::CapacityStatus;
use quorate_crds::quantity::Quantity;
use quorate_crds::{RateLimitClusterSpec, RateLimitClusterStatus, Reason};

use super::observe::Observation;
use super::validate::DesiredCluster;
use super::volumes;
use crate::context::Context;
use crate::limiter::{Limiters, Target};
use crate::version::numbers;

const MIB: u64 = 1 << 20;
/// The memory of a node without counters, under load; see docs/guides/capacity.md.
const MEMORY_BASE: u64 = 192 * MIB;
/// The same for older nodes, which cache more of their log and use huge pages.
const MEMORY_BASE_BEFORE_0_5: u64 = 256 * MIB;
/// The memory of a counter at the peak, while a snapshot is written.
const COUNTER_MEMORY: u64 = 190;
/// The disk space of a counter in two snapshots: the current one, and the next while it is written.
const COUNTER_DISK: u64 = 2 * 46;
/// The log takes a quarter of the volume, but in no release more than this; see "Plan disk space" in docs/guides/nodes.md.
const LOG_MAX: u64 = 452 * MIB;
const DISK_RESERVE_DEFAULT: u64 = 64 * MIB;

/// What to report. The reasons appear in a condition only if it has nothing more urgent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    pub status: Option<CapacityStatus>,
    /// For `Progressing`.
    pub progress: Option<(Reason, String)>,
    /// For `Degraded`.
    pub problem: Option<(Reason, String)>,
    /// Whether a change has failed, and no watch reports when it would succeed.
    pub needs_retry: bool,
}

/// Without `may_change` it only reports.
pub(super) async fn reconcile(
    context: &Context,
    desired: &DesiredCluster,
    observation: &Observation,
    before: &RateLimitClusterStatus,
    may_change: bool,
) -> Capacity {
    let spec = &desired.spec;
    let volumes = volumes::expand(context, desired, &observation.claims, may_change).await;
    let (reported, error) = match leader_with_settings(observation) {
        Some(leader) => send_bound(&context.limiters, &leader, spec.counters_max.filter(|_| may_change)).await,
        None => (None, None),
    };
    // The last known bound stays in the status while no leader responds.
    let in_force = reported.or_else(|| u32::try_from(before.capacity.as_ref()?.counters_max?).ok());
    let unsent = spec.counters_max.filter(|wanted| in_force != Some(*wanted));
    let bound = spec.counters_max.or(in_force);
    let status = CapacityStatus {
        counters_max: in_force.map(i64::from),
        memory_needed: bound.map(|bound| memory_needed(spec, bound)),
        storage_needed: bound.map(|bound| storage_needed(spec, bound)),
        storage: volumes.smallest,
    };
    let expanding = (!volumes.growing.is_empty() && volumes.refusal.is_none()).then(|| {
        (Reason::ExpandingVolumes, format!("volumes grow to {}: {}", spec.storage.size, volumes.growing.join(", ")))
    });
    let sending = unsent.map(|wanted| {
        let why = error.unwrap_or_else(|| "there is no leader of version 0.3 or later".to_owned());
        (Reason::ChangingSettings, format!("countersMax {wanted} is not in force yet: {why}"))
    });
    Capacity {
        needs_retry: volumes.needs_retry || (may_change && sending.is_some()),
        progress: expanding.or(sending),
        problem: volumes.refusal.map(|why| (Reason::VolumeNotExpandable, why)).or_else(|| shortage(spec, &status)),
        status: Some(status).filter(|status| *status != CapacityStatus::default()),
    }
}

fn leader_with_settings(observation: &Observation) -> Option<Target> {
    let leader = observation.leader()?;
    let version = leader.members.iter().find(|member| member.id == leader.node)?.version.as_deref()?;
    observation.target_of(leader.node.0).filter(|_| numbers(version) >= vec![0, 3])
}

/// Sends the bound only if it differs, because each change is an entry in the log. Returns the bound in force, if the
/// leader has reported it, and the error of a call.
async fn send_bound(limiters: &Limiters, leader: &Target, wanted: Option<u32>) -> (Option<u32>, Option<String>) {
    let current = match limiters.counters_max(leader).await {
        Ok(current) => current,
        Err(error) => return (None, Some(error.to_string())),
    };
    let Some(wanted) = wanted.filter(|wanted| *wanted != current) else { return (Some(current), None) };
    tracing::info!(pod = leader.pod, "changing countersMax from {current} to {wanted}");
    match limiters.set_counters_max(leader, wanted).await {
        Ok(changed) => (Some(changed), None),
        Err(error) => (Some(current), Some(error.to_string())),
    }
}

fn memory_needed(spec: &RateLimitClusterSpec, bound: u32) -> Quantity {
    let base = if numbers(&spec.version) >= vec![0, 5] { MEMORY_BASE } else { MEMORY_BASE_BEFORE_0_5 };
    Quantity::mebibytes(base + COUNTER_MEMORY * u64::from(bound))
}

fn storage_needed(spec: &RateLimitClusterSpec, bound: u32) -> Quantity {
    let reserve = spec.disk_reserve.as_ref().map_or(DISK_RESERVE_DEFAULT, Quantity::value);
    let without_log = reserve.saturating_add(COUNTER_DISK * u64::from(bound));
    Quantity::mebibytes(without_log.saturating_add((without_log / 3).min(LOG_MAX)))
}

/// Only a bound in the spec counts: most clusters never come near the default, and are sized for their clients. A pod
/// without a memory limit may use all memory of its node.
fn shortage(spec: &RateLimitClusterSpec, status: &CapacityStatus) -> Option<(Reason, String)> {
    let bound = spec.counters_max?;
    let volume = status.storage.iter().chain([&spec.storage.size]).max_by_key(|size| size.value());
    [
        (Reason::MemoryTooSmall, "a memory limit", spec.resources.limits.get("memory"), &status.memory_needed),
        (Reason::VolumeTooSmall, "a volume", volume, &status.storage_needed),
    ]
    .into_iter()
    .find_map(|(reason, what, given, needed)| {
        let (given, needed) = given.zip(needed.as_ref()).filter(|(given, needed)| given.value() < needed.value())?;
        Some((reason, format!("{bound} counters need {what} of {needed}, but the pods have {given}")))
    })
}
