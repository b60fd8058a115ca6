//! The summaries of all policies, by name and by cluster. A new list replaces them one by one, so it needs no second
//! copy, and reports only the policies that differ.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use kube::Resource as _;
use kube::runtime::watcher::Event;
use quorate_crds::Reason;
use quorate_limits::PolicyName;

use super::summary::{PolicySummary, WatchedPolicy};
use crate::names::ClusterKey;

/// The memory for the policies of one namespace. More usual policies fit than a cluster can have.
pub const NAMESPACE_BYTES_MAX: usize = 40 << 20;

/// The resource of a policy, as one cluster sees it.
#[derive(Clone, Debug)]
pub enum Lookup {
    Present(Arc<PolicySummary>),
    /// It does not exist, is being deleted, or names another cluster.
    Absent,
    /// Its namespace was not listed completely, or its `clusterRef` cannot be parsed.
    Unknown,
}

/// A policy that has to be reconciled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Touched {
    pub name: PolicyName,
    /// A cluster that it names or named; `None` if that cannot be parsed.
    pub cluster: Option<ClusterKey>,
    /// Whether the watch has only returned the operator's own write.
    pub is_echo: bool,
}

#[derive(Debug, Default)]
pub struct PolicyIndex {
    namespaces: HashMap<String, NamespacePolicies>,
    by_cluster: HashMap<Option<ClusterKey>, BTreeSet<PolicyName>>,
    /// The namespaces that were listed once; `None` stands for all.
    listed: BTreeSet<Option<String>>,
    /// The number of policies by the type and the status of their conditions.
    conditions: BTreeMap<(String, String), usize>,
}

#[derive(Debug, Default)]
struct NamespacePolicies {
    policies: HashMap<String, Entry>,
    bytes: usize,
    /// Whether a policy is missing because of [`NAMESPACE_BYTES_MAX`].
    is_incomplete: bool,
    /// Whether that has happened since the last list began.
    has_overflowed: bool,
}

#[derive(Debug)]
struct Entry {
    policy: Arc<PolicySummary>,
    /// Whether the list in progress has not returned it yet.
    is_stale: bool,
}

impl PolicyIndex {
    /// Applies an event of the watch of this namespace, or of all.
    pub fn apply(&mut self, scope: Option<&str>, event: Event<WatchedPolicy>) -> Vec<Touched> {
        match event {
            Event::Apply(policy) | Event::InitApply(policy) if policy.meta().deletion_timestamp.is_some() => {
                self.delete(&policy.summary.name)
            }
            Event::Delete(policy) => self.delete(&policy.summary.name),
            Event::Apply(WatchedPolicy { summary, .. }) => match self.get(&summary.name) {
                Some(cached) if cached.uid == summary.uid && cached.version > summary.version => Vec::new(),
                Some(cached) if **cached == summary => vec![Touched { is_echo: true, ..touched(cached) }],
                _ => self.put(summary),
            },
            Event::InitApply(WatchedPolicy { summary, .. }) => {
                let namespace = self.namespaces.get_mut(&summary.name.namespace);
                match namespace.and_then(|namespace| namespace.policies.get_mut(&summary.name.name)) {
                    Some(entry) if *entry.policy == summary => {
                        entry.is_stale = false;
                        Vec::new()
                    }
                    _ => self.put(summary),
                }
            }
            Event::Init => {
                for namespace in self.in_scope(scope) {
                    namespace.has_overflowed = false;
                    namespace.policies.values_mut().for_each(|entry| entry.is_stale = true);
                }
                Vec::new()
            }
            Event::InitDone => {
                let mut gone = Vec::new();
                for namespace in self.in_scope(scope) {
                    namespace.is_incomplete = namespace.has_overflowed;
                    gone.extend(namespace.policies.values().filter(|it| it.is_stale).map(|it| it.policy.name.clone()));
                }
                self.listed.insert(scope.map(ToOwned::to_owned));
                gone.iter().flat_map(|name| self.delete(name)).collect()
            }
        }
    }

    /// Records the result of a status update before the watch returns it, so that it is not repeated. Any other change
    /// is left to the watch, which reports it.
    pub fn record_write(&mut self, written: PolicySummary) {
        let Some(entry) = self.entry(&written.name) else { return };
        let cached = &entry.policy;
        if (&cached.uid, cached.generation) == (&written.uid, written.generation) && cached.version < written.version {
            let (is_stale, version, status) = (entry.is_stale, written.version, written.status);
            let policy = PolicySummary { version, status, ..PolicySummary::clone(cached) };
            self.remove(&written.name);
            self.insert(Entry { policy: Arc::new(policy), is_stale });
        }
    }

    pub fn get(&self, name: &PolicyName) -> Option<&Arc<PolicySummary>> {
        self.entry(name).map(|entry| &entry.policy)
    }

    pub fn lookup(&self, cluster: &ClusterKey, name: &PolicyName) -> Lookup {
        match self.get(name) {
            Some(policy) => match &policy.cluster {
                Some(named) if named == cluster => Lookup::Present(Arc::clone(policy)),
                Some(_) => Lookup::Absent,
                None => Lookup::Unknown,
            },
            None if self.namespaces.get(&name.namespace).is_some_and(|it| it.is_incomplete) => Lookup::Unknown,
            None if self.is_listed(None) || self.is_listed(Some(&name.namespace)) => Lookup::Absent,
            None => Lookup::Unknown,
        }
    }

    /// Whether the watch of this namespace, or of all, has listed its policies once.
    pub fn is_listed(&self, scope: Option<&str>) -> bool {
        self.listed.contains(&scope.map(ToOwned::to_owned))
    }

    /// The namespaces whose policies exceed [`NAMESPACE_BYTES_MAX`], or did so since they were last listed.
    pub fn incomplete_namespaces(&self) -> Vec<String> {
        self.namespaces.iter().filter(|(_, it)| it.is_incomplete).map(|(name, _)| name.clone()).collect()
    }

    pub fn has_policies_in(&self, namespace: &str) -> bool {
        self.namespaces.contains_key(namespace)
    }

    /// The policies that name this cluster.
    pub fn names(&self, cluster: &ClusterKey) -> impl Iterator<Item = &PolicyName> {
        self.by_cluster.get(&Some(cluster.clone())).into_iter().flatten()
    }

    /// The policies of one namespace that name this cluster.
    pub fn names_in(&self, cluster: &ClusterKey, namespace: &str) -> Vec<PolicyName> {
        let first = PolicyName { namespace: namespace.to_owned(), name: String::new() };
        let Some(names) = self.by_cluster.get(&Some(cluster.clone())) else { return Vec::new() };
        names.range(first..).take_while(|name| name.namespace == namespace).cloned().collect()
    }

    /// The policies that name none of the clusters that exist.
    pub fn names_without_cluster(&self, exists: impl Fn(&ClusterKey) -> bool) -> Vec<PolicyName> {
        let groups = self.by_cluster.iter().filter(|(cluster, _)| !cluster.as_ref().is_some_and(&exists));
        groups.flat_map(|(_, names)| names).cloned().collect()
    }

    /// The number of policies by the type and the status of their conditions. A policy that is disabled on purpose is no
    /// reason for an alert, so that condition is left out.
    pub fn conditions(&self) -> BTreeMap<(String, String), usize> {
        self.conditions.clone()
    }

    fn entry(&self, name: &PolicyName) -> Option<&Entry> {
        self.namespaces.get(&name.namespace)?.policies.get(&name.name)
    }

    fn in_scope(&mut self, scope: Option<&str>) -> impl Iterator<Item = &mut NamespacePolicies> {
        let all = self.namespaces.iter_mut();
        all.filter(move |(name, _)| scope.is_none_or(|scope| scope == *name)).map(|(_, namespace)| namespace)
    }

    fn put(&mut self, policy: PolicySummary) -> Vec<Touched> {
        let mut all: Vec<_> = self.remove(&policy.name).as_deref().map(touched).into_iter().collect();
        let namespace = self.namespaces.entry(policy.name.namespace.clone()).or_default();
        if namespace.bytes + policy.bytes() > NAMESPACE_BYTES_MAX {
            (namespace.is_incomplete, namespace.has_overflowed) = (true, true);
            return all;
        }
        all.push(touched(&policy));
        all.dedup();
        self.insert(Entry { policy: Arc::new(policy), is_stale: false });
        all
    }

    fn delete(&mut self, name: &PolicyName) -> Vec<Touched> {
        let removed = self.remove(name);
        if self.namespaces.get(&name.namespace).is_some_and(|it| it.policies.is_empty() && !it.is_incomplete) {
            self.namespaces.remove(&name.namespace);
        }
        removed.as_deref().map(touched).into_iter().collect()
    }

    fn insert(&mut self, entry: Entry) {
        let policy = &entry.policy;
        for condition in counted_conditions(policy) {
            *self.conditions.entry(condition).or_default() += 1;
        }
        self.by_cluster.entry(policy.cluster.clone()).or_default().insert(policy.name.clone());
        let namespace = self.namespaces.entry(policy.name.namespace.clone()).or_default();
        namespace.bytes += policy.bytes();
        namespace.policies.insert(policy.name.name.clone(), entry);
    }

    fn remove(&mut self, name: &PolicyName) -> Option<Arc<PolicySummary>> {
        let namespace = self.namespaces.get_mut(&name.namespace)?;
        let policy = namespace.policies.remove(&name.name)?.policy;
        namespace.bytes -= policy.bytes();
        if let Some(names) = self.by_cluster.get_mut(&policy.cluster) {
            names.remove(name);
            if names.is_empty() {
                self.by_cluster.remove(&policy.cluster);
            }
        }
        for condition in counted_conditions(&policy) {
            if let Some(count @ 2..) = self.conditions.remove(&condition) {
                self.conditions.insert(condition, count - 1);
            }
        }
        Some(policy)
    }
}

fn touched(policy: &PolicySummary) -> Touched {
    Touched { name: policy.name.clone(), cluster: policy.cluster.clone(), is_echo: false }
}

fn counted_conditions(policy: &PolicySummary) -> impl Iterator<Item = (String, String)> {
    let conditions = policy.status.iter().flat_map(|status| &status.conditions);
    conditions.filter(|it| it.reason != Reason::Disabled.as_str()).map(|it| (it.type_.clone(), it.status.clone()))
}

#[cfg(test)]
mod tests;
