//! The operator: it changes the objects of each `RateLimitCluster` one step at a time until they match the spec, and
//! sends `QuotaPolicies`, `QuotaOverrides` and `QuotaBindings` to the clusters' nodes, and configures Envoy Gateway for the bindings.
//!
//! [`cluster`] and `policy` are the controllers of these resources.
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "nobody outside this repository imports it; docs state what a name does not"
)]

// Layers: a module uses only those listed below its own line. A test checks this.
//   program  # settings, leader election, startup and shutdown
//   cluster policy  # one controller for clusters, one for policies, overrides and bindings
//   context  # what both controllers share
//   events heartbeat limiter metrics write_status  # Events, hanging loops, calls to nodes, metrics, status updates
//   error keys template_generation  # errors of the API server; certificates and keys of a cluster; generations of pods
//   inherited names ports version watch_backoff
//     # inherited labels, names of objects and labels, ports, versions, delays of failing watches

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
