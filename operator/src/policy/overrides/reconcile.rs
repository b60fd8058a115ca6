//! Reconciles the overrides of one cluster, after its policies. It handles only those that have changed, whose policy has
//! changed, or that are pending.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::http::ErrorCode;
use quorate_crds::cluster_status::OverridesStatus;
use quorate_crds::conditions::Grace;
use quorate_crds::{RateLimitCluster, Reason};
use quorate_limits::PolicyName;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::drift::{NodeCalls, refresh};
use super::parent::Parent;
use super::plan::{OverrideDecision, OverrideWrite, decide};
use super::push::{OverridePusher, OverrideRefusals};
use super::status::{OverrideState, changed_override_status};
use super::stored::{StoredOverride, StoredOverrides};
use crate::context::Context;
use crate::heartbeat::Heartbeat;
use crate::limiter::{CallError, Failure};
use crate::names::ClusterKey;
use crate::policy::admission::Rejection;
use crate::policy::cache::ObjectCache;
use crate::policy::cache::index::Lookup;
use crate::policy::cache::override_summary::OverrideSummary;
use crate::policy::definitions::{OF_OVERRIDES, are_being_removed};
use crate::policy::fair_queue::FairQueue;
use crate::policy::grace::{self, GraceTimers};
use crate::policy::inbox::Inbox;
use crate::policy::policies::cluster_view::ClusterView;
use crate::policy::policies::plan::PolicyPlanner;
use crate::policy::retained_objects::RetainedObjects;
use crate::policy::status_writer::{StatusWrite, StatusWriter};

/// The interval at which stray and refused overrides are checked. It is shorter than that of idle reconciliations.
pub const RECHECK: Duration = Duration::from_secs(4);
const OLDER_MEMBER: &str = "a member runs an older version, or has just joined";

/// The cluster and the state of its policies.
pub struct ClusterInputs<'a> {
    pub key: &'a ClusterKey,
    pub cluster: &'a RateLimitCluster,
    pub context: &'a Context,
    pub cache: &'a ObjectCache,
    pub heartbeat: &'a Heartbeat,
    pub policies: PolicyPlanner<'a>,
}

/// What the cluster's status records.
fn recorded(cluster: &RateLimitCluster) -> Option<&OverridesStatus> {
    cluster.status.as_ref()?.policies.as_ref()?.overrides.as_ref()
}

impl ClusterInputs<'_> {
    fn parent(&self, policy: &PolicyName) -> Parent {
        let resource = self.cache.policies().find(policy);
        Parent::of(self.key, policy, &resource, &self.policies)
    }
}

/// All that the operator remembers about the overrides of one cluster.
#[derive(Debug, Default)]
pub struct OverrideReconciler {
    /// `None` until they were read completely.
    stored: Option<StoredOverrides>,
    retained: RetainedObjects,
    refusals: OverrideRefusals,
    /// The revision of the cluster's overrides at which refused ones were last sent again.
    retried_at: u64,
    /// Why the cluster takes no overrides at all.
    unsupported: Option<Rejection>,
    /// The version of a live member that does not know `priority` and `soft`. Overrides with them are not sent.
    older_version: Option<String>,
    /// Whether the cluster has refused the last overrides with these fields for its feature level.
    has_refused_newer: bool,
    /// The policies as the last decisions about their overrides have seen them.
    parents: HashMap<PolicyName, Parent>,
    /// The overrides that have changed, or that the cluster does not have as it should.
    pending: BTreeSet<PolicyName>,
    is_all_pending: bool,
    /// Stored overrides whose state may change without a notification: those without a policy, and those with a twin.
    strays: BTreeSet<PolicyName>,
    rechecked: Option<Instant>,
    /// The overrides whose status may be outdated.
    unreported: FairQueue,
    grace_timers: GraceTimers,
}

impl OverrideReconciler {
    pub fn add_pending(&mut self, mut names: BTreeSet<PolicyName>, is_all: bool) {
        // Even if its resource was deleted again, it has been seen.
        for name in &names {
            self.retained.release(name);
        }
        self.pending.append(&mut names);
        self.is_all_pending |= is_all;
    }

    /// Makes the cluster's overrides match the pending ones, and those of the `policies` that may have changed. `view` is
    /// `None` if the cluster or its policies could not be read.
    pub async fn push(
        &mut self,
        inputs: &ClusterInputs<'_>,
        policies: &BTreeSet<PolicyName>,
        view: Option<&ClusterView>,
    ) {
        if !inputs.cache.overrides().is_listed_anywhere() {
            return;
        }
        self.policies_changed(inputs, policies);
        self.recheck(inputs);
        let Some(view) = view else { return };
        if self.older_version.as_deref() != view.version_without_accounts() {
            self.older_version = view.version_without_accounts().map(str::to_owned);
            self.add_all(inputs);
        }
        let unsupported = match view.version_without_client_quotas() {
            Some(version) => Some(unsupported(inputs.key, &format!("a member runs version {version}"))),
            None => self.send(inputs, view).await.unwrap_or_else(|problem| {
                tracing::info!(cluster = %inputs.key, "the overrides may not match their resources yet: {problem}");
                None
            }),
        };
        if self.unsupported != unsupported {
            self.unsupported = unsupported;
            self.add_all(inputs);
        }
    }

    /// Checks the overrides that may have a new state, and writes their statuses. Returns whether nothing is left to do.
    pub async fn report(&mut self, inputs: &ClusterInputs<'_>, inbox: &Inbox) -> bool {
        let mut unreported = std::mem::take(&mut self.unreported);
        self.pending.extend(self.grace_timers.take_due(grace::now()));
        for name in std::mem::take(&mut self.pending) {
            if self.check(inputs, &name).is_some() {
                unreported.push(name);
            }
            consume_budget().await;
        }
        let writer = StatusWriter { context: inputs.context, cache: inputs.cache, heartbeat: inputs.heartbeat };
        writer.write(&mut unreported, inbox, |name| self.check(inputs, name)).await;
        self.unreported = unreported;
        self.pending.is_empty() && self.unreported.is_empty()
    }

    /// For `status.policies.overrides`. While they are unknown, it keeps its value.
    pub fn status(&self, cluster: &RateLimitCluster) -> Option<OverridesStatus> {
        let Some(stored) = self.stored.as_ref().filter(|stored| self.retained.is_about(cluster, &stored.cluster_id))
        else {
            return recorded(cluster).cloned();
        };
        Some(self.retained.status(&stored.cluster_id, stored.count()))
    }

    fn policies_changed(&mut self, inputs: &ClusterInputs<'_>, policies: &BTreeSet<PolicyName>) {
        let mut changed = BTreeSet::new();
        for policy in policies {
            if let Some(before) = self.parents.get(policy) {
                if *before == inputs.parent(policy) {
                    continue;
                }
                self.parents.remove(policy);
                changed.insert(policy.clone());
            }
            self.pending.extend(inputs.cache.overrides().names(policy).cloned());
        }
        // Resources that were deleted together with their policy are no longer in the cache.
        self.pending.extend(self.stored.iter().flat_map(|stored| stored.names_of(&changed)));
    }

    fn recheck(&mut self, inputs: &ClusterInputs<'_>) {
        if std::mem::take(&mut self.is_all_pending) {
            self.add_all(inputs);
        }
        if self.rechecked.is_some_and(|at| at.elapsed() < RECHECK) {
            return;
        }
        self.rechecked = Some(Instant::now());
        self.parents.retain(|_, parent| parent.is_here());
        self.pending.append(&mut self.strays);
        // Only a change of the cluster's overrides ends the cause of a refusal.
        let revision = self.stored.as_ref().map_or(0, |stored| stored.revision);
        if std::mem::replace(&mut self.retried_at, revision) != revision {
            self.retry_refused();
        }
    }

    fn retry_refused(&mut self) {
        for (name, refusal) in &mut self.refusals {
            refusal.is_due = true;
            self.pending.insert(name.clone());
        }
    }

    fn add_all(&mut self, inputs: &ClusterInputs<'_>) {
        self.parents.clear();
        let overrides = inputs.cache.overrides();
        let policies = inputs.cache.policies();
        self.pending.extend(policies.names(inputs.key).flat_map(|policy| overrides.names(policy)).cloned());
        self.pending.extend(self.stored.iter().flat_map(StoredOverrides::names));
        self.retry_refused();
    }

    /// Returns the rejection of all overrides if the cluster's feature level is too low.
    async fn send(&mut self, inputs: &ClusterInputs<'_>, view: &ClusterView) -> Result<Option<Rejection>, String> {
        let node = &NodeCalls { context: inputs.context, heartbeat: inputs.heartbeat, target: &view.newest };
        self.read(inputs, node, &view.cluster_id).await?;
        self.has_refused_newer = false;
        let mut writes = Vec::new();
        let pending = std::mem::take(&mut self.pending);
        for name in &pending {
            writes.extend(self.decide(inputs, name).1.write.map(|write| (name.clone(), write)));
            consume_budget().await;
        }
        self.pending = pending;
        let postponed = self.confirm_deletions(inputs, &mut writes).await.err();
        let Some(stored) = self.stored.as_mut().filter(|_| !writes.is_empty() && !inputs.cluster.spec.paused) else {
            return postponed.map_or(Ok(None), Err);
        };
        // In batches of their own, so that they hold up no others.
        let (newer, others) = writes.into_iter().partition(|(_, write)| write.needs_accounts());
        let mut pusher = OverridePusher { node, stored, refusals: &mut self.refusals };
        if is_refused_for_level(pusher.send(others).await)? {
            return Ok(Some(unsupported(inputs.key, OLDER_MEMBER)));
        }
        self.has_refused_newer = is_refused_for_level(pusher.send(newer).await)?;
        // One that has expired already is never reported as enforced.
        self.read(inputs, node, &view.cluster_id).await.map(|()| None)
    }

    /// Removes the deletions of resources that nobody has asked for, or of which that is not known yet.
    async fn confirm_deletions(
        &mut self,
        inputs: &ClusterInputs<'_>,
        writes: &mut Vec<(PolicyName, OverrideWrite)>,
    ) -> Result<(), String> {
        let is_gone = |(name, write): &(PolicyName, OverrideWrite)| {
            *write == OverrideWrite::Delete && inputs.cache.overrides().get(name).is_none()
        };
        let mut gone: Vec<_> = writes.extract_if(.., |write| is_gone(write)).collect();
        if gone.is_empty() {
            return Ok(());
        }
        inputs.heartbeat.beat();
        if are_being_removed(&inputs.context.client, OF_OVERRIDES).await? {
            tracing::warn!(cluster = %inputs.key, "the CRDs are being removed, so {} overrides are retained", gone.len());
            for (name, _) in gone {
                self.retained.retain(name);
            }
        } else {
            writes.append(&mut gone);
        }
        Ok(())
    }

    async fn read(&mut self, inputs: &ClusterInputs<'_>, node: &NodeCalls<'_>, cluster_id: &str) -> Result<(), String> {
        if let Some(stored) = self.stored.as_mut().filter(|stored| stored.cluster_id == cluster_id) {
            refresh(node, stored, &mut self.pending).await?;
        } else {
            self.stored = None;
            let mut stored = StoredOverrides::new(cluster_id);
            refresh(node, &mut stored, &mut BTreeSet::new()).await?;
            self.retried_at = stored.revision;
            self.stored = Some(stored);
            self.add_all(inputs);
        }
        if let Some(stored) = &self.stored {
            let cluster = inputs.cluster;
            self.pending.append(&mut self.retained.update(cluster, cluster_id, recorded(cluster), stored.names()));
        }
        Ok(())
    }

    /// Also returns the override's resource, if it exists.
    fn decide(
        &mut self,
        inputs: &ClusterInputs<'_>,
        name: &PolicyName,
    ) -> (Option<Arc<OverrideSummary>>, OverrideDecision) {
        let resource = inputs.cache.overrides().find(name);
        let stored = self.stored.as_ref().and_then(|stored| stored.get(name));
        if stored.is_none() {
            self.retained.release(name);
        }
        let Lookup::Present(summary) = resource else {
            let is_deleted = matches!(resource, Lookup::Absent) && !self.retained.contains(name);
            let write = stored.filter(|_| is_deleted).map(|_| OverrideWrite::Delete);
            return (None, OverrideDecision { write, state: None });
        };
        let parent = summary.policy.as_ref().map_or(&Parent::Unknown, |policy| {
            self.parents.entry(policy.clone()).or_insert_with(|| inputs.parent(policy))
        });
        // A copy that was restored next to the original does not follow the original's resources.
        if *parent != Parent::Elsewhere {
            self.retained.release(name);
        }
        let twins = self.stored.as_ref().map_or_default(|stored| stored.twins(name));
        let definition = |twin| inputs.cache.overrides().get(twin)?.content.as_ref().ok()?.definition();
        let definitions: Vec<_> = twins.iter().filter_map(definition).collect();
        if !twins.is_empty() {
            self.strays.extend(twins.iter().chain([name]).cloned());
        }
        let mut decision = decide(&summary, parent, stored, self.refusals.get(name), &definitions);
        if self.stored.is_none() {
            // All are decided again once the cluster's overrides were read.
            decision.write = None;
        }
        if let (Some(OverrideState::NotSent), Some(rejection)) = (&decision.state, &self.unsupported) {
            decision.state = Some(OverrideState::Rejected { rejection: rejection.clone(), has_previous: false });
        }
        self.wait_for_upgrade(&mut decision, stored.is_some_and(|stored| !stored.is_expired));
        (Some(summary), decision)
    }

    /// Rejects an override with `priority` or `soft` while the cluster cannot take it.
    fn wait_for_upgrade(&self, decision: &mut OverrideDecision, has_previous: bool) {
        let is_behind = self.older_version.is_some() || self.has_refused_newer;
        if !is_behind || !decision.write.as_ref().is_some_and(OverrideWrite::needs_accounts) {
            return;
        }
        let why = match &self.older_version {
            Some(version) => {
                decision.write = None;
                format!("a member runs version {version}")
            }
            None => OLDER_MEMBER.to_owned(),
        };
        if decision.state == Some(OverrideState::NotSent) {
            let message =
                format!("{why}, and priority and soft need 0.4; raise the cluster's spec.version, or remove that part");
            let rejection = Rejection::new(Reason::Unsupported, message);
            decision.state = Some(OverrideState::Rejected { rejection, has_previous });
        }
    }

    /// Remembers when the override has to be decided again. Returns its new status, if that differs.
    fn check(&mut self, inputs: &ClusterInputs<'_>, name: &PolicyName) -> Option<StatusWrite> {
        let (summary, OverrideDecision { write, state }) = self.decide(inputs, name);
        if write.is_some() {
            self.pending.insert(name.clone());
        }
        let stored = self.stored.as_ref().and_then(|stored| stored.get(name));
        let policy = summary.as_ref().and_then(|summary| summary.policy.as_ref());
        let is_followed =
            |stored: &StoredOverride| state.is_some() && policy.is_some_and(|it| it.name == *stored.policy);
        if stored.is_some_and(|stored| !is_followed(stored)) {
            self.strays.insert(name.clone());
        } else if state.is_none() {
            self.refusals.remove(name);
        }
        let summary = summary?;
        let stored_policy = match summary.policy.as_ref().and_then(|policy| self.parents.get(policy)) {
            Some(Parent::Stored { limits, .. }) => limits.as_deref(),
            _ => None,
        };
        let now = grace::now();
        let status = changed_override_status(&summary, stored_policy, &state?, now);
        let grace = status.as_ref().map_or(summary.grace(), |it| Grace::of(&it.conditions, summary.generation));
        self.grace_timers.set(name, grace, now);
        Some(StatusWrite::Override(summary, status?))
    }
}

/// A member that is down reports no version, so only a refusal says that it is too old. Other errors are returned.
fn is_refused_for_level(result: Result<(), CallError>) -> Result<bool, String> {
    let Err(error) = result else { return Ok(false) };
    match &error.failure {
        Failure::Refused { code: Some(ErrorCode::OlderMembers), .. } => Ok(true),
        _ => Err(error.to_string()),
    }
}

fn unsupported(cluster: &ClusterKey, why: &str) -> Rejection {
    let message = format!(
        "RateLimitCluster {cluster} takes no overrides: {why}, and they need 0.3 on every member; raise the cluster's \
         spec.version"
    );
    Rejection::new(Reason::Unsupported, message)
}
