//! The simulator. It runs the node's own code on a seeded runtime, and replaces network, disk, clock and randomness.
//!
//! [`run`] runs one seed: a [`world`] of nodes on [`host`]s, a [`network`] and [`disk`]s that fail, [`clients`] that
//! send requests, a [`nemesis`] that injects faults, and [`oracles`] that check the product's guarantees. [`campaign`]
//! runs many seeds.

pub mod campaign;
pub mod chance;
pub mod clients;
pub mod disk;
pub mod history;
mod hold_clients;
pub mod host;
pub mod nemesis;
pub mod network;
pub mod oracles;
mod panics;
mod platform;
pub mod replays;
pub mod run;
pub mod totals;
mod without_traffic;
pub mod workload;
pub mod world;

pub use platform::Sim;
