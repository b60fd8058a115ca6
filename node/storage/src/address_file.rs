//! Stores the last addresses of the DNS names that a node uses, in `addresses.json`. It is a cache: a node works
//! without it as long as DNS does.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::error::invalid;
use super::replace_file::replace_file;

const FILE: &str = "addresses.json";
const VERSION: u64 = 1;
/// More than a valid file has, in bytes.
const BYTES_MAX: u64 = 16 << 20;

#[derive(Serialize, Deserialize)]
struct StoredAddresses {
    version: u64,
    /// By `name:port`.
    names: BTreeMap<String, Vec<SocketAddr>>,
}

/// The addresses that were saved in the data folder `folder`; none if there is no file.
///
/// # Errors
/// The file cannot be read, is damaged or has another version.
pub fn read_addresses(folder: &Path) -> io::Result<BTreeMap<String, Vec<SocketAddr>>> {
    let file = match File::open(folder.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        file => file?,
    };
    let StoredAddresses { version, names } = serde_json::from_reader(BufReader::new(file.take(BYTES_MAX)))?;
    if version != VERSION {
        return Err(invalid(format!("{FILE} has version {version}, but this release knows only {VERSION}")));
    }
    Ok(names)
}

/// Replaces the saved addresses, durably and atomically.
///
/// # Errors
/// The disk is full or fails.
pub fn write_addresses(folder: &Path, names: BTreeMap<String, Vec<SocketAddr>>) -> io::Result<()> {
    replace_file(&folder.join(FILE), &serde_json::to_vec_pretty(&StoredAddresses { version: VERSION, names })?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_written_and_others_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(read_addresses(folder.path()).unwrap(), BTreeMap::new());
        let text = r#"{"version": 1, "names": {"a:1": ["[::1]:1"]}}"#;
        std::fs::write(folder.path().join(FILE), text).unwrap();
        let names = read_addresses(folder.path()).unwrap();
        assert_eq!(names["a:1"], ["[::1]:1".parse().unwrap()]);
        write_addresses(folder.path(), names.clone()).unwrap();
        assert_eq!(read_addresses(folder.path()).unwrap(), names);
        std::fs::write(folder.path().join(FILE), text.replacen('1', "2", 1)).unwrap();
        assert!(read_addresses(folder.path()).unwrap_err().to_string().contains("has version 2"));
    }
}
