//! Plans who votes in a cluster, and which node joins or leaves next.
//!
//! [`plan`] is a pure function from what the leader observes ([`Observation`]) to the next [`Change`]. This crate knows
//! nothing of networks, clocks, consensus or Kubernetes: the leader observes the members and carries out the change.

#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]
#![deny(clippy::float_arithmetic)]

// Layers: a module uses only those listed below its own line. A test checks this.
//   planner  # chooses the next change of the membership
//   observation wait_reason  # what the leader observes; why a change has to wait

mod observation;
mod planner;
mod wait_reason;

pub use observation::{Candidate, Member, Observation, ReplacementRules};
pub use planner::{Change, Plan, VOTERS_MAX, plan, voters_of};
pub use wait_reason::WaitReason;
