//! Records how far the log was flushed, in a file next to it, after each flush.
//!
//! At the very end of the log, a damaged record that was acknowledged looks the same as one that a crash tore. The mark
//! distinguishes them: what precedes it was flushed and must exist. The mark is flushed later, so it may lag after
//! a power failure, but it is never ahead. If only the process was killed it is exact. It needs no new disk space, so
//! it works on a full disk.

use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::error::OpenError;
use super::file_system::DataFile;

pub(super) const FILE: &str = "flushed";

/// Magic, the offset after the last flushed byte of the log (u64), CRC-32 of both (u32), all little-endian.
const BYTES: usize = 20;
const MAGIC: [u8; 8] = *b"QUORMARK";

#[derive(Debug)]
pub(super) struct FlushedMark(DataFile);

impl FlushedMark {
    /// Opens the mark in the log's folder, and creates it if it does not exist.
    pub(super) fn open(folder: &Path) -> Result<Self, OpenError> {
        let path = folder.join(FILE);
        let file = DataFile::open_or_create(&path);
        file.map(Self).map_err(|error| OpenError::io("open", &path, error))
    }

    /// Reads the mark in a folder that must not change.
    pub(super) fn peek(folder: &Path) -> Option<u64> {
        Self(DataFile::open_read_only(&folder.join(FILE)).ok()?).read()
    }

    /// The recorded offset; `None` if there is none or it cannot be read, because the mark is only additional evidence.
    pub(super) fn read(&self) -> Option<u64> {
        let mut bytes = [0; BYTES];
        self.0.as_file().read_exact_at(&mut bytes, 0).ok()?;
        let offset = u64::from_le_bytes(bytes[8..16].try_into().ok()?);
        (bytes == encode(offset)).then_some(offset)
    }

    /// Records that the log is flushed up to `offset`. If this fails, the mark lags.
    pub(super) fn write(&self, offset: u64) -> io::Result<()> {
        self.0.write_all_at(&encode(offset), 0)
    }

    pub(super) fn flush(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

fn encode(offset: u64) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..16].copy_from_slice(&offset.to_le_bytes());
    let crc = crc32fast::hash(&bytes[..16]);
    bytes[16..].copy_from_slice(&crc.to_le_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flushed_mark_is_read_back_and_a_damaged_one_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let mark = FlushedMark::open(folder.path()).unwrap();
        assert_eq!(mark.read(), None);
        for offset in [0, 77, u64::MAX] {
            mark.write(offset).unwrap();
            assert_eq!(FlushedMark::open(folder.path()).unwrap().read(), Some(offset));
        }
        let path = folder.path().join(FILE);
        let whole = std::fs::read(&path).unwrap();
        for bit in 0..whole.len() * 8 {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(&path, &bytes).unwrap();
            assert_eq!(FlushedMark::open(folder.path()).unwrap().read(), None, "bit {bit}");
        }
    }
}
