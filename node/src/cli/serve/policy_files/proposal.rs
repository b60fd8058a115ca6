//! One load of the files: repeats its attempts until the cluster has decided, and reports whether they are in force.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_api::account_warnings::unfit_overrides::unfit_override_warnings;
use quorate_api::account_warnings::write_edit_warnings;
use quorate_api::files::{Endings, content_digest};
use quorate_api::http::Warning;
use quorate_api::{PolicyFiles, ReadError, read_policies};
use quorate_limits::Owner;
use quorate_node_platform::{Tokio, long_work};
use quorate_node_replica::node::{Node, NotReady};
use quorate_node_server::metrics::PolicyReload;
use tokio::task::JoinHandle;

use super::attempt::{Attempt, try_propose};
use super::in_force::Wanted;
use super::losses::losses;
use super::{READY_PAUSE, log_invalid};
use crate::cli::first_items;

/// Pause before the same policies are proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The start or SIGHUP: somebody says that the files are complete.
    Request,
    /// The files have changed, and may be half saved.
    Watch,
}

pub(super) struct Proposal {
    pub node: Arc<Node<Tokio>>,
    pub path: PathBuf,
    pub cause: Cause,
    /// The digest of watched files. `cause` holds only for this content, so any other is left to the watch.
    pub content: Option<u64>,
    /// Of the watched files that were last in force.
    pub loaded: Arc<Mutex<Endings>>,
    pub status: PolicyReload,
}

/// Dropping it aborts the proposal.
pub(super) struct RunningProposal(JoinHandle<()>);

impl RunningProposal {
    pub async fn stop(mut self) {
        self.0.abort();
        let _ = (&mut self.0).await;
    }
}

impl Drop for RunningProposal {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Proposal {
    pub fn start(self) -> RunningProposal {
        RunningProposal(tokio::spawn(async move {
            let refused = self.until_decided().await;
            self.node.limiter().await_policies(false);
            if let Some((mut wanted, endings)) = refused {
                // Another node with the same files may still get them accepted, as after a SIGHUP.
                while !wanted.has_come_into_force(&self.node) {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                *self.loaded.lock() = endings;
                self.status.set_failed(false);
            }
        }))
    }

    /// Waits until there is a file, and ends if the files are invalid. Returns valid files that were refused.
    async fn until_decided(&self) -> Option<(Wanted, Endings)> {
        // Until it has caught up, the node's own rules may be older than those in force.
        while let Err(reason) = self.node.check_member() {
            if matches!(reason, NotReady::Draining | NotReady::Leaving) {
                self.status.set_failed(true);
            }
            tokio::time::sleep(READY_PAUSE).await;
        }
        let mut logged = Vec::new();
        loop {
            match long_work(|| self.read()) {
                Ok(Some((files, endings))) => {
                    let wanted = long_work(|| Wanted::of(&files));
                    let attempt = self.attempt(files, &endings, &mut logged).await;
                    self.status.set_failed(attempt != Attempt::InForce);
                    match attempt {
                        Attempt::InForce => {
                            *self.loaded.lock() = endings;
                            return None;
                        }
                        Attempt::Refused => return Some((wanted, endings)),
                        Attempt::Unavailable => {}
                    }
                }
                Ok(None) => {}
                Err(ReadError::NoFile(_)) => {
                    self.status.set_failed(true);
                    self.node.limiter().await_policies(false);
                }
                Err(ReadError::Invalid(errors)) => {
                    self.status.set_failed(true);
                    log_invalid(&errors);
                    return None;
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Each attempt reads again: another node may have proposed newer files since, and this must not undo that. `None`
    /// while watched files differ from `content`.
    fn read(&self) -> Result<Option<(PolicyFiles, Endings)>, ReadError> {
        let has_changed = || self.content.is_some_and(|content| content != content_digest(&self.path));
        if has_changed() {
            return Ok(None);
        }
        let read = read_policies(&[&self.path], false);
        let endings = self.content.map_or_default(|_| Endings::read(&self.path, &self.loaded.lock()));
        if has_changed() { Ok(None) } else { read.map(|files| Some((files, endings))) }
    }

    async fn attempt(&self, files: PolicyFiles, endings: &Endings, logged: &mut Vec<Warning>) -> Attempt {
        if self.cause == Cause::Watch {
            let mut lost = long_work(|| losses(&files, &self.node.rules()));
            lost.extend_from_slice(&endings.lost);
            if !lost.is_empty() {
                tracing::error!(
                    "the changed policy files were not loaded, because that would delete {}. A file may be half saved; \
                     if you mean it, send SIGHUP: kill -HUP {}",
                    first_items(&lost).join(", "),
                    std::process::id()
                );
                return Attempt::Refused;
            }
        }
        let edits = long_work(|| {
            let rules = self.node.rules();
            let mut edits = write_edit_warnings(&files.policies, |owner, _: &_| owner == Owner::Files, &rules);
            edits.extend(unfit_override_warnings(&files.policies, |it| it.owner == Owner::Files, &rules));
            edits
        });
        let attempt = try_propose(&self.node, files).await;
        // An attempt without a result may have taken effect, and the next one would then find no edit.
        if attempt != Attempt::Refused && edits != *logged {
            for Warning { name, path, message } in &edits {
                tracing::warn!("{name}: {path}: {message}");
            }
            *logged = edits;
        }
        attempt
    }
}
