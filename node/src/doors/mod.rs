//! The APIs for clients and gateways. Each parses the requests of one wire format, gets a decision from the node, and
//! renders the response. The modules below this one receive requests as plain types, not as JSON or protobuf.
//!
//! [`http`] contains the HTTP routes, [`rls`] Envoy's rate limit service, and [`resp`] the Redis protocol. [`access`] knows who may
//! use them. Below them, a [`Server`] accepts and drains the connections of a port, and [`connections`] serves those that speak
//! HTTP. [`open_files`] determines how many there can be.

mod accept;
pub mod access;
mod caller;
pub mod connections;
mod half_close;
mod headers;
pub mod http;
mod listener;
pub mod open_files;
mod request_body;
mod request_bounds;
mod request_span;
pub mod resp;
mod response_body;
pub mod rls;
mod write_together;

pub use accept::Server;
pub use listener::Listener;
pub use request_bounds::check_bounds;
