//! Detects that the data folder of a running node was removed, replaced or unmounted. Writes to open files still
//! succeed then, but the next start would not find them.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use super::error::OpenError;
use super::layout::{LOG_FOLDER, chunk_files};
use super::{file_identity, file_snapshot, flushed_mark};

/// The data folder no longer has what the node has written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node has lost its data: {} was removed, replaced or unmounted, so the node stores no decisions. Put it back, \
     or run `ratelimiter backup` before you restart the node",
    .0.display()
)]
pub struct DataLoss(PathBuf);

pub(super) struct FolderWatch {
    /// Absolute, because a relative path still leads into a volume that was unmounted.
    folder: PathBuf,
    /// A file that the log never replaces. While it is open, no other file gets its inode.
    mark: File,
    /// Files that are replaced but never removed, and whether each has existed yet.
    files: [(&'static str, AtomicBool); 2],
}

impl FolderWatch {
    /// Watches a folder whose log is open.
    pub(super) fn new(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            folder: std::path::absolute(folder)?,
            mark: File::open(folder.join(LOG_FOLDER).join(flushed_mark::FILE))?,
            files: [file_identity::FILE, file_snapshot::FILE].map(|name| (name, AtomicBool::new(false))),
        })
    }

    /// Reports only what is certainly gone. Other errors, such as too many open files, say nothing about the data.
    pub(super) fn loss(&self) -> Option<DataLoss> {
        let missing: Vec<PathBuf> = self.missing_files().chain(self.missing_log()).collect();
        match missing.as_slice() {
            [] => None,
            [path] if self.folder.exists() => Some(DataLoss(path.clone())),
            _ => Some(DataLoss(self.folder.clone())),
        }
    }

    fn missing_files(&self) -> impl Iterator<Item = PathBuf> {
        self.files.iter().filter_map(|(name, has_existed)| {
            let path = self.folder.join(name);
            let found = fs::metadata(&path);
            let has_existed = has_existed.fetch_or(found.is_ok(), Ordering::Relaxed);
            (has_existed && found.is_err_and(|error| is_gone(&error))).then_some(path)
        })
    }

    fn missing_log(&self) -> Option<PathBuf> {
        let log = self.folder.join(LOG_FOLDER);
        let is_other = match fs::metadata(log.join(flushed_mark::FILE)) {
            Ok(found) => self.mark.metadata().is_ok_and(|own| (own.dev(), own.ino()) != (found.dev(), found.ino())),
            Err(error) => is_gone(&error),
        };
        let is_empty = match chunk_files(&log) {
            Ok(chunks) => chunks.is_empty(),
            Err(error) => matches!(error, OpenError::Io { source, .. } if is_gone(&source)),
        };
        (is_other || is_empty).then_some(log)
    }
}

fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, Identity};

    #[test]
    fn each_part_is_lost_while_it_is_away() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("data");
        let away = parent.path().join("away");
        let (disk, _lock) = Disk::open(&folder).unwrap();
        assert_eq!(disk.volume.loss(), None, "files that have never existed are not lost");
        disk.identity.save(&Identity::first(7, "node-7".to_owned(), None)).unwrap();
        let [identity, snapshot, log] = ["node.json", "snapshot.bin", "log"].map(|name| folder.join(name));
        fs::write(&snapshot, "").unwrap();
        let chunk = chunk_files(&log).unwrap().remove(0).path;
        for (moved, named) in
            [(&folder, &folder), (&identity, &identity), (&snapshot, &snapshot), (&log, &log), (&chunk, &log)]
        {
            assert_eq!(disk.volume.loss(), None);
            fs::rename(moved, &away).unwrap();
            assert_eq!(disk.volume.loss(), Some(DataLoss(named.clone())));
            fs::rename(&away, moved).unwrap();
        }
    }

    #[test]
    fn folder_that_another_one_has_replaced_is_lost() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("data");
        let (disk, _lock) = Disk::open(&folder).unwrap();
        fs::remove_dir_all(&folder).unwrap();
        let (other, _other_lock) = Disk::open(&folder).unwrap();
        assert_eq!((disk.volume.loss().is_some(), other.volume.loss()), (true, None));
    }
}
