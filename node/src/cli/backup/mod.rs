//! `ratelimiter backup` and `restore`, and `inspect` of a backup. [`location`] is where backups are kept, and
//! [`backup_file`](quorate_node_replica::backup_file) has their format.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod create;
mod data_directory;
mod describe;
mod local_file;
mod location;
mod restore;
mod s3;
mod s3_connector;
mod series;

pub use create::BackupArgs;
pub(super) use create::create;
pub(super) use describe::inspect;
pub use restore::RestoreArgs;
pub(super) use restore::restore;
pub(super) use series::has_backups;
use tokio::signal::unix::{SignalKind, signal};

pub(super) const HELP: &str = "\
For s3://, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and as needed AWS_REGION, AWS_ENDPOINT_URL (for storage \
other than Amazon's) and SSL_CERT_FILE (for its CA).

A backup is a secret: it has the names of clients, and the key of the counters' hashes.";

/// Runs `work` until it ends or this process is asked to stop, so that the caller can remove what is unfinished.
async fn unless_stopped<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let listen = |kind| signal(kind).map_err(|error| format!("cannot listen for signals: {error}"));
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    tokio::select! {
        result = work => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Err("stopped by a signal; nothing was written".to_owned())
}
