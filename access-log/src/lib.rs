//! Reads access logs into requests that are sorted by time, for `ratelimiter replay`.
//!
//! A value is what a gateway would have sent to a node: it has none of the log's escapes, and may be long or binary. This crate
//! knows nothing about policies.

// Layers: a module uses only those listed below its own line. A test checks this.
//   reader  # reads files into a log
//   common_format json_format log  # a line of text; a line of JSON; the sorted requests
//   keys  # where each key's value comes from
//   address error input json_pointers lines progress request_line time values
//     # addresses in a field; messages; gzip and UTF-16; values in JSON; bounded lines; the progress bar; method and
//     # path; times; distinct values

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
