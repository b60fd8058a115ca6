//! Replaces a small file atomically: after a crash there is either the old one or the new one.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The temporary file that replaces `path` once it is complete.
fn temporary(path: &Path) -> PathBuf {
    path.with_extension("tmp")
}

pub(super) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = temporary(path);
    write_and_sync(&temporary, bytes).inspect_err(|_| {
        // It may take the disk space that the next attempt needs.
        let _ = fs::remove_file(&temporary);
    })?;
    fs::rename(&temporary, path)?;
    sync_folder_of(path)
}

fn write_and_sync(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Removes the temporary file of a replacement that a crash interrupted.
pub(super) fn remove_leftover(path: &Path) -> io::Result<()> {
    match fs::remove_file(temporary(path)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Makes changes to the folder that contains `path` durable: created, renamed and deleted files.
///
/// # Errors
/// The directory cannot be opened or flushed.
pub fn sync_folder_of(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => File::open(folder)?.sync_all(),
        _ => File::open(".")?.sync_all(),
    }
}
