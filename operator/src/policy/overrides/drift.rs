//! Finds out whether a cluster's overrides are what the operator remembers. It compares one digest for each namespace, and
//! reads only the namespaces that differ: after a restart, an expiry, or a change by somebody else.

use std::collections::BTreeSet;

use quorate_limits::{Owner, PolicyName};

use super::stored::{NamespaceTotals, OverridesByName, StoredOverride, StoredOverrides};
use crate::context::Context;
use crate::heartbeat::Heartbeat;
use crate::limiter::overrides::ListedOverride;
use crate::limiter::{CallError, Target};

/// Up to this many overrides that have expired are read one by one, instead of their whole namespace.
const SINGLE_READS_MAX: usize = 32;

/// A node of the cluster.
pub struct NodeCalls<'a> {
    pub context: &'a Context,
    pub heartbeat: &'a Heartbeat,
    pub target: &'a Target,
}

/// Updates `stored`, and adds the overrides that differed to `changed`.
pub async fn refresh(
    node: &NodeCalls<'_>,
    stored: &mut StoredOverrides,
    changed: &mut BTreeSet<PolicyName>,
) -> Result<(), String> {
    node.heartbeat.beat();
    let digests = node.context.limiters.override_digests(node.target).await.map_err(|error| error.to_string())?;
    if digests.cluster_id != stored.cluster_id {
        return Err(format!("{} belongs to another cluster", node.target.pod));
    }
    if digests.revision < stored.revision {
        // This node has not applied a change yet that another one has confirmed.
        return Ok(());
    }
    stored.revision = digests.revision;
    for (namespace, reported) in stored.differing(&digests) {
        read_expired(node, stored, &namespace, reported, changed).await;
        if stored.expected(&namespace) != reported {
            let overrides = list(node, &namespace).await.map_err(|error| error.to_string())?;
            changed.extend(stored.replace(&namespace, overrides, reported));
        }
    }
    Ok(())
}

/// If nothing but the number of expired overrides differs, reads those that were to expire next.
async fn read_expired(
    node: &NodeCalls<'_>,
    stored: &mut StoredOverrides,
    namespace: &str,
    reported: NamespaceTotals,
    changed: &mut BTreeSet<PolicyName>,
) {
    let expected = stored.expected(namespace);
    let count = usize::try_from(reported.expired.saturating_sub(expected.expired)).unwrap_or(usize::MAX);
    if (expected.count, expected.sum) != (reported.count, reported.sum) || count > SINGLE_READS_MAX {
        return;
    }
    for name in stored.next_to_expire(namespace, count) {
        node.heartbeat.beat();
        // After an error the totals still differ, so the namespace is listed.
        let Ok(listed) = node.context.limiters.one_override(node.target, &name).await else { return };
        stored.set(&name, (listed.owner == Owner::Operator).then(|| StoredOverride::of(&listed)));
        changed.insert(name);
    }
}

async fn list(node: &NodeCalls<'_>, namespace: &str) -> Result<OverridesByName, CallError> {
    let mut overrides = OverridesByName::new();
    let mut after = None;
    loop {
        node.heartbeat.beat();
        let page = node.context.limiters.overrides(node.target, namespace, after.as_deref()).await?;
        let entry =
            |listed: &ListedOverride| Some((listed.metadata.name.as_deref()?.into(), StoredOverride::of(listed)));
        overrides.extend(page.overrides.iter().filter_map(entry));
        // A page that does not advance would be read forever.
        if page.next <= after {
            return Ok(overrides);
        }
        after = page.next;
    }
}
