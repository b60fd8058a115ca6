//! Archives the data of a removed node, so that a new node can use the same folder.
//!
//! Everything moves into `removed-<id>`, the identity last. As long as the identity says that the node was removed, the
//! next start continues an archiving that a crash interrupted.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use super::error::OpenError;
use super::file_system::{create_private_folder, rename, sync_path};

/// Moves everything in `folder` except `kept` and earlier archives into the archive of node `id`; `last` moves at the
/// end, and the caller makes that durable.
pub(super) fn archive(folder: &Path, id: u64, kept: &str, last: &str) -> Result<PathBuf, OpenError> {
    let archive = folder.join(format!("removed-{id:016x}"));
    create_private_folder(&archive).map_err(|error| OpenError::io("create", &archive, error))?;
    sync_path(folder).map_err(|error| OpenError::io("sync", folder, error))?;
    let move_file = |name: &OsStr| {
        let path = folder.join(name);
        rename(&path, &archive.join(name)).map_err(|error| OpenError::io("archive", &path, error))
    };
    for entry in fs::read_dir(folder).map_err(|error| OpenError::io("list", folder, error))? {
        let name = entry.map_err(|error| OpenError::io("list", folder, error))?.file_name();
        let is_archive = name.as_encoded_bytes().starts_with(b"removed-");
        // The root of a volume has `lost+found`, which only its owner may move.
        if name != kept && name != "lost+found" && name != last && !is_archive {
            move_file(&name)?;
        }
    }
    sync_path(&archive).map_err(|error| OpenError::io("sync", &archive, error))?;
    move_file(last.as_ref())?;
    Ok(archive)
}
