//! Deletes files of the log, and moves the slow part of that to another thread.
//!
//! A file system frees the blocks of a large file when its last name is removed. On ext4 and a busy machine this takes
//! 50 ms for 64 MiB. If the file is open, its blocks are freed when it is closed instead. So this module opens the files, and
//! closes them on a thread that nothing waits for. That thread frees them in steps, because a flush of the log may wait for
//! the file system's journal, and so for what is being freed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use super::layout::chunk_path;

/// How much is freed at a time, in bytes, and the pause after it.
const STEP_BYTES: u64 = 4 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(10);

/// Deletes the files that begin at these offsets, in this order.
pub(super) fn delete(folder: &Path, chunks: &[u64]) -> io::Result<()> {
    if chunks.is_empty() {
        return Ok(());
    }
    let mut deleted = Vec::new();
    for path in chunks.iter().map(|start| chunk_path(folder, *start)) {
        // If it cannot be opened, its deletion only takes longer.
        deleted.extend(File::options().write(true).open(&path).ok());
        match fs::remove_file(path) {
            // Somebody has made room on the disk. Nothing needs the file any more.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    // A file whose name came back after a crash must not be shorter.
    File::open(folder)?.sync_all()?;
    // If the thread cannot be started, the files are closed here.
    let _ = std::thread::Builder::new().name("log-deleter".to_owned()).spawn(move || deleted.iter().for_each(free));
    Ok(())
}

/// Frees a file from its end, unless it has another name, such as in a backup. What remains is freed when it is closed.
fn free(file: &File) {
    let mut length = file.metadata().ok().filter(|it| it.nlink() == 0).map_or(0, |it| it.len());
    while length > 0 && file.set_len(length.saturating_sub(STEP_BYTES)).is_ok() {
        length = length.saturating_sub(STEP_BYTES);
        std::thread::sleep(STEP_PAUSE);
    }
}
