//! Certificates by which the nodes, the operator and the clients of a cluster recognize each other.
//!
//! Every certificate names its holder with a URI such as `quorate://shop/edge/node` ([`Identity`]). An [`Authority`]
//! issues them: with `ratelimiter certs`, or in the operator. This crate does no I/O.

#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   authority issued  # issues certificates; reads them
//   fingerprint gossip_key identity  # which files a node has loaded; new gossip keys; whom a certificate names

mod authority;
mod fingerprint;
mod gossip_key;
mod identity;
mod issued;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub use authority::{Authority, CA_VALID, IssueError, LEAF_VALID, Pair};
pub use fingerprint::fingerprint;
pub use gossip_key::{GOSSIP_KEY_BYTES, new_gossip_key};
pub use identity::{Identity, InvalidIdentity, NODE_HOST, Part};
pub use issued::{Issued, Unreadable};

/// The cryptography of all TLS connections of nodes and operator.
#[expect(deprecated, reason = "ring has no post-quantum algorithms; Cargo.toml says why we use it")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Bytes as hexadecimal digits in lower case.
pub fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
