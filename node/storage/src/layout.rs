//! The names of the files in a data folder.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::error::OpenError;

pub(super) const LOCK_FILE: &str = "LOCK";
pub(super) const LOG_FOLDER: &str = "log";

#[derive(Debug)]
pub(super) struct ChunkFile {
    pub path: PathBuf,
    /// The offset in the whole log at which the file begins, taken from its name.
    pub start: u64,
}

/// The file that begins at this offset of the whole log. Its name has 20 digits, in groups of three.
pub(super) fn chunk_path(folder: &Path, start: u64) -> PathBuf {
    let groups = [5, 4, 3, 2, 1, 0].map(|power| format!("{:03}", start / 1000_u64.pow(power) % 1000));
    folder.join(format!("r-{:02}_{}.wal", start / 1000_u64.pow(6), groups.join("_")))
}

/// The files of the log in `folder`, in order.
pub(super) fn chunk_files(folder: &Path) -> Result<Vec<ChunkFile>, OpenError> {
    let list = || -> io::Result<Vec<ChunkFile>> {
        let mut chunks = Vec::new();
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let start = name.replace(|it: char| !it.is_ascii_digit(), "").parse().ok();
            if let Some(start) = start.filter(|start| chunk_path(folder, *start) == path) {
                chunks.push(ChunkFile { path, start });
            }
        }
        chunks.sort_by_key(|chunk| chunk.start);
        Ok(chunks)
    };
    list().map_err(|error| OpenError::io("list", folder, error))
}

#[cfg(test)]
mod tests {
    use raft_log::chunked_wal::{ChunkId, Config};

    use super::*;

    #[test]
    fn files_have_the_names_of_earlier_releases_and_others_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let starts = [0, 999, 1000, 12_345_678_901, u64::MAX];
        for name in starts.map(|start| Config::chunk_file_name(ChunkId(start))) {
            for name in [format!("{name}.bak"), format!("._{name}"), name] {
                fs::write(folder.path().join(name), "").unwrap();
            }
        }
        assert!(chunk_files(folder.path()).unwrap().iter().map(|chunk| chunk.start).eq(starts));
    }
}
