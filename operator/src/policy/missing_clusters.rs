//! Reports on the policies whose cluster does not exist, on their overrides, and on overrides without a policy. One task
//! does that for all of them, because anybody can name any number of such clusters.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_crds::conditions::Grace;
use quorate_limits::PolicyName;

use super::admission::Rejection;
use super::cache::ObjectCache;
use super::cache::index::Lookup;
use super::cache::policy_summary::PolicySummary;
use super::fair_queue::FairQueue;
use super::grace::{self, GraceTimers};
use super::inbox::Inbox;
use super::overrides::status::{OverrideState, changed_override_status};
use super::policies::status::{DeniedRequests, PolicyState, PreviousVersion, changed_status, policy_status};
use super::status_writer::{StatusWrite, StatusWriter};
use crate::context::Context;
use crate::names::ClusterKey;

/// Runs until the notifier of `inbox` is dropped.
pub async fn run(context: Context, cache: Arc<ObjectCache>, mut inbox: Inbox) {
    let heartbeat = context.heartbeats.start("the reporter of policies without a cluster");
    let writer = StatusWriter { context: &context, cache: &cache, heartbeat: &heartbeat };
    let mut queue = FairQueue::default();
    let mut overrides = FairQueue::default();
    let mut policy_timers = GraceTimers::default();
    let mut override_timers = GraceTimers::default();
    loop {
        let changed = inbox.take();
        overrides.extend(changed.overrides);
        for policy in changed.names {
            if !has_cluster(&cache, &policy) {
                overrides.extend(cache.overrides().names(&policy).cloned());
            }
            queue.push(policy);
        }
        if changed.is_all {
            queue.extend(cache.policies().names_without_group(|key| cache.active_cluster(key).is_some()));
            overrides.extend(cache.overrides().names_without_group(|policy| has_cluster(&cache, policy)));
        }
        queue.extend(policy_timers.take_due(grace::now()));
        overrides.extend(override_timers.take_due(grace::now()));
        writer.write(&mut queue, &inbox, |name| prepare(&cache, name, &mut policy_timers)).await;
        writer.write(&mut overrides, &inbox, |name| prepare_override(&cache, name, &mut override_timers)).await;
        if !heartbeat.while_waiting(inbox.wait(queue.is_empty() && overrides.is_empty())).await {
            return;
        }
    }
}

fn prepare(cache: &ObjectCache, name: &PolicyName, timers: &mut GraceTimers) -> Option<StatusWrite> {
    let policy = Arc::clone(cache.policies().get(name)?);
    let state = PolicyState::Rejected { rejection: &rejection(cache, &policy)?, previous: PreviousVersion::None };
    let now = grace::now();
    let mut update = policy_status(&policy, &state, DeniedRequests::default(), &Time(now));
    timers.set(name, Grace::of(&update.status.conditions, policy.generation), now);
    update.status = changed_status(policy.status.as_ref(), update.status, true)?;
    Some(StatusWrite::Policy(policy, update))
}

fn has_cluster(cache: &ObjectCache, policy: &PolicyName) -> bool {
    cache.cluster_of(policy).is_some_and(|key| cache.active_cluster(&key).is_some())
}

fn prepare_override(cache: &ObjectCache, name: &PolicyName, timers: &mut GraceTimers) -> Option<StatusWrite> {
    let summary = Arc::clone(cache.overrides().get(name)?);
    let of_policy = |name| {
        let policy = cache.policies().find(name);
        match policy {
            Lookup::Present(policy) => rejection(cache, &policy).map(|Rejection { reason, message }| {
                let reason = if reason == Reason::Invalid { Reason::PolicyNotFound } else { reason };
                Rejection::new(reason, format!("QuotaPolicy {}: {message}", policy_ref(name)))
            }),
            Lookup::Absent => Some(Rejection::new(
                Reason::PolicyNotFound,
                format!(
                    "QuotaPolicy {} does not exist; correct spec.policyRef, or create the policy",
                    policy_ref(name)
                ),
            )),
            Lookup::Unknown => None,
        }
    };
    let rejection = summary.policy.as_ref().map_or_else(|| summary.content.as_ref().err().cloned(), of_policy)?;
    let state = OverrideState::Rejected { rejection, has_previous: false };
    let now = grace::now();
    let status = changed_override_status(&summary, None, &state, now);
    timers.set(name, status.as_ref().map_or(summary.grace(), |it| Grace::of(&it.conditions, summary.generation)), now);
    Some(StatusWrite::Override(summary, status?))
}

/// `None` if the cluster exists, or if its namespace could not be listed.
fn rejection(cache: &ObjectCache, policy: &PolicySummary) -> Option<Rejection> {
    let Some(key) = &policy.cluster else { return policy.content.clone().err() };
    let was_accepted = policy.accepted().is_some_and(|(status, reason)| status == "True" || reason == "ClusterDeleted");
    missing_cluster(cache, "policy", key, was_accepted)
}

/// Why a policy or a binding has no cluster; `None` if it has one, or if the cluster's namespace could not be listed.
pub fn missing_cluster(cache: &ObjectCache, noun: &str, key: &ClusterKey, was_accepted: bool) -> Option<Rejection> {
    if key.name.is_empty() {
        return Some(Rejection::new(Reason::Invalid, "spec.clusterRef: names no cluster; write clusterRef: {name: …}"));
    }
    let Some(is_listed) = cache.has_listed_clusters(&key.namespace) else {
        let message = format!(
            "this operator does not watch namespace {}, so it does not know RateLimitCluster {key}; the cluster keeps \
             its current version of this {noun}. Add the namespace to WATCH_NAMESPACES, or use another cluster",
            key.namespace
        );
        return Some(Rejection::new(Reason::NotManaged, message));
    };
    if !is_listed || cache.active_cluster(key).is_some() {
        return None;
    }
    Some(if was_accepted || cache.cluster(key).is_some() {
        let message = format!(
            "RateLimitCluster {key} was deleted, so this {noun} is not enforced; use another cluster, or create it again"
        );
        Rejection::new(Reason::ClusterDeleted, message)
    } else {
        let message = format!("RateLimitCluster {key} does not exist; correct spec.clusterRef, or create the cluster");
        Rejection::new(Reason::ClusterNotFound, message)
    })
}
