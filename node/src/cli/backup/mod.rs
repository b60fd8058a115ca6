//! `ratelimiter backup` and `restore`, and `inspect` of a backup. [`location`] is where backups are kept, and
//! [`backup_file`](quorate_node_replica::backup_file) has their format.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod create;
mod data_directory;
mod describe;
mod local_file;
mod location;
mod read_ahead;
mod restore;
mod s3;
mod s3_connector;
mod s3_proxy;
mod s3_variables;
mod salvage;
mod series;
mod stop_signals;

pub use create::BackupArgs;
pub(super) use create::create;
pub(super) use describe::inspect;
pub use restore::RestoreArgs;
pub(super) use restore::restore;
pub(super) use series::has_backups;

pub(super) const HELP: &str = "\
For s3://, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and as needed AWS_REGION, AWS_ENDPOINT_URL (for storage \
other than Amazon's), SSL_CERT_FILE (for its CA), HTTPS_PROXY and NO_PROXY. docs/guides/backup.md lists all variables.

A backup is a secret: it has the names of clients, and the key of the counters' hashes.";
