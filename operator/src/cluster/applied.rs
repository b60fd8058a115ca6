//! Remembers what the operator has applied, so that it does not apply an unchanged object again. This is not a cache of
//! the API server: each decision compares the version that was just read, which any change by others replaces.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;

/// An object as the operator wants it.
pub struct Intent {
    /// Its kind and name.
    object: (String, String),
    /// `None` if it cannot be serialized, which the apply then reports.
    hash: Option<u64>,
}

impl Intent {
    pub fn of(kind: &str, name: &str, object: &impl Serialize) -> Self {
        let hash = serde_json::to_vec(object).ok().map(|bytes| {
            let mut hasher = DefaultHasher::new();
            bytes.hash(&mut hasher);
            hasher.finish()
        });
        Self { object: (kind.to_owned(), name.to_owned()), hash }
    }
}

/// The last apply of each object of one cluster, by kind and name.
#[derive(Default)]
pub struct Applied(HashMap<(String, String), Receipt>);

/// What was sent, and the object that the API server returned.
#[derive(PartialEq, Eq)]
struct Receipt {
    hash: u64,
    uid: String,
    version: String,
}

impl Receipt {
    fn new(intent: &Intent, metadata: &ObjectMeta) -> Option<Self> {
        Some(Self { hash: intent.hash?, uid: metadata.uid.clone()?, version: metadata.resource_version.clone()? })
    }
}

impl Applied {
    /// Whether the observed object is the result of applying this intent.
    pub fn is_current(&self, intent: &Intent, observed: Option<&ObjectMeta>) -> bool {
        let receipt = observed.and_then(|metadata| Receipt::new(intent, metadata));
        receipt.is_some_and(|receipt| self.0.get(&intent.object) == Some(&receipt))
    }

    pub fn insert(&mut self, intent: Intent, result: &ObjectMeta) {
        if let Some(receipt) = Receipt::new(&intent, result) {
            self.0.insert(intent.object, receipt);
        }
    }
}
