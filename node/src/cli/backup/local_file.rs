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
/// A file is flushed whenever this much is written. A node's log may be on the same disk, and its flushes would wait for
/// one of the whole backup.
const FLUSH_BYTES: usize = 1 << 20;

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
    /// `None` for a pipe or a device, which cannot be flushed.
    unflushed_bytes: Option<usize>,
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
        Ok(Self { file, unflushed_bytes: Some(0), rename: Some((partial, target)) })
    }

    pub fn direct(file: File) -> Self {
        // The standard output may be redirected to a file.
        let unflushed_bytes = file.metadata().is_ok_and(|found| found.is_file()).then_some(0);
        Self { file, unflushed_bytes, rename: None }
    }

    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        let Some(unflushed_bytes) = &mut self.unflushed_bytes else { return Ok(()) };
        *unflushed_bytes += bytes.len();
        if *unflushed_bytes >= FLUSH_BYTES {
            self.file.sync_data()?;
            *unflushed_bytes = 0;
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_flushed_as_it_is_written_and_a_device_never() {
        let dir = tempfile::tempdir().unwrap();
        let half = vec![0; FLUSH_BYTES / 2];
        let unflushed_after_writes = |mut file: NewFile| {
            [(); 3].map(|()| {
                file.write(&half).unwrap();
                file.unflushed_bytes
            })
        };
        let named = NewFile::create(&dir.path().join("named")).unwrap();
        let redirected = NewFile::direct(File::create(dir.path().join("redirected")).unwrap());
        for file in [named, redirected] {
            assert_eq!(unflushed_after_writes(file), [Some(half.len()), Some(0), Some(half.len())]);
        }
        assert_eq!(unflushed_after_writes(NewFile::create(Path::new("/dev/null")).unwrap()), [None; 3]);
    }
}
