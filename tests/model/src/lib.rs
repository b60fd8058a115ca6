//! What the documentation promises about quotas, reservations and locks, as a program.
//!
//! The [`Model`] keeps lists of charges, reservations and lock holders. It takes only data types from the product, and no
//! arithmetic. It reads each command with the product's outcome, and reports a [`Violation`] if the documentation allows no
//! such outcome. [`Generator`] makes random policies and requests, and [`History`] sends them to both.
//!
//! The [`Model`] needs only commands and their outcomes, so it leaves the numbers of accounts open. A [`History`] also lists all
//! accounts, events and adjustments after each step, and compares them with an exact model of their own. That has the rules of
//! the latest feature level; `golden` keeps those of the released ones.
//!
//! The module `relations` needs no model: it compares two runs of the product.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "all of this crate is test code, which panics to fail a test"
)]

mod adjusting;
mod generator;
#[cfg(test)]
mod golden;
mod history;
mod model;
#[cfg(test)]
mod relations;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod upgrade;

pub use generator::Generator;
pub use history::{Applied, History, Verdict};
pub use model::{Event, Model, Violation};

const SECOND: u64 = 1_000_000_000;

/// The entries of a descriptor, as the commands for accounts name a client.
fn client_of(descriptor: &quorate_limits::Descriptor) -> Vec<(String, String)> {
    descriptor.entries.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}
