//! Calls the nodes of a cluster: checks the revision of its policies, reads them if it has changed, sends changes, and
//! waits until every live member enforces them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use hyper::StatusCode;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::reflector::ObjectRef;
use quorate_api::http::{Fault, PolicyChanged, PolicySet, policy_ref};
use quorate_crds::{QuotaPolicy, Reason, WarningReason};
use quorate_limits::feature_level::{ACCOUNTS, CLIENT_QUOTAS, EVERYDAY, INVOICES};
use quorate_limits::{Owner, PolicyName};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use super::account_edits::note_of_deletions;
use super::change::{Change, Changes};
use super::cluster_view::ClusterView;
use super::documents::{complete_set, new_documents};
use super::lost_use::LostUse;
use super::plan::Refusals;
use super::stored::StoredPolicies;
use crate::context::Context;
use crate::heartbeat::Heartbeat;
use crate::limiter::{CallError, Failure, PolicyRow, Target};
use crate::names::ClusterKey;
use crate::policy::admission::Rejection;
use crate::policy::cache::policy_summary::Fingerprint;

/// Not the path of this module, because the log filters of users name these targets.
const LOG_TARGET: &str = "quorate_operator::policy::push";
const DELETIONS_LOG_TARGET: &str = "quorate_operator::policy::reconcile";
/// Nodes write changed policies as one log entry. They divide only a complete set into pieces.
const PARTIAL_BYTES_MAX: u64 = 1 << 20;
const CHANGED_MEANWHILE: &str = "another client has changed policies at the same time";
/// How long to wait until every live member enforces a new set before the progress is reported.
const SPREAD_WITHIN: Duration = Duration::from_millis(1500);
/// The interval of checks in the meantime.
const SPREAD_INTERVAL: Duration = Duration::from_millis(20);
/// The pod that responded last is called first. The others are called only if it has not responded within this time,
/// which is longer than a node needs when it waits for other nodes.
pub(in crate::policy) const OTHERS_AFTER: Duration = Duration::from_millis(500);

/// How to reach a cluster.
pub struct PushRequest<'a> {
    pub context: &'a Context,
    pub heartbeat: &'a Heartbeat,
    pub key: &'a ClusterKey,
    /// The `RateLimitCluster`, for Events.
    pub resource: &'a ObjectReference,
    pub pods: &'a [Target],
    /// The cluster's id; `None` before the bootstrap. Responses from other clusters are ignored: Kubernetes reuses the
    /// addresses of pods, and sending the set to another cluster would delete its policies.
    pub cluster_id: Option<&'a str>,
}

/// Changes the policies in one cluster, and remembers them.
#[derive(Debug, Default)]
pub struct PolicyPusher {
    /// `None` if they have to be read.
    pub stored: Option<StoredPolicies>,
    /// A refused policy is sent again when it or the limiters' version changes.
    pub refusals: Refusals,
    /// The deletions that have had their Events, until the cluster accepts a change.
    announced_deletions: BTreeSet<PolicyName>,
    /// The versions of the live members when they were last called.
    versions: BTreeSet<String>,
    pub(in crate::policy) responder: Option<Target>,
}

pub enum SendResult {
    Accepted,
    /// The changes should be planned again in this reconciliation.
    Retry(String),
    Failed(String),
}

impl PolicyPusher {
    /// The revision of the policies in the cluster; 0 if it is unknown.
    pub fn revision(&self) -> u64 {
        self.stored.as_ref().map_or(0, |stored| stored.revision)
    }

    /// Reads the cluster's state, and its policies if their revision has changed. Also returns whether earlier decisions
    /// about its policies are outdated.
    pub async fn read(&mut self, request: &PushRequest<'_>) -> Result<(ClusterView, bool), String> {
        let view = self.call_nodes(request).await?;
        let is_current =
            |known: &StoredPolicies| (&known.cluster_id, known.revision) == (&view.cluster_id, view.revision);
        self.stored = self.stored.take().filter(is_current);
        let mut is_outdated = self.stored.is_none();
        if is_outdated {
            request.heartbeat.beat();
            let rows = request.context.limiters.policies(&view.newest).await.map_err(|error| error.to_string())?;
            let mut stored = StoredPolicies::new(&view.cluster_id, rows.revision);
            for row in rows.policies {
                stored.add(&row);
                consume_budget().await;
            }
            self.stored = Some(stored);
        }
        if self.versions != view.versions {
            // A new version may support policies that the old one rejected.
            self.versions.clone_from(&view.versions);
            is_outdated |= !std::mem::take(&mut self.refusals).is_empty();
        }
        Ok((view, is_outdated))
    }

    /// Sends the changes. During an upgrade, a cluster is unavailable for a request with any policy that its older members
    /// cannot read. So if the request fails, it is sent again without the policies of the highest feature level.
    pub async fn send(&mut self, request: &PushRequest<'_>, view: &ClusterView, mut changes: Changes) -> SendResult {
        if self.refuse_newer_policies(view, &changes) {
            return SendResult::Retry("the cluster's version does not support some policies".to_owned());
        }
        let result = self.send_once(request, view, changes.clone()).await;
        let level =
            |change: &Change| if let Change::Put(_, fingerprint) = change { fingerprint.feature_level } else { 0 };
        let mut has_failed = matches!(result, SendResult::Failed(_));
        while has_failed {
            let highest = changes.values().map(level).max();
            changes.retain(|_, change| Some(level(change)) < highest);
            has_failed = !changes.is_empty()
                && matches!(self.send_once(request, view, changes.clone()).await, SendResult::Failed(_));
        }
        result
    }

    /// Refuses the policies that need a newer version than a member has. Returns whether there are any. Such nodes would
    /// only name a field that they do not know.
    fn refuse_newer_policies(&mut self, view: &ClusterView, changes: &Changes) -> bool {
        let mut is_any = false;
        for (name, change) in changes {
            let Change::Put(_, Fingerprint { digest, feature_level, .. }) = change else { continue };
            let (older, needs) = match *feature_level {
                EVERYDAY.. => (view.version_without_lockouts(), "blockFor, template and countBy: [] need 0.6"),
                INVOICES => (view.version_without_invoices(), "overflowTo and grace need 0.5"),
                ACCOUNTS => {
                    (view.version_without_accounts(), "keepUseFor, accounts, Balance, unit, soft and priority need 0.4")
                }
                CLIENT_QUOTAS => (
                    view.version_without_client_quotas(),
                    "CalendarWindow, addresses, exempt and the conditions in, suffix, cidr and not need 0.3",
                ),
                _ => continue,
            };
            let Some(version) = older else { continue };
            let message = format!(
                "a member of the cluster runs version {version}, and {needs}; raise the cluster's spec.version, or remove \
                 that part"
            );
            self.refusals.insert(name.clone(), (*digest, Rejection::new(Reason::Unsupported, message)));
            is_any = true;
        }
        is_any
    }

    /// Sends only the changed policies if possible. Deleting or disabling one takes the complete set, and so does
    /// everything with older nodes.
    async fn send_once(&mut self, request: &PushRequest<'_>, view: &ClusterView, mut changes: Changes) -> SendResult {
        let limiters = &request.context.limiters;
        let (mut documents, problem) = new_documents(request.context, request.heartbeat, &changes).await;
        // A policy that could not be read waits, and does not hold up the others.
        changes.retain(|name, change| !matches!(change, Change::Put(..)) || documents.contains_key(name));
        if changes.is_empty() {
            return SendResult::Failed(problem.unwrap_or_default());
        }
        let bytes = changes.values().map(|change| match change {
            Change::Put(_, fingerprint) => Some(fingerprint.size.encoded_bytes()),
            Change::Disable | Change::Delete => None,
        });
        let is_small = bytes.sum::<Option<u64>>().is_some_and(|bytes| bytes <= PARTIAL_BYTES_MAX);
        let is_partial = view.takes_single_policies && is_small;
        if !is_partial {
            documents = match limiters.policies(&view.newest).await {
                Ok(rows) if rows.revision != self.revision() => return SendResult::Retry(CHANGED_MEANWHILE.to_owned()),
                Ok(rows) => {
                    self.announce_deletions(request, &rows.policies, &changes).await;
                    match complete_set(rows.policies, &changes, documents) {
                        Ok(set) => set,
                        Err(error) => {
                            return SendResult::Failed(format!("cannot parse the cluster's policies: {error}"));
                        }
                    }
                }
                Err(error) => return SendResult::Failed(error.to_string()),
            };
        }
        let (names, policies): (Vec<_>, Vec<_>) = documents.into_iter().unzip();
        let cluster_id = Some(view.cluster_id.clone());
        let body = PolicySet { prune: is_partial.then_some(false), owner: Some(Owner::Operator), cluster_id, policies };
        request.heartbeat.beat();
        let result = limiters.apply_policies(&view.newest, &body).await;
        request.heartbeat.beat();
        match result {
            Ok(PolicyChanged { revision }) => {
                tracing::debug!(target: LOG_TARGET, cluster = %view.cluster_id, revision, policies = names.len(), "sent");
                for (name, _) in changes.iter().filter(|(_, change)| **change == Change::Disable) {
                    let cluster = &view.cluster_id;
                    let policy = policy_ref(name);
                    tracing::info!(target: LOG_TARGET, %cluster, policy, "disabled; its counters are kept");
                }
                self.announced_deletions.clear();
                self.stored = self.stored.take().and_then(|stored| stored.after(&changes, revision));
                if let Some(stored) = &mut self.stored {
                    let new = names
                        .iter()
                        .zip(&body.policies)
                        .filter(|(name, _)| matches!(changes.get(name), Some(Change::Put(..))));
                    new.for_each(|(_, document)| stored.outlines.add_document(document.get()));
                }
                SendResult::Accepted
            }
            // If a change was made nevertheless, the next read finds another revision.
            Err(error) => {
                let is_conflict = matches!(error.failure, Failure::Refused { status: StatusCode::CONFLICT, .. });
                if self.record_refusals(&error, &names, &changes) || is_conflict {
                    SendResult::Retry(error.to_string())
                } else {
                    SendResult::Failed(error.to_string())
                }
            }
        }
    }

    /// Publishes what the deletions take away, before they are sent: afterwards a restarted operator could not find it out.
    /// `rows` are the cluster's policies.
    async fn announce_deletions(&mut self, request: &PushRequest<'_>, rows: &[PolicyRow], changes: &Changes) {
        self.announced_deletions.retain(|name| changes.get(name) == Some(&Change::Delete));
        let mut deletions = changes.clone();
        deletions.retain(|name, change| *change == Change::Delete && !self.announced_deletions.contains(name));
        for note in self.publish_deletions(request.context, request.resource, rows, &deletions).await {
            tracing::info!(target: DELETIONS_LOG_TARGET, cluster = %request.key, "{note}");
        }
        // A tenant cannot read the Events in the cluster's namespace, and must not see the policies of others.
        let mut of_tenants: BTreeMap<&str, Changes> = BTreeMap::new();
        for name in deletions.keys().filter(|name| name.namespace != request.key.namespace) {
            of_tenants.entry(&name.namespace).or_default().insert(name.clone(), Change::Delete);
        }
        for own in of_tenants.into_values() {
            let Some(first) = own.keys().next() else { continue };
            let policy = ObjectRef::<QuotaPolicy>::new(&first.name).within(&first.namespace).into();
            self.publish_deletions(request.context, &policy, rows, &own).await;
            request.heartbeat.beat();
        }
        self.announced_deletions.extend(deletions.into_keys());
    }

    /// Returns the notes of the Events.
    async fn publish_deletions(
        &self,
        context: &Context,
        about: &ObjectReference,
        rows: &[PolicyRow],
        deletions: &Changes,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        if let Some(lost) = LostUse::of(rows, deletions).report() {
            notes.push(lost.note.clone());
            context.events.publish_lost_use(about, lost.note, lost.is_serious).await;
        }
        if let Some(note) = self.stored.as_ref().and_then(|stored| note_of_deletions(&stored.outlines, deletions)) {
            notes.push(note.clone());
            context.events.publish_warning(about, WarningReason::AccountsRetired.as_str(), note).await;
        }
        notes
    }

    /// Records the new versions that have caused this error, so that the others can be sent without them. Returns
    /// whether there are any. `names` are the policies in the request.
    fn record_refusals(&mut self, error: &CallError, names: &[PolicyName], changes: &Changes) -> bool {
        let new_version = |name: &PolicyName| match changes.get(name)? {
            Change::Put(_, fingerprint) => Some(*fingerprint),
            Change::Disable | Change::Delete => None,
        };
        let mut refusals = Refusals::new();
        for (name, why) in rejected_policies(error, names) {
            let message = format!(
                "the cluster's limiters reject the policy: {why}; raise the cluster's spec.version, or remove that part"
            );
            let rejection = Rejection::new(Reason::Unsupported, message);
            refusals.extend(new_version(&name).map(|fingerprint| (name, (fingerprint.digest, rejection))));
        }
        // Limiters of another version may count bytes differently than this operator.
        if let Failure::Refused { status: StatusCode::PAYLOAD_TOO_LARGE, message, .. } = &error.failure
            && let Some(stored) = &self.stored
        {
            let new = names.iter().filter_map(|name| Some((name, new_version(name)?)));
            let growing = new.filter(|(name, fingerprint)| fingerprint.size.exceeds(stored.size(name)));
            if let Some((name, largest)) = growing.max_by_key(|(_, fingerprint)| fingerprint.size.encoded_bytes()) {
                let rejection = Rejection::new(Reason::TooMany, format!("the policy does not fit: {message}"));
                refusals.insert(name.clone(), (largest.digest, rejection));
            }
        }
        let is_any = !refusals.is_empty();
        self.refusals.extend(refusals);
        is_any
    }

    /// Waits for a limited time until every live member enforces the policies. Returns the last view.
    pub async fn wait_until_enforced(&mut self, request: &PushRequest<'_>) -> Option<ClusterView> {
        let revision = self.revision();
        let end = Instant::now() + SPREAD_WITHIN;
        let mut latest = None;
        loop {
            if let Ok(view) = self.call_nodes(request).await {
                let is_enforced = view.members.all_enforce(revision);
                latest = Some(view);
                if is_enforced {
                    return latest;
                }
            }
            if Instant::now() >= end {
                return latest;
            }
            sleep(SPREAD_INTERVAL).await;
        }
    }

    /// Accepts the first response from a node of this cluster that knows a leader and reaches a majority.
    async fn call_nodes(&mut self, request: &PushRequest<'_>) -> Result<ClusterView, String> {
        let &PushRequest { context, pods, cluster_id, .. } = request;
        let cluster_id = cluster_id.ok_or("the cluster is not bootstrapped yet")?;
        let first = self.responder.take().filter(|first| pods.contains(first));
        let first = first.as_ref();
        let call = |target| async move {
            if first.is_some_and(|first| first != target) {
                sleep(OTHERS_AFTER).await;
            }
            (target, context.limiters.cluster(target).await)
        };
        let mut answers: FuturesUnordered<_> = pods.iter().map(call).collect();
        // The problem of the first pod is reported, so that the message does not change with the order of responses.
        let mut problems = BTreeMap::new();
        while let Some((target, answer)) = answers.next().await {
            let answer = answer.map_err(|error| error.to_string());
            match answer.and_then(|answer| ClusterView::new(cluster_id, target, pods, &answer)) {
                Ok(view) => {
                    self.responder = Some(target.clone());
                    return Ok(view);
                }
                Err(why) => drop(problems.insert(&target.pod, why)),
            }
        }
        Err(problems.into_values().next().unwrap_or_else(|| "no pod has an address yet".to_owned()))
    }
}

/// The policies that a node rejected, with its error for each.
fn rejected_policies(error: &CallError, names: &[PolicyName]) -> BTreeMap<PolicyName, String> {
    let Failure::Refused { status: StatusCode::BAD_REQUEST, faults, .. } = &error.failure else {
        return BTreeMap::new();
    };
    let mut rejected: BTreeMap<PolicyName, String> = BTreeMap::new();
    for fault in faults {
        let Some((index, path)) = field_of_policy(fault) else { continue };
        let Some(name) = names.get(index) else { continue };
        let message = if path.is_empty() { fault.message.clone() } else { format!("{path}: {}", fault.message) };
        let all = rejected.entry(name.clone()).or_default();
        if !all.is_empty() {
            all.push_str("; ");
        }
        all.push_str(&message);
    }
    rejected
}

/// `policies[3].spec.domain` is the field `spec.domain` of policy 3.
fn field_of_policy(fault: &Fault) -> Option<(usize, &str)> {
    let (index, path) = fault.path.strip_prefix("policies[")?.split_once(']')?;
    Some((index.parse().ok()?, path.trim_start_matches('.')))
}

#[cfg(test)]
mod tests;
