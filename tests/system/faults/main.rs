//! Failures of what the built product depends on: clocks, networks, connections and disks, with a file for each.
//!
//! These tests need root, Debian packages and their own namespaces. `make test-faults` provides all of that.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod backups;
mod clocks;
mod connections;
mod counters;
mod dates;
mod host_names;
mod partitions;
mod slow_links;
mod storage;
mod wall_clocks;
