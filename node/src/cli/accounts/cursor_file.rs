//! The file in which `ratelimiter events` keeps its cursor between two runs.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use crate::cli::Failure;

/// Far more than a cursor has.
const BYTES_MAX: u64 = 256;

/// `None` if the file is missing or empty. Any other file than that of a cursor is refused, because it would be replaced.
pub(super) fn read(path: &Path) -> Result<Option<String>, Failure> {
    let invalid = |why: String| Failure::Invalid(vec![format!("--cursor-file: {} {why}", path.display())]);
    let unreadable = |error: io::Error| invalid(format!("cannot be read: {error}"));
    let foreign = || invalid("does not contain a cursor; name a new file".to_owned());
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error)),
        Ok(file) if !file.is_file() || file.len() > BYTES_MAX => return Err(foreign()),
        Ok(_) => {}
    }
    match fs::read_to_string(path).map_err(unreadable)?.trim() {
        "" => Ok(None),
        cursor if cursor.bytes().all(|byte| byte.is_ascii_alphanumeric()) => Ok(Some(cursor.to_owned())),
        _ => Err(foreign()),
    }
}

/// After a crash the file has either this cursor or the one before.
pub(super) fn write(path: &Path, cursor: &str) -> Result<(), Failure> {
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let written = File::create(&partial).and_then(|mut file| {
        writeln!(file, "{cursor}")?;
        file.sync_all()?;
        fs::rename(&partial, path)
    });
    written.map_err(|error| {
        Failure::Failed(format!("cannot write {}: {error}; continue with --after {cursor}", path.display()))
    })
}
