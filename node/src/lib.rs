//! The program `ratelimiter`: its commands ([`cli`]), settings ([`config`]), log ([`telemetry`]) and [`traces`].
//!
//! It assembles a node from the crates below it. Data flows one way: an API of `server` parses a request, `replica` gets
//! a decision through consensus, and the API renders the response. Nothing here is on the path of a request.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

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
pub mod telemetry;
pub mod traces;
