//! The APIs for clients and gateways. Each parses the requests of one wire format, gets a decision from the replica, and
//! renders the response.
//!
//! [`http`] contains the HTTP routes, [`rls`] Envoy's rate limit service, [`ext_proc`] its external processing, and [`resp`]
//! the Redis protocol. [`access`] knows who may use them, and [`metrics`] counts what they do. Below them, a [`Server`]
//! accepts and drains the connections of a port, [`connections`] serves those that speak HTTP, and [`open_files`] determines how
//! many there can be.
//!
//! This crate must not know openraft, flags or environment variables.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   open_files resp  # the budget of file descriptors; the Redis protocol
//   connections  # HTTP/1 and HTTP/2
//   ext_proc  # Envoy's external processing
//   rls  # Envoy's rate limit service
//   http  # routes and the web UI
//   accept caller template
//     # accepts and drains connections; gets and counts decisions; makes a descriptor from a list of keys
//   address_list gateway_value headers listener metrics
//     # X-Forwarded-For; long values; rate limit headers; ports and sockets; Prometheus
//   access  # authentication and authorization
//   half_close read_in_turns request_body request_bounds request_span response_body write_together
//     # size limits, spans, socket handling

mod accept;
pub mod access;
mod address_list;
mod caller;
pub mod connections;
pub mod ext_proc;
mod gateway_value;
mod half_close;
mod headers;
pub mod http;
mod listener;
pub mod metrics;
pub mod open_files;
mod read_in_turns;
mod request_body;
mod request_bounds;
mod request_span;
pub mod resp;
mod response_body;
pub mod rls;
mod template;
mod write_together;

pub use accept::Server;
pub use listener::Listener;
pub use request_bounds::check_bounds;
pub use template::{normalized_address, normalized_host, path_value, plain_value};
