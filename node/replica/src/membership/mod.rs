//! The members of the cluster: how a node gets in, who votes, who leads, and how a node leaves.
//!
//! After the bootstrap only the leader's [`Autopilot`](autopilot::Autopilot) changes the membership. Gossip finds
//! nodes, but never decides which of them vote. This module does not know requests or policies.

pub mod autopilot;
pub mod bootstrap;
pub mod duplicate_name;
pub mod leadership_transfer;
pub mod removal;
pub mod start;
