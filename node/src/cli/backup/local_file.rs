//! Writes a file that is complete or absent, and that only its owner can read.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::backup_file::Reader;
use quorate_node_storage::sync_folder_of;

/// The end of the name of an unfinished file.
pub(super) const PARTIAL: &str = ".partial";

/// A name next to `path` that nobody else uses.
fn partial_name(path: &Path) -> PathBuf {
    path.with_added_extension(format!("{:08x}{PARTIAL}", Tokio::random() >> 32))
}

/// Whether a file has content that no backup begins with. A mistyped name must not cost it.
fn is_foreign(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(8).read_to_end(&mut start));
    read.is_ok() && Reader::without_state().push(&start).is_err()
}

/// Dropping it before [`finish`](Self::finish) leaves the target unchanged.
pub(super) struct NewFile {
    file: File,
    /// The temporary file and its target; `None` for a pipe or a device, which must not be replaced.
    rename: Option<(PathBuf, PathBuf)>,
}

impl NewFile {
    pub fn create(path: &Path) -> io::Result<Self> {
        if path.metadata().is_ok_and(|found| !found.is_file()) {
            return Ok(Self::direct(File::options().write(true).open(path)?));
        }
        if is_foreign(path) {
            return Err(io::Error::other("it exists and is not a backup; give another name, or delete it"));
        }
        // A symbolic link stays one.
        let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let partial = partial_name(&target);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&partial)?;
        Ok(Self { file, rename: Some((partial, target)) })
    }

    pub fn direct(file: File) -> Self {
        Self { file, rename: None }
    }

    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)
    }

    pub fn finish(&mut self) -> io::Result<()> {
        let Some((partial, target)) = &self.rename else { return Ok(()) };
        self.file.sync_all()?;
        fs::rename(partial, target)?;
        sync_folder_of(target)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if let Some((partial, _)) = &self.rename {
            // It is gone if it was finished.
            let _ = fs::remove_file(partial);
        }
    }
}
