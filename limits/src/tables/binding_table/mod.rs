//! The bindings in the replicated state, by name and by route. They share the revision of the policies, which members
//! report to each other.

mod deleted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use self::deleted::DeletedBindings;
use crate::base::time::ClusterTime;
use crate::log::bindings::{BindingChange, BindingRefusal};
use crate::policy::binding::{Binding, BindingRef};
use crate::policy::{Owner, PolicyName};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBinding {
    /// Only the owner may change it.
    pub owner: Owner,
    /// The revision at which it last changed.
    pub revision: u64,
    pub binding: Arc<Binding>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindingLookup {
    Found(Arc<Binding>),
    /// The binding was deleted, or the route has left it, within the last day. Gateways may still send its requests.
    Deleted,
    Unknown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct BindingsSize {
    count: u64,
    bytes: u64,
}

/// All bindings. Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BindingTable {
    rows: OrdMap<PolicyName, StoredBinding>,
    /// The binding of each route in `rows`.
    routes: OrdMap<PolicyName, PolicyName>,
    /// The size of each namespace in `rows`.
    namespaces: OrdMap<String, BindingsSize>,
    /// Has nothing that is in `rows` or `routes`.
    deleted: DeletedBindings,
}

/// The table in a snapshot.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredBindings {
    rows: Vec<StoredBinding>,
    deleted: Vec<(BindingRef, ClusterTime)>,
}

impl BindingTable {
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// By name.
    pub fn iter(&self) -> impl Iterator<Item = &StoredBinding> {
        self.rows.values()
    }

    pub fn find(&self, name: &PolicyName) -> Option<&StoredBinding> {
        self.rows.get(name)
    }

    pub fn get(&self, wanted: &BindingRef) -> Option<&StoredBinding> {
        match wanted {
            BindingRef::Name(name) => self.find(name),
            BindingRef::Route(route) => self.find(self.routes.get(route)?),
        }
    }

    pub fn lookup(&self, wanted: &BindingRef, now: ClusterTime) -> BindingLookup {
        match self.get(wanted) {
            Some(stored) => BindingLookup::Found(Arc::clone(&stored.binding)),
            None if self.deleted.contains(wanted, now) => BindingLookup::Deleted,
            None => BindingLookup::Unknown,
        }
    }

    /// The change that writes those of an owner's bindings that differ. With `prune`, it deletes the owner's others.
    pub fn differences(&self, owner: Owner, mut wanted: Vec<Binding>, prune: bool) -> BindingChange {
        let names: BTreeSet<_> = wanted.iter().map(|binding| &binding.name).collect();
        let own = self.iter().filter(|stored| prune && stored.owner == owner).map(|stored| &stored.binding.name);
        let delete = own.filter(|name| !names.contains(name)).cloned().collect();
        wanted.retain(|binding| !self.has(owner, binding));
        BindingChange { owner, put: wanted, delete }
    }

    fn has(&self, owner: Owner, binding: &Binding) -> bool {
        self.find(&binding.name).is_some_and(|stored| stored.owner == owner && *stored.binding == *binding)
    }

    /// The table after a change that takes effect at `revision`; `None` if it changes nothing.
    pub(crate) fn changed(
        &self,
        BindingChange { owner, put, delete }: &BindingChange,
        revision: u64,
        now: ClusterTime,
    ) -> Result<Option<Self>, BindingRefusal> {
        let mut put: BTreeMap<_, _> = put.iter().map(|binding| (&binding.name, binding)).collect();
        let delete: Vec<_> = delete.iter().filter(|name| !put.contains_key(name)).collect();
        put.retain(|_, binding| !self.has(*owner, binding));
        let replaced: Vec<_> = put.keys().chain(&delete).filter_map(|name| self.find(name)).collect();
        if let Some(other) = replaced.iter().find(|stored| stored.owner != *owner) {
            return Err(BindingRefusal::OwnedBy(other.binding.name.clone(), other.owner));
        }
        if put.is_empty() && replaced.is_empty() {
            return Ok(None);
        }
        let mut after = self.clone();
        for stored in replaced {
            after.remove(&stored.binding, now);
        }
        for binding in put.values() {
            after.insert(StoredBinding { owner: *owner, revision, binding: Arc::new(Binding::clone(binding)) })?;
        }
        after.check_shares(self)?;
        after.deleted.bound(now);
        Ok(Some(after))
    }

    fn remove(&mut self, binding: &Binding, now: ClusterTime) {
        if self.rows.remove(&binding.name).is_none() {
            return;
        }
        self.deleted.remember(BindingRef::Name(binding.name.clone()), now);
        for route in binding.route_names() {
            self.routes.remove(&route);
            self.deleted.remember(BindingRef::Route(route), now);
        }
        let BindingsSize { count, bytes } = self.size_of(&binding.name.namespace);
        if count > 1 {
            let size = BindingsSize { count: count - 1, bytes: bytes.saturating_sub(binding.encoded_bytes() as u64) };
            self.namespaces.insert(binding.name.namespace.clone(), size);
        } else {
            self.namespaces.remove(&binding.name.namespace);
        }
    }

    /// Adds a binding with a new name. After an error the table must be dropped.
    fn insert(&mut self, stored: StoredBinding) -> Result<(), BindingRefusal> {
        let name = stored.binding.name.clone();
        for route in stored.binding.route_names() {
            if let Some(holder) = self.routes.insert(route.clone(), name.clone()).filter(|holder| *holder != name) {
                let namespace = name.namespace;
                let binding = name.name;
                let route = route.name;
                let holder = holder.name;
                return Err(BindingRefusal::RouteTaken { namespace, binding, route, holder });
            }
            self.deleted.forget(&BindingRef::Route(route));
        }
        self.deleted.forget(&BindingRef::Name(name.clone()));
        let size = self.namespaces.entry(name.namespace.clone()).or_default();
        size.count += 1;
        size.bytes += stored.binding.encoded_bytes() as u64;
        self.rows.insert(name, stored);
        Ok(())
    }

    fn size_of(&self, namespace: &str) -> BindingsSize {
        self.namespaces.get(namespace).copied().unwrap_or_default()
    }

    /// A namespace that is beyond its share, because others have grown since, may stay so or shrink.
    fn check_shares(&self, before: &Self) -> Result<(), BindingRefusal> {
        let all_bytes: u64 = self.namespaces.values().map(|size| size.bytes).sum();
        for (namespace, &BindingsSize { count, bytes }) in &self.namespaces {
            let count_max = Binding::COUNT_MAX.saturating_sub(self.len() as u64 - count) / 2;
            let bytes_max = Binding::TABLE_BYTES_MAX.saturating_sub(all_bytes - bytes) / 2;
            let before = before.size_of(namespace);
            if count > count_max.max(before.count) || bytes > bytes_max.max(before.bytes) {
                let namespace = namespace.clone();
                return Err(BindingRefusal::NamespaceFull { namespace, count, count_max, bytes, bytes_max });
            }
        }
        Ok(())
    }

    /// Whether it has no binding and remembers none.
    pub(crate) fn is_unused(&self) -> bool {
        self.is_empty() && self.deleted.is_empty()
    }

    pub(crate) fn to_stored(&self) -> StoredBindings {
        StoredBindings { rows: self.iter().cloned().collect(), deleted: self.deleted.to_stored() }
    }

    /// Restores the table from a snapshot. The error says what is inconsistent.
    pub(crate) fn from_stored(StoredBindings { rows, deleted }: StoredBindings) -> Result<Self, &'static str> {
        if rows.len() as u64 > Binding::COUNT_MAX {
            return Err("too many bindings");
        }
        if !rows.is_sorted_by(|a, b| a.binding.name < b.binding.name) {
            return Err("bindings out of order");
        }
        let mut table = Self { deleted: DeletedBindings::from_stored(deleted)?, ..Self::default() };
        rows.into_iter().try_for_each(|stored| table.insert(stored)).map_err(|_| "two bindings for one route")?;
        Ok(table)
    }
}

#[cfg(test)]
mod tests;
