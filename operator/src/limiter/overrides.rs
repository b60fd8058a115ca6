//! The overrides that the operator owns. Nodes have these routes from version 0.3; all are called on the admin port.

use hyper::Method;
use quorate_api::http::{PolicyChanged, policy_ref};
use quorate_api::overrides::{OverrideBatch, OverrideDigests};
use quorate_api::spec::PolicyMetadata;
use quorate_limits::{Owner, PolicyName};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::{CHANGE_DEADLINE, CallError, Limiters, Target};

/// A page of `GET /v1/overrides`, without the fields that may differ between versions of the limiter.
#[derive(Debug, Deserialize)]
pub struct OverridePage {
    pub overrides: Vec<ListedOverride>,
    /// Where the next page begins.
    pub next: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct ListedOverride {
    pub metadata: PolicyMetadata,
    pub spec: Box<RawValue>,
    pub owner: Owner,
    status: ListedStatus,
}

#[derive(Debug, Deserialize)]
struct ListedStatus {
    state: String,
}

impl ListedOverride {
    pub fn is_expired(&self) -> bool {
        self.status.state == "Expired"
    }
}

// Names are DNS names, so they need no escaping in a URL.
impl Limiters {
    pub async fn override_digests(&self, target: &Target) -> Result<OverrideDigests, CallError> {
        self.read_overrides(target, "/v1/overrides:digests?owner=operator").await
    }

    /// The overrides of a namespace by name: the first page, or the one that another names as its `next`.
    pub async fn overrides(
        &self,
        target: &Target,
        namespace: &str,
        after: Option<&str>,
    ) -> Result<OverridePage, CallError> {
        let after = after.map_or_default(|after| format!("&after={after}"));
        self.read_overrides(target, &format!("/v1/overrides?owner=operator&namespace={namespace}&limit=1000{after}"))
            .await
    }

    pub async fn one_override(&self, target: &Target, name: &PolicyName) -> Result<ListedOverride, CallError> {
        self.read_overrides(target, &format!("/v1/overrides/{}", policy_ref(name))).await
    }

    /// Returns the revision of the overrides. Every node decides by the change when the call returns.
    pub async fn change_overrides(&self, target: &Target, batch: &OverrideBatch) -> Result<u64, CallError> {
        let changed = self.change(target, Method::POST, "/v1/overrides:batch", Some(batch)).await;
        changed.map(|changed: PolicyChanged| changed.revision)
    }

    async fn read_overrides<A: DeserializeOwned>(&self, target: &Target, path: &str) -> Result<A, CallError> {
        self.call(target, self.ports.admin, Method::GET, path, Ok(Vec::new()), CHANGE_DEADLINE).await
    }
}
