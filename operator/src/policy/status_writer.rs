//! Writes the status of policies, overrides and bindings, a limited number at a time, and their summary in the cluster's status.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use quorate_crds::cluster_status::PoliciesStatus;
use quorate_crds::conditions::Finding;
use quorate_crds::{QuotaBindingStatus, QuotaOverrideStatus, QuotaPolicyStatus, RateLimitCluster};
use quorate_limits::PolicyName;
use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;

use super::CONTROLLER;
use super::cache::ObjectCache;
use super::cache::binding_summary::BindingSummary;
use super::cache::override_summary::{OverrideSummary, ReportedStatus};
use super::cache::policy_summary::PolicySummary;
use super::cache::watched::{SummarizedResource, Summary, version_of};
use super::fair_queue::FairQueue;
use super::inbox::Inbox;
use super::policies::status::PolicyStatusUpdate;
use crate::context::{ClusterObject, Context};
use crate::heartbeat::Heartbeat;
use crate::names::POLICY_FIELD_MANAGER;
use crate::write_status::write_status;

/// Maximum number of concurrent writes.
pub const WRITES_MAX: usize = 8;
/// Number of status updates after which the writer checks for more urgent work.
pub const WRITES_IN_A_ROW: usize = 128;
/// The minimum interval of updates to the cluster's status while policies change.
const CLUSTER_STATUS_INTERVAL: Duration = Duration::from_secs(2);

#[allow(clippy::large_enum_variant, reason = "there are few at a time, all of one kind")]
pub enum StatusWrite {
    Policy(Arc<PolicySummary>, PolicyStatusUpdate),
    Override(Arc<OverrideSummary>, QuotaOverrideStatus),
    /// With the findings of its top-level conditions.
    Binding(Arc<BindingSummary>, QuotaBindingStatus, [Finding; 2]),
}

pub struct StatusWriter<'a> {
    pub context: &'a Context,
    pub cache: &'a ObjectCache,
    pub heartbeat: &'a Heartbeat,
}

impl StatusWriter<'_> {
    /// Writes the statuses of the queued resources until the inbox has news. `prepare` computes each shortly before it is
    /// written; `None` if it is up to date. Those whose write has failed stay in the queue.
    pub async fn write(
        &self,
        queue: &mut FairQueue,
        inbox: &Inbox,
        mut prepare: impl FnMut(&PolicyName) -> Option<StatusWrite>,
    ) {
        let mut failed = Vec::new();
        while !queue.is_empty() {
            let names = std::iter::from_fn(|| queue.pop());
            let writes = names.filter_map(|name| prepare(&name)).filter(|write| !self.is_futile(write));
            let writes: Vec<_> = writes.take(WRITES_IN_A_ROW).collect();
            failed.append(&mut self.write_all(writes).await);
            if inbox.is_woken() {
                break;
            }
        }
        queue.extend(failed);
    }

    /// Returns the resources whose write has failed.
    pub async fn write_all(&self, writes: Vec<StatusWrite>) -> Vec<PolicyName> {
        let mut failed = Vec::new();
        let mut results = stream::iter(writes).map(|write| self.patch(write)).buffer_unordered(WRITES_MAX);
        while let Some(result) = results.next().await {
            self.heartbeat.beat();
            failed.extend(result.err());
        }
        failed
    }

    /// Whether the write would only add `status.warnings`, which an older CRD lacks. It would be repeated forever.
    fn is_futile(&self, write: &StatusWrite) -> bool {
        match write {
            StatusWrite::Policy(policy, PolicyStatusUpdate { status, .. }) => {
                self.cache.policies().crd_lacks_warnings
                    && policy.status == Some(QuotaPolicyStatus { warnings: Vec::new(), ..status.clone() })
            }
            StatusWrite::Override(summary, status) => {
                self.cache.overrides().crd_lacks_warnings
                    && summary.status.digest
                        == ReportedStatus::of(&QuotaOverrideStatus { warnings: Vec::new(), ..status.clone() }).digest
            }
            StatusWrite::Binding(binding, status, _) => {
                self.cache.bindings().crd_lacks_warnings
                    && binding.status == Some(QuotaBindingStatus { warnings: Vec::new(), ..status.clone() })
            }
        }
    }

    async fn patch(&self, write: StatusWrite) -> Result<(), PolicyName> {
        let context = self.context;
        match write {
            StatusWrite::Policy(policy, update) => {
                let Some(written) = self.patch_status(&*policy, &update.status).await? else { return Ok(()) };
                context.metrics.policy_status_writes.inc();
                if !update.status.warnings.is_empty() {
                    self.cache.policies().crd_lacks_warnings =
                        written.status.as_ref().is_none_or(|it| it.warnings.is_empty());
                }
                self.cache.policies().record_write(written);
                let before = policy.status.as_ref().map_or(&[][..], |status| &status.conditions);
                context.events.publish_changes(&policy.reference(), before, &update.findings).await;
            }
            // It gets no Events: one missing policy would cause thousands.
            StatusWrite::Override(summary, status) => {
                let Some(written) = self.patch_status(&*summary, &status).await? else { return Ok(()) };
                context.metrics.override_status_writes.inc();
                if !status.warnings.is_empty() {
                    self.cache.overrides().crd_lacks_warnings = !written.status.has_warnings;
                }
                self.cache.overrides().record_write(written);
            }
            StatusWrite::Binding(binding, status, findings) => {
                let Some(written) = self.patch_status(&*binding, &status).await? else { return Ok(()) };
                context.metrics.binding_status_writes.inc();
                if !status.warnings.is_empty() {
                    self.cache.bindings().crd_lacks_warnings =
                        written.status.as_ref().is_none_or(|it| it.warnings.is_empty());
                }
                self.cache.bindings().record_write(written);
                let before = binding.status.as_ref().map_or(&[][..], |status| &status.conditions);
                context.events.publish_changes(&binding.reference(), before, &findings).await;
            }
        }
        Ok(())
    }

    async fn patch_status<S: Summary>(&self, summary: &S, status: &impl Serialize) -> Result<Option<S>, PolicyName> {
        let context = self.context;
        match write_status::<SummarizedResource<S>>(&context.client, POLICY_FIELD_MANAGER, &summary.metadata(), status)
            .await
        {
            Ok(written) => Ok(Some(written.summary)),
            // The object was deleted, or replaced by a new one of the same name, which is handled separately.
            Err(error) if error.is_gone_or_replaced() => Ok(None),
            Err(error) => {
                context.metrics.failed(CONTROLLER, error.label());
                tracing::warn!("{error}");
                Err(summary.name().clone())
            }
        }
    }
}

/// Writes `status.policies` of one cluster.
#[derive(Debug, Default)]
pub struct ClusterStatusWriter {
    last: Option<WrittenStatus>,
}

#[derive(Debug)]
struct WrittenStatus {
    sent: PoliciesStatus,
    /// What the API server made of it: an older CRD lacks fields.
    stored: Option<PoliciesStatus>,
    /// The object's version after the write.
    version: u64,
    at: Instant,
}

impl ClusterStatusWriter {
    /// Writes the status if it differs; only occasionally unless the policies are steady.
    pub async fn write(&mut self, context: &Context, cluster: &RateLimitCluster, now: PoliciesStatus, is_steady: bool) {
        let policies = |cluster: &RateLimitCluster| cluster.status.as_ref().and_then(|status| status.policies.clone());
        let observed = policies(cluster);
        let current = match &self.last {
            Some(last) if version_of(&cluster.metadata) < last.version || observed == last.stored => Some(&last.sent),
            _ => observed.as_ref(),
        };
        let is_due = self.last.as_ref().is_none_or(|last| last.at.elapsed() >= CLUSTER_STATUS_INTERVAL);
        if current == Some(&now) || !(is_steady || is_due) {
            return;
        }
        let status = json!({ "policies": now });
        match write_status::<ClusterObject>(&context.client, POLICY_FIELD_MANAGER, &cluster.metadata, &status).await {
            Ok(written) => {
                let stored = policies(&written);
                let version = version_of(&written.metadata);
                self.last = Some(WrittenStatus { sent: now, stored, version, at: Instant::now() });
            }
            Err(error) if error.is_gone_or_replaced() => {}
            Err(error) => {
                context.metrics.failed(CONTROLLER, error.label());
                tracing::warn!("{error}");
            }
        }
    }
}
