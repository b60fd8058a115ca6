//! Deletes files of the log, on a thread for which no flush waits.
//!
//! A file system frees the blocks of a large file when its last name is removed. On ext4 and a busy machine this takes
//! 50 ms for 64 MiB, and a flush of the log may wait for the file system's journal meanwhile. If the file is open, its blocks
//! remain. So this module opens each file before it removes the name, and then frees the blocks in steps.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use super::file_system::{DataFile, remove_file, sync_path};
use super::layout::chunk_path;

/// How much is freed at a time, in bytes, and the pause after it.
const STEP_BYTES: u64 = 4 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(10);

pub(super) struct ChunkDeleter {
    folder: PathBuf,
    in_background: bool,
    running: Option<JoinHandle<io::Result<()>>>,
}

impl ChunkDeleter {
    pub fn new(folder: &Path, in_background: bool) -> Self {
        Self { folder: folder.to_owned(), in_background, running: None }
    }

    /// Begins to delete the files at these offsets, in this order. Fails if an earlier deletion has failed.
    pub fn delete(&mut self, chunks: &[u64]) -> io::Result<()> {
        if chunks.is_empty() {
            return if self.running.as_ref().is_some_and(JoinHandle::is_finished) { self.wait() } else { Ok(()) };
        }
        // This keeps the order. Files are deleted faster than they are written, so it hardly ever takes time.
        self.wait()?;
        if self.in_background {
            let folder = self.folder.clone();
            let chunks = chunks.to_vec();
            self.running = Builder::new().name("log-deleter".to_owned()).spawn(move || delete(&folder, &chunks)).ok();
        }
        if self.running.is_some() { Ok(()) } else { delete(&self.folder, chunks) }
    }

    fn wait(&mut self) -> io::Result<()> {
        let Some(running) = self.running.take() else { return Ok(()) };
        running.join().map_err(|_| io::Error::other("the thread that deletes files panicked"))?
    }
}

impl Drop for ChunkDeleter {
    fn drop(&mut self) {
        // The next start deletes what remains.
        let _ = self.wait();
    }
}

fn delete(folder: &Path, chunks: &[u64]) -> io::Result<()> {
    for path in chunks.iter().map(|start| chunk_path(folder, *start)) {
        // If it cannot be opened, its deletion only takes longer.
        let file = DataFile::open(&path);
        remove_file(&path)?;
        // A file whose name comes back after a crash must be whole, and the next one must still exist.
        sync_path(folder)?;
        if let Ok(file) = file {
            free(&file);
        }
    }
    Ok(())
}

/// Frees a file from its end, unless it has another name, such as in a backup. What remains is freed when it is closed.
fn free(file: &DataFile) {
    let mut length = file.as_file().metadata().ok().filter(|it| it.nlink() == 0).map_or(0, |it| it.len());
    while length > 0 && file.set_len(length.saturating_sub(STEP_BYTES)).is_ok() && length >= STEP_BYTES {
        length -= STEP_BYTES;
        std::thread::sleep(STEP_PAUSE);
    }
}
