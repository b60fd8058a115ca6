//! Every call that changes a data folder, or makes a change durable.
//!
//! Tests record these calls, and derive from them what a crash at each one can leave on a disk.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

#[cfg(test)]
use crate::tests::recorder::{Call, record, simulates_flush};

const SET_GROUP_ID: u32 = 0o2000;

#[derive(Debug)]
pub(super) struct DataFile {
    file: File,
    #[cfg(test)]
    path: std::path::PathBuf,
}

impl DataFile {
    /// Fails if the file exists.
    pub fn create(path: &Path) -> io::Result<Self> {
        let created = Self::with(File::options().read(true).write(true).create_new(true).mode(0o600), path)?;
        if let Some(group) = group_access(path) {
            // Some file systems have no modes.
            let _ = created.file.set_permissions(Permissions::from_mode(0o600 | (group & 0o060)));
        }
        #[cfg(test)]
        record(path, || Call::CreateFile);
        Ok(created)
    }

    pub fn open(path: &Path) -> io::Result<Self> {
        Self::with(File::options().read(true).write(true), path)
    }

    pub fn open_or_create(path: &Path) -> io::Result<Self> {
        match Self::create(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Self::open(path),
            created => created,
        }
    }

    pub fn open_read_only(path: &Path) -> io::Result<Self> {
        Self::with(File::options().read(true), path)
    }

    fn with(options: &fs::OpenOptions, path: &Path) -> io::Result<Self> {
        Ok(Self {
            file: options.open(path)?,
            #[cfg(test)]
            path: path.to_owned(),
        })
    }

    /// For calls that change nothing on the disk.
    pub fn as_file(&self) -> &File {
        &self.file
    }

    pub fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)?;
        #[cfg(test)]
        record(&self.path, || Call::Write(offset, bytes.to_vec()));
        Ok(())
    }

    pub fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)?;
        #[cfg(test)]
        record(&self.path, || Call::SetLength(length));
        Ok(())
    }

    #[cfg_attr(test, track_caller)]
    pub fn sync_data(&self) -> io::Result<()> {
        #[cfg(test)]
        if simulates_flush(&self.path) {
            return Ok(());
        }
        self.file.sync_data()
    }

    #[cfg_attr(test, track_caller)]
    pub fn sync_all(&self) -> io::Result<()> {
        #[cfg(test)]
        if simulates_flush(&self.path) {
            return Ok(());
        }
        self.file.sync_all()
    }
}

/// Creates a folder, and those above it, so that other users cannot enter. One that exists keeps its mode.
///
/// # Errors
/// A folder cannot be created, or a file has its name.
pub fn create_private_folder(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|it| !it.as_os_str().is_empty() && !it.is_dir()).collect();
    for folder in missing.into_iter().rev() {
        // Without a `.` at its end, which cannot be created.
        let folder = folder.components().as_path();
        match DirBuilder::new().mode(0o700).create(folder) {
            // Nodes that start together may share a parent.
            Err(_) if folder.is_dir() => continue,
            created => created?,
        }
        if let Some(group) = group_access(folder) {
            // Some file systems have no modes.
            let _ = fs::set_permissions(folder, Permissions::from_mode(SET_GROUP_ID | 0o700 | group));
        }
        #[cfg(test)]
        record(folder, || Call::CreateFolder);
    }
    Ok(())
}

/// The group's bits in the mode of the folder of `path`, if that folder passes its group on.
///
/// Kubernetes marks a volume with `fsGroup` like this, and may never look at the files in it again. The next pod can have another
/// user, so the group needs its access whatever the umask is.
fn group_access(path: &Path) -> Option<u32> {
    let mode = folder_of(path).metadata().ok()?.mode();
    (mode & SET_GROUP_ID != 0).then_some(mode & 0o070)
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    #[cfg(test)]
    record(from, || Call::Rename(to.to_owned()));
    Ok(())
}

/// Succeeds if the file does not exist.
pub(super) fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        removed => removed?,
    }
    #[cfg(test)]
    record(path, || Call::Remove);
    Ok(())
}

/// Makes a file durable, or the names in a folder.
#[cfg_attr(test, track_caller)]
pub(super) fn sync_path(path: &Path) -> io::Result<()> {
    DataFile::open_read_only(path)?.sync_all()
}

/// Makes the name of `path` durable, in a folder that may be another user's. Only those who may list a folder can flush it, so
/// for others this does nothing.
///
/// # Errors
/// The folder does not exist, or the disk fails.
#[cfg_attr(test, track_caller)]
pub fn sync_folder_of(path: &Path) -> io::Result<()> {
    match sync_path(folder_of(path)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        result => result,
    }
}

pub(super) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The crash tests end above the system calls. Only the kernel knows that a pipe cannot be flushed.
    #[test]
    fn flushes_reach_the_kernel() {
        let (_reader, writer) = io::pipe().unwrap();
        let pipe = DataFile { file: std::os::fd::OwnedFd::from(writer).into(), path: "pipe".into() };
        assert!(pipe.sync_data().is_err() && pipe.sync_all().is_err());
    }
}
