//! Moves the slow part of deleting chunks to another thread.
//!
//! A file system frees the blocks of a large file when its last name is removed. On ext4 and a busy machine this takes
//! 50 ms for 64 MiB, and `raft-log` deletes several chunks in a row on the thread that writes and flushes. If the file
//! is open, its blocks are freed when it is closed instead. So this module keeps chunks open, and closes them on a
//! thread that nothing waits for. That thread frees them in steps, because each flush of the log waits for the
//! file system's journal, and so for what is being freed.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// How much is freed at a time, in bytes, and the pause after it.
const STEP_BYTES: u64 = 4 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(10);

/// Open chunks that may soon be deleted.
#[derive(Debug, Default)]
pub(super) struct ChunkDeletion(Vec<File>);

impl ChunkDeletion {
    /// Opens all chunks except the last. If one cannot be opened, its deletion only takes longer.
    pub(super) fn hold(&mut self, mut chunks: Vec<PathBuf>) {
        chunks.pop();
        self.0 = chunks.iter().filter_map(|chunk| File::options().write(true).open(chunk).ok()).collect();
    }

    /// Closes the deleted files. The others stay open, because they may be deleted soon.
    pub(super) fn close_deleted(&mut self) {
        let is_deleted = |file: &mut File| file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
        let deleted: Vec<File> = self.0.extract_if(.., is_deleted).collect();
        if !deleted.is_empty() {
            // If the thread cannot be started, the files are closed here.
            let _ =
                std::thread::Builder::new().name("log-deleter".to_owned()).spawn(move || deleted.iter().for_each(free));
        }
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Closes all files, so that the deleted ones free their disk space.
    pub(super) fn close(&mut self) {
        self.0.clear();
    }
}

/// Frees a deleted file from its end. What remains is freed when it is closed.
fn free(file: &File) {
    let mut length = file.metadata().map_or(0, |metadata| metadata.len());
    while length > 0 && file.set_len(length.saturating_sub(STEP_BYTES)).is_ok() {
        length = length.saturating_sub(STEP_BYTES);
        std::thread::sleep(STEP_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft_log::chunked_wal::{ChunkId, Config};

    #[test]
    fn only_closed_chunks_are_kept_open_until_they_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let paths = [0, 100, 200].map(|start| folder.path().join(Config::chunk_file_name(ChunkId(start))));
        for path in &paths {
            std::fs::write(path, "records").unwrap();
        }
        let mut deletion = ChunkDeletion::default();
        deletion.hold(paths.to_vec());
        assert_eq!(deletion.0.len(), 2, "the last file is still being written");
        deletion.close_deleted();
        assert_eq!(deletion.0.len(), 2, "no file is deleted yet");
        std::fs::remove_file(&paths[0]).unwrap();
        deletion.close_deleted();
        assert_eq!(deletion.0.len(), 1, "only one file is deleted yet");
        std::fs::remove_file(&paths[1]).unwrap();
        deletion.close_deleted();
        assert!(deletion.0.is_empty());
    }
}
