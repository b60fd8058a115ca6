//! Reconciles a `RateLimitCluster` by one step: validate, observe, plan, write the status, build and apply. An
//! operation is recorded in the status before anything is changed, so after a crash the next operator can continue it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::{Api, Resource as _};
use quorate_crds::cluster::CLUSTER_KIND;
use quorate_crds::cluster_security::Issuer;
use quorate_crds::cluster_status::RateLimitClusterStatus;
use quorate_crds::conditions::Finding;
use quorate_crds::{FieldError, RateLimitCluster};
use tokio::time::timeout;

use super::apply::{Applier, Outcome};
use super::backup::{Backups, set_backed_up};
use super::issuer::{node_certificate, request_certificate};
use super::leader_poll::{PolledLeader, clocks_in};
use super::observe::{Observation, observe};
use super::plan::{Plan, Step};
use super::prepare::{Prepared, desired_cluster, prepare};
use super::records::Records;
use super::renewal::renew;
use super::requeue::{AFTER_STEP, OTHER_ISSUER, WAITING, at_rest, until_stalled};
use super::slots::Slots;
use super::state::ClusterState;
use super::status::{self, StatusUpdate};
use super::stuck_pods::StuckPods;
use super::validate::DesiredCluster;
use super::{CONTROLLER, capacity, conditions, deleted_claims, inheritance, key_store};
use crate::context::{ClusterObject, Context};
use crate::error::Error;
use crate::keys::Keys;
use crate::names::{CLUSTER_FIELD_MANAGER, ClusterKey};
use crate::write_status::write_status;

const RECONCILE_MAX: Duration = Duration::from_secs(30);

/// Reconciles clusters. All reconciliations of one controller share it.
pub(super) struct Reconciler {
    pub context: Context,
    pub records: Records,
    pub slots: Slots,
}

pub(super) async fn reconcile(cluster: Arc<ClusterObject>, reconciler: Arc<Reconciler>) -> Result<Action, Error> {
    let key = ClusterKey::of(&*cluster);
    let took = reconciler.records.with(&key, |record| record.took);
    let Some(_slot) = reconciler.slots.acquire(took).await else { return Ok(Action::await_change()) };
    let started = Instant::now();
    let result = timeout(RECONCILE_MAX, Box::pin(reconciler.reconcile(&key))).await;
    reconciler.context.metrics.reconciled(CONTROLLER, started.elapsed());
    reconciler.records.with(&key, |record| record.took = started.elapsed());
    let result = result.unwrap_or_else(|_| {
        let what = format!("reconciling RateLimitCluster {key}");
        Err(Error::TooSlow { what, seconds: RECONCILE_MAX.as_secs() })
    });
    match result {
        Ok(Some(action)) => {
            let was_error_reported = reconciler.records.with(&key, |record| {
                record.requeue.succeeded();
                record.errors.succeeded()
            });
            // If an error was reported, reconcile again soon to remove it from the status.
            Ok(if was_error_reported { Action::requeue(AFTER_STEP) } else { action })
        }
        Ok(None) => {
            reconciler.forget(&key);
            Ok(Action::await_change())
        }
        // Nothing can be created in this namespace, and its objects will be deleted.
        Err(error) if error.is_end_of_namespace() => {
            tracing::debug!(cluster = %key, "its namespace is being deleted: {error}");
            Ok(Action::requeue(WAITING * 5))
        }
        Err(error) => Err(error),
    }
}

/// Returns how long to wait after an error. The delay grows with each error.
#[allow(clippy::needless_pass_by_value, reason = "as the controller calls it")]
pub(super) fn after_error(cluster: Arc<ClusterObject>, error: &Error, reconciler: Arc<Reconciler>) -> Action {
    let key = ClusterKey::of(&*cluster);
    let pause = reconciler.records.with(&key, |record| record.requeue.after_error());
    reconciler.context.metrics.failed(CONTROLLER, error.label());
    tracing::warn!(
        cluster = %key,
        reason = error.label(),
        ?pause,
        "reconciliation failed and will be retried: {error}"
    );
    Action::requeue(pause)
}

impl Reconciler {
    pub fn new(context: Context) -> Self {
        Self { context, records: Records::default(), slots: Slots::default() }
    }

    /// Removes everything that the operator remembers about a deleted cluster.
    pub fn forget(&self, key: &ClusterKey) {
        self.records.forget(key);
        self.context.metrics.forget(CLUSTER_KIND, key.to_string());
        self.context.metrics.set_backups(&key.to_string(), None, false);
        self.context.metrics.set_data_loss(&key.to_string(), None);
        self.context.limiters.forget_keys(key);
        let context = self.context.clone();
        let key = key.clone();
        tokio::spawn(async move {
            if let Err(error) = key_store::forget(&context, &key).await {
                tracing::warn!(cluster = %key, "cannot delete the keys of a deleted cluster: {error}");
            }
        });
    }

    /// Returns `None` if the cluster no longer exists.
    async fn reconcile(&self, key: &ClusterKey) -> Result<Option<Action>, Error> {
        let api: Api<ClusterObject> = Api::namespaced(self.context.client.clone(), &key.namespace);
        // The object from the watch may be older than the last write, so read it again.
        let found = api.get_opt(&key.name).await.map_err(Error::api(format!("reading RateLimitCluster {key}")))?;
        let Some(cluster) = found else { return Ok(None) };
        let desired = match desired_cluster(&cluster) {
            Ok(desired) => desired,
            Err(errors) => return Box::pin(self.invalid_spec(key, &cluster, &errors)).await.map(Some),
        };
        let result = Box::pin(self.step(key, &cluster, &desired)).await;
        // The step may have failed before it applied the keys, and may do so for months.
        if result.is_err()
            && let Err(error) = Box::pin(renew(&self.context, &self.records, &cluster)).await
        {
            tracing::debug!(cluster = %key, "cannot renew its certificate either: {error}");
        }
        result.map(Some)
    }

    /// Reports an invalid spec. Only the certificates are still renewed.
    async fn invalid_spec(
        &self,
        key: &ClusterKey,
        cluster: &ClusterObject,
        errors: &[FieldError],
    ) -> Result<Action, Error> {
        self.records.with(key, |record| record.leader = None);
        let renewed = renew(&self.context, &self.records, cluster).await;
        let before = cluster.status.clone().unwrap_or_default();
        let mut findings = conditions::invalid_spec(errors);
        Box::pin(deleted_claims::report(&self.context, cluster, &mut findings)).await;
        let mut next = status::after_error(&before, cluster.metadata.generation, findings, &now());
        if let Ok(Some(expires)) = renewed {
            next.status.certificate_expires_at = status::time(expires);
        }
        self.report(key, cluster, &before, next).await?;
        Ok(Action::requeue(at_rest(key, renewed?)))
    }

    async fn step(&self, key: &ClusterKey, cluster: &ClusterObject, desired: &DesiredCluster) -> Result<Action, Error> {
        let generation = cluster.metadata.generation;
        let known = self.records.with(key, |record| std::mem::take(&mut record.machines));
        let observation = match Box::pin(observe(&self.context, desired, known)).await {
            Ok(observed) => observed,
            Err(error) => {
                if let Some(message) = self.failed(key, &error, generation) {
                    self.report_error(key, cluster, conditions::api_error(&key.name, &message)).await?;
                }
                return Err(error);
            }
        };
        let requested = request_certificate(&self.context, &self.records, desired).await;
        let issued = node_certificate(&self.context, desired).await;
        let before = cluster.status.clone().unwrap_or_default();
        let prepared = prepare(desired, &observation, issued, &before, self.context.is_in_pod);
        let Prepared { desired, keys, mut state, mut plan } = match prepared {
            Ok(prepared) => prepared,
            Err(error) => return Box::pin(self.invalid_spec(key, cluster, &[error])).await,
        };
        let desired = &desired;
        state.encryption.problem = requested.err().or(state.encryption.problem);
        state.api_error = self.records.with(key, |record| record.errors.reported(generation));
        state.capacity = capacity::reconcile(&self.context, desired, &observation, &before, plan.pods.is_some()).await;
        let stuck = StuckPods { context: &self.context, records: &self.records, desired, observation: &observation };
        Box::pin(stuck.explain(&mut state, &before)).await;
        self.remember(key, &before, &observation, &state, &mut plan);
        let backups = Backups {
            context: &self.context,
            records: &self.records,
            desired,
            observation: &observation,
            state: &state,
            plan: &plan,
            now: Timestamp::now(),
        };
        let (backup, restore, backup_delay) = Box::pin(backups.reconcile(&before)).await;
        let status = |before: &RateLimitClusterStatus, state: &ClusterState, plan: &Plan| {
            let mut update = status::status(before, generation, desired, &observation, state, plan, &now());
            (update.status.backup, update.status.restore) = (backup.clone(), restore.clone());
            update
        };
        // Written before anything is changed, so that the operation is recorded.
        let before = self.report(key, cluster, &before, status(&before, &state, &plan)).await?;
        let applier = Applier { context: &self.context, records: &self.records, desired, observation: &observation };
        match act(key, applier, keys.as_ref(), &state, &plan).await {
            Ok(None) => {
                let delay = self.delay(desired, &plan, &state, &observation).min(backup_delay);
                Ok(Action::requeue(delay.min(until_stalled(&before, Timestamp::now()))))
            }
            Ok(Some((Outcome::Done, step))) => {
                let delay = self.records.with(key, |record| record.requeue.after_step(&step, Instant::now()));
                Ok(Action::requeue(delay))
            }
            Ok(Some((Outcome::Rejected(what), step))) => {
                tracing::info!(cluster = %key, "the next step waits for {what}");
                let plan = Plan { waits_for: what.clone(), ..plan };
                self.report(key, cluster, &before, status(&before, &state, &plan)).await?;
                Ok(Action::requeue(self.records.with(key, |record| {
                    record.rejected_step = Some((step, what));
                    record.requeue.waiting(Instant::now())
                })))
            }
            Err(error) => {
                if let Some(message) = self.failed(key, &error, generation) {
                    state.api_error = Some(message);
                    self.report(key, cluster, &before, status(&before, &state, &plan)).await?;
                }
                Err(error)
            }
        }
    }

    /// If the next step is the one that was rejected last, the plan keeps what that waits for.
    fn remember(
        &self,
        key: &ClusterKey,
        before: &RateLimitClusterStatus,
        observation: &Observation,
        state: &ClusterState,
        plan: &mut Plan,
    ) {
        self.records.with(key, |record| {
            record.requeue.observed_pods(&observation.pods, Instant::now());
            let rejected = record.rejected_step.take().filter(|(step, _)| plan.step.as_ref() == Some(step));
            if let Some((_, what)) = rejected {
                plan.waits_for = what;
            }
            if plan.operation.is_some() || !plan.waits_for.is_empty() {
                record.machines.clone_from(&observation.machines);
            }
            record.leader = state.membership.as_ref().and_then(|membership| {
                let target = observation.target_of(membership.leader)?;
                let leader = observation.leader()?;
                let clocks = clocks_in(leader, status::clocks_message(before)).unwrap_or_default();
                let known = membership.clone();
                let keys = leader.keys.clone();
                Some(PolledLeader { target, known, keys, clocks, feature_level: leader.feature_level })
            });
        });
    }

    /// The delay without a step. It is short without a leader, because there is nothing to poll.
    fn delay(
        &self,
        desired: &DesiredCluster,
        plan: &Plan,
        state: &ClusterState,
        observation: &Observation,
    ) -> Duration {
        let key = &desired.key();
        let is_waiting = plan.operation.is_some()
            || !plan.waits_for.is_empty()
            || state.membership.is_none()
            || state.capacity.needs_retry
            || state.encryption.is_rotating
            || state.encryption.is_renewing
            || state.encryption.problem.is_some();
        if is_waiting {
            self.records.with(key, |record| record.requeue.waiting(Instant::now()))
        } else if desired.spec.tls.as_ref().is_some_and(|tls| tls.issuer != Issuer::Operator) {
            at_rest(key, observation.certificate_expires).min(OTHER_ISSUER)
        } else {
            at_rest(key, observation.certificate_expires)
        }
    }

    /// Records an error, and returns the message to report, if any. A namespace that is being deleted is not an error.
    fn failed(&self, key: &ClusterKey, error: &Error, generation: Option<i64>) -> Option<String> {
        if error.is_end_of_namespace() {
            return None;
        }
        self.records.with(key, |record| record.errors.failed(error, generation, Instant::now()))
    }

    /// Reports an error that prevented an observation. The rest of the status stays unchanged.
    async fn report_error(
        &self,
        key: &ClusterKey,
        cluster: &RateLimitCluster,
        mut findings: Vec<Finding>,
    ) -> Result<(), Error> {
        Box::pin(deleted_claims::report(&self.context, cluster, &mut findings)).await;
        let before = cluster.status.clone().unwrap_or_default();
        let next = status::after_error(&before, cluster.metadata.generation, findings, &now());
        self.report(key, cluster, &before, next).await.map(drop)
    }

    /// Writes the status if it has changed, publishes Events for the changes, and returns the current status.
    async fn report(
        &self,
        key: &ClusterKey,
        cluster: &RateLimitCluster,
        before: &RateLimitClusterStatus,
        mut update: StatusUpdate,
    ) -> Result<RateLimitClusterStatus, Error> {
        let context = &self.context;
        let do_backups_fail = set_backed_up(&mut update, cluster, &now());
        context.metrics.set_conditions(CLUSTER_KIND, key.to_string(), &update.status.conditions);
        context.metrics.set_backups(&key.to_string(), update.status.backup.as_ref(), do_backups_fail);
        context.metrics.set_data_loss(&key.to_string(), Some(&update.status));
        // The status of the policies belongs to another field manager.
        let next = RateLimitClusterStatus { policies: before.policies.clone(), ..update.status.clone() };
        if next == *before {
            return Ok(next);
        }
        self.records.with(key, |record| record.requeue.changed(Instant::now()));
        write_status::<ClusterObject>(&context.client, CLUSTER_FIELD_MANAGER, &cluster.metadata, &update.status)
            .await?;
        context.events.publish_changes(&cluster.object_ref(&()), &before.conditions, &update.findings).await;
        Ok(next)
    }
}

/// Applies the keys and the objects, and then performs the step, if there is one. Certificates are renewed even while
/// the cluster is paused, because they expire.
async fn act(
    key: &ClusterKey,
    applier: Applier<'_>,
    keys: Option<&Keys>,
    state: &ClusterState,
    plan: &Plan,
) -> Result<Option<(Outcome, Step)>, Error> {
    if let Some(keys) = keys {
        applier.apply_keys(keys).await?;
    }
    if let Some(pods) = plan.pods {
        applier.apply_objects(state.size(pods)).await?;
    }
    if plan.pods.is_some() {
        let updated = inheritance::update(applier.context, applier.desired, applier.observation).await;
        // A refused label must not delay a repair.
        if plan.step.is_none() {
            updated?;
        }
    }
    let Some(next) = &plan.step else { return Ok(None) };
    tracing::info!(cluster = %key, operation = ?plan.operation, "{next}");
    let outcome = applier.perform(next).await?;
    Ok(Some((outcome, next.clone())))
}

fn now() -> Time {
    Time(Timestamp::now())
}

#[cfg(test)]
mod tests;
