//! Reads the data folder of a stopped node without changing it.
//!
//! Opening a log cuts a torn end off, flushes the rest and writes to it. So a copy of the log is opened.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use quorate_node_platform::{Platform as _, Tokio};

use super::error::OpenError;
use super::file_identity::FileIdentityStore;
use super::file_log::{FileLog, LogOptions};
use super::file_snapshot::FileSnapshotStore;
use super::layout::LOG_FOLDER;
use super::log_tail::{ReadLog, read_log};
use super::{Identity, IdentityStore as _};

/// The identity in a data folder, if there is one. The node may be running.
///
/// # Errors
/// When the file cannot be read or is damaged.
pub fn read_identity(folder: &Path) -> io::Result<Option<Identity>> {
    FileIdentityStore::unchanged(folder).load()
}

/// The snapshots in a data folder, only to be read.
pub fn read_snapshots(folder: &Path) -> FileSnapshotStore {
    FileSnapshotStore::unchanged(folder)
}

/// A copy of the log in a data folder. It is deleted when it is dropped.
pub struct LogCopy {
    /// The log, as a node would find it after a start.
    pub log: FileLog,
    /// Bytes of a torn end, which the next start of the node cuts off. Nothing of it was acknowledged.
    pub torn_bytes: u64,
    // Dropped after the log, which writes to it until then.
    _folder: TemporaryFolder,
}

/// Why a log cannot be read from a copy.
#[derive(Debug, thiserror::Error)]
pub enum LogCopyError {
    #[error("cannot copy {from} to {to}: {error}; set TMPDIR to a folder with enough space")]
    Copy { from: PathBuf, to: PathBuf, error: io::Error },
    /// The text of an [`OpenError`], with the path of the original instead of the copy.
    #[error("{0}")]
    Open(String),
}

impl LogCopy {
    /// Copies the log in the data folder `folder`; `None` if there is none.
    ///
    /// # Errors
    /// When the log cannot be copied or is damaged.
    pub fn open(folder: &Path) -> Result<Option<Self>, LogCopyError> {
        let original = folder.join(LOG_FOLDER);
        if !original.exists() {
            return Ok(None);
        }
        let copy = TemporaryFolder::new();
        copy.fill(&original).map_err(|error| LogCopyError::Copy {
            from: original.clone(),
            to: copy.0.clone(),
            error,
        })?;
        let of_original =
            |error: OpenError| error.to_string().replace(&*copy.0.to_string_lossy(), &original.to_string_lossy());
        let opened = open(&copy.0).map_err(|error| LogCopyError::Open(of_original(error)))?;
        Ok(opened.map(|(log, torn_bytes)| Self { log, torn_bytes, _folder: copy }))
    }
}

/// Opens the log in `folder`, and returns how many bytes of a torn end were cut off.
fn open(folder: &Path) -> Result<Option<(FileLog, u64)>, OpenError> {
    let ReadLog { content, torn_bytes } = read_log(folder)?;
    if content.end == 0 {
        return Ok(None);
    }
    Ok(Some((FileLog::start(folder, content, LogOptions::of(folder))?, torn_bytes)))
}

struct TemporaryFolder(PathBuf);

impl TemporaryFolder {
    fn new() -> Self {
        Self(std::env::temp_dir().join(format!("ratelimiter-inspect-{:016x}", Tokio::random())))
    }

    /// Other users cannot enter it, because a log has the names of clients.
    fn create(&self) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(&self.0)
    }

    /// Creates the folder with a copy of all files of another one.
    fn fill(&self, from: &Path) -> io::Result<()> {
        self.create()?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                // Without the permissions: the original may be write-protected.
                io::copy(&mut File::open(entry.path())?, &mut File::create(self.0.join(entry.file_name()))?)?;
            }
        }
        Ok(())
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // If this fails, the operating system may clean up its temporary folder.
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::os::unix::fs::MetadataExt as _;

    use super::*;
    use crate::layout::chunk_files;
    use crate::{Change, Disk, LogId, LogStore as _, Record, SnapshotStore as _, lock_for_reading};

    /// The content of every file below a folder.
    fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut found = BTreeMap::new();
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                found.extend(files(&path));
            } else {
                found.insert(path.clone(), fs::read(path).unwrap());
            }
        }
        found
    }

    #[tokio::test]
    async fn folder_of_a_stopped_node_is_read_and_not_changed() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, lock) = Disk::open(folder.path()).unwrap();
        let record = |index| Record { id: LogId { term: 1, index }, payload: "payload".into() };
        disk.log.write(Change::Append(vec![record(0), record(1)])).unwrap();
        assert!(matches!(lock_for_reading(folder.path()), Err(OpenError::InUse(_))));
        drop((disk, lock));

        // What a crash may leave: a torn end, and unfinished files.
        let chunk = chunk_files(&folder.path().join(LOG_FOLDER)).unwrap().pop().unwrap().path;
        let whole = fs::read(&chunk).unwrap();
        fs::write(&chunk, [&whole[..], &[0, 0, 7, 0, 0]].concat()).unwrap();
        for leftover in ["node.tmp", "snapshot.1.tmp"] {
            fs::write(folder.path().join(leftover), "unfinished").unwrap();
        }
        let before = files(folder.path());
        let lock = lock_for_reading(folder.path()).unwrap();
        assert!(lock.is_some());
        assert_eq!(read_identity(folder.path()).unwrap(), None);
        assert!(read_snapshots(folder.path()).last().await.unwrap().is_none());
        let copy = LogCopy::open(folder.path()).unwrap().unwrap();
        assert_eq!((copy.log.state().last, copy.torn_bytes), (Some(LogId { term: 1, index: 1 }), 3));
        drop(copy);
        assert_eq!(files(folder.path()), before);
    }

    #[test]
    fn temporary_folder_has_a_copy_of_the_files_until_it_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a"), "b").unwrap();
        let copy = TemporaryFolder::new();
        copy.fill(folder.path()).unwrap();
        let path = copy.0.clone();
        assert_eq!(fs::read(path.join("a")).unwrap(), b"b");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o700);
        drop(copy);
        assert!(!path.exists());
    }

    #[test]
    fn damage_is_reported_with_the_original_file() {
        let folder = tempfile::tempdir().unwrap();
        assert!(LogCopy::open(folder.path()).unwrap().is_none());
        drop(Disk::open(folder.path()).unwrap());
        let chunk = chunk_files(&folder.path().join(LOG_FOLDER)).unwrap().pop().unwrap().path;
        fs::write(&chunk, "damaged").unwrap();
        let error = LogCopy::open(folder.path()).err().unwrap();
        assert!(error.to_string().starts_with(&format!("{} is damaged at offset 0: ", chunk.display())), "{error}");
    }
}
