//! Finds the policies of a cluster with a limit that no client can reach, because a more general policy is tighter.
//!
//! That depends on pairs of policies, so a change has all of them checked again. An index bounds the candidates for each,
//! and a cluster with many policies is checked only every few seconds.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use quorate_api::{PolicyIndex, unreachable_limits};
use quorate_crds::StatusWarning;
use quorate_limits::{KeyMatch, Policy, PolicyName, ValueMatch};
use tokio::task::yield_now;
use tokio::time::Instant;

use super::stored::StoredPolicies;
use crate::policy::cache::ObjectCache;
use crate::policy::cache::describe::likely_mistake;

/// A cluster with more policies than this is checked at most every [`INTERVAL`].
const FEW: usize = 1000;
const INTERVAL: Duration = Duration::from_secs(5);
/// The number of policies that are checked before other tasks get their turn.
const CHECKS_IN_A_ROW: usize = 128;

#[derive(Debug, Default)]
pub struct UnreachableLimits {
    /// The first such limit of each policy.
    warnings: HashMap<PolicyName, StatusWarning>,
    /// The id of the cluster and the revision of its policies at the last check, and its time.
    checked: Option<(String, u64, Instant)>,
    /// Whether the last check has read any overrides, and whether overrides have changed since.
    depends_on_overrides: bool,
    has_other_overrides: bool,
}

impl UnreachableLimits {
    pub fn warning(&self, name: &PolicyName) -> Option<&StatusWarning> {
        self.warnings.get(name)
    }

    /// An override of the general policy may make a limit reachable.
    pub fn overrides_changed(&mut self) {
        self.has_other_overrides = self.depends_on_overrides;
    }

    /// Checks the policies if that is due. Returns those whose warning has changed.
    pub async fn update(&mut self, stored: &StoredPolicies, cache: &ObjectCache) -> BTreeSet<PolicyName> {
        if let Some((cluster_id, revision, at)) = &self.checked {
            let is_same = (cluster_id, *revision) == (&stored.cluster_id, stored.revision) && !self.has_other_overrides;
            if is_same || (stored.outlines.count() > FEW && at.elapsed() < INTERVAL) {
                return BTreeSet::new();
            }
        }
        // Sorted, so that of several tighter policies always the same one is named.
        let mut all: Vec<_> = stored.outlines.whole().collect();
        all.sort_unstable_by_key(|policy| &policy.name);
        let index = PolicyIndex::new(all.iter().copied());
        let mut warnings = HashMap::new();
        let mut clients = HashMap::new();
        for policies in all.chunks(CHECKS_IN_A_ROW) {
            for policy in policies.iter().filter(|policy| stored.own(&policy.name).is_some()) {
                let clients = RefCell::new(&mut clients);
                let raises = |other: &Policy| {
                    let mut clients = clients.borrow_mut();
                    let of_other = clients.entry(other.name.clone());
                    of_other.or_insert_with(|| OverriddenClients::of(cache, &other.name)).may_include(&policy.matches)
                };
                if let Some(first) = unreachable_limits(policy, index.candidates(policy), raises).first() {
                    warnings.insert(policy.name.clone(), likely_mistake(first));
                }
            }
            yield_now().await;
        }
        let names = self.warnings.keys().chain(warnings.keys());
        let changed = names.filter(|name| self.warnings.get(*name) != warnings.get(*name)).cloned().collect();
        let checked = Some((stored.cluster_id.clone(), stored.revision, Instant::now()));
        *self = Self { warnings, checked, depends_on_overrides: !clients.is_empty(), has_other_overrides: false };
        changed
    }
}

/// The clients for which a policy has `QuotaOverrides`, by one condition of each.
#[derive(Default)]
struct OverriddenClients {
    values: HashMap<String, HashSet<String>>,
    /// Whether an override has no condition that lists values.
    has_others: bool,
}

fn listed_values(condition: &KeyMatch) -> Option<&[String]> {
    match &condition.value {
        ValueMatch::Exact(value) => Some(std::slice::from_ref(value)),
        ValueMatch::In(values) => Some(values),
        _ => None,
    }
}

impl OverriddenClients {
    fn of(cache: &ObjectCache, policy: &PolicyName) -> Self {
        let index = cache.overrides();
        let mut clients = Self::default();
        let overrides =
            index.names(policy).filter_map(|name| index.get(name)).filter(|it| !it.is_reported_as_expired());
        for content in overrides.filter_map(|summary| summary.content.as_ref().ok()) {
            let conditions = content.definition().filter(|_| content.is_whole()).map(|it| it.matches);
            match conditions.iter().flatten().find_map(|it| Some((&it.key, listed_values(it)?))) {
                Some((key, values)) => clients.values.entry(key.clone()).or_default().extend(values.iter().cloned()),
                None => clients.has_others = true,
            }
        }
        clients
    }

    /// Whether one of them may fulfil these conditions.
    fn may_include(&self, conditions: &[KeyMatch]) -> bool {
        let is_excluded_by = |condition: &KeyMatch, values: &HashSet<String>| match listed_values(condition) {
            Some(listed) => !listed.iter().any(|value| values.contains(value)),
            None => !values.iter().any(|value| condition.holds(Some(value))),
        };
        self.has_others
            || self
                .values
                .iter()
                .any(|(key, values)| !conditions.iter().any(|it| it.key == *key && is_excluded_by(it, values)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::policies::{ManualCache, name, policy};

    fn add(stored: &mut StoredPolicies, name: &str, limit: i64, matches: &serde_json::Value) {
        let mut row = json!(policy(name, "edge", limit));
        (row["owner"], row["revision"], row["spec"]["match"]) = (json!("operator"), json!(1), matches.clone());
        stored.add(&serde_json::from_str(&row.to_string()).unwrap());
        stored.revision += 1;
    }

    #[tokio::test(start_paused = true)]
    async fn many_policies_are_checked_only_at_intervals_and_after_a_change() {
        let mut stored = StoredPolicies::new("c", 0);
        let cache = ManualCache::new().cache;
        for number in 0..FEW {
            add(
                &mut stored,
                &format!("shop/p{number}"),
                100,
                &json!([{ "key": "client_id", "prefix": format!("{number}-") }]),
            );
        }
        let mut unreachable = UnreachableLimits::default();
        assert_eq!(unreachable.update(&stored, &cache).await, BTreeSet::new());
        add(&mut stored, "shop/all", 10, &json!([]));
        assert_eq!(unreachable.update(&stored, &cache).await, BTreeSet::new());
        tokio::time::advance(INTERVAL).await;
        assert_eq!(unreachable.update(&stored, &cache).await.len(), FEW);
        assert!(unreachable.warning(&name("shop/p999")).unwrap().message.contains("policy shop/all"));
        tokio::time::advance(INTERVAL).await;
        assert_eq!(unreachable.update(&stored, &cache).await, BTreeSet::new());
    }
}
