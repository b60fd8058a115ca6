//! Sends changes of overrides in batches. A cluster accepts or refuses a batch as a whole, so each has overrides of one
//! namespace, and one that is refused is left out of the next.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use hyper::StatusCode;
use kube::api::ListParams;
use quorate_api::http::{Fault, policy_ref};
use quorate_api::overrides::OverrideBatch;
use quorate_api::spec::OverrideDocument;
use quorate_crds::Reason;
use quorate_limits::{Owner, PolicyName};

use super::drift::NodeCalls;
use super::plan::{OverrideWrite, Refusal};
use super::stored::{StoredOverride, StoredOverrides};
use crate::context::OverrideObject;
use crate::error::Error;
use crate::limiter::{CallError, Failure};
use crate::policy::admission::Rejection;
use crate::policy::cache::override_summary::{OverrideContent, OverrideSummary, convert};
use crate::policy::cache::watched::bounded;

/// A cluster checks a batch as a whole, so these bound the work that one refused override wastes.
const BATCH_ENTRIES_MAX: usize = 1000;
const BATCH_BYTES_MAX: usize = 512 << 10;
/// After this many refused batches a namespace waits for the next reconciliation, so that it delays no other.
const REFUSED_BATCHES_MAX: usize = 32;
/// A namespace counts as full if it has no capacity for an override of this size.
const FULL_BELOW_BYTES: usize = 1024;
/// Without the node's current figures, or every change of another override would change the status.
const NAMESPACE_FULL: &str = "the namespace has used its share of the cluster's overrides: half of what others leave \
                              free; delete overrides, such as expired ones, or use another cluster";

pub type OverrideRefusals = HashMap<PolicyName, Refusal>;

pub struct OverridePusher<'a> {
    pub node: &'a NodeCalls<'a>,
    pub stored: &'a mut StoredOverrides,
    pub refusals: &'a mut OverrideRefusals,
}

/// The new versions of one namespace.
struct PutQueue {
    overrides: VecDeque<Arc<OverrideSummary>>,
    /// Halved by each refusal, so that many refused overrides do not each cost a full batch.
    batch_size: usize,
    refused_batches: usize,
}

impl OverridePusher<'_> {
    /// Deletes first, which frees capacity. Then the namespaces take turns.
    pub async fn send(&mut self, writes: Vec<(PolicyName, OverrideWrite)>) -> Result<(), CallError> {
        let mut deletes = Vec::new();
        let mut puts = BTreeMap::<String, Vec<_>>::new();
        for (name, write) in writes {
            match write {
                OverrideWrite::Put(summary) => puts.entry(name.namespace).or_default().push(summary),
                OverrideWrite::Delete => deletes.push(name),
            }
        }
        for names in deletes.chunks(BATCH_ENTRIES_MAX) {
            self.call(Vec::new(), names.iter().map(policy_ref).collect()).await?;
            for name in names {
                self.stored.set(name, None);
            }
        }
        let queue = |mut overrides: Vec<Arc<OverrideSummary>>| {
            // Those that were refused before come last.
            overrides.sort_by_key(|summary| self.refusals.contains_key(&summary.name));
            PutQueue { overrides: overrides.into(), batch_size: BATCH_ENTRIES_MAX, refused_batches: 0 }
        };
        let mut queues: VecDeque<_> = puts.into_values().map(queue).collect();
        while let Some(mut queue) = queues.pop_front() {
            self.put_next(&mut queue).await?;
            if !queue.overrides.is_empty() && queue.refused_batches < REFUSED_BATCHES_MAX {
                queues.push_back(queue);
            }
        }
        Ok(())
    }

    async fn put_next(&mut self, queue: &mut PutQueue) -> Result<(), CallError> {
        let mut batch = Vec::new();
        let mut documents = Vec::new();
        let mut bytes = 0;
        while batch.len() < queue.batch_size
            && bytes < BATCH_BYTES_MAX
            && let Some(summary) = queue.overrides.pop_front()
        {
            let Ok(content) = &summary.content else { continue };
            bytes += content.encoded_bytes();
            // One that cannot be read stays pending, and does not hold up the others.
            if let Some(document) = self.document(&summary.name, content).await {
                documents.push(document);
                batch.push(summary);
            }
        }
        if batch.is_empty() {
            return Ok(());
        }
        let Err(error) = self.call(documents, Vec::new()).await else {
            for (name, content) in batch.iter().filter_map(|it| Some((&it.name, it.content.as_ref().ok()?))) {
                self.stored.set(
                    name,
                    content.definition().map(|it| StoredOverride::new(&it, content.digest, content.match_digest)),
                );
                self.refusals.remove(name);
            }
            queue.batch_size = (2 * queue.batch_size).min(BATCH_ENTRIES_MAX);
            return Ok(());
        };
        let Some(culprits) = self.culprits(&error, &batch).await else { return Err(error) };
        queue.batch_size = batch.len().div_ceil(2);
        queue.refused_batches += 1;
        for (position, summary) in batch.into_iter().enumerate().rev() {
            match culprits.get(&position) {
                Some(rejection) => self.refuse(&summary, rejection),
                None => queue.overrides.push_front(summary),
            }
        }
        // If not even one small override fits, no new one does.
        if culprits.values().any(|rejection| rejection.message == NAMESPACE_FULL) && bytes < FULL_BELOW_BYTES {
            let (new, others) = queue.overrides.drain(..).partition(|it| self.stored.get(&it.name).is_none());
            queue.overrides = others;
            for summary in new {
                self.refuse(&summary, &Rejection::new(Reason::TooMany, NAMESPACE_FULL));
            }
        }
        Ok(())
    }

    fn refuse(&mut self, summary: &OverrideSummary, rejection: &Rejection) {
        if let Ok(OverrideContent { digest, .. }) = summary.content {
            self.refusals.insert(summary.name.clone(), Refusal { digest, rejection: rejection.clone(), is_due: false });
        }
    }

    async fn call(&mut self, put: Vec<OverrideDocument>, delete: Vec<String>) -> Result<(), CallError> {
        let NodeCalls { context, heartbeat, target } = self.node;
        let batch = OverrideBatch {
            owner: Some(Owner::Operator),
            cluster_id: Some(self.stored.cluster_id.clone()),
            put,
            delete,
        };
        heartbeat.beat();
        let result = context.limiters.change_overrides(target, &batch).await;
        context.metrics.overrides_pushed(match &result {
            Ok(_) => "taken",
            Err(CallError { failure: Failure::Refused { status, .. }, .. }) if status.is_client_error() => "refused",
            // If a change was made nevertheless, the digests show it.
            Err(_) => "failed",
        });
        self.stored.revision = self.stored.revision.max(result?);
        Ok(())
    }

    /// Reads a large override from the API server, in exactly this version: another one has not been checked.
    async fn document(&self, name: &PolicyName, content: &OverrideContent) -> Option<OverrideDocument> {
        if content.is_whole() {
            return content.definition().as_ref().map(OverrideDocument::from);
        }
        self.node.heartbeat.beat();
        // A list of one needs no further permission.
        let one = ListParams::default().fields(&format!("metadata.name={}", name.name));
        let listed = self.node.context.api::<OverrideObject>(Some(&name.namespace)).list(&one).await;
        let listed = listed.map_err(Error::api(format!("reading QuotaOverride {}", policy_ref(name))));
        let listed = listed.inspect_err(|error| tracing::warn!("{error}")).ok()?;
        let mut versions = listed.items.iter().filter_map(|resource| convert(resource).ok());
        versions.find(|definition| definition.digest() == content.digest).as_ref().map(OverrideDocument::from)
    }

    /// The positions in a batch that have caused this error. Empty if only a smaller batch can tell, and `None` if the error
    /// is not about its overrides. A conflict has several causes, which a further read tells apart.
    async fn culprits(&self, error: &CallError, batch: &[Arc<OverrideSummary>]) -> Option<BTreeMap<usize, Rejection>> {
        let Failure::Refused { status: status @ (StatusCode::BAD_REQUEST | StatusCode::CONFLICT), faults, .. } =
            &error.failure
        else {
            return None;
        };
        let limiters = &self.node.context.limiters;
        let target = self.node.target;
        let mut culprits = BTreeMap::new();
        for (position, why) in faults.iter().filter_map(entry_of) {
            let name = &batch.get(position)?.name;
            let (reason, remedy) = if *status == StatusCode::BAD_REQUEST {
                (Reason::Unsupported, "; raise the cluster's spec.version, or remove that part")
            } else {
                match limiters.one_override(target, name).await {
                    Ok(listed) if listed.owner != Owner::Operator => (Reason::OwnedElsewhere, ""),
                    Ok(_) | Err(CallError { failure: Failure::Refused { status: StatusCode::NOT_FOUND, .. }, .. }) => {
                        (Reason::TooMany, "")
                    }
                    Err(_) => return None,
                }
            };
            let message = bounded(&format!("the cluster refuses the override: {why}{remedy}"));
            culprits.entry(position).or_insert(Rejection::new(reason, message));
        }
        if culprits.is_empty() {
            // Either the namespace is full, or the pod's address now belongs to another cluster.
            let digests = limiters.override_digests(target).await.ok()?;
            if *status != StatusCode::CONFLICT || digests.cluster_id != self.stored.cluster_id {
                return None;
            }
            culprits.extend((batch.len() == 1).then(|| (0, Rejection::new(Reason::TooMany, NAMESPACE_FULL))));
        }
        Some(culprits)
    }
}

/// The position of the override that a fault is about, and its text: `put[3].spec.match` is a field of override 3.
fn entry_of(fault: &Fault) -> Option<(usize, String)> {
    let (position, path) = fault.path.strip_prefix("put[")?.split_once(']')?;
    let text = match path.trim_start_matches('.') {
        "" => fault.message.clone(),
        path => format!("{path}: {}", fault.message),
    };
    Some((position.parse().ok()?, text))
}
