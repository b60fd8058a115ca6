//! Builds the policies of a request to a node. The operator caches only small policies, so it reads large ones from the
//! API server, and those that do not change from the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::stream::{self, StreamExt as _};
use kube::api::ListParams;
use quorate_api::http::policy_ref;
use quorate_api::spec::{API_VERSION, Enforcement, KIND, PolicyMetadata};
use quorate_limits::{Owner, PolicyName};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};

use super::change::{Change, Changes};
use crate::context::{Context, PolicyObject};
use crate::error::Error;
use crate::heartbeat::Heartbeat;
use crate::limiter::PolicyRow;
use crate::policy::cache::policy_summary::{PolicySummary, convert};

const READS_MAX: usize = 4;

pub type Documents = BTreeMap<PolicyName, Box<RawValue>>;

/// The new versions among the changes. If one is missing, also returns why.
pub async fn new_documents(context: &Context, heartbeat: &Heartbeat, changes: &Changes) -> (Documents, Option<String>) {
    let new_version = |change: &Change| match change {
        Change::Put(policy, _) => Some(Arc::clone(policy)),
        Change::Disable | Change::Delete => None,
    };
    let policies: Vec<_> = changes.values().filter_map(new_version).collect();
    let mut results = stream::iter(policies).map(|policy| document(context, policy)).buffer_unordered(READS_MAX);
    let mut documents = Documents::new();
    let mut problem = None;
    while let Some(result) = results.next().await {
        heartbeat.beat();
        match result {
            Ok((name, document)) => drop(documents.insert(name, document)),
            Err(why) => problem = Some(why),
        }
    }
    (documents, problem)
}

async fn document(context: &Context, policy: Arc<PolicySummary>) -> Result<(PolicyName, Box<RawValue>), String> {
    let json = match &policy.document {
        Some(json) => json.to_string(),
        None => read(context, &policy).await?,
    };
    Ok((policy.name.clone(), RawValue::from_string(json).map_err(|error| error.to_string())?))
}

/// Reads exactly this version: another one has not been checked.
async fn read(context: &Context, policy: &PolicySummary) -> Result<String, String> {
    let name = &policy.name;
    let what = format!("{KIND} {}", policy_ref(&policy.name));
    // A list of one needs no further permission, and costs the API server the same as a get.
    let one = ListParams::default().fields(&format!("metadata.name={}", name.name));
    let listed = context.api::<PolicyObject>(Some(&name.namespace)).list(&one).await;
    let listed = listed.map_err(|error| Error::api(format!("reading {what}"))(error).short_message())?;
    let mut versions = listed.items.iter().filter_map(|resource| convert(resource).ok());
    let found = versions.find(|(fingerprint, _)| policy.content.as_ref() == Ok(fingerprint));
    found.map(|(_, json)| json).ok_or_else(|| format!("{what} has changed again"))
}

/// All policies of the operator after the changes. The others are returned to the cluster as it has listed them, so
/// fields that this operator does not know are not lost.
pub fn complete_set(rows: Vec<PolicyRow>, changes: &Changes, mut new: Documents) -> serde_json::Result<Documents> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Document {
        api_version: &'static str,
        kind: &'static str,
        metadata: PolicyMetadata,
        spec: Box<RawValue>,
    }

    for row in rows.into_iter().filter(|row| row.owner == Owner::Operator) {
        let name = row.name();
        let spec = match changes.get(&name) {
            Some(Change::Put(..) | Change::Delete) => continue,
            Some(Change::Disable) => {
                let mut spec: Map<String, Value> = serde_json::from_str(row.spec.get())?;
                spec.insert("enforcement".to_owned(), json!(Enforcement::Disabled));
                to_raw_value(&spec)?
            }
            None => row.spec,
        };
        new.insert(
            name,
            to_raw_value(&Document { api_version: API_VERSION, kind: KIND, metadata: row.metadata, spec })?,
        );
    }
    Ok(new)
}
