//! The program `ratelimiter`: its commands ([`cli`]), settings ([`config`]), log ([`telemetry`]) and [`traces`].
//!
//! It assembles a node from the crates below it. Data flows one way: an API of `server` parses a request, `replica` gets
//! a decision through consensus, and the API renders the response. Nothing here is on the path of a request.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   cli  # the program and its commands
//   config  # validated settings
//   telemetry traces  # logging; the OTLP exporter

pub mod cli;
pub mod config;
pub mod telemetry;
pub mod traces;
