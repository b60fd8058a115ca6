//! Reads the state of a stopped node from its data directory.

use std::io::ErrorKind;
use std::path::Path;

use quorate_limits::StateMachine;
use quorate_node_replica::consensus::{decode_snapshot, replay};
use quorate_node_storage::{
    DirectoryLock, LogCopy, LogId, LogStore as _, OpenError, SnapshotStore as _, lock_for_reading, read_snapshots,
};

use super::Failure;

/// Keeps a node from starting in this directory.
pub(super) fn lock(dir: &Path) -> Result<Option<DirectoryLock>, Failure> {
    lock_for_reading(dir).map_err(|error| not_locked(dir, error))
}

fn not_locked(dir: &Path, error: OpenError) -> Failure {
    match error {
        OpenError::InUse(_) => failure!("a node runs with {}; stop it first", dir.display()),
        OpenError::Io { path, source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            failure!("cannot read {}: {source}; run this command as the node's user", path.display())
        }
        error => Failure::of(error),
    }
}

/// The state after the log entry with this index, or after the last one; and that entry.
pub(super) async fn replayed(dir: &Path, index: Option<u64>) -> Result<(Option<LogId>, StateMachine), Failure> {
    let (covered, mut state) = match read_snapshots(dir).last().await.map_err(Failure::of)? {
        Some(image) => decode_snapshot(&image).await.map_err(Failure::of)?,
        None => (None, StateMachine::default()),
    };
    let copy =
        LogCopy::open(dir).map_err(Failure::of)?.ok_or_else(|| failure!("there is no log in {}", dir.display()))?;
    let Some(last) = copy.log.state().last.max(covered) else {
        return Err(failure!("the log in {} is empty: its node has never joined a cluster", dir.display()));
    };
    let first = covered.map_or(0, |id| id.index);
    if index.is_some_and(|index| !(first..=last.index).contains(&index)) {
        return Err(failure!("--hash-at: {} can replay only entries {first} to {}", dir.display(), last.index));
    }
    let applied = replay(&copy.log, &mut state, covered, index.unwrap_or(last.index));
    Ok((applied.map_err(|error| failure!("{}: {error}", dir.display()))?, state))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_of_another_user_names_the_remedy() {
        let error =
            OpenError::Io { action: "open", path: "data/lock".into(), source: ErrorKind::PermissionDenied.into() };
        let expected = "cannot read data/lock: permission denied; run this command as the node's user";
        assert_eq!(not_locked(Path::new("data"), error), Failure::of(expected));
    }
}
