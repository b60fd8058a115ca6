//! Writes the files of the log, and makes them durable.
//!
//! A write that changes the size of a file makes the file system commit its journal: on ext4 that is three writes in a row
//! instead of one. So the last file ends in zeros, which small records overwrite in place.

use std::io;
use std::path::{Path, PathBuf};

use super::file_system::{DataFile, sync_path};
use super::layout::chunk_path;

/// How many zeros are written ahead.
const PADDING_BYTES: usize = 64 << 10;
/// Larger writes get no padding, because it would double their bytes to save a small part.
const SMALL_BYTES_MAX: usize = PADDING_BYTES / 8;

/// Encoded records that follow each other in one file.
pub(super) struct Piece {
    /// Both are offsets in the whole log.
    pub chunk: u64,
    pub offset: u64,
    pub bytes: Vec<u8>,
}

pub(super) struct ChunkWriter {
    folder: PathBuf,
    open: Option<OpenChunk>,
}

struct OpenChunk {
    file: DataFile,
    start: u64,
    /// The bytes of its durable records, and of the file with its padding.
    used: u64,
    length: u64,
}

impl ChunkWriter {
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), open: None }
    }

    /// Makes a piece durable. After a full disk it may be called again with the same piece.
    pub fn write(&mut self, piece: &Piece) -> io::Result<()> {
        if self.open.as_ref().is_some_and(|open| open.start != piece.chunk) {
            self.close()?;
        }
        let open = match &mut self.open {
            Some(open) => open,
            none => none.insert(OpenChunk::open(&self.folder, piece)?),
        };
        let mut result = open.write(&piece.bytes);
        if open.used == 0 {
            result = result.and_then(|()| sync_path(&self.folder));
        }
        if result.is_ok() {
            open.used += piece.bytes.len() as u64;
        } else if open.file.set_len(open.used).is_ok() {
            // It is unknown what the kernel has kept of it, so the next attempt gets new pages.
            open.length = open.used;
        }
        result
    }

    /// Removes the padding. Only the last file may have some, so this must be durable before the next file exists.
    pub fn close(&mut self) -> io::Result<()> {
        if let Some(open) = &self.open {
            open.file.set_len(open.used)?;
            open.file.sync_all()?;
        }
        self.open = None;
        Ok(())
    }
}

impl OpenChunk {
    /// The file ends where the piece begins, or does not exist yet.
    fn open(folder: &Path, piece: &Piece) -> io::Result<Self> {
        let path = chunk_path(folder, piece.chunk);
        let used = piece.offset - piece.chunk;
        let file = if used == 0 { DataFile::open_or_create(&path) } else { DataFile::open(&path) }?;
        Ok(Self { file, start: piece.chunk, used, length: used })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.used)?;
        let end = self.used + bytes.len() as u64;
        if end > self.length {
            // The records need no padding, so a disk that is too full for it is no error.
            let is_padded =
                bytes.len() <= SMALL_BYTES_MAX && self.file.write_all_at(&vec![0; PADDING_BYTES], end).is_ok();
            self.length = if is_padded { end + PADDING_BYTES as u64 } else { end };
        }
        self.file.sync_data()
    }
}
