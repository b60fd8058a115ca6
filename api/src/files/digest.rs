//! Notices that policy files have changed, without parsing them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};

use super::listing::{Listing, has_extension};
use super::{mentions_a_kind, read_file};
use crate::text::decode_lossy;

/// `None` if `path` is a folder that cannot be read.
pub(super) fn policy_files(path: &Path) -> Option<Vec<PathBuf>> {
    if path.is_dir() { Listing::of(path, false).ok().map(|it| it.read) } else { Some(vec![path.to_owned()]) }
}

/// A hash of the names and bytes of the policy files at `path`, without subfolders. Compare it only within one process.
pub fn content_digest(path: &Path) -> u64 {
    let mut hasher = DefaultHasher::new();
    let is_folder = path.is_dir();
    let files = policy_files(path);
    files.is_some().hash(&mut hasher);
    for file in files.iter().flatten() {
        // Reading a pipe would take its content away.
        let content = file.is_file().then(|| read_file(file));
        let is_other_json = is_folder
            && has_extension(file, "json")
            && matches!(&content, Some(Ok(bytes)) if !mentions_a_kind(&decode_lossy(bytes)));
        if !is_other_json {
            (file, content).hash(&mut hasher);
        }
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_content_of_policy_files_changes_the_digest() {
        let folder = tempfile::tempdir().unwrap();
        let after = |name: &str, text: &str| {
            std::fs::write(folder.path().join(name), text).unwrap();
            content_digest(folder.path())
        };
        let first = after("a.yaml", "limit: 1");
        for other in [".a.yaml.swp", "a.yaml~", "package.json"] {
            assert_eq!(after(other, "{}"), first, "{other}");
        }
        assert_ne!(after("a.yaml", "limit: 2"), first);
        assert_eq!(after("a.yaml", "limit: 1"), first);
        assert_ne!(after("b.json", "QuotaPolicy"), first);
    }
}
