//! Policies, overrides and bindings from files. They are validated at the start and at each reload. They are read again when
//! they are proposed, which happens if they differ from those in force. The files are the whole desired state of their owner.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::{FileError, PolicyFiles, ReadError, read_policies};
use quorate_node_platform::{Tokio, long_work};
use quorate_node_replica::node::Node;

use self::in_force::Wanted;
pub(super) use self::reloads::Reloads;

mod attempt;
mod in_force;
mod losses;
mod proposal;
mod reloads;

/// Interval at which to poll whether the node has caught up, and whether the files are in force. It decides nothing until then.
const READY_PAUSE: Duration = Duration::from_millis(20);

/// Reads the files without proposing them. `None` if there is none, which is only logged, because its volume may not be
/// mounted yet; the policies in force stay meanwhile.
///
/// # Errors
/// What is wrong with the files.
pub(super) fn check(path: &Path) -> Result<Option<PolicyFiles>, Vec<FileError>> {
    match read_policies(&[path], false) {
        Ok(files) => {
            files.skipped.iter().for_each(|skipped| tracing::warn!("{skipped}"));
            files.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            files.missing_policies.values().for_each(|warning| tracing::warn!("{warning}"));
            files.binding_misfits.iter().for_each(|warning| tracing::warn!("{warning}"));
            Ok(Some(files))
        }
        Err(ReadError::NoFile(error)) => {
            tracing::warn!("no policies were read from files, the old policies stay in force: {error}");
            Ok(None)
        }
        Err(ReadError::Invalid(errors)) => Err(errors),
    }
}

/// Keeps the node from deciding until the files that it has read at its start are in force, or their proposal has ended.
pub(super) fn await_in_force(node: &Arc<Node<Tokio>>, files: PolicyFiles) {
    let node = Arc::clone(node);
    node.limiter().await_policies(true);
    tokio::spawn(async move {
        let mut wanted = long_work(move || Wanted::of(&files));
        while node.limiter().awaits_policies() {
            if wanted.has_come_into_force(&node) {
                node.limiter().await_policies(false);
            }
            tokio::time::sleep(READY_PAUSE).await;
        }
    });
}

fn log_invalid(errors: &[FileError]) {
    for error in errors {
        tracing::error!("the policy files are invalid, the old policies stay in force: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_without_files_proposes_nothing_and_an_empty_file_an_empty_set() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert!(matches!(read_policies(&[path], false), Err(ReadError::NoFile(_))) && check(path) == Ok(None));
        std::fs::write(path.join("none.yaml"), "").unwrap();
        assert_eq!(check(path), Ok(Some(PolicyFiles::default())));
        std::fs::write(path.join("wrong.yaml"), "a: 1").unwrap();
        assert!(check(path).is_err());
    }
}
