//! The bindings that a cluster has, of all owners. Pure.

use std::collections::BTreeMap;

use quorate_api::spec::{API_VERSION, BINDING_KIND, BindingDocument, DEFAULT_DOMAIN};
use quorate_limits::binding::Binding;
use quorate_limits::{Owner, PolicyName};
use serde_json::{Value, json};

use crate::limiter::PolicyRow;
use crate::policy::shares::{PolicySize, Usage};

#[derive(Debug, Default)]
pub struct StoredBindings {
    pub cluster_id: String,
    pub revision: u64,
    pub rows: BTreeMap<PolicyName, BindingRow>,
    pub usage: Usage,
}

#[derive(Debug)]
pub struct BindingRow {
    /// As the node has listed it, so that fields that this operator does not know are not lost.
    pub listed: PolicyRow,
    /// `None` if it has such fields.
    pub binding: Option<Binding>,
    pub domain: String,
    pub routes: Vec<String>,
    pub size: PolicySize,
}

impl StoredBindings {
    pub fn new(cluster_id: &str, revision: u64, rows: Vec<PolicyRow>) -> Self {
        let rows: BTreeMap<_, _> = rows.into_iter().map(|row| (row.name(), BindingRow::of(row))).collect();
        let mut usage = Usage::default();
        for (name, row) in &rows {
            usage.replace(&name.namespace, PolicySize::default(), row.size);
        }
        Self { cluster_id: cluster_id.to_owned(), revision, rows, usage }
    }

    /// The operator's binding of this name.
    pub fn own(&self, name: &PolicyName) -> Option<&BindingRow> {
        self.rows.get(name).filter(|row| row.listed.owner == Owner::Operator)
    }

    pub fn all_own(&self) -> impl Iterator<Item = (&PolicyName, &BindingRow)> {
        self.rows.iter().filter(|(_, row)| row.listed.owner == Owner::Operator)
    }
}

impl BindingRow {
    fn of(listed: PolicyRow) -> Self {
        let text = listed.spec.get();
        let parse = |spec| Binding::try_from(&BindingDocument::new(listed.metadata.clone(), spec)).ok();
        let binding = serde_json::from_str(text).ok().and_then(parse);
        let spec: Value = serde_json::from_str(text).unwrap_or_default();
        let targets = spec["targetRefs"].as_array().into_iter().flatten();
        Self {
            domain: spec["domain"].as_str().unwrap_or(DEFAULT_DOMAIN).to_owned(),
            routes: targets.filter_map(|target| target["name"].as_str().map(ToOwned::to_owned)).collect(),
            size: binding.as_ref().map_or(PolicySize::of_policy(text.len(), text.len()), size),
            binding,
            listed,
        }
    }

    /// As nodes take it.
    pub fn document(&self) -> Value {
        let PolicyRow { metadata, spec, .. } = &self.listed;
        json!({ "apiVersion": API_VERSION, "kind": BINDING_KIND, "metadata": metadata, "spec": spec })
    }
}

/// As nodes take it.
pub fn document(binding: &Binding) -> Value {
    json!(BindingDocument::from(binding))
}

pub fn size(binding: &Binding) -> PolicySize {
    // One more byte each: a comma in the request, and the owner in the nodes' table.
    PolicySize::of_policy(document(binding).to_string().len() + 1, binding.encoded_bytes() + 1)
}
