//! Stores the last snapshot in a file. Unfinished ones are in temporary files next to it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::error::OpenError;
use super::file_system::{DataFile, folder_of, remove_file, rename, sync_path};
use super::{Image, SnapshotStore};

pub(super) const FILE: &str = "snapshot.bin";

/// Prefix and suffix of the temporary files, with a number in between.
const TEMPORARY_NAME: (&str, &str) = ("snapshot.", ".tmp");

const MAGIC: [u8; 8] = *b"QUORSNAP";

const VERSION: u32 = 1;

/// Magic, version (u32), length of the image (u64), the node that stored it (u64), CRC-32 of all these and the image
/// (u32), all little-endian. The image follows.
const HEADER_BYTES: usize = 32;

const CHECKED_BYTES: usize = 1 << 18;

/// A [`SnapshotStore`] in a folder. Its work runs on tokio's blocking threads.
pub struct FileSnapshotStore(Arc<SnapshotFile>);

#[derive(Debug, Default)]
struct SnapshotFile {
    path: PathBuf,
    /// Counts the temporary files, which it numbers.
    begun: AtomicU64,
    /// The Raft id of the folder's node; 0 until it is known.
    node: AtomicU64,
    last: Mutex<Option<Arc<FileImage>>>,
}

#[derive(Debug)]
struct FileImage {
    store: Arc<SnapshotFile>,
    /// The temporary file, until it becomes the last snapshot.
    path: PathBuf,
    file: DataFile,
    /// Locked while the file is written.
    written: Mutex<Written>,
}

#[derive(Debug, Default)]
struct Written {
    length: u64,
    crc: crc32fast::Hasher,
    is_kept: bool,
}

impl FileSnapshotStore {
    /// Opens the store in `folder`, and removes unfinished snapshots that a crash left.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn open(folder: &Path) -> Result<Self, OpenError> {
        let store = Self::unchanged(folder);
        let failed = |error| OpenError::io("remove temporary files of", &store.0.path, error);
        remove_leftovers(folder).map_err(failed)?;
        Ok(store)
    }

    /// The store in `folder`, which remains as it is until a snapshot is begun.
    pub(super) fn unchanged(folder: &Path) -> Self {
        Self(Arc::new(SnapshotFile { path: folder.join(FILE), ..SnapshotFile::default() }))
    }

    pub(super) fn is_present(&self) -> bool {
        self.0.path.exists()
    }
}

impl Drop for FileSnapshotStore {
    fn drop(&mut self) {
        // The last image refers back to the store, so its file would stay open.
        self.0.last.lock().take();
    }
}

fn remove_leftovers(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let is_leftover = entry.file_name().to_str().is_some_and(|name| {
            let number = name.strip_prefix(TEMPORARY_NAME.0).and_then(|rest| rest.strip_suffix(TEMPORARY_NAME.1));
            number.is_some_and(|number| number.bytes().all(|digit| digit.is_ascii_digit()))
        });
        if is_leftover {
            remove_file(&entry.path())?;
        }
    }
    Ok(())
}

impl SnapshotStore for FileSnapshotStore {
    fn bind(&self, node: u64) {
        self.0.node.store(node, Ordering::Relaxed);
    }

    fn begin(&self) -> BoxFuture<'static, io::Result<Arc<dyn Image>>> {
        let store = Arc::clone(&self.0);
        blocking(move || {
            let number = store.begun.fetch_add(1, Ordering::Relaxed);
            let path = store.path.with_file_name(format!("{}{number}{}", TEMPORARY_NAME.0, TEMPORARY_NAME.1));
            let file = DataFile::create(&path)?;
            Ok(Arc::new(FileImage { store, path, file, written: Mutex::default() }) as Arc<dyn Image>)
        })
    }

    fn last(&self) -> BoxFuture<'static, io::Result<Option<Arc<dyn Image>>>> {
        let store = Arc::clone(&self.0);
        blocking(move || {
            let mut last = store.last.lock();
            if last.is_none() {
                *last = store.load()?.map(Arc::new);
            }
            Ok(last.clone().map(|image| image as Arc<dyn Image>))
        })
    }
}

impl SnapshotFile {
    fn load(self: &Arc<Self>) -> Result<Option<FileImage>, OpenError> {
        let failed = |error| OpenError::io("read", &self.path, error);
        let damaged = |offset: u64, reason: String| Err(OpenError::damaged(&self.path, offset, reason));
        let file = match DataFile::open_read_only(&self.path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        let bytes = file.as_file().metadata().map_err(failed)?.len();
        let Some(length) = bytes.checked_sub(HEADER_BYTES as u64) else {
            return damaged(0, format!("it has {bytes} bytes, which is less than a header"));
        };
        let mut found = [0; HEADER_BYTES];
        file.as_file().read_exact(&mut found).map_err(failed)?;
        let (magic, mut fields) = found.split_at(MAGIC.len());
        if magic != MAGIC {
            return damaged(0, "it does not begin with the magic number of a snapshot".to_owned());
        }
        let version = fields.get_u32_le();
        if version != VERSION {
            let found = version.into();
            let known = VERSION.into();
            return Err(OpenError::Version { path: self.path.clone(), found, known });
        }
        if fields.get_u64_le() != length {
            return damaged(12, format!("its header states another length than its {length} bytes"));
        }
        let node = fields.get_u64_le();
        let crc = checksum(file.as_file()).map_err(failed)?;
        if found[..] != header(node, length, &crc) {
            return damaged(HEADER_BYTES as u64, "its checksum does not match".to_owned());
        }
        let mine = self.node.load(Ordering::Relaxed);
        if mine != 0 && node != mine {
            let reason = format!("belongs to node {node:016x}, but this folder belongs to node {mine:016x}");
            return Err(OpenError::Mixed { path: self.path.clone(), reason });
        }
        let written = Mutex::new(Written { length, crc, is_kept: true });
        Ok(Some(FileImage { store: Arc::clone(self), path: self.path.clone(), file, written }))
    }
}

/// The checksum of the rest of a file.
fn checksum(mut file: &File) -> io::Result<crc32fast::Hasher> {
    let mut crc = crc32fast::Hasher::new();
    let mut piece = vec![0; CHECKED_BYTES];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(crc),
            count => crc.update(&piece[..count]),
        }
    }
}

impl Image for FileImage {
    fn length(&self) -> u64 {
        self.written.lock().length
    }

    fn checksum(&self) -> u32 {
        self.written.lock().crc.clone().finalize()
    }

    /// Flushes each piece separately. So a lack of disk space shows immediately and the piece can be written again, and
    /// the log's flushes never wait for a whole snapshot.
    fn append(self: Arc<Self>, piece: Bytes) -> BoxFuture<'static, io::Result<()>> {
        blocking(move || {
            let mut written = self.written.lock();
            let end = HEADER_BYTES as u64 + written.length;
            if let Err(error) = self.file.write_all_at(&piece, end).and_then(|()| self.file.sync_data()) {
                // Frees the disk space. If this fails, the rest is overwritten, or cut off when the image is kept.
                let _ = self.file.set_len(end);
                return Err(error);
            }
            written.crc.update(&piece);
            written.length += piece.len() as u64;
            Ok(())
        })
    }

    fn read(self: Arc<Self>, offset: u64, length: usize) -> BoxFuture<'static, io::Result<Bytes>> {
        blocking(move || {
            let mut bytes = vec![0; length];
            self.file.as_file().read_exact_at(&mut bytes, HEADER_BYTES as u64 + offset)?;
            Ok(bytes.into())
        })
    }

    fn keep(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>> {
        blocking(move || {
            let mut last = self.store.last.lock();
            self.put_in_place()?;
            *last = Some(Arc::clone(&self));
            Ok(())
        })
    }
}

impl FileImage {
    fn put_in_place(&self) -> io::Result<()> {
        let mut written = self.written.lock();
        if !written.is_kept {
            self.file.set_len(HEADER_BYTES as u64 + written.length)?;
            let node = self.store.node.load(Ordering::Relaxed);
            self.file.write_all_at(&header(node, written.length, &written.crc), 0)?;
            self.file.sync_all()?;
            rename(&self.path, &self.store.path)?;
            written.is_kept = true;
        }
        sync_path(folder_of(&self.store.path))
    }
}

impl Drop for FileImage {
    fn drop(&mut self) {
        if !self.written.get_mut().is_kept {
            // If this fails, the next start removes the file.
            let _ = remove_file(&self.path);
        }
    }
}

fn header(node: u64, length: u64, image: &crc32fast::Hasher) -> Vec<u8> {
    let mut header = MAGIC.to_vec();
    header.put_u32_le(VERSION);
    header.put_u64_le(length);
    header.put_u64_le(node);
    let mut crc = crc32fast::Hasher::new();
    crc.update(&header);
    crc.combine(image);
    header.put_u32_le(crc.finalize());
    header
}

fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> BoxFuture<'static, io::Result<T>> {
    async { tokio::task::spawn_blocking(work).await.map_err(io::Error::other)? }.boxed()
}

#[cfg(test)]
mod tests;
