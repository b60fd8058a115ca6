//! Replaces a small file atomically: after a crash there is either the old one or the new one.

use std::io;
use std::path::{Path, PathBuf};

use super::file_system::{DataFile, folder_of, remove_file, rename, sync_path};

/// The temporary file that replaces `path` once it is complete.
fn temporary(path: &Path) -> PathBuf {
    path.with_extension("tmp")
}

pub(super) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = temporary(path);
    write_and_sync(&temporary, bytes).inspect_err(|_| {
        // It may take the disk space that the next attempt needs.
        let _ = remove_file(&temporary);
    })?;
    rename(&temporary, path)?;
    sync_path(folder_of(path))
}

fn write_and_sync(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // One that a crash left may have another mode or owner.
    remove_file(path)?;
    let file = DataFile::create(path)?;
    file.write_all_at(bytes, 0)?;
    file.sync_all()
}

/// Removes the temporary file of a replacement that a crash interrupted.
pub(super) fn remove_leftover(path: &Path) -> io::Result<()> {
    remove_file(&temporary(path))
}
