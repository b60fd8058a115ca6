//! How nodes find and reach each other, and who may connect.
//!
//! [`gossip`] finds the other nodes, [`transport`] carries frames between them, and [`security`] has the certificates,
//! tokens and keys of every port. [`name_cache`] bridges outages of DNS. Frames are bytes here: this crate must not know
//! limits, Raft or the disk.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   gossip transport  # which nodes are alive; frames over TCP
//   name_cache security  # the last addresses of DNS names; TLS, tokens, gossip encryption

pub mod gossip;
pub mod name_cache;
pub mod security;
pub mod transport;
