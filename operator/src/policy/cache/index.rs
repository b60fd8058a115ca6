//! The summaries of all resources of one kind, by name and by what they refer to. A new list replaces them one by one, so
//! it needs no second copy, and reports only the resources that differ.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use kube::Resource as _;
use kube::runtime::watcher::Event;
use quorate_crds::Reason;
use quorate_limits::PolicyName;

use super::policy_summary::PolicySummary;
use super::watched::{SummarizedResource, Summary};
use crate::names::ClusterKey;

pub type PolicyIndex = Index<PolicySummary>;

#[derive(Clone, Debug)]
pub enum Lookup<S = PolicySummary> {
    Present(Arc<S>),
    /// It does not exist or is being deleted.
    Absent,
    /// Its namespace was not listed completely.
    Unknown,
}

/// The resource of a policy, as one cluster sees it.
#[derive(Clone, Debug)]
pub enum PolicyLookup {
    Present(Arc<PolicySummary>),
    /// It names another cluster. Until that has accepted it, this may be a typing error.
    Elsewhere {
        is_accepted: bool,
    },
    /// It does not exist or is being deleted.
    Absent,
    /// Its namespace was not listed completely, or its `clusterRef` cannot be parsed.
    Unknown,
}

/// A resource that has to be reconciled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TouchedResource<G = ClusterKey> {
    pub name: PolicyName,
    /// What it refers or referred to; `None` if that cannot be parsed.
    pub group: Option<G>,
    /// Whether the watch has only returned the operator's own write.
    pub is_echo: bool,
}

#[derive(Debug)]
pub struct Index<S: Summary> {
    namespaces: HashMap<String, NamespaceEntries<S>>,
    groups: HashMap<Option<S::Group>, BTreeSet<ByName<S>>>,
    /// The namespaces that were listed once; `None` stands for all.
    listed: BTreeSet<Option<String>>,
    /// The number of resources by the type and the status of their conditions.
    conditions: BTreeMap<(String, String), usize>,
    /// Whether the last status that was written with `warnings` came back without them.
    pub crd_lacks_warnings: bool,
}

#[derive(Debug)]
struct NamespaceEntries<S> {
    entries: HashMap<String, IndexEntry<S>>,
    bytes: usize,
    /// Whether a resource is missing because of [`Summary::NAMESPACE_BYTES_MAX`].
    is_incomplete: bool,
    /// Whether that has happened since the last list began.
    has_overflowed: bool,
}

#[derive(Debug)]
struct IndexEntry<S> {
    summary: Arc<S>,
    /// Whether the list in progress has not returned it yet.
    is_stale: bool,
}

/// Orders summaries without a copy of their names.
#[derive(Debug)]
struct ByName<S>(Arc<S>);

impl<S: Summary> Borrow<PolicyName> for ByName<S> {
    fn borrow(&self) -> &PolicyName {
        self.0.name()
    }
}

impl<S: Summary> Ord for ByName<S> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name().cmp(other.0.name())
    }
}

impl<S: Summary> PartialOrd for ByName<S> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<S: Summary> PartialEq for ByName<S> {
    fn eq(&self, other: &Self) -> bool {
        self.0.name() == other.0.name()
    }
}

impl<S: Summary> Eq for ByName<S> {}

impl<S: Summary> Default for Index<S> {
    fn default() -> Self {
        Self {
            namespaces: HashMap::new(),
            groups: HashMap::new(),
            listed: BTreeSet::new(),
            conditions: BTreeMap::new(),
            crd_lacks_warnings: false,
        }
    }
}

impl<S> Default for NamespaceEntries<S> {
    fn default() -> Self {
        Self { entries: HashMap::new(), bytes: 0, is_incomplete: false, has_overflowed: false }
    }
}

impl PolicyIndex {
    /// The resource of a policy, as one cluster sees it.
    pub fn lookup(&self, cluster: &ClusterKey, name: &PolicyName) -> PolicyLookup {
        PolicyLookup::of(cluster, self.find(name))
    }
}

impl PolicyLookup {
    pub fn of(cluster: &ClusterKey, resource: Lookup) -> Self {
        match resource {
            Lookup::Present(policy) => match &policy.cluster {
                Some(named) if named == cluster => Self::Present(policy),
                Some(_) => Self::Elsewhere { is_accepted: policy.is_reported_as_accepted() },
                None => Self::Unknown,
            },
            Lookup::Absent => Self::Absent,
            Lookup::Unknown => Self::Unknown,
        }
    }
}

impl<S: Summary> Index<S> {
    /// Applies an event of the watch of this namespace, or of all.
    pub fn apply(
        &mut self,
        scope: Option<&str>,
        event: Event<SummarizedResource<S>>,
    ) -> Vec<TouchedResource<S::Group>> {
        match event {
            Event::Apply(watched) | Event::InitApply(watched) if watched.meta().deletion_timestamp.is_some() => {
                self.delete(watched.summary.name())
            }
            Event::Delete(watched) => self.delete(watched.summary.name()),
            Event::Apply(SummarizedResource { summary, .. }) => {
                let new = summary.version();
                match self.get(summary.name()) {
                    Some(cached) if cached.version().uid == new.uid && cached.version().number > new.number => {
                        Vec::new()
                    }
                    Some(cached) if **cached == summary => vec![TouchedResource { is_echo: true, ..touched(&summary) }],
                    _ => self.put(summary),
                }
            }
            Event::InitApply(SummarizedResource { summary, .. }) => {
                let namespace = self.namespaces.get_mut(&summary.name().namespace);
                match namespace.and_then(|namespace| namespace.entries.get_mut(&summary.name().name)) {
                    Some(entry) if *entry.summary == summary => {
                        entry.is_stale = false;
                        Vec::new()
                    }
                    _ => self.put(summary),
                }
            }
            Event::Init => {
                for namespace in self.in_scope(scope) {
                    namespace.has_overflowed = false;
                    namespace.entries.values_mut().for_each(|entry| entry.is_stale = true);
                }
                Vec::new()
            }
            Event::InitDone => {
                let mut gone = Vec::new();
                for namespace in self.in_scope(scope) {
                    namespace.is_incomplete = namespace.has_overflowed;
                    gone.extend(
                        namespace.entries.values().filter(|it| it.is_stale).map(|it| it.summary.name().clone()),
                    );
                }
                self.listed.insert(scope.map(ToOwned::to_owned));
                gone.iter().flat_map(|name| self.delete(name)).collect()
            }
        }
    }

    /// Records the result of a status update before the watch returns it, so that it is not repeated. Any other change
    /// is left to the watch, which reports it.
    pub fn record_write(&mut self, written: S) {
        let Some(entry) = self.entry(written.name()) else { return };
        let old = entry.summary.version();
        let new = written.version();
        if (old.uid, old.generation) == (new.uid, new.generation) && old.number < new.number {
            let entry =
                IndexEntry { summary: Arc::new(entry.summary.with_status_of(written)), is_stale: entry.is_stale };
            self.remove(entry.summary.name());
            self.insert(entry);
        }
    }

    pub fn get(&self, name: &PolicyName) -> Option<&Arc<S>> {
        self.entry(name).map(|entry| &entry.summary)
    }

    /// Like [`get`](Self::get), but also says whether a missing resource is known not to exist.
    pub fn find(&self, name: &PolicyName) -> Lookup<S> {
        match self.get(name) {
            Some(summary) => Lookup::Present(Arc::clone(summary)),
            None if self.namespaces.get(&name.namespace).is_some_and(|it| it.is_incomplete) => Lookup::Unknown,
            None if self.is_listed(None) || self.is_listed(Some(&name.namespace)) => Lookup::Absent,
            None => Lookup::Unknown,
        }
    }

    /// Whether the watch of this namespace, or of all, has listed its resources once.
    pub fn is_listed(&self, scope: Option<&str>) -> bool {
        self.listed.contains(&scope.map(ToOwned::to_owned))
    }

    pub fn is_listed_anywhere(&self) -> bool {
        !self.listed.is_empty()
    }

    /// The namespaces that exceed [`Summary::NAMESPACE_BYTES_MAX`], or did so since they were last listed.
    pub fn incomplete_namespaces(&self) -> Vec<String> {
        self.namespaces.iter().filter(|(_, it)| it.is_incomplete).map(|(name, _)| name.clone()).collect()
    }

    pub fn has_any_in(&self, namespace: &str) -> bool {
        self.namespaces.contains_key(namespace)
    }

    /// The resources of all namespaces whose first list is complete, in no order.
    pub fn listed(&self) -> impl Iterator<Item = &Arc<S>> {
        let listed = self.namespaces.iter().filter(|(name, _)| self.is_listed(None) || self.is_listed(Some(name)));
        listed.flat_map(|(_, namespace)| namespace.entries.values()).map(|entry| &entry.summary)
    }

    /// In no order.
    pub fn in_namespace(&self, namespace: &str) -> impl Iterator<Item = &Arc<S>> + use<'_, S> {
        self.namespaces.get(namespace).into_iter().flat_map(|it| it.entries.values()).map(|entry| &entry.summary)
    }

    /// The resources that refer to this.
    pub fn names(&self, group: &S::Group) -> impl Iterator<Item = &PolicyName> + use<'_, S> {
        self.groups.get(&Some(group.clone())).into_iter().flatten().map(|it| it.0.name())
    }

    /// The resources of one namespace that refer to this.
    pub fn names_in(&self, group: &S::Group, namespace: &str) -> Vec<PolicyName> {
        let first = PolicyName { namespace: namespace.to_owned(), name: String::new() };
        let Some(names) = self.groups.get(&Some(group.clone())) else { return Vec::new() };
        names
            .range::<PolicyName, _>(first..)
            .map(|it| it.0.name())
            .take_while(|name| name.namespace == namespace)
            .cloned()
            .collect()
    }

    /// The resources whose reference cannot be parsed, or is not one that `exists`.
    pub fn names_without_group(&self, exists: impl Fn(&S::Group) -> bool) -> Vec<PolicyName> {
        let groups = self.groups.iter().filter(|(group, _)| !group.as_ref().is_some_and(&exists));
        groups.flat_map(|(_, names)| names).map(|it| it.0.name().clone()).collect()
    }

    /// The number of resources by the type and the status of their conditions. What has no effect on purpose is no
    /// reason for an alert, so that condition is left out.
    pub fn conditions(&self) -> BTreeMap<(String, String), usize> {
        self.conditions.clone()
    }

    fn entry(&self, name: &PolicyName) -> Option<&IndexEntry<S>> {
        self.namespaces.get(&name.namespace)?.entries.get(&name.name)
    }

    fn in_scope(&mut self, scope: Option<&str>) -> impl Iterator<Item = &mut NamespaceEntries<S>> {
        let all = self.namespaces.iter_mut();
        all.filter(move |(name, _)| scope.is_none_or(|scope| scope == *name)).map(|(_, namespace)| namespace)
    }

    fn put(&mut self, summary: S) -> Vec<TouchedResource<S::Group>> {
        let mut all: Vec<_> = self.remove(summary.name()).as_deref().map(touched).into_iter().collect();
        let namespace = self.namespaces.entry(summary.name().namespace.clone()).or_default();
        if namespace.bytes + summary.bytes() > S::NAMESPACE_BYTES_MAX {
            (namespace.is_incomplete, namespace.has_overflowed) = (true, true);
            return all;
        }
        all.push(touched(&summary));
        all.dedup();
        self.insert(IndexEntry { summary: Arc::new(summary), is_stale: false });
        all
    }

    pub fn delete(&mut self, name: &PolicyName) -> Vec<TouchedResource<S::Group>> {
        let removed = self.remove(name);
        if self.namespaces.get(&name.namespace).is_some_and(|it| it.entries.is_empty() && !it.is_incomplete) {
            self.namespaces.remove(&name.namespace);
        }
        removed.as_deref().map(touched).into_iter().collect()
    }

    fn insert(&mut self, entry: IndexEntry<S>) {
        let summary = &*entry.summary;
        for condition in counted_conditions(summary) {
            *self.conditions.entry(condition).or_default() += 1;
        }
        self.groups.entry(summary.group().cloned()).or_default().insert(ByName(Arc::clone(&entry.summary)));
        let namespace = self.namespaces.entry(summary.name().namespace.clone()).or_default();
        namespace.bytes += summary.bytes();
        namespace.entries.insert(summary.name().name.clone(), entry);
    }

    fn remove(&mut self, name: &PolicyName) -> Option<Arc<S>> {
        let namespace = self.namespaces.get_mut(&name.namespace)?;
        let summary = namespace.entries.remove(&name.name)?.summary;
        namespace.bytes -= summary.bytes();
        let group = summary.group().cloned();
        if let Some(names) = self.groups.get_mut(&group) {
            names.remove(name);
            if names.is_empty() {
                self.groups.remove(&group);
            }
        }
        for condition in counted_conditions(&*summary) {
            if let Some(count @ 2..) = self.conditions.remove(&condition) {
                self.conditions.insert(condition, count - 1);
            }
        }
        Some(summary)
    }
}

fn touched<S: Summary>(summary: &S) -> TouchedResource<S::Group> {
    TouchedResource { name: summary.name().clone(), group: summary.group().cloned(), is_echo: false }
}

fn counted_conditions(summary: &impl Summary) -> impl Iterator<Item = (String, String)> {
    let counted =
        summary.conditions().filter(|[_, _, reason]| Reason::INTENDED.iter().all(|it| it.as_str() != *reason));
    counted.map(|[type_, status, _]| (type_.to_owned(), status.to_owned()))
}

#[cfg(test)]
mod tests;
