//! A backup on the user's machine. Only the limiter's program knows the format, so a pod verifies it.

use std::fs::File;
use std::hash::Hasher as _;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use serde_json::Value;
use siphasher::sip::SipHasher13;
use tempfile::NamedTempFile;

use crate::failure::{Failure, failure};
use crate::kubectl::{Direction, Kubectl, printable};

pub struct Verified {
    pub fingerprint: String,
    /// When it was made, and what it contains.
    pub summary: String,
}

/// Saves the state of this pod's node. `path` is replaced only by a verified file that is on disk, and only its owner
/// may read it.
pub fn save(kubectl: &Kubectl, pod: &str, is_stale: bool, path: &Path) -> Result<Verified, Failure> {
    let failed = |error: io::Error| failure!("cannot write {}: {error}", path.display());
    let path = std::path::absolute(path).map_err(failed)?;
    let directory = path.parent().unwrap_or(&path);
    let file = NamedTempFile::with_prefix_in(".quorate-partial-", directory).map_err(failed)?;
    let arguments: Vec<_> = ["backup", "-"].into_iter().chain(is_stale.then_some("--stale")).collect();
    let copied = kubectl.copy(pod, &arguments, Direction::Download, file.as_file());
    copied.map_err(|error| failure!("cannot back up {pod} to {}: {error}", path.display()))?;
    file.as_file().sync_all().map_err(failed)?;
    let verified = verify(kubectl, pod, file.path())?;
    file.persist(&path).map_err(|error| failed(error.error))?;
    // Windows cannot open a directory.
    if cfg!(unix) {
        File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed)?;
    }
    Ok(verified)
}

/// Sends the file to a running pod, which checks its checksum and its version.
pub fn verify(kubectl: &Kubectl, pod: &str, path: &Path) -> Result<Verified, Failure> {
    let fingerprint = fingerprint(path)?;
    let text = kubectl.copy(pod, &["inspect", "-", "--json"], Direction::Upload, &open(path)?);
    let text = text.map_err(|error| failure!("{pod} cannot verify {}: {error}", path.display()))?;
    let facts: Value = serde_json::from_str(&text).map_err(|error| failure!("{pod} did not print JSON: {error}"))?;
    let [cluster, time] = ["cluster", "createdAt"].map(|field| facts[field].as_str().unwrap_or_default());
    let [policies, counters, locks] = ["policies", "counters", "locks"].map(|field| &facts[field]);
    // Older nodes have none.
    let [overrides, bindings] = ["overrides", "bindings"].map(|kind| {
        let count = facts[kind].as_u64().filter(|count| *count > 0);
        count.map_or_default(|count| format!(", {kind}: {count}"))
    });
    let summary = format!(
        "cluster {cluster} at {time}; policies: {policies}{overrides}{bindings}, counters: {counters}, locks: {locks}"
    );
    Ok(Verified { fingerprint, summary: printable(&summary) })
}

pub fn open(path: &Path) -> Result<File, Failure> {
    File::open(path).map_err(|error| failure!("cannot read {}: {error}", path.display()))
}

/// Recognizes a verified file later, when no pod runs that could verify it again.
pub fn fingerprint(path: &Path) -> Result<String, Failure> {
    let mut reader = BufReader::new(open(path)?);
    let mut hasher = SipHasher13::new();
    loop {
        let bytes = reader.fill_buf().map_err(|error| failure!("cannot read {}: {error}", path.display()))?;
        let length = bytes.len();
        if length == 0 {
            return Ok(format!("{:016x}", hasher.finish()));
        }
        hasher.write(bytes);
        reader.consume(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_changes_with_the_last_byte_of_a_large_file() {
        let file = NamedTempFile::new().unwrap();
        let of = |last: u8| {
            std::fs::write(file.path(), [vec![0; 100_000], vec![last]].concat()).unwrap();
            fingerprint(file.path()).unwrap()
        };
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }
}
