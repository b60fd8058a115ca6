//! Reconciles the policies, overrides and bindings of one cluster after every change, and every few seconds to detect
//! changes by others.
//!
//! A reconciliation handles only the policies that have changed or are pending. It passes over all of them only after
//! the cluster's spec, its size or its stored policies were changed by somebody else.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::Resource as _;
use quorate_api::spec::Enforcement;
use quorate_crds::cluster_status::PoliciesStatus;
use quorate_crds::conditions::Grace;
use quorate_crds::{RateLimitCluster, Reason};
use quorate_limits::PolicyName;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::CONTROLLER;
use super::admission::Admission;
use super::announce::announce_edits;
use super::bindings::reconcile::{BindingReconciler, Contact};
use super::cache::index::PolicyLookup;
use super::cache::policy_summary::PolicySummary;
use super::cache::{ObjectCache, cluster_id};
use super::definitions::{OF_POLICIES, are_being_removed};
use super::fair_queue::FairQueue;
use super::grace::{self, GraceTimers};
use super::inbox::{ChangedNames, Inbox};
use super::overrides::reconcile::{ClusterInputs, OverrideReconciler};
use super::policies::account_edits::AccountEdits;
use super::policies::change::{Change, Changes};
use super::policies::cluster_view::ClusterView;
use super::policies::denials::DenialCounts;
use super::policies::plan::{Decision, PolicyPlanner, has_expired};
use super::policies::push::{PolicyPusher, PushRequest, SendResult};
use super::policies::report::{PushResult, policy_state};
use super::policies::retained::RetainedPolicies;
use super::policies::status::{DeniedRequests, LiveMembers, PolicyState, changed_status, policy_status};
use super::policies::stored::StoredPolicies;
use super::policies::tally::Tally;
use super::policies::unreachable::UnreachableLimits;
use super::policies::use_events::UseEvents;
use super::status_writer::{ClusterStatusWriter, StatusWrite, StatusWriter};
use crate::context::Context;
use crate::heartbeat::Heartbeat;
use crate::limiter::Target;
use crate::names::ClusterKey;

/// Maximum number of attempts in one reconciliation. Each is without the policies that were rejected before.
const ATTEMPTS_MAX: usize = 4;
/// A new number of members is reported in the policies after this time.
const SETTLED: Duration = Duration::from_secs(30);

/// Reconciles the policies of one cluster, and is all that the operator remembers about them.
pub struct PolicyReconciler {
    key: ClusterKey,
    context: Context,
    cache: Arc<ObjectCache>,
    pusher: PolicyPusher,
    account_edits: AccountEdits,
    retained: RetainedPolicies,
    /// The policies that have changed, or that the cluster does not have as it should.
    pending: BTreeSet<PolicyName>,
    /// The policies whose status may be outdated.
    unreported: FairQueue,
    /// The policies that not every live member enforces yet.
    spreading: BTreeSet<PolicyName>,
    /// The policies that wait for capacity.
    too_many: BTreeSet<PolicyName>,
    grace_timers: GraceTimers,
    /// Since when policies are disabled because they are no longer admitted, or have moved.
    disabled: HashMap<PolicyName, Timestamp>,
    /// The stored policies whose resources name another cluster. This task is not notified of their changes.
    elsewhere: BTreeSet<PolicyName>,
    overrides: OverrideReconciler,
    bindings: BindingReconciler,
    unreachable: UnreachableLimits,
    tally: Tally,
    denials: DenialCounts,
    use_events: UseEvents,
    cluster_status: ClusterStatusWriter,
    /// The number of members while all are live and enforce all policies, or 0 without a quorum, and since when.
    members: Option<(usize, Instant)>,
    /// Whether that has lasted for [`SETTLED`].
    is_settled: bool,
    /// Beats with each reconciliation, and with each request in it.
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
            account_edits: AccountEdits::default(),
            retained: RetainedPolicies::default(),
            pending: BTreeSet::new(),
            unreported: FairQueue::default(),
            spreading: BTreeSet::new(),
            too_many: BTreeSet::new(),
            grace_timers: GraceTimers::default(),
            disabled: HashMap::new(),
            elsewhere: BTreeSet::new(),
            overrides: OverrideReconciler::default(),
            bindings: BindingReconciler::default(),
            unreachable: UnreachableLimits::default(),
            tally: Tally::default(),
            denials: DenialCounts::default(),
            use_events: UseEvents::default(),
            cluster_status: ClusterStatusWriter::default(),
            members: None,
            is_settled: false,
        }
    }

    /// Runs until the notifier of `inbox` is dropped.
    pub async fn run(mut self, mut inbox: Inbox) {
        loop {
            let started = Instant::now();
            let is_done = self.reconcile(&mut inbox).await;
            self.context.metrics.reconciled(CONTROLLER, started.elapsed());
            if !self.heartbeat.while_waiting(inbox.wait(is_done)).await {
                return;
            }
        }
    }

    /// Reconciles once. Returns whether the cluster matches the desired state.
    async fn reconcile(&mut self, inbox: &mut Inbox) -> bool {
        let mut changed = inbox.take();
        if changed.is_all || !changed.overrides.is_empty() {
            self.unreachable.overrides_changed();
        }
        self.overrides.add_pending(std::mem::take(&mut changed.overrides), changed.is_all);
        // Even if its resource was deleted again, it has been seen.
        changed.names.iter().for_each(|name| self.retained.release(name));
        self.add_pending(changed);
        self.pending.append(&mut self.elsewhere);
        let Some(cluster) = self.cache.active_cluster(&self.key) else { return true };
        if !["spec.allowedNamespaces", "spec.tenants", "spec.paused"].iter().all(|field| cluster.has_read(field)) {
            tracing::warn!(cluster = %self.key, "cannot parse the RateLimitCluster, so its policies are not changed");
            self.context.metrics.failed(CONTROLLER, "Unreadable");
            return false;
        }
        let admission = Admission::of(&cluster);
        let pods = self.cache.pods(&self.key);
        let (result, view) = self.push(&cluster, &admission, &pods).await;
        if let Some(problem) = result.problem.as_ref().filter(|_| !self.pending.is_empty()) {
            tracing::info!(cluster = %self.key, "the policies do not match the desired set yet: {problem}");
        }
        // It borrows the state of the policies.
        let mut overrides = std::mem::take(&mut self.overrides);
        let current = view.as_ref().filter(|_| self.pusher.stored.is_some());
        overrides.push(&self.cluster_inputs(&cluster, &admission), &self.pending, current).await;
        if let Some(stored) = &self.pusher.stored {
            self.pending.append(&mut self.unreachable.update(stored, &self.cache).await);
        }
        self.record_members(&result);
        let has_bindings = self.push_bindings(&cluster, &admission, view.as_ref(), &result).await;
        if result.members.is_some() {
            self.count_denials(&pods).await;
        }
        self.report(&admission, &result, inbox).await;
        let is_done = overrides.report(&self.cluster_inputs(&cluster, &admission), inbox).await;
        self.overrides = overrides;
        let is_done = is_done && self.pending.is_empty() && self.spreading.is_empty() && self.unreported.is_empty();
        if let Some(status) = self.summary(&cluster, &result) {
            self.cluster_status.write(&self.context, &cluster, status, is_done).await;
        }
        is_done && has_bindings && (result.problem.is_none() || self.tally.names().next().is_none())
    }

    /// Returns whether every live member has the bindings that it should have.
    async fn push_bindings(
        &mut self,
        cluster: &RateLimitCluster,
        admission: &Admission,
        view: Option<&ClusterView>,
        result: &PushResult,
    ) -> bool {
        let why = result.problem.as_deref().unwrap_or_default();
        let contact = view.map_or(Contact::None { why, is_lasting: self.is_settled }, Contact::View);
        let mut bindings = std::mem::take(&mut self.bindings);
        let is_done = bindings.reconcile(&self.cluster_inputs(cluster, admission), contact).await;
        self.bindings = bindings;
        is_done
    }

    fn add_pending(&mut self, changed: ChangedNames) {
        self.pending.extend(changed.names);
        if changed.is_all {
            self.pending.extend(self.cache.policies().names(&self.key).cloned());
            self.pending.extend(self.pusher.stored.iter().flat_map(StoredPolicies::own_names).cloned());
        }
    }

    /// Makes the cluster's policies match the pending ones. If there are none, it only reads the cluster's members.
    /// Also returns what a node has reported last.
    async fn push(
        &mut self,
        cluster: &RateLimitCluster,
        admission: &Admission,
        pods: &[Target],
    ) -> (PushResult, Option<ClusterView>) {
        let context = &self.context.clone();
        let heartbeat = &Arc::clone(&self.heartbeat);
        let key = &self.key.clone();
        let resource = &cluster.object_ref(&());
        let request = PushRequest { context, heartbeat, key, resource, pods, cluster_id: cluster_id(cluster) };
        let started = Instant::now();
        let mut has_sent = false;
        let mut latest = None;
        let mut problem = None;
        for _ in 0..ATTEMPTS_MAX {
            let (view, is_outdated) = match self.pusher.read(&request).await {
                Ok(read) => read,
                Err(why) => {
                    problem = Some(why);
                    break;
                }
            };
            let view = latest.insert(view);
            let mut changes = self.plan(cluster, admission, is_outdated);
            let postponed = self.confirm_deletions(&mut changes).await.err();
            problem = (cluster.spec.paused && !changes.is_empty())
                .then(|| "the cluster's spec.paused is true, so its policies are not changed".to_owned())
                .or(postponed);
            if let Some(stored) = self.pusher.stored.as_ref().filter(|_| !cluster.spec.paused) {
                let writer = StatusWriter { context, cache: &self.cache, heartbeat };
                let waits = announce_edits(&writer, &mut self.account_edits, &stored.outlines, &mut changes).await;
                problem = problem.or(waits);
            }
            if changes.is_empty() || cluster.spec.paused {
                break;
            }
            let frees_capacity = self.frees_capacity(&changes);
            let (label, is_final) = match self.pusher.send(&request, view, changes).await {
                SendResult::Accepted => {
                    has_sent = true;
                    if frees_capacity {
                        self.pusher.refusals.retain(|_, (_, rejection)| rejection.reason != Reason::TooMany);
                        self.pending.append(&mut self.too_many);
                    }
                    ("taken", self.pusher.stored.is_some())
                }
                SendResult::Retry(why) => {
                    problem = Some(why);
                    ("again", false)
                }
                SendResult::Failed(why) => {
                    problem = Some(why);
                    ("failed", true)
                }
            };
            context.metrics.policies_pushed(label);
            if is_final {
                break;
            }
        }
        if has_sent && let Some(view) = self.pusher.wait_until_enforced(&request).await {
            if view.members.all_enforce(self.pusher.revision()) {
                context.metrics.policy_spread.observe(started.elapsed().as_secs_f64());
            }
            latest = Some(view);
        }
        let is_complete = latest.as_ref().is_some_and(|view| view.is_complete);
        (PushResult { members: latest.as_ref().map(|view| view.members.clone()), is_complete, problem }, latest)
    }

    /// The changes that the pending policies need. `is_outdated` means that all have to be checked.
    fn plan(&mut self, cluster: &RateLimitCluster, admission: &Admission, is_outdated: bool) -> Changes {
        let Some(stored) = &self.pusher.stored else { return Changes::new() };
        let is_all = is_outdated || !self.retained.is_about(cluster, stored);
        if is_all {
            self.retained.update(cluster, stored);
        }
        let now = Timestamp::now();
        let mut names = self.retained.prune(cluster);
        names.extend(self.disabled.iter().filter(|(_, since)| has_expired(**since, now)).map(|(name, _)| name.clone()));
        self.add_pending(ChangedNames { names, is_all, ..ChangedNames::default() });
        let resource = |name| (name, self.cache.policies().lookup(&self.key, name));
        let policies: Vec<_> = self.pending.iter().map(resource).collect();
        for (name, _) in policies.iter().filter(|(_, resource)| matches!(resource, PolicyLookup::Present(_))) {
            self.retained.release(name);
        }
        self.planner(admission).plan(policies)
    }

    /// Removes the deletions of resources that nobody has asked for, or of which that is not known yet.
    async fn confirm_deletions(&mut self, changes: &mut Changes) -> Result<(), String> {
        let is_gone = |name: &PolicyName, change: &mut Change| {
            *change == Change::Delete && self.cache.policies().get(name).is_none()
        };
        let mut gone: Changes = changes.extract_if(.., is_gone).collect();
        if gone.is_empty() {
            return Ok(());
        }
        self.heartbeat.beat();
        if are_being_removed(&self.context.client, OF_POLICIES).await? {
            tracing::warn!(cluster = %self.key, "the CRDs are being removed, so {} policies are retained", gone.len());
            for name in gone.into_keys() {
                self.retained.retain(name);
            }
        } else {
            changes.append(&mut gone);
        }
        Ok(())
    }

    fn planner<'a>(&'a self, admission: &'a Admission) -> PolicyPlanner<'a> {
        static UNKNOWN: LazyLock<StoredPolicies> = LazyLock::new(StoredPolicies::default);
        PolicyPlanner {
            home: &self.key.namespace,
            admission,
            labels: &self.cache.labels,
            stored: self.pusher.stored.as_ref().unwrap_or(&UNKNOWN),
            retained: &self.retained,
            refusals: &self.pusher.refusals,
            disabled: &self.disabled,
            // A status has whole seconds.
            now: Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default(),
        }
    }

    fn cluster_inputs<'a>(&'a self, cluster: &'a RateLimitCluster, admission: &'a Admission) -> ClusterInputs<'a> {
        let Self { key, context, cache, heartbeat, .. } = self;
        ClusterInputs { key, cluster, context, cache, heartbeat, policies: self.planner(admission) }
    }

    fn frees_capacity(&self, changes: &Changes) -> bool {
        let Some(stored) = &self.pusher.stored else { return false };
        changes.iter().any(|(name, change)| match change {
            Change::Put(_, fingerprint) => stored.size(name).exceeds(fingerprint.size),
            Change::Disable => false,
            Change::Delete => true,
        })
    }

    fn record_members(&mut self, result: &PushResult) {
        let members = result.members.as_ref().filter(|it| result.is_complete && it.all_enforce(self.pusher.revision()));
        let count = if result.members.is_none() { Some(0) } else { members.map(LiveMembers::count) };
        if self.members.map(|(before, _)| before) != count {
            self.members = count.map(|count| (count, Instant::now()));
        }
        let is_settled = self.members.is_some_and(|(_, since)| since.elapsed() >= SETTLED);
        if is_settled && !self.is_settled {
            self.pending.extend(self.tally.names().cloned());
        }
        self.is_settled = is_settled;
    }

    async fn count_denials(&mut self, pods: &[Target]) {
        if self.cache.policies().names(&self.key).next().is_none() {
            return;
        }
        let changed = self.denials.refresh(&self.context.limiters, pods).await;
        self.add_pending(changed);
        for (name, news) in self.denials.take_news() {
            if matches!(
                self.cache.policies().lookup(&self.key, &name),
                PolicyLookup::Absent | PolicyLookup::Elsewhere { .. }
            ) {
                continue;
            }
            self.use_events.add(&self.cache, name, news);
        }
        self.use_events.publish(&self.cache, &self.context.events);
    }

    /// Checks the policies that may have a new state, and writes their statuses.
    async fn report(&mut self, admission: &Admission, result: &PushResult, inbox: &Inbox) {
        let mut unreported = std::mem::take(&mut self.unreported);
        let mut names = std::mem::take(&mut self.pending);
        names.append(&mut self.spreading);
        names.extend(self.grace_timers.take_due(grace::now()));
        for name in names {
            if self.check(&name, admission, result).is_some() {
                unreported.push(name);
            }
            consume_budget().await;
        }
        let context = &self.context.clone();
        let cache = &Arc::clone(&self.cache);
        let heartbeat = &Arc::clone(&self.heartbeat);
        let writer = StatusWriter { context, cache, heartbeat };
        writer.write(&mut unreported, inbox, |name| self.check(name, admission, result)).await;
        self.unreported = unreported;
    }

    /// Records the state of a policy. Returns its new status, if that differs.
    fn check(&mut self, name: &PolicyName, admission: &Admission, result: &PushResult) -> Option<StatusWrite> {
        let resource = self.cache.policies().lookup(&self.key, name);
        let decision = self.planner(admission).decide(name, &resource);
        self.record(name, &decision);
        let is_stored = self.pusher.stored.as_ref().is_some_and(|stored| stored.own(name).is_some());
        if is_stored && !self.retained.contains(name) && matches!(resource, PolicyLookup::Elsewhere { .. }) {
            self.elsewhere.insert(name.clone());
        }
        let PolicyLookup::Present(policy) = resource else {
            self.tally.remove(name);
            self.denials.forget(name);
            self.pusher.refusals.remove(name);
            self.account_edits.forget(name);
            return None;
        };
        let state = policy_state(&policy, &decision, self.pusher.stored.as_ref(), result);
        let mut in_force_since = None;
        if let Some(PolicyState::Accepted { revision, members }) = &state {
            in_force_since = Some(*revision);
            if !members.is_some_and(|members| members.all_enforce(*revision)) {
                self.spreading.insert(name.clone());
            }
        }
        if policy.enforcement == Enforcement::Disabled {
            self.tally.remove(name);
        } else {
            self.tally.set(name, in_force_since);
        }
        let current = policy.status.as_ref();
        let reported = current.and_then(|status| status.denied_requests).map_or(0, |count| count.max(0).unsigned_abs());
        let denied = DeniedRequests {
            total: self.denials.total(&policy, reported),
            since_start: self.denials.since_start(&policy),
        };
        let mut first_warnings = self.account_edits.warnings(&policy);
        first_warnings.extend(self.unreachable.warning(name).cloned());
        let warned = (!first_warnings.is_empty()).then(|| PolicySummary {
            warnings: first_warnings.iter().chain(&policy.warnings).cloned().collect(),
            ..PolicySummary::clone(&policy)
        });
        let now = grace::now();
        let mut update = policy_status(warned.as_ref().unwrap_or(&policy), &state?, denied, &Time(now));
        self.grace_timers.set(name, Grace::of(&update.status.conditions, policy.generation), now);
        update.status = changed_status(current, update.status, self.is_settled)?;
        Some(StatusWrite::Policy(policy, update))
    }

    /// Remembers when the policy has to be decided again.
    fn record(&mut self, name: &PolicyName, decision: &Decision) {
        if decision.change.is_some() {
            self.pending.insert(name.clone());
        }
        if decision.rejection.as_ref().is_some_and(|rejection| rejection.reason == Reason::TooMany) {
            self.too_many.insert(name.clone());
        } else {
            self.too_many.remove(name);
        }
        match decision.disabled_since {
            Some(since) => self.disabled.insert(name.clone(), since),
            None => self.disabled.remove(name),
        };
    }

    /// The policies' part of the cluster's status; `None` if it is unknown.
    fn summary(&self, cluster: &RateLimitCluster, result: &PushResult) -> Option<PoliciesStatus> {
        let stored = self.pusher.stored.as_ref().filter(|stored| self.retained.is_about(cluster, stored))?;
        let nobody = self.is_settled.then(LiveMembers::default);
        Some(PoliciesStatus {
            enforced: Some(self.tally.text(result.members.as_ref().or(nobody.as_ref())?)),
            revision: i64::try_from(stored.revision).unwrap_or(i64::MAX),
            overrides: self.overrides.status(cluster),
            bindings: self.bindings.status(cluster),
            ..self.retained.status()
        })
    }
}

#[cfg(test)]
mod tests;
