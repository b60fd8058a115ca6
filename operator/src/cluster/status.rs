//! Computes the status of a `RateLimitCluster` from its state and its plan. Pure. Unchanged parts stay identical to the
//! byte, so that only changes are written.

use std::time::{Duration, SystemTime};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use quorate_api::http::ClusterAnswer;
use quorate_crds::cluster_status::{
    MEMBERS_MAX, MemberStatus, Operation, RateLimitClusterStatus, VersionStatus, Voters,
};
use quorate_crds::conditions::{Finding, set_condition, set_kstatus};
use quorate_crds::{ConditionType, Reason};

use super::build::stream_drain_timeout;
use super::clocks;
use super::conditions::{self, Progress};
use super::observe::Observation;
use super::operation::InFlight;
use super::plan::{Plan, observed};
use super::state::{ClusterState, LAG_MAX};
use super::validate::{DesiredCluster, voters_of};
use crate::version::numbers;

/// Maximum length in the schema, in characters, of the texts of an operation and of a next step.
const TEXT_CHARS_MAX: usize = 256;

/// How long an operation may take before its conditions say what to check, and report the member that it has stopped.
/// Pulling an image often takes this long.
const ADVICE_AFTER: Duration = Duration::from_mins(1);

#[derive(Clone, Debug, PartialEq)]
pub struct StatusUpdate {
    pub status: RateLimitClusterStatus,
    pub findings: Vec<Finding>,
}

pub fn status(
    before: &RateLimitClusterStatus,
    generation: Option<i64>,
    desired: &DesiredCluster,
    observation: &Observation,
    state: &ClusterState,
    plan: &Plan,
    now: &Time,
) -> StatusUpdate {
    let operation = plan.operation.map(|in_flight| operation(before, desired, plan, in_flight, now));
    // A member that leaves drains twice: before it is removed, and when its pod stops. It has streams only once.
    let delays = 2 * desired.spec.drain_delay.map_or(0, quorate_api::Duration::as_nanos);
    let streams = plan.operation.zip(operation.as_ref()).map_or(Duration::ZERO, |(in_flight, operation)| {
        time_for_streams(desired, observation, in_flight, &operation.started_at)
    });
    let drains = Duration::from_nanos(delays) + streams;
    let deadline = Duration::from_nanos(desired.spec.rollout.progress_deadline.as_nanos()) + drains;
    let elapsed = operation.as_ref().filter(|_| !is_paused(plan.reason.as_str())).map(|operation| {
        // Negative if the clock was set back; it then counts as zero.
        Duration::try_from(now.0.duration_since(operation.started_at.0)).unwrap_or_default()
    });
    let progress = match elapsed {
        Some(elapsed) if elapsed > deadline => Progress::Stalled,
        Some(elapsed) if elapsed > ADVICE_AFTER + drains => Progress::Lasting,
        _ => Progress::Begun,
    };
    let leader = observation.leader();
    let mut findings = conditions::evaluate(desired, state, plan, progress);
    findings
        .extend(leader.and_then(|leader| clocks::finding(&desired.names.cluster(), leader, clocks_message(before))));
    let mut conditions = before.conditions.clone();
    for finding in &findings {
        set_condition(&mut conditions, finding, generation, now);
    }
    set_kstatus(&mut conditions, now);
    let latest = || observation.answers.iter().map(|(_, answer)| answer).max_by_key(|answer| answer.term);
    let members =
        leader.or_else(latest).map_or_else(|| before.members.clone(), |answer| members(answer, &before.members));
    let leader_name = leader.and_then(|leader| leader.members.iter().find(|member| member.id == leader.node));
    let voters = voters(desired, state);
    let status = RateLimitClusterStatus {
        observed_generation: generation,
        cluster_id: state.cluster_id().map(ToOwned::to_owned).or_else(|| before.cluster_id.clone()),
        ready: Some(format!("{}/{}", voters.healthy, voters.desired)),
        replicas: number(state.pods.len()),
        ready_replicas: number(state.pods.values().filter(|pod| pod.ready && !pod.terminating).count()),
        selector: Some(desired.names.selector_text()),
        voters: Some(voters),
        leader: leader_name.map(|member| member.name.clone()),
        term: leader.map(|leader| i64::try_from(leader.term).unwrap_or(i64::MAX)),
        version: Some(VersionStatus { running: lowest_version(&members), target: desired.spec.version.clone() }),
        feature_level: leader.map_or(before.feature_level, |leader| leader.feature_level.map(i64::from)),
        members,
        certificate_expires_at: observation.certificate_expires.and_then(time),
        // The controller of policies writes this field.
        policies: None,
        capacity: state.capacity.status.clone(),
        backup: before.backup.clone(),
        restore: before.restore.clone(),
        observed: observed(desired, state),
        operation,
        next_steps: plan.next_steps.iter().map(|step| shortened(step)).collect(),
        conditions,
    };
    StatusUpdate { status, findings }
}

/// How long an operation may have waited for the streams of the pod that it stops. That wait is over once the pod has a successor.
fn time_for_streams(
    desired: &DesiredCluster,
    observation: &Observation,
    operation: InFlight,
    start: &Time,
) -> Duration {
    let (InFlight::ReplacePod(ordinal) | InFlight::ReplaceMember(ordinal) | InFlight::ScaleDown(ordinal)) = operation
    else {
        return Duration::ZERO;
    };
    let timeout = Duration::from_nanos(stream_drain_timeout(desired).map_or(0, quorate_api::Duration::as_nanos));
    let pod = observation.pods.iter().find(|pod| pod.metadata.name == Some(desired.names.pod(ordinal)));
    let created = pod.and_then(|pod| pod.metadata.creation_timestamp.as_ref());
    let until_successor = created.and_then(|created| Duration::try_from(created.0.duration_since(start.0)).ok());
    until_successor.map_or(timeout, |waited| waited.min(timeout))
}

/// The message of the condition `ClocksSynchronized`; empty if there is none.
pub fn clocks_message(status: &RateLimitClusterStatus) -> &str {
    let mut conditions = status.conditions.iter();
    conditions.find(|it| it.type_ == ConditionType::ClocksSynchronized.as_str()).map_or("", |it| &it.message)
}

/// The status after a failed observation: the previous one with the conditions that report the error.
pub fn after_error(
    before: &RateLimitClusterStatus,
    generation: Option<i64>,
    findings: Vec<Finding>,
    now: &Time,
) -> StatusUpdate {
    let mut status = RateLimitClusterStatus { observed_generation: generation, policies: None, ..before.clone() };
    for finding in &findings {
        set_condition(&mut status.conditions, finding, generation, now);
    }
    set_kstatus(&mut status.conditions, now);
    StatusUpdate { status, findings }
}

fn operation(
    before: &RateLimitClusterStatus,
    desired: &DesiredCluster,
    plan: &Plan,
    in_flight: InFlight,
    now: &Time,
) -> Operation {
    let kind = in_flight.kind();
    let pod = in_flight.pod().map(|ordinal| desired.names.pod(ordinal));
    let replicas = match in_flight {
        InFlight::ScaleUp => plan.pods.map(number),
        InFlight::ScaleDown(ordinal) => Some(number(ordinal)),
        InFlight::Bootstrap | InFlight::ReplacePod(_) | InFlight::ReclaimClaim(_) | InFlight::ReplaceMember(_) => None,
    };
    let current = before.operation.as_ref().filter(|before| before.kind == kind && before.pod == pod);
    let replicas = replicas.or_else(|| current.and_then(|current| current.replicas));
    // The time during which the cluster was paused does not count.
    let is_resumed = !is_paused(plan.reason.as_str()) && was_paused(before);
    let started_at = current.filter(|_| !is_resumed).map_or_else(|| now.clone(), |current| current.started_at.clone());
    let waits_for = Some(shortened(&plan.waits_for)).filter(|what| !what.is_empty());
    Operation { kind, pod, replicas, started_at, waits_for }
}

fn was_paused(before: &RateLimitClusterStatus) -> bool {
    let progressing = ConditionType::Progressing.as_str();
    before.conditions.iter().any(|condition| condition.type_ == progressing && is_paused(&condition.reason))
}

/// Whether the operator waits for the user, by request or because the user must act.
fn is_paused(reason: &str) -> bool {
    [Reason::Paused, Reason::UnknownField].iter().any(|paused| paused.as_str() == reason)
}

/// The number of voters according to the leader, or, without a leader, of those that respond.
fn voters(desired: &DesiredCluster, state: &ClusterState) -> Voters {
    let (current, healthy) = match &state.membership {
        Some(membership) => (membership.voters().count(), conditions::healthy_voters(membership)),
        None => (state.voters.len(), state.responding_voters().count()),
    };
    Voters { desired: number(voters_of(desired.replicas)), current: number(current), healthy: number(healthy) }
}

fn members(answer: &ClusterAnswer, before: &[MemberStatus]) -> Vec<MemberStatus> {
    let lag_before = |id| before.iter().find(|member| member.id == id).and_then(|member| member.lag);
    let all = answer.members.iter().take(MEMBERS_MAX);
    let members = all.map(|member| MemberStatus {
        id: member.id,
        pod: member.name.clone(),
        role: member.role,
        reachable: member.reachable,
        lag: member.lag.map(|lag| rounded_lag(lag, lag_before(member.id))),
        version: member.version.clone(),
    });
    let mut members: Vec<_> = members.collect();
    members.sort_by(|a, b| (&a.pod, a.id).cmp(&(&b.pod, b.id)));
    members
}

/// Rounds a lag down to 0, 1000, 10000 and so on. Under load the lag changes all the time, so a smaller value is
/// reported only once the lag is below half of the value `before`.
fn rounded_lag(lag: u64, before: Option<i64>) -> i64 {
    let rounded = if lag <= LAG_MAX { 0 } else { 10_u64.saturating_pow(lag.ilog10()) };
    let before = before.and_then(|before| u64::try_from(before).ok()).unwrap_or(0);
    let is_much_less = lag.saturating_mul(2) < before;
    i64::try_from(if rounded < before && !is_much_less { before } else { rounded }).unwrap_or(i64::MAX)
}

/// The lowest version, compared by its numbers.
fn lowest_version(members: &[MemberStatus]) -> Option<String> {
    let versions = members.iter().filter_map(|member| member.version.as_deref());
    versions.min_by_key(|version| (numbers(version), (*version).to_owned())).map(ToOwned::to_owned)
}

pub fn time(time: SystemTime) -> Option<Time> {
    Timestamp::try_from(time).ok().map(Time)
}

fn shortened(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).collect()
}

fn number(n: usize) -> i32 {
    i32::try_from(n).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
