//! A node of the rate limiter.
//!
//! Data flows one way. An API ([`doors`]) parses a request into a `Request`, the rules of the replicated state
//! determine which policies apply, [`admission`] gets a decision through [`consensus`], and the API renders the
//! response. [`gossip`] finds the other nodes, but never decides which of them vote.
//!
//! Everything below the APIs is generic over a [`Platform`](platform::Platform), and reaches network and disk only
//! through the traits of [`transport`], [`gossip`] and [`storage`]. So the simulator runs the same code as the product.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

pub mod cli;
pub mod config;
pub mod doors;
pub mod metrics;
#[cfg(feature = "testing")]
pub mod parsers;
pub mod telemetry;
pub mod traces;
