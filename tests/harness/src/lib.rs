//! Code that the tests of the built programs share. It starts them as processes and links none of their code.
//!
//! [`cluster`] runs local clusters of the product's processes, with [`certificates`] if they need some. [`client`],
//! [`grpc`] and [`redis`] talk to them. [`gateways`] runs Envoy, nginx and Traefik in front of them, and [`load`] puts
//! load on nodes and gateways. [`tls_relay`] adds TLS to a test's own server. [`dns`] is a DNS server whose records a
//! test changes, and [`netns`] a network whose links it breaks. [`mod@readme`] reads and runs the README's commands,
//! and [`deadline`] limits the time of blocking calls.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc,
    reason = "all of this crate is test code, which panics to fail a test"
)]
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    reason = "only the tests of this repository use this crate"
)]

pub mod accounts;
pub mod backups;
pub mod certificates;
pub mod client;
pub mod cluster;
pub mod customers;
pub mod deadline;
pub mod dns;
pub mod file_system;
pub mod files;
pub mod gateways;
pub mod grpc;
pub mod load;
pub mod lock_client;
pub mod many_policies;
pub mod netns;
pub mod overrides;
pub mod readme;
pub mod redis;
pub mod s3;
pub mod server;
mod tls;
pub mod tls_relay;
