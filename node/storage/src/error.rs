//! Why a data folder could not be opened.

use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

/// What to do with a node whose data cannot be trusted any more.
const REJOIN: &str = "this node must not vote with this data. If the other members have a quorum, start it with an \
                      empty DATA_DIR: it replaces its old member and copies the state from them";
/// Follows advice that needs other members.
pub const RESTORE: &str = "Without such members, keep the folder, save its valid part with `ratelimiter backup FILE --from DIR \
                           --salvage`, and run `ratelimiter restore` with that file or a newer backup";

/// Why a data folder, or a file in it, could not be opened. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "the data folder {} is in use by another process; stop that process, or set DATA_DIR to another folder",
        .0.display()
    )]
    InUse(PathBuf),
    #[error("cannot {action} {}: {source}; check that the data folder exists, is writable and has space", .path.display())]
    Io {
        /// What was attempted: a verb.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("{} is damaged{}: {reason}; {REJOIN}. {RESTORE}", .path.display(), at(*.offset))]
    Damaged {
        /// The file, or the folder when no file can be named.
        path: PathBuf,
        /// In bytes.
        offset: Option<u64>,
        reason: String,
    },
    /// A file has a version that this release does not know.
    #[error(
        "{} has version {found}, but this release knows only {known}; run the version of the limiter that wrote it, or \
         a later one",
        .path.display()
    )]
    Version { path: PathBuf, found: u64, known: u64 },
    /// The files of the folder do not belong together.
    #[error("{} {reason}; restore the original folder. Otherwise {REJOIN}. {RESTORE}", .path.display())]
    Mixed { path: PathBuf, reason: String },
    #[error("the data folder {} contains {present} but no {missing}; {REJOIN}. {RESTORE}", .folder.display())]
    Incomplete { folder: PathBuf, present: &'static str, missing: &'static str },
}

/// An error for data that cannot be read.
pub fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}

fn at(offset: Option<u64>) -> String {
    offset.map_or_else(String::new, |offset| format!(" at offset {offset}"))
}

impl OpenError {
    pub(super) fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        if action == "read" && Errno::from_io_error(&source) == Some(Errno::IO) {
            return Self::damaged(path, None, format!("the disk cannot read it: {source}"));
        }
        Self::Io { action, path: path.to_owned(), source }
    }

    /// Whether `error` says that the content of a file is lost. Missing rights and unknown versions have other remedies.
    pub fn is_damage(error: &io::Error) -> bool {
        matches!(error.get_ref().and_then(|inner| inner.downcast_ref()), Some(Self::Damaged { .. }))
    }

    pub(super) fn damaged(path: &Path, offset: impl Into<Option<u64>>, reason: impl Into<String>) -> Self {
        Self::Damaged { path: path.to_owned(), offset: offset.into(), reason: reason.into() }
    }
}

impl From<OpenError> for io::Error {
    fn from(error: OpenError) -> Self {
        let kind = match &error {
            OpenError::Io { source, .. } => source.kind(),
            OpenError::InUse(_) => io::ErrorKind::ResourceBusy,
            OpenError::Damaged { .. }
            | OpenError::Version { .. }
            | OpenError::Mixed { .. }
            | OpenError::Incomplete { .. } => io::ErrorKind::InvalidData,
        };
        io::Error::new(kind, error)
    }
}
