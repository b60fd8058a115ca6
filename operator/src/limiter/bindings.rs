//! The bindings of a cluster. Nodes have them from version 0.4; all calls use the admin port.

use hyper::Method;
use quorate_api::bindings::BindingSet;
use quorate_api::http::PolicyChanged;
use serde::Deserialize;
use serde_json::Value;

use super::{CallError, Limiters, POLICIES_DEADLINE, PolicyRow, Target};

/// `GET /v1/bindings`. A binding is listed with the same fields as a policy.
#[derive(Debug, Deserialize)]
pub struct BindingRows {
    /// The revision that policies and bindings share.
    pub revision: u64,
    pub bindings: Vec<PolicyRow>,
}

impl Limiters {
    /// The bindings that this node has applied, of all owners.
    pub async fn bindings(&self, target: &Target) -> Result<BindingRows, CallError> {
        self.call(target, self.ports.admin, Method::GET, "/v1/bindings", Ok(Vec::new()), POLICIES_DEADLINE).await
    }

    /// Changes bindings of the owner, all or none. Policies and overrides stay unchanged.
    pub async fn apply_bindings(&self, target: &Target, set: &BindingSet<Value>) -> Result<PolicyChanged, CallError> {
        self.change(target, Method::POST, "/v1/policies:apply", Some(set)).await
    }
}
