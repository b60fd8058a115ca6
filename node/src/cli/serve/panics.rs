//! Stops the process when consensus code panics.
//!
//! openraft runs as several tasks (its core, the state machine, one for each follower), and the log is written by another
//! thread. A panic ends only one of them, and the node keeps running in part: for example, as a leader that no longer
//! replicates to one follower (openraft #1544). So the node stops and reports the reason. Its supervisor restarts it,
//! and the cluster continues meanwhile.

use std::sync::Arc;

use tokio::sync::SetOnce;

/// The crate of the log, whose panics stop the node like those of openraft.
const STORAGE: &str = "node/storage/";

/// The first panic in consensus code of this process.
#[derive(Clone, Debug, Default)]
pub(super) struct Panics(Arc<SetOnce<String>>);

impl Panics {
    /// Observes all panics of this process from now on. They are still reported as usual.
    pub(super) fn watch() -> Self {
        let panics = Self::default();
        let watching = panics.clone();
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            report(info);
            let at = info.location().map_or_default(ToString::to_string);
            watching.note(&at, info.payload_as_str().unwrap_or("without a message"));
        }));
        panics
    }

    /// Records a panic at `file:line:column`.
    fn note(&self, at: &str, what: &str) {
        if is_of_consensus(at) {
            let _ = self.0.set(format!("a bug in consensus: it panicked at {at}: {what}; restart this node"));
        }
    }

    pub(super) async fn happened(&self) -> String {
        self.0.wait().await.clone()
    }
}

/// Whether a source file belongs to [`STORAGE`] or openraft: `…/openraft-0.10.0/src/core/raft_core.rs`, or without the
/// version after `cargo vendor`.
fn is_of_consensus(file: &str) -> bool {
    let is_openraft = |folder: &str| folder == "openraft" || folder.starts_with("openraft-");
    file.starts_with(STORAGE) || file.split('/').any(is_openraft)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn source_files_of_consensus_are_recognized() {
        let registry = "/home/a/.cargo/registry/src/index.crates.io-1949cf8c6b5b557f";
        for file in ["openraft-0.10.2/src/replication/mod.rs", "openraft-rt-tokio-0.10.0/src/lib.rs"] {
            assert!(is_of_consensus(&format!("{registry}/{file}")), "{file}");
        }
        assert!(is_of_consensus("/build/vendor/openraft/src/replication/mod.rs"), "vendored");
        for file in ["hyper-1.0.0/src/lib.rs", "openraftlike-1.0.0/src/lib.rs", "tokio-1.54.1/src/openraft.rs"] {
            assert!(!is_of_consensus(&format!("{registry}/{file}")), "{file}");
        }
        assert!(is_of_consensus("node/storage/src/file_log.rs"));
        assert!(!is_of_consensus("node/server/src/http/mod.rs"));
    }

    #[tokio::test]
    async fn only_panics_in_consensus_are_reported() {
        let panics = Panics::default();
        panics.note("node/server/src/http/mod.rs:1:2", "here");
        panics.note("", "nowhere");
        assert!(panics.happened().now_or_never().is_none());
        panics.note("/src/openraft-0.10.0/src/replication/mod.rs:590:13", "index out of bounds");
        let reason = panics.happened().await;
        assert!(reason.contains("replication/mod.rs:590:13: index out of bounds"), "{reason}");
    }
}
