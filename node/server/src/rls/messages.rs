//! The messages of Envoy's API that are used here, generated from `proto` by the build script.
#![allow(clippy::all, clippy::pedantic, missing_docs, reason = "generated")]

include!(concat!(env!("OUT_DIR"), "/messages.rs"));

/// Their descriptors, for clients that use reflection.
pub(super) const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
