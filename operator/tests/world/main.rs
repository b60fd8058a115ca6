//! Explores the paths through a small model of a Kubernetes cluster with one `RateLimitCluster`. The operator's planner,
//! its conditions with their messages, and the nodes' membership planner are the product's own code.
//!
//! `model/properties.rs` judges them by the facts of the model:
//!
//! * The status is healthy only if the cluster has the redundancy that its spec asks for.
//! * The operator never destroys the last copy of the data or a healthy majority, and bootstraps a cluster once.
//! * A cluster that waits says for what.
//! * From every state the cluster reaches its spec, if a person follows the messages word for word.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may")]

mod every_fault;
mod every_order;
mod model;
mod search;
mod state_map;

fn is_nightly() -> bool {
    std::env::var_os("NIGHTLY").is_some_and(|value| value == "1")
}
