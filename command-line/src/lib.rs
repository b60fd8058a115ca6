//! What `ratelimiter` and `kubectl quorate` share: flags, and the cursor of `events`.
//!
//! The plugin parses these flags and passes them to `ratelimiter` in a pod, so a new flag also belongs in `to_arguments`.
//! This crate prints nothing, and calls neither nodes nor `kubectl`.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod accounts;
mod events;

pub use accounts::{AccountsFlags, AdjustFlags, INCOMPLETE_CSV, LOST_EXIT_CODE, LOST_MARK};
pub use events::{Cursor, CursorError, EventsFlags, PageEnd};

/// The output of `accounts`.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "--help would list the docs of the variants")]
pub enum ListFormat {
    Table,
    Csv,
    Json,
}

/// The output of commands that have no CSV.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "--help would list the docs of the variants")]
pub enum LineFormat {
    Text,
    Json,
}

/// The flag `--hashed` of `explain` and `reset`.
#[derive(clap::Args, Clone, Debug)]
pub struct HashedArgs {
    /// The value is a secret: use its hash, as the libraries do for hashed keys. Of several entries, name those to hash,
    /// as in --hashed=api_key. With this flag, the client - reads the entries from the standard input, one a line
    #[arg(long, value_name = "KEY", num_args = 0..=1, require_equals = true, value_delimiter = ',')]
    pub hashed: Option<Vec<String>>,
}

/// A flag with its value in one word, so that the value may begin with a hyphen.
fn flag(name: &str, value: Option<impl std::fmt::Display>) -> Option<String> {
    value.map(|value| format!("--{name}={value}"))
}

fn name_of(format: &impl clap::ValueEnum) -> Option<String> {
    format.to_possible_value().map(|value| value.get_name().to_owned())
}

#[cfg(test)]
mod tests;
