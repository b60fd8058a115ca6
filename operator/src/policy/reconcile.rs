//! Reconciles the policies of one cluster after every change, and every few seconds to detect changes by others.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource as _, ResourceExt as _};
use quorate_api::spec::{Enforcement, KIND};
use quorate_crds::cluster_status::PoliciesStatus;
use quorate_crds::{QuotaPolicy, QuotaPolicyStatus, RateLimitCluster, Reason};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::CONTROLLER;
use super::cache::{ObjectCache, cluster_id};
use super::denials::{DenialCounts, Use};
use super::desired::{Content, CurrentPolicies, CurrentPolicy, DesiredPolicies, UnknownPolicies, UnsupportedPolicies};
use super::namespace_labels::NamespaceLabels;
use super::push::{PolicyPusher, PushRequest, PushResult};
use super::select::{Candidate, policy_name, select};
use super::status::{DeniedRequests, LiveMembers, PolicyState, changed_status, policy_status};
use super::status_writer::{StatusWriter, Write, version_of, write_cluster};
use crate::context::Context;
use crate::error::Error;
use crate::heartbeat::Heartbeat;
use crate::names::{ClusterKey, USE_EVENTS};

/// The interval of reconciliations without changes. Changes by others are reverted within this time.
const STEADY: Duration = Duration::from_secs(5);
/// The first interval while the cluster does not match the desired state. It grows up to [`STEADY`].
const RETRY: Duration = Duration::from_millis(250);
/// Changes are sent together once none has arrived for this long.
const QUIET: Duration = Duration::from_millis(30);
/// The maximum time for which changes are collected.
const COLLECT_MAX: Duration = Duration::from_millis(200);
/// Members that join or leave are reported after this time.
const SETTLED: Duration = Duration::from_secs(30);
/// The minimum interval of updates to the cluster's status while policies change.
const CLUSTER_STATUS_INTERVAL: Duration = Duration::from_secs(2);
/// Number of status updates after which the reconciler checks for more urgent work.
const WRITES_IN_A_ROW: usize = 128;

/// Reconciles the policies of one cluster, and is all that the operator remembers about them.
pub struct PolicyReconciler {
    key: ClusterKey,
    context: Context,
    cache: Arc<ObjectCache>,
    pusher: PolicyPusher,
    denials: DenialCounts,
    writer: StatusWriter,
    namespaces: NamespaceLabels,
    /// The number of live members and of those that enforce all policies, and when this last changed.
    members: (Option<(usize, usize)>, Instant),
    /// The last written status of the cluster's policies, the object's version after that, and when it was written.
    cluster_status: Option<(PoliciesStatus, u64, Instant)>,
    /// Beats with each reconciliation, and with each status update in it.
    heartbeat: Arc<Heartbeat>,
}

impl PolicyReconciler {
    pub fn new(key: ClusterKey, context: Context, cache: Arc<ObjectCache>) -> Self {
        Self {
            heartbeat: context.heartbeats.start(format!("the reconciler of the policies of RateLimitCluster {key}")),
            key,
            context,
            cache,
            pusher: PolicyPusher::default(),
            denials: DenialCounts::default(),
            writer: StatusWriter::default(),
            namespaces: NamespaceLabels::default(),
            members: (None, Instant::now()),
            cluster_status: None,
        }
    }

    /// Runs until the sender of `woken` is dropped.
    pub async fn run(mut self, mut woken: watch::Receiver<()>) {
        let mut pause = RETRY;
        loop {
            woken.mark_unchanged();
            self.heartbeat.beat();
            let started = Instant::now();
            let is_done = self.reconcile(&woken).await;
            self.context.metrics.reconciled(CONTROLLER, started.elapsed());
            pause = if is_done { RETRY } else { (2 * pause).min(STEADY) };
            let wait = timeout(if is_done { STEADY } else { pause }, woken.changed());
            match self.heartbeat.while_waiting(wait).await {
                Ok(Ok(())) => collect_changes(&mut woken).await,
                Ok(Err(_)) => break,
                Err(_) => {}
            }
        }
        self.context.metrics.forget(KIND, self.key.to_string());
    }

    /// Reconciles once. Returns whether the cluster matches the desired state.
    async fn reconcile(&mut self, woken: &watch::Receiver<()>) -> bool {
        let cluster = self.cache.cluster(&self.key);
        let cluster = cluster.as_deref();
        let needed = ["spec.allowedNamespaces", "spec.tenants", "spec.paused"];
        if cluster.is_some_and(|cluster| !needed.iter().all(|field| cluster.has_read(field))) {
            tracing::warn!(cluster = %self.key, "cannot parse the RateLimitCluster, so its policies are not changed");
            self.context.metrics.failed(CONTROLLER, "Unreadable");
            return false;
        }
        let is_listed = self.cache.has_listed_clusters(&self.key.namespace);
        if cluster.is_none() && is_listed == Some(false) {
            tracing::debug!(cluster = %self.key, "cannot list the namespace, so the policies are not changed");
            return false;
        }
        let cluster_spec = cluster.map(|cluster| &**cluster);
        if let Err(error) = self.read_namespaces(cluster_spec).await {
            tracing::warn!(cluster = %self.key, "its tenants are unknown, so the policies are not changed: {error}");
            self.context.metrics.failed(CONTROLLER, error.label());
            return false;
        }
        let policies = self.cache.policies();
        let candidates = select(&self.key, cluster_spec, is_listed.is_some(), &self.namespaces, policies);
        self.writer.settle(candidates.iter().map(|candidate| &**candidate.resource));
        let cluster = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
        let result = if let Some(cluster) = cluster {
            self.push_policies(&candidates, cluster).await
        } else {
            self.pusher = PolicyPusher::default();
            let (nothing, unknown) = (CurrentPolicies::default(), UnknownPolicies::default());
            let desired = DesiredPolicies::new(&candidates, &unknown, &nothing, &UnsupportedPolicies::new());
            PushResult { members: None, desired, problem: None }
        };
        self.record_members(result.members.as_ref());
        let is_reported = self.write_statuses(&candidates, &result, woken).await;
        self.update_metrics(&candidates);
        if let Some(cluster) = cluster.filter(|_| result.members.is_some()) {
            self.write_cluster_status(cluster, self.summary(&candidates, &result), is_reported).await;
        }
        is_reported && (result.problem.is_none() || candidates.is_empty())
    }

    /// Reads the labels that determine the tenants, if the cluster has any.
    async fn read_namespaces(&mut self, cluster: Option<&RateLimitCluster>) -> Result<(), Error> {
        if cluster.is_none_or(|cluster| cluster.spec.tenants.is_empty()) {
            return Ok(());
        }
        let policies = self.cache.policies().filter(|policy| ClusterKey::named_by(policy) == self.key);
        let namespaces = policies.map(|policy| policy_name(&policy).namespace).collect();
        self.namespaces.refresh(&self.context, namespaces).await
    }

    async fn push_policies(&mut self, candidates: &[Candidate], cluster: &RateLimitCluster) -> PushResult {
        let pods = self.cache.pods(&self.key);
        let unknown = self.cache.unknown_policies(cluster);
        let request = PushRequest {
            context: &self.context,
            pods: &pods,
            cluster_id: cluster_id(cluster),
            candidates,
            unknown: &unknown,
            is_paused: cluster.spec.paused,
        };
        let result = self.pusher.push(&request).await;
        if let Some(problem) = result.problem.as_ref().filter(|_| !candidates.is_empty()) {
            tracing::info!(cluster = %self.key, "the policies do not match the desired set yet: {problem}");
        }
        if !candidates.is_empty() && result.members.is_some() {
            self.denials.retain(candidates.iter().map(|candidate| &**candidate.resource));
            self.denials.refresh(&self.context.limiters, &pods).await;
            self.publish_use(candidates).await;
        }
        result
    }

    /// Publishes Events about the use of policies whose annotation asks for it.
    async fn publish_use(&mut self, candidates: &[Candidate]) {
        let asks = |policy: &QuotaPolicy| policy.annotations().get(USE_EVENTS).is_some_and(|value| value == "true");
        for candidate in candidates.iter().filter(|candidate| asks(&candidate.resource)) {
            if let Some(news) = self.denials.news_of(&candidate.resource) {
                self.context.events.publish_use(&candidate.resource.object_ref(&()), news == Use::Denied).await;
            }
        }
    }

    fn record_members(&mut self, members: Option<&LiveMembers>) {
        let revision = self.pusher.revision();
        let now = members.map(|members| (members.count(), members.enforcing(revision)));
        if self.members.0 != now {
            self.members = (now, Instant::now());
        }
    }

    /// Writes changed statuses. Returns whether all were written and all desired policies are in force.
    async fn write_statuses(
        &mut self,
        candidates: &[Candidate],
        result: &PushResult,
        woken: &watch::Receiver<()>,
    ) -> bool {
        let now = Time(Timestamp::now());
        let is_settled = self.members.1.elapsed() >= SETTLED;
        let mut writes = Vec::new();
        let mut is_done = true;
        for candidate in candidates {
            let current = self.writer.current(&candidate.resource);
            let state = self.state_of(candidate, result);
            match &state {
                PolicyState::Rejected { .. } => {}
                PolicyState::NotSent { .. } => {
                    is_done = false;
                    // If no node responds, the last known state of an accepted policy is still valid.
                    if is_accepted(current, candidate.resource.metadata.generation) {
                        continue;
                    }
                }
                PolicyState::Accepted { revision, members } => {
                    is_done &= members.is_some_and(|members| members.all_enforce(*revision));
                }
            }
            let denied_before =
                current.and_then(|status| status.denied_requests).map_or(0, |denied| denied.max(0).unsigned_abs());
            let denied = DeniedRequests {
                total: self.denials.total(&candidate.resource, denied_before),
                since_start: self.denials.since_start(&candidate.resource),
            };
            let mut update = policy_status(&candidate.resource, current, &self.key, &state, denied, &now);
            if let Some(status) = changed_status(current, update.status, is_settled) {
                update.status = status;
                writes.push(Write { policy: Arc::clone(&candidate.resource), update });
            }
        }
        let mut writes = writes.into_iter().peekable();
        while writes.peek().is_some() {
            let some = writes.by_ref().take(WRITES_IN_A_ROW).collect();
            is_done &= self.writer.write(&self.context, some, &self.heartbeat).await == 0;
            if woken.has_changed().unwrap_or(true) {
                return false;
            }
        }
        is_done
    }

    /// Updates the metrics of the policies' conditions, no matter who wrote them. A policy that is disabled on purpose is
    /// no reason for an alert.
    fn update_metrics(&self, candidates: &[Candidate]) {
        let statuses = candidates.iter().filter_map(|candidate| self.writer.current(&candidate.resource));
        let conditions = statuses.flat_map(|status| &status.conditions);
        let conditions = conditions.filter(|condition| condition.reason != Reason::Disabled.as_str());
        self.context.metrics.set_conditions(KIND, self.key.to_string(), conditions);
    }

    /// Writes the summary to the cluster's status; only occasionally while the policies change.
    async fn write_cluster_status(&mut self, cluster: &RateLimitCluster, now: PoliciesStatus, is_steady: bool) {
        let observed = cluster.status.as_ref().and_then(|status| status.policies.as_ref());
        let (current, is_due) = match &self.cluster_status {
            Some((written, version, at)) => {
                let is_observed = version_of(&cluster.metadata) >= *version;
                (if is_observed { observed } else { Some(written) }, at.elapsed() >= CLUSTER_STATUS_INTERVAL)
            }
            None => (observed, true),
        };
        if current == Some(&now) || !(is_steady || is_due) {
            return;
        }
        match write_cluster(&self.context, cluster, &now).await {
            Ok(version) => self.cluster_status = Some((now, version, Instant::now())),
            Err(error) if error.is_gone_or_replaced() => {}
            Err(error) => {
                self.context.metrics.failed(CONTROLLER, error.label());
                tracing::warn!("{error}");
            }
        }
    }

    /// Counts the policies that every live member enforces, and all that are not disabled.
    fn summary(&self, candidates: &[Candidate], result: &PushResult) -> PoliciesStatus {
        let enabled: Vec<_> = candidates
            .iter()
            .filter(|candidate| candidate.resource.spec.enforcement != Enforcement::Disabled)
            .collect();
        let is_enforced = |candidate: &&&Candidate| match self.state_of(candidate, result) {
            PolicyState::Accepted { revision, members } => members.is_some_and(|members| members.all_enforce(revision)),
            PolicyState::Rejected { .. } | PolicyState::NotSent { .. } => false,
        };
        let enforced = enabled.iter().filter(is_enforced).count();
        PoliciesStatus {
            enforced: Some(format!("{enforced}/{}", enabled.len())),
            revision: i64::try_from(self.pusher.revision()).unwrap_or(i64::MAX),
        }
    }

    fn state_of<'a>(&self, candidate: &Candidate, result: &'a PushResult) -> PolicyState<'a> {
        let name = policy_name(&candidate.resource);
        let current = self.pusher.current.as_ref().and_then(|current| current.own(&name));
        if let Some(rejection) = result.desired.rejected.get(&name) {
            // The policy stays in force, so its status stays valid, even if another operator version wrote it.
            if let Some(current) = current.filter(|current| self.is_reported(candidate, current)) {
                return PolicyState::Accepted { revision: current.revision, members: result.members.as_ref() };
            }
            return PolicyState::Rejected { rejection, is_kept: current.is_some() };
        }
        match (current, &candidate.policy) {
            (Some(CurrentPolicy { revision, content: Content::Known(current), .. }), Ok(policy))
                if current == policy =>
            {
                PolicyState::Accepted { revision: *revision, members: result.members.as_ref() }
            }
            _ => PolicyState::NotSent { why: result.problem.as_deref().unwrap_or("it is part of the next update") },
        }
    }

    /// Whether an operator that fully supported the policy has reported that the cluster has its current generation.
    fn is_reported(&self, candidate: &Candidate, current: &CurrentPolicy) -> bool {
        let status = self.writer.current(&candidate.resource);
        !candidate.resource.unknown().is_empty()
            && is_accepted(status, candidate.resource.metadata.generation)
            && status.and_then(|status| status.revision) == i64::try_from(current.revision).ok()
    }
}

async fn collect_changes(woken: &mut watch::Receiver<()>) {
    let end = sleep(COLLECT_MAX);
    tokio::pin!(end);
    loop {
        woken.mark_unchanged();
        tokio::select! {
            () = &mut end => return,
            changed = timeout(QUIET, woken.changed()) => if !matches!(changed, Ok(Ok(()))) { return },
        }
    }
}

fn is_accepted(status: Option<&QuotaPolicyStatus>, generation: Option<i64>) -> bool {
    status.is_some_and(|status| {
        status.observed_generation == generation
            && status.conditions.iter().any(|c| c.type_ == "Accepted" && c.status == "True")
    })
}

#[cfg(test)]
mod tests;
