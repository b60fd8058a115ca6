//! One member of a cluster, without its APIs.
//!
//! [`node`] assembles it. [`admission`] turns requests into commands and gets them decided through [`consensus`].
//! [`membership`] bootstraps the cluster and changes its voters, and [`peers`] has the messages between nodes.
//!
//! Everything here is generic over a `Platform`, and reaches network and disk only through traits, so the simulator runs
//! the same code as the product. The program starts it through [`node::on_tokio`]. This crate must not know HTTP, gRPC,
//! the Redis protocol, flags or environment variables.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   node  # assembles the modules below
//   admission membership  # from requests to decisions; joining, voting and leaving
//   consensus  # openraft behind our own interface
//   peers  # messages between nodes
//   pacer probe  # when to send; lets the simulation observe the state
//   backup_file built_in_policies span  # the backup format; default policies; spans of traces
//   bugs  # only for tests: deliberate bugs

pub mod admission;
pub mod backup_file;
#[cfg(feature = "testing")]
pub mod bugs;
pub mod built_in_policies;
pub mod consensus;
pub mod membership;
pub mod node;
mod pacer;
pub mod peers;
#[cfg(feature = "testing")]
pub mod probe;
pub mod span;
#[cfg(feature = "testing")]
pub mod testing;
