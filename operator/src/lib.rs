//! The operator: it changes the objects of each `RateLimitCluster` one step at a time until they match the spec, and
//! sends `QuotaPolicies`, `QuotaOverrides` and `QuotaBindings` to the clusters' nodes, and configures Envoy Gateway for the bindings.
//!
//! The modules are layers; ARCHITECTURE.md lists them. [`cluster`] and `policy` are the controllers of these resources.
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "nobody outside this repository imports it; docs state what a name does not"
)]

pub mod cluster;
pub mod inherited;
pub mod limiter;
pub mod names;
pub mod program;
pub mod template_generation;

mod context;
mod error;
mod events;
mod heartbeat;
pub mod keys;
pub mod metrics;
mod policy;
mod ports;
#[cfg(test)]
mod testing;
mod version;
mod watch_backoff;
mod write_status;
