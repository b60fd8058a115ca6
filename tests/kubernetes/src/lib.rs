//! Shared code for testing the operator on a real Kubernetes cluster. The scenarios themselves are in
//! `tests/kubernetes/suite`.
//!
//! Nothing here starts Kubernetes. `tests/kubernetes/scenarios` loads the images and runs the scenarios
//! on one cluster, each in its own namespaces. A [`lab::Lab`] is that cluster, and a
//! [`namespace::TestNamespace`] is one such namespace. [`service_clients::ServiceClients`] put load on limiters.
//! [`audit_log::AuditLog`] finds requests for which the operator lacks a permission, and permissions that it does not
//! use.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc,
    reason = "all of this crate is test code, which panics to fail a test"
)]
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    reason = "only the tests of this repository use this crate"
)]

use std::time::Duration;

pub mod admin;
pub mod audit_log;
pub mod commands;
pub mod lab;
pub mod memory;
pub mod namespace;
pub mod network_policy;
pub mod objects;
mod port_probe;
pub mod redis;
pub mod s3;
pub mod service_clients;
pub mod stop_at_write;
pub mod traffic;
pub mod watcher;

/// Polls `probe` until it returns `Ok`, and returns that value. Each poll costs the API server CPU time that the pods need,
/// so there are only five a second.
pub async fn eventually<T>(deadline: Duration, what: &str, probe: impl AsyncFnMut() -> Result<T, String>) -> T {
    quorate_harness::cluster::poll_every(Duration::from_millis(200), deadline, what, probe).await
}
