//! Writes the data directory of the first node of a restored cluster.
//!
//! It is written in place, because it may be a mount point. Until it is complete, its identity refuses every start.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use quorate_limits::Frozen;
use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::consensus::{RESTORED_AT, store_snapshot};
use quorate_node_storage::{Disk, Identity, OpenError, create_private_folder, read_identity};

use super::stop_signals::{STOPPED, StopSignals};
use crate::cli::Failure;

const UNFINISHED: &str = "a restore into this directory was interrupted; run `ratelimiter restore` again";
/// An empty file system has it.
const LOST_AND_FOUND: &str = "lost+found";

/// Succeeds if the directory is absent, is empty, or has only an interrupted restore. Returns whether it exists.
pub(super) fn check_unused(dir: &Path) -> Result<bool, Failure> {
    match entries(dir) {
        Ok(entries) if entries.is_empty() || read_identity(dir).ok().flatten().is_some_and(is_unfinished) => Ok(true),
        Ok(_) => Err(not_empty(dir)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failure!("cannot read {}: {error}; give an empty or absent directory", dir.display())),
    }
}

/// After a failure, the directory is empty or absent.
pub(super) async fn create(dir: &Path, state: Frozen) -> Result<(), Failure> {
    let failed = |error: &dyn std::error::Error| {
        failure!(
            "cannot write {}: {error}; nothing was restored. Check the path and the free disk space",
            dir.display()
        )
    };
    let existed = check_unused(dir)?;
    create_private_folder(dir).map_err(|error| failed(&error))?;
    let (disk, _lock) = match Disk::open(dir) {
        Ok(opened) => opened,
        Err(OpenError::InUse(_)) => return Err(not_empty(dir)),
        Err(error) => {
            clear(dir, existed);
            return Err(failed(&error));
        }
    };
    // Under the lock, because a node may have run here since the check.
    let former = disk.identity.load().map_err(|error| failed(&error))?;
    if !former.clone().is_none_or(is_unfinished) {
        return Err(not_empty(dir));
    }
    let node = former.map_or_else(Tokio::random, |former| former.node);
    let written = StopSignals::listen()?.unless_stopped(Box::pin(write(&disk, node, state))).await;
    let result = written.map_or_else(|| Err(Failure::of(STOPPED)), |written| written.map_err(|error| failed(&error)));
    if result.is_err() {
        clear(dir, existed);
    }
    result
}

/// The state has no members yet: the node adds itself when it starts, because only then is its name known.
async fn write(disk: &Disk, node: u64, state: Frozen) -> io::Result<()> {
    let identity = Identity::first(node, String::new(), None);
    disk.log.bind(identity.node, identity.boot)?;
    disk.snapshots.bind(identity.node);
    disk.identity.save(&Identity { refused: Some(UNFINISHED.to_owned()), ..identity.clone() })?;
    store_snapshot(&*disk.snapshots, RESTORED_AT, state).await?;
    disk.identity.save(&identity)
}

fn is_unfinished(identity: Identity) -> bool {
    identity.refused.is_some_and(|reason| reason == UNFINISHED)
}

fn not_empty(dir: &Path) -> Failure {
    failure!("{} is not empty, and nothing was changed; give an empty or absent directory", dir.display())
}

fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path()));
    paths.filter(|path| !path.as_ref().is_ok_and(|path| path.ends_with(LOST_AND_FOUND))).collect()
}

/// Removes what a failed restore has written. What cannot be removed makes the next restore refuse the directory.
fn clear(dir: &Path, keeps_itself: bool) {
    let paths = if keeps_itself { entries(dir).unwrap_or_default() } else { vec![dir.to_owned()] };
    for path in paths {
        let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt as _;
    use futures::future::{BoxFuture, pending};
    use quorate_limits::StateMachine;
    use quorate_node_storage::{Image, SnapshotStore, read_snapshots};

    use super::*;

    struct Stalled;

    impl SnapshotStore for Stalled {
        fn begin(&self) -> BoxFuture<'static, io::Result<Arc<dyn Image>>> {
            pending().boxed()
        }

        fn last(&self) -> BoxFuture<'static, io::Result<Option<Arc<dyn Image>>>> {
            pending().boxed()
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn interrupted_restore_starts_no_node_and_can_be_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let state = || StateMachine::default().freeze();
        {
            let (disk, _lock) = Disk::open(dir).unwrap();
            let disk = Disk { snapshots: Arc::new(Stalled), ..disk };
            assert!(write(&disk, 7, state()).now_or_never().is_none());
            assert_eq!(Box::pin(create(dir, state())).await, Err(not_empty(dir)), "the first restore still runs");
        }
        assert_eq!(read_identity(dir).unwrap().unwrap().refused.as_deref(), Some(UNFINISHED));

        Box::pin(create(dir, state())).await.unwrap();
        assert_eq!(read_identity(dir).unwrap().unwrap().refused, None);
        assert!(read_snapshots(dir).last().await.unwrap().is_some());
        assert_eq!(Box::pin(create(dir, state())).await, Err(not_empty(dir)));
        assert!(read_identity(dir).unwrap().is_some(), "the refusal removed the finished restore");
    }
}
