//! The data folder as a whole: its lock, and whether its parts belong together.

use std::fs::TryLockError;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use super::archive::archive;
use super::disk_space::FolderVolume;
use super::error::OpenError;
use super::file_identity::{self, FileIdentityStore};
use super::file_log::{FileLog, LogOptions};
use super::file_snapshot::FileSnapshotStore;
use super::file_system::{DataFile, create_private_folder, folder_of, sync_folder_of, sync_path};
use super::folder_watch::FolderWatch;
use super::layout::{LOCK_FILE, LOG_FOLDER};
use super::log_tail::read_log;
use super::{IdentityStore, LogState, LogStore, SnapshotStore, Volume};

#[derive(Clone)]
pub struct Disk {
    pub volume: Arc<dyn Volume>,
    pub log: Arc<dyn LogStore>,
    pub snapshots: Arc<dyn SnapshotStore>,
    pub identity: Arc<dyn IdentityStore>,
}

/// Reserves a data folder for this process until it is dropped.
#[derive(Debug)]
pub struct DirectoryLock {
    _file: DataFile,
}

fn lock_directory(folder: &Path) -> Result<DirectoryLock, OpenError> {
    let path = folder.join(LOCK_FILE);
    let file = DataFile::open_or_create(&path);
    let file = file.map_err(|error| OpenError::io("open", &path, error))?;
    locked(folder, file.as_file().try_lock(), file)
}

/// Prevents a node from starting in `folder`, and changes nothing there. `None` if no node has ever run there.
///
/// # Errors
/// When another process has locked it, or it cannot be read.
pub fn lock_for_reading(folder: &Path) -> Result<Option<DirectoryLock>, OpenError> {
    let path = folder.join(LOCK_FILE);
    match DataFile::open_read_only(&path) {
        Ok(file) => locked(folder, file.as_file().try_lock_shared(), file).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(OpenError::io("open", &path, error)),
    }
}

fn locked(folder: &Path, result: Result<(), TryLockError>, file: DataFile) -> Result<DirectoryLock, OpenError> {
    match result {
        Ok(()) => Ok(DirectoryLock { _file: file }),
        Err(TryLockError::WouldBlock) => Err(OpenError::InUse(folder.to_owned())),
        Err(TryLockError::Error(error)) => Err(OpenError::io("lock", &folder.join(LOCK_FILE), error)),
    }
}

impl Disk {
    /// Opens the data folder `folder`, and creates it if it does not exist. An empty one has no identity yet.
    ///
    /// # Errors
    /// When it is in use, cannot be written, is damaged, or lacks some of its files. The message says which file is
    /// wrong and what to do.
    pub fn open(folder: &Path) -> Result<(Self, DirectoryLock), OpenError> {
        Self::open_with(folder, LogOptions::of)
    }

    pub(super) fn open_with(
        folder: &Path,
        options: fn(&Path) -> LogOptions,
    ) -> Result<(Self, DirectoryLock), OpenError> {
        create_private_folder(folder).map_err(|error| OpenError::io("create", folder, error))?;
        let lock = lock_directory(folder)?;
        let identity = FileIdentityStore::open(folder)?;
        // This removes unfinished snapshots, so it comes first: they must not be archived.
        let snapshots = FileSnapshotStore::open(folder)?;
        if let Some(former) = identity.read()?.filter(|identity| identity.removed) {
            let archive = archive(folder, former.node, LOCK_FILE, file_identity::FILE)?;
            tracing::warn!(
                "this node was removed from its cluster as {:016x}; its old data was moved to {}, and it continues as \
                 a new node",
                former.node,
                archive.display()
            );
        }
        let not_synced = |error| OpenError::io("sync", folder, error);
        // An archived identity must not come back next to a new log, even if the process that moved it was killed.
        sync_path(folder).map_err(not_synced)?;
        let log_folder = folder.join(LOG_FOLDER);
        create_private_folder(&log_folder).map_err(|error| OpenError::io("create", &log_folder, error))?;
        let has_identity = identity.read()?.is_some();
        let content = read_log(&log_folder)?.content;
        let incomplete = |present, missing| {
            let folder = folder.to_owned();
            Err(OpenError::Incomplete { folder, present, missing })
        };
        if has_identity && content.end == 0 {
            // The log becomes durable before the identity, so it must have existed.
            return incomplete("node.json", "log");
        }
        let log = FileLog::start(&log_folder, content, options(&log_folder))?;
        let state = log.state();
        if !has_identity && (state != LogState::default() || snapshots.is_present()) {
            return incomplete("a log or a snapshot", "node.json");
        }
        if state.purged.is_some() && !snapshots.is_present() {
            return incomplete("a log that continues after a snapshot", "snapshot.bin");
        }
        sync_path(folder).map_err(not_synced)?;
        make_reachable(folder);
        let watch = FolderWatch::new(folder).map_err(|error| OpenError::io("open", &log_folder, error))?;
        let volume = Arc::new(FolderVolume { folder: folder.to_owned(), watch });
        let disk = Self { volume, log: Arc::new(log), snapshots: Arc::new(snapshots), identity: Arc::new(identity) };
        Ok((disk, lock))
    }
}

/// Makes the names that lead to `folder` durable: this start may have created them, or one that was killed.
///
/// The folders above belong to others, and may refuse a flush for many reasons. A failing disk also fails the flushes of the log.
fn make_reachable(folder: &Path) {
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let named = folder.ancestors().filter(|path| path.file_name().is_some());
    for path in named.take_while(|path| device(path) == device(folder_of(path))) {
        if let Err(error) = sync_folder_of(path) {
            tracing::debug!(%error, path = %path.display(), "cannot flush a folder above the data folder");
        }
    }
}

#[cfg(test)]
mod tests;
