//! What can be wrong with a log. No message quotes a line, which may contain secrets.

use std::io;

const FORMATS: &str = "use the common or combined format, or the JSON lines of Caddy, Traefik or Envoy Gateway; for other JSON, \
                       name its fields, as in --field time=/timestamp --field client_id=/ip";

/// Why the logs cannot be replayed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Error {
    #[error("cannot read {file}: {cause}")]
    Read { file: String, cause: io::Error },
    #[error("{0}, and the file has no request; {FORMATS}")]
    UnknownFormat(UnreadableLine),
    #[error("{files}: the log has no requests; give --log a file that is not empty")]
    Empty { files: String },
    #[error(
        "{file}:{line}: the logs have more than {max} requests, which are sorted in memory; replay fewer, or raise --requests-max"
    )]
    TooManyRequests { file: String, line: u64, max: u32 },
    #[error("the distinct values of the key {key} take more than 4 GiB; replay fewer requests")]
    TooManyValues { key: String },
    #[error("--field sets the key {key} twice; remove one")]
    RepeatedField { key: String },
    #[error("--field {key}: logs have no key {name}; use one of {known}, or a JSON pointer such as /{name}")]
    UnknownKey { key: String, name: String, known: String },
}

/// Why a line is unreadable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Flaw {
    #[error("is in no known format")]
    Format,
    #[error("has no valid time (in JSON: RFC 3339 or Unix seconds)")]
    Time,
    #[error("has no valid HTTP request")]
    Request,
    #[error("is longer than 1 MiB")]
    Length,
    #[error("is cut off")]
    Cut,
}

/// A line that is neither blank nor a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}: the line {flaw}")]
pub struct UnreadableLine {
    pub(crate) file: String,
    pub(crate) line: u64,
    pub(crate) flaw: Flaw,
}

/// Why a replay may not show what its user expects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Warning {
    #[error("{first}; unreadable lines are left out ({count} in all)")]
    Unreadable { first: UnreadableLine, count: u64 },
    #[error("{file}: the gzip data is cut off, so its last requests are missing; copy the file again")]
    CutGzip { file: String },
    #[error("--log names {file} again, so its requests count twice; name each file once")]
    RepeatedFile { file: String },
    #[error("--field {field}: no request has a value there; compare it with a line of the log")]
    EmptyField { field: String },
    #[error("--field {field}: no policy uses this key; check its spelling")]
    UnusedField { field: String },
}
