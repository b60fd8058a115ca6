//! The labels of namespaces, by which a cluster selects its tenants.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use parking_lot::Mutex;

use crate::policy::admission::Labels;

#[derive(Debug, Default)]
pub struct NamespaceLabels {
    labels: Mutex<HashMap<String, Arc<Labels>>>,
    /// The namespaces that the list in progress has not returned yet.
    stale: Mutex<BTreeSet<String>>,
}

impl NamespaceLabels {
    /// `None` if they were never read, or the namespace does not exist.
    pub fn of(&self, namespace: &str) -> Option<Arc<Labels>> {
        self.labels.lock().get(namespace).cloned()
    }

    /// Applies an event. Returns the namespace if it is new or its labels have changed.
    pub fn apply(&self, event: Event<Namespace>) -> Option<String> {
        let mut labels = self.labels.lock();
        let mut stale = self.stale.lock();
        match event {
            Event::Apply(namespace) | Event::InitApply(namespace) => {
                let name = namespace.name_any();
                let now = Arc::new(namespace.metadata.labels.unwrap_or_default());
                stale.remove(&name);
                return (labels.insert(name.clone(), Arc::clone(&now)) != Some(now)).then_some(name);
            }
            Event::Delete(namespace) => drop(labels.remove(&namespace.name_any())),
            Event::Init => *stale = labels.keys().cloned().collect(),
            Event::InitDone => labels.retain(|name, _| !stale.remove(name)),
        }
        None
    }
}
