//! Disk space: detects full disks, and those that are almost full.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::Volume;
use super::folder_watch::{DataLoss, FolderWatch};

/// The default of `DISK_RESERVE`, in bytes.
pub const DISK_RESERVE_DEFAULT: u64 = 64 << 20;

/// Whether an error means that the disk is full, or the user's quota on it.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

pub(super) struct FolderVolume {
    pub folder: PathBuf,
    pub watch: FolderWatch,
}

impl Volume for FolderVolume {
    fn free(&self) -> Option<u64> {
        free(&self.folder)
    }

    fn size(&self) -> Option<u64> {
        size(&self.folder)
    }

    fn loss(&self) -> Option<DataLoss> {
        self.watch.loss()
    }
}

/// The disk space that a node keeps in reserve, and whether the node has begun to use it.
#[derive(Debug)]
pub struct DiskSpace {
    reserve: u64,
    free: AtomicU64,
    short: AtomicBool,
}

impl DiskSpace {
    /// Creates a reserve of this many bytes. Without one (0), disk space is low only while writes wait for it.
    pub fn new(reserve: u64) -> Self {
        Self { reserve, free: AtomicU64::new(u64::MAX), short: AtomicBool::new(false) }
    }

    /// Updates how much is free, if known, and whether writes already wait. Once disk space is low, it stays so until
    /// the reserve and another quarter of it are free, so that the state does not flap.
    pub fn note(&self, free: Option<u64>, writes_wait: bool) {
        self.free.store(free.unwrap_or(u64::MAX), Ordering::Relaxed);
        let wanted = if self.is_low() { self.reserve.saturating_add(self.reserve / 4) } else { self.reserve };
        self.short.store(writes_wait || free.is_some_and(|free| free < wanted), Ordering::Relaxed);
    }

    pub fn is_low(&self) -> bool {
        self.short.load(Ordering::Relaxed)
    }

    pub fn free(&self) -> Option<u64> {
        Some(self.free.load(Ordering::Relaxed)).filter(|free| *free != u64::MAX)
    }

    pub fn reserve(&self) -> u64 {
        self.reserve
    }
}

/// The size of the file system of `folder`, in bytes.
pub(super) fn size(folder: &Path) -> Option<u64> {
    let volume = rustix::fs::statvfs(folder).ok()?;
    Some(volume.f_blocks.saturating_mul(volume.f_frsize))
}

/// The bytes that this process may still write in `folder`.
pub(super) fn free(folder: &Path) -> Option<u64> {
    let volume = rustix::fs::statvfs(folder).ok()?;
    Some(volume.f_bavail.saturating_mul(volume.f_frsize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_below_the_reserve_is_low_until_a_quarter_more_is_free() {
        let space = DiskSpace::new(1000);
        for (free, is_low) in [(1000, false), (999, true), (1100, true), (1249, true), (1250, false), (1000, false)] {
            space.note(Some(free), false);
            assert_eq!(space.is_low(), is_low, "{free} free");
        }
        space.note(None, false);
        assert_eq!((space.is_low(), space.free()), (false, None));
        space.note(Some(u64::MAX - 1), true);
        assert!(space.is_low(), "space is low while writes wait");
    }

    #[test]
    fn without_a_reserve_space_is_low_only_on_a_full_disk() {
        let space = DiskSpace::new(0);
        space.note(Some(0), false);
        assert!(!space.is_low());
        space.note(Some(0), true);
        assert!(space.is_low());
        space.note(Some(0), false);
        assert!(!space.is_low());
    }

    #[test]
    fn free_space_of_a_folder_is_reported() {
        let folder = std::env::temp_dir();
        assert!(free(&folder).is_some_and(|free| free <= size(&folder).unwrap()));
        assert_eq!(free(&folder.join("not there")), None);
    }
}
