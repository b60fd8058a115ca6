//! Bindings that were deleted, and routes that have left their binding. A gateway learns of either later than the nodes,
//! and its requests must not be refused meanwhile.

use std::collections::{BTreeMap, BinaryHeap};

use imbl::OrdMap;

use crate::base::time::ClusterTime;
use crate::policy::binding::BindingRef;

/// For how long they are remembered: a day.
const REMEMBERED_NS: u64 = 24 * 3600 * 1_000_000_000;
/// Maximum number of names and routes. Each has at most 253 bytes, and so has its namespace, which makes 16 MiB.
pub(super) const REMEMBERED_MAX: usize = 32_768;

/// Until when each is remembered. Those whose time is over stay until the next change of a binding.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeletedBindings(OrdMap<BindingRef, ClusterTime>);

impl DeletedBindings {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, wanted: &BindingRef, now: ClusterTime) -> bool {
        self.0.get(wanted).is_some_and(|until| now < *until)
    }

    pub fn remember(&mut self, deleted: BindingRef, now: ClusterTime) {
        self.0.insert(deleted, now.after(REMEMBERED_NS));
    }

    pub fn forget(&mut self, returned: &BindingRef) {
        self.0.remove(returned);
    }

    /// Forgets those whose time is over. If too many remain, the namespace with the most gives way, with its oldest. So no
    /// namespace can push out those of a smaller one.
    pub fn bound(&mut self, now: ClusterTime) {
        let before = self.0.clone();
        for (ended, _) in before.iter().filter(|(_, until)| **until <= now) {
            self.0.remove(ended);
        }
        if self.0.len() <= REMEMBERED_MAX {
            return;
        }
        let mut namespaces = BTreeMap::<_, Vec<_>>::new();
        for (deleted, until) in before.iter().filter(|(_, until)| **until > now) {
            namespaces.entry(deleted.namespace()).or_default().push((*until, deleted));
        }
        for own in namespaces.values_mut() {
            own.sort_unstable_by(|a, b| b.cmp(a));
        }
        let mut largest: BinaryHeap<_> = namespaces.iter().map(|(namespace, own)| (own.len(), *namespace)).collect();
        while self.0.len() > REMEMBERED_MAX
            && let Some((count, namespace)) = largest.pop()
            && let Some((_, oldest)) = namespaces.get_mut(namespace).and_then(Vec::pop)
        {
            self.0.remove(oldest);
            largest.push((count - 1, namespace));
        }
    }

    pub fn to_stored(&self) -> Vec<(BindingRef, ClusterTime)> {
        self.0.iter().map(|(deleted, until)| (deleted.clone(), *until)).collect()
    }

    pub fn from_stored(stored: Vec<(BindingRef, ClusterTime)>) -> Result<Self, &'static str> {
        if stored.len() > REMEMBERED_MAX {
            return Err("too many deleted bindings");
        }
        Ok(Self(stored.into_iter().collect()))
    }
}
