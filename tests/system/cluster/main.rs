//! Tests of the built product: they start local clusters of real processes, and talk to them over the network.
//!
//! All are part of one program, so that it is linked once and its tests can coordinate which of them use the host
//! exclusively.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod authorize;
mod backup_clocks;
mod backup_holders;
mod backup_storage;
mod backups;
mod bad_input;
mod bad_settings;
mod bootstrap;
mod bucket_api;
mod capacity;
mod client_threads;
mod commands;
mod concurrency;
mod connection_limit;
mod disks;
mod dns;
mod drain;
mod envoy_rls;
mod exactness;
mod failover;
mod feature_level;
mod gateway_apis;
mod holds;
mod ipv6;
mod largest_requests;
mod leases;
mod lock_command;
mod locks;
mod long_values;
mod lost_quorum;
mod members;
mod operator_client;
mod operator_keys;
mod override_files;
mod overrides;
mod paused_node;
mod policies;
mod price_list;
mod rate_api;
mod readme;
mod redis;
mod released_data;
mod released_names;
mod saved_files;
mod security;
mod slow_nodes;
mod traces;
mod two_clusters;
mod usage;
mod usual_requests;
mod windows;
