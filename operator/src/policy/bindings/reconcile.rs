//! Reconciles the bindings of one cluster, after its policies. A cluster without bindings causes no calls.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use quorate_api::bindings::BindingSet;
use quorate_api::http::{ErrorCode, policy_ref};
use quorate_crds::cluster_status::OverridesStatus;
use quorate_crds::{ConditionType, RateLimitCluster, Reason};
use quorate_limits::binding::Binding;
use quorate_limits::feature_level::BINDINGS;
use quorate_limits::{Owner, Policy, PolicyName};
use tokio::time::Instant;

use super::plan::{BindingPlan, BindingPlanner, BindingRefusals};
use super::route_owners::RouteOwners;
use super::stored::{BindingRow, StoredBindings, document};
use crate::limiter::{CallError, Failure};
use crate::policy::admission::Rejection;
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::{ClusterDeliveries, Delivery};
use crate::policy::cache::describe::binding_warnings;
use crate::policy::cache::index::Lookup;
use crate::policy::definitions::{OF_BINDINGS, are_being_removed};
use crate::policy::overrides::reconcile::ClusterInputs;
use crate::policy::policies::cluster_view::ClusterView;
use crate::policy::retained_objects::RetainedObjects;

/// A binding that the nodes have refused is sent again after this time.
const REFUSED_FOR: Duration = Duration::from_secs(30);
/// Maximum number of bindings that are sent one by one in a reconciliation, to find those that the nodes refuse.
const SINGLES_MAX: usize = 16;

/// What the reconciler of the policies has learned from the nodes.
pub enum Contact<'a> {
    View(&'a ClusterView),
    /// No node reports a quorum. Until that `is_lasting`, bindings keep their state.
    None {
        why: &'a str,
        is_lasting: bool,
    },
}

#[derive(Debug, Default)]
pub struct BindingReconciler {
    /// `None` if they have to be read.
    stored: Option<StoredBindings>,
    retained: RetainedObjects,
    refusals: BindingRefusals,
    /// When the first of `refusals` was recorded.
    refused_at: Option<Instant>,
    /// The revision of the policies from which the warnings in the deliveries were computed.
    warned_at: u64,
}

/// The resources that one reconciliation is about.
struct BindingInputs<'a> {
    cluster: &'a ClusterInputs<'a>,
    /// Those that name the cluster.
    bindings: Vec<Arc<BindingSummary>>,
    owners: RouteOwners,
}

impl BindingReconciler {
    /// Returns whether every live member has the bindings that it should have.
    pub async fn reconcile(&mut self, cluster: &ClusterInputs<'_>, contact: Contact<'_>) -> bool {
        let Some(inputs) = self.inputs(cluster) else { return true };
        let view = match contact {
            Contact::View(view) => view,
            Contact::None { why, is_lasting } => {
                self.publish_unconfirmed(&inputs, why, is_lasting);
                return false;
            }
        };
        match self.push(&inputs, view).await {
            Ok((plan, problem)) => self.publish(&inputs, view, &plan, problem.as_deref()),
            Err(why) => {
                tracing::info!(cluster = %cluster.key, "cannot read the bindings: {why}");
                self.publish_unconfirmed(&inputs, &why, false);
                false
            }
        }
    }

    /// For `status.policies.bindings`; `None` if the cluster has none. While they are unknown, it keeps its value.
    pub fn status(&self, cluster: &RateLimitCluster) -> Option<OverridesStatus> {
        match self.stored.as_ref().filter(|stored| self.retained.is_about(cluster, &stored.cluster_id)) {
            Some(stored) => {
                Some(self.retained.status(&stored.cluster_id, stored.all_own().count())).filter(|it| it.count > 0)
            }
            None => recorded(cluster).cloned(),
        }
    }

    /// `None` if there is nothing to do.
    fn inputs<'a>(&self, cluster: &'a ClusterInputs<'a>) -> Option<BindingInputs<'a>> {
        let index = cluster.cache.bindings();
        let named = index.listed().filter(|binding| binding.cluster.as_ref() == Some(cluster.key));
        let bindings: Vec<_> = named.cloned().collect();
        let has_any = !bindings.is_empty() || self.status(cluster.cluster).is_some();
        has_any.then(|| BindingInputs { cluster, bindings, owners: RouteOwners::of(index.listed()) })
    }

    /// Sends what the cluster lacks. Returns what is left to do, and why. The error says why the bindings are unknown.
    async fn push(
        &mut self,
        inputs: &BindingInputs<'_>,
        view: &ClusterView,
    ) -> Result<(BindingPlan, Option<String>), String> {
        if self.refused_at.take_if(|at| at.elapsed() >= REFUSED_FOR).is_some() {
            self.refusals.clear();
        }
        if let Some(version) = view.version_without_accounts() {
            let none = StoredBindings::default();
            return Ok((self.planner(inputs, &none, Some(version)).plan(&inputs.bindings, BTreeSet::new()), None));
        }
        let is_current = |it: &StoredBindings| (&it.cluster_id, it.revision) == (&view.cluster_id, view.revision);
        self.stored = self.stored.take().filter(is_current);
        let plan = self.plan(inputs, view).await?;
        if plan.put.is_empty() && plan.delete.is_empty() {
            return Ok((plan, None));
        }
        if inputs.cluster.cluster.spec.paused {
            return Ok((plan, Some("the cluster's spec.paused is true".to_owned())));
        }
        let mut result = self.send(inputs, view, &plan.put, &plan.delete).await;
        if result.as_ref().is_err_and(|error| refusal(error, &plan.put).is_some()) {
            result = self.send_singly(inputs, view, plan).await;
        }
        let problem = result.err().map(|error| error.to_string());
        if let Some(problem) = &problem {
            tracing::info!(cluster = %inputs.cluster.key, "the bindings do not match the desired set yet: {problem}");
        }
        self.stored = None;
        Ok((self.plan(inputs, view).await?, problem))
    }

    /// Reads the cluster's bindings unless they are known, and compares them with the resources.
    async fn plan(&mut self, inputs: &BindingInputs<'_>, view: &ClusterView) -> Result<BindingPlan, String> {
        let &ClusterInputs { cluster, context, heartbeat, .. } = inputs.cluster;
        heartbeat.beat();
        let stored = if let Some(stored) = self.stored.take() {
            stored
        } else {
            let rows = context.limiters.bindings(&view.newest).await.map_err(|error| error.to_string())?;
            StoredBindings::new(&view.cluster_id, rows.revision, rows.bindings)
        };
        let names = stored.all_own().map(|(name, _)| name.clone());
        self.retained.update(cluster, &stored.cluster_id, recorded(cluster), names);
        self.retained.release_unless(|name| stored.own(name).is_some());
        for binding in &inputs.bindings {
            self.retained.release(&binding.name);
        }
        let departed = self.departed(inputs, &stored).await;
        let plan = self.planner(inputs, &stored, None).plan(&inputs.bindings, departed);
        self.stored = Some(stored);
        Ok(plan)
    }

    fn planner<'a>(
        &'a self,
        inputs: &'a BindingInputs<'_>,
        stored: &'a StoredBindings,
        older_version: Option<&'a str>,
    ) -> BindingPlanner<'a> {
        let admission = inputs.cluster.policies.admission;
        let labels = inputs.cluster.policies.labels;
        BindingPlanner { admission, labels, stored, owners: &inputs.owners, refusals: &self.refusals, older_version }
    }

    /// The stored bindings to delete whose resources do not name this cluster.
    async fn departed(&mut self, inputs: &BindingInputs<'_>, stored: &StoredBindings) -> BTreeSet<PolicyName> {
        let &ClusterInputs { key, context, cache, .. } = inputs.cluster;
        let mut departed = BTreeSet::new();
        let mut deleted = BTreeSet::new();
        let named: BTreeSet<_> = inputs.bindings.iter().map(|binding| &binding.name).collect();
        for (name, row) in stored.all_own().filter(|(name, _)| !named.contains(name) && !self.retained.contains(name)) {
            let resource = cache.bindings().find(name);
            match resource {
                Lookup::Absent => drop(deleted.insert(name.clone())),
                Lookup::Present(binding) if has_moved(inputs.cluster, &binding, row) => {
                    departed.insert(name.clone());
                }
                Lookup::Present(_) | Lookup::Unknown => {
                    departed.extend(self.planner(inputs, stored, None).exclusion(name, row).map(|_| name.clone()));
                }
            }
        }
        if deleted.is_empty() {
            return departed;
        }
        match are_being_removed(&context.client, OF_BINDINGS).await {
            Ok(false) => departed.append(&mut deleted),
            Ok(true) => {
                tracing::warn!(cluster = %key, "the CRDs are being removed, so {} bindings are retained", deleted.len());
                for name in deleted {
                    self.retained.retain(name);
                }
            }
            Err(why) => tracing::info!(cluster = %key, "bindings are not deleted yet: {why}"),
        }
        departed
    }

    /// Deleting a binding takes the complete set.
    async fn send(
        &self,
        inputs: &BindingInputs<'_>,
        view: &ClusterView,
        put: &[Binding],
        delete: &BTreeSet<PolicyName>,
    ) -> Result<(), CallError> {
        let &ClusterInputs { context, heartbeat, .. } = inputs.cluster;
        let mut bindings: Vec<_> = put.iter().map(document).collect();
        if !delete.is_empty() {
            let changed: BTreeSet<_> = put.iter().map(|binding| &binding.name).chain(delete).collect();
            let unchanged = self.stored.iter().flat_map(StoredBindings::all_own);
            bindings.extend(unchanged.filter(|(name, _)| !changed.contains(name)).map(|(_, row)| row.document()));
        }
        let owner = Some(Owner::Operator);
        let cluster_id = Some(view.cluster_id.clone());
        let set = BindingSet { owner, cluster_id, bindings, prune: Some(!delete.is_empty()) };
        heartbeat.beat();
        let result = context.limiters.apply_bindings(&view.newest, &set).await;
        context.metrics.bindings_pushed(match &result {
            Ok(_) => "taken",
            Err(error) if refusal(error, put).is_some() => "refused",
            Err(_) => "failed",
        });
        result.map(drop)
    }

    /// Nodes refuse a set as a whole. This sends its parts, so that one binding does not hold up the others.
    async fn send_singly(
        &mut self,
        inputs: &BindingInputs<'_>,
        view: &ClusterView,
        mut plan: BindingPlan,
    ) -> Result<(), CallError> {
        if !plan.delete.is_empty() {
            self.send(inputs, view, &[], &plan.delete).await?;
        }
        // A route is given up before another binding takes it.
        plan.put.sort_by_cached_key(|binding| {
            let before = self.stored.as_ref().and_then(|stored| stored.own(&binding.name));
            before.is_none_or(|row| row.routes.iter().all(|route| binding.routes.contains(route)))
        });
        for binding in plan.put.chunks(1).take(SINGLES_MAX) {
            let Err(error) = self.send(inputs, view, binding, &BTreeSet::new()).await else { continue };
            let Some(rejection) = refusal(&error, binding) else { return Err(error) };
            let summary = inputs.bindings.iter().find(|summary| binding.iter().any(|it| it.name == summary.name));
            if let Some(content) = summary.and_then(|summary| summary.content.clone().ok()) {
                self.refusals.insert(content.name.clone(), (content, rejection));
                self.refused_at.get_or_insert_with(Instant::now);
            }
        }
        Ok(())
    }

    /// Returns whether nothing is pending.
    fn publish(
        &mut self,
        inputs: &BindingInputs<'_>,
        view: &ClusterView,
        plan: &BindingPlan,
        problem: Option<&str>,
    ) -> bool {
        let &ClusterInputs { cluster, cache, .. } = inputs.cluster;
        let policies = inputs.cluster.policies.stored;
        let is_known = policies.revision > 0 && policies.outlines.whole().count() == policies.outlines.count();
        let has_new_policies =
            is_known && std::mem::replace(&mut self.warned_at, policies.revision) != policies.revision;
        let mut domains: HashMap<&str, Vec<&Policy>> = HashMap::new();
        for policy in policies.outlines.whole() {
            domains.entry(&policy.domain).or_default().push(policy);
        }
        let unsent: BTreeSet<_> = plan.put.iter().map(|binding| &binding.name).collect();
        let mut all = ClusterDeliveries::new();
        let mut is_done = plan.delete.is_empty() && unsent.is_empty();
        for summary in &inputs.bindings {
            let row = self.stored.as_ref().and_then(|stored| stored.own(&summary.name));
            let delivery = match (plan.verdicts.get(&summary.name), row, &summary.content) {
                (Some(Err(rejection)), ..) => {
                    rejected(rejection, row.is_some() && !plan.delete.contains(&summary.name))
                }
                (Some(Ok(conflicts)), Some(row), Ok(binding)) if !unsent.contains(&summary.name) => {
                    let (had_spread, warnings) = match cache.deliveries().of(cluster, summary) {
                        Some(Delivery::Stored { conflicts: before, is_on_every_member, warnings }) => {
                            (*is_on_every_member && before == conflicts, Some(warnings.clone()))
                        }
                        _ => (false, None),
                    };
                    // A new member that is catching up does not change the status of every binding.
                    let is_on_every_member = had_spread || view.members.all_enforce(row.listed.revision);
                    is_done &= is_on_every_member;
                    let warnings = warnings.filter(|_| !has_new_policies).or_else(|| {
                        let in_domain = domains.get(binding.domain.as_str()).into_iter().flatten().copied();
                        is_known.then(|| binding_warnings(binding, summary.rounded_weight.clone(), in_domain))
                    });
                    let warnings = warnings.unwrap_or_default();
                    Delivery::Stored { conflicts: conflicts.clone(), is_on_every_member, warnings }
                }
                _ => Delivery::NotSent(problem.unwrap_or("it is being sent").to_owned()),
            };
            all.insert(summary.name.clone(), (Arc::clone(summary), delivery));
        }
        cache.publish_deliveries(cluster, all);
        is_done
    }

    /// Publishes what is known without the nodes.
    fn publish_unconfirmed(&self, inputs: &BindingInputs<'_>, why: &str, is_lasting: bool) {
        let &ClusterInputs { cluster, cache, .. } = inputs.cluster;
        let none = StoredBindings::default();
        let stored = self.stored.as_ref().unwrap_or(&none);
        let plan = self.planner(inputs, stored, None).plan(&inputs.bindings, BTreeSet::new());
        let delivery = |summary: &Arc<BindingSummary>| {
            let before = cache.deliveries().of(cluster, summary).cloned();
            let was_pending = summary.reported(ConditionType::Accepted).is_none_or(|it| {
                [Reason::ClusterNotFound, Reason::ClusterDeleted].iter().any(|reason| reason.as_str() == it.reason)
            });
            let delivery = match (plan.verdicts.get(&summary.name), before) {
                (Some(Err(rejection)), _) => {
                    rejected(rejection, stored.own(&summary.name).is_some() && !plan.delete.contains(&summary.name))
                }
                (_, Some(before @ Delivery::Stored { .. })) if !is_lasting => before,
                // It keeps the status that it had before this operator started.
                (_, None) if !is_lasting && !was_pending => return None,
                _ => Delivery::NotSent(why.to_owned()),
            };
            Some((summary.name.clone(), (Arc::clone(summary), delivery)))
        };
        cache.publish_deliveries(cluster, inputs.bindings.iter().filter_map(delivery).collect());
    }
}

fn recorded(cluster: &RateLimitCluster) -> Option<&OverridesStatus> {
    cluster.status.as_ref()?.policies.as_ref()?.bindings.as_ref()
}

fn rejected(rejection: &Rejection, has_previous: bool) -> Delivery {
    if rejection.reason == Reason::NotSent {
        return Delivery::NotSent(rejection.message.clone());
    }
    Delivery::Rejected { rejection: rejection.clone(), has_previous }
}

/// Whether another cluster has the binding, and no gateway sends its routes to this one any more. Until then `clusterRef`
/// may be a typing error, and the routes stay limited.
fn has_moved(inputs: &ClusterInputs<'_>, binding: &BindingSummary, row: &BindingRow) -> bool {
    let other = binding.cluster.as_ref().filter(|named| *named != inputs.key);
    let Some(other) = other.and_then(|key| inputs.cache.active_cluster(key)) else { return false };
    let has_arrived = matches!(inputs.cache.deliveries().of(&other, binding), Some(Delivery::Stored { .. }));
    let is_used = |route: &String| inputs.cache.gateways().sends(&binding.route(route), inputs.key);
    let has_moved = has_arrived && !row.routes.iter().any(is_used);
    if has_moved {
        tracing::debug!(cluster = %inputs.key, binding = policy_ref(&binding.name), "it has moved to another cluster");
    }
    has_moved
}

/// Why the nodes do not take a binding, if sending it again would not help. The planner has excluded other conflicts.
fn refusal(error: &CallError, sent: &[Binding]) -> Option<Rejection> {
    let Failure::Refused { status, message, code, .. } = &error.failure else { return None };
    match *status {
        _ if *code == Some(ErrorCode::OlderMembers) && sent.iter().any(|it| it.feature_level() > BINDINGS) => {
            let message = "ModelUsage, Constant costs, HeaderDigest and pointers into claims need version 0.5 on all \
                           members, and a key with names needs 0.6; raise the cluster's spec.version and wait for the \
                           upgrade, or remove that part";
            Some(Rejection::new(Reason::Unsupported, message.to_owned()))
        }
        StatusCode::BAD_REQUEST => Some(Rejection::new(
            Reason::Unsupported,
            format!("the nodes reject the binding: {message}; raise the cluster's spec.version, or remove that part"),
        )),
        StatusCode::CONFLICT | StatusCode::PAYLOAD_TOO_LARGE => {
            Some(Rejection::new(Reason::TooMany, format!("the nodes do not take the binding: {message}")))
        }
        _ => None,
    }
}
