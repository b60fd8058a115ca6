//! Reads access logs into requests that are sorted by time, for `ratelimiter replay`.
//!
//! A value is what a gateway would have sent to a node: it has none of the log's escapes, and may be long or binary. This crate
//! knows nothing about policies.

mod address;
mod common_format;
mod error;
mod input;
mod json_format;
mod json_pointers;
mod keys;
mod lines;
mod log;
mod progress;
mod reader;
mod request_line;
#[cfg(test)]
mod tests;
mod time;
mod values;

pub use error::{Error, Flaw, UnreadableLine, Warning};
pub use keys::{Field, InvalidField, Normalizers};
pub use lines::LINE_BYTES_MAX;
pub use log::{Log, Request};
pub use progress::Progress;
pub use reader::{Options, REQUESTS_MAX, Reader, read};
