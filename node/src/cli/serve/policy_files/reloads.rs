//! When the files are loaded: at the start, on SIGHUP, and with `POLICIES_WATCH` when they have changed.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::files::content_digest;
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use quorate_node_server::metrics::PolicyReload;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use super::proposal::{Cause, Proposal};
use super::{check, log_invalid};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub(in crate::cli::serve) struct Reloads<'a> {
    pub node: &'a Arc<Node<Tokio>>,
    pub path: &'a Path,
    pub is_watched: bool,
    pub status: PolicyReload,
    /// Notified on SIGHUP.
    pub requested: Notify,
}

impl Reloads<'_> {
    /// Reads on one other thread, so that files that hang cannot keep the node from stopping.
    pub async fn run(&self) -> Infallible {
        let loaded = Arc::default();
        let propose = |cause, content| {
            let node = Arc::clone(self.node);
            let loaded = Arc::clone(&loaded);
            Proposal { node, path: self.path.to_owned(), cause, content, loaded, status: self.status.clone() }.start()
        };
        let first = self.content().await;
        let mut watch = Watch::of_loaded(first);
        let mut running = Some(propose(Cause::Request, first));
        loop {
            let cause = tokio::select! {
                biased;
                () = self.requested.notified() => Cause::Request,
                () = tokio::time::sleep(WATCH_INTERVAL), if self.is_watched => Cause::Watch,
            };
            let content = self.content().await;
            if cause == Cause::Watch && !watch.has_settled_on(content) {
                continue;
            }
            watch = Watch::of_loaded(content);
            let is_valid = self.validate().await;
            // It may still wait for a leader, and must not report a success after this reload has failed.
            if let Some(older) = running.take() {
                older.stop().await;
            }
            if !is_valid {
                self.status.set_failed(true);
            }
            // A node that starts needs a proposal to end its wait.
            if is_valid || self.node.limiter().awaits_policies() {
                running = Some(propose(cause, content));
            }
        }
    }

    /// The digest of the files, if they are watched.
    async fn content(&self) -> Option<u64> {
        let path = self.is_watched.then(|| self.path.to_owned())?;
        spawn_blocking(move || content_digest(&path)).await.ok()
    }

    /// Logs the warnings and errors of the files, and returns whether they are valid.
    async fn validate(&self) -> bool {
        let path = self.path.to_owned();
        match spawn_blocking(move || check(&path).map(drop)).await {
            Ok(Ok(())) => return true,
            Ok(Err(errors)) => log_invalid(&errors),
            Err(error) => tracing::error!("the policy files were not read: {error}"),
        }
        false
    }
}

/// Digests of the files.
struct Watch {
    /// At the last reload, even if that failed: its errors are logged once.
    loaded: Option<u64>,
    last_read: Option<u64>,
}

impl Watch {
    fn of_loaded(content: Option<u64>) -> Self {
        Self { loaded: content, last_read: content }
    }

    /// Records a read. Returns whether the files have changed, and two reads in a row agree.
    fn has_settled_on(&mut self, content: Option<u64>) -> bool {
        std::mem::replace(&mut self.last_read, content) == content && content != self.loaded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_content_is_loaded_once_two_reads_in_a_row_agree() {
        let mut watch = Watch::of_loaded(Some(1));
        for content in [1, 2, 1, 1, 2, 3] {
            assert!(!watch.has_settled_on(Some(content)), "{content}");
        }
        assert!(watch.has_settled_on(Some(3)));
    }
}
