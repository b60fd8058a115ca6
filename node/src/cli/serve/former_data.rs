//! Stops a node that would start empty next to its own data.
//!
//! The default data directory is `./data/<name>`, so it moves with the host name and with `NODE_ID`, and setting or
//! unsetting `DATA_DIR` moves it by one level. Several nodes may also share `./data` on purpose. A node therefore never
//! takes over another directory by itself, and stops only for those that may have been its own.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_node_storage::{Identity, OpenError, lock_for_reading, read_identity};

use crate::cli::Failure;
use crate::config::DataDirSource;

/// The most directories that the error names.
const NAMED_MAX: usize = 5;

/// The node that is about to start.
#[derive(Clone, Copy)]
pub(super) struct StartingNode<'a> {
    pub name: &'a str,
    pub data_dir: &'a Path,
    pub source: DataDirSource,
    pub raft_address: &'a str,
    pub has_contacts: bool,
}

/// A directory with the data of a cluster.
struct FoundData {
    path: PathBuf,
    /// `None` if it cannot be read.
    identity: Option<Identity>,
    is_in_use: bool,
}

impl StartingNode<'_> {
    /// Succeeds if the data directory has been used before, or no other one may be this node's. Changes nothing.
    ///
    /// # Errors
    /// Where the data is, and how to use or ignore it.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if has_identity(self.data_dir) {
            return Ok(());
        }
        let (former, to_start_empty) = match self.data_dir.parent() {
            Some(parent) if self.source != DataDirSource::Setting => {
                let above = FoundData::at(parent.to_owned());
                let beside = FoundData::below(parent).filter(|found| !found.has_name(self.name));
                let former = above.into_iter().chain(beside).filter(|found| self.may_have_used(found));
                (former.collect(), format!("set DATA_DIR={}", self.data_dir.display()))
            }
            _ => {
                let former = FoundData::below(self.data_dir).filter(FoundData::is_named_by_default);
                (former.collect::<Vec<_>>(), "set DATA_DIR to another directory".to_owned())
            }
        };
        let mut paths: Vec<String> = former.iter().map(|found| found.path.display().to_string()).collect();
        paths.sort();
        let example = match paths.as_slice() {
            [] => return Ok(()),
            [path] => format!("DATA_DIR={path}"),
            _ => "DATA_DIR to the right one".to_owned(),
        };
        if paths.len() > NAMED_MAX {
            let more = format!("{} more", paths.len() - NAMED_MAX);
            paths.splice(NAMED_MAX.., [more]);
        }
        Err(failure!(
            "this node would start without data in {}, but there is data in {}; its host name, NODE_ID or DATA_DIR may \
             have changed. To use that data, set {example}. To start without it, {to_start_empty}",
            self.data_dir.display(),
            paths.join(", "),
        ))
    }

    fn may_have_used(&self, found: &FoundData) -> bool {
        let address = found.identity.as_ref().and_then(|identity| identity.address.as_deref());
        if found.is_in_use {
            // Probably a container that is being replaced. With contacts, this node joins the cluster of that one.
            return !self.has_contacts && address == Some(self.raft_address);
        }
        if !self.has_contacts && found.is_of_local_cluster() {
            return false;
        }
        self.source == DataDirSource::HostName || address.is_some_and(|address| self.may_have_had(address))
    }

    /// Nodes that run side by side have different ports or loopback addresses. A new container keeps only its port.
    fn may_have_had(&self, address: &str) -> bool {
        let port = |address: &str| address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        address == self.raft_address || (!is_loopback(address) && port(address) == port(self.raft_address))
    }
}

impl FoundData {
    fn at(path: PathBuf) -> Option<Self> {
        if !has_identity(&path) {
            return None;
        }
        let identity = read_identity(&path).ok().flatten();
        // A restored directory gets its name and its cluster at its first start.
        let is_empty = |it: &Identity| it.removed || (it.cluster.is_none() && !it.name.is_empty());
        if identity.as_ref().is_some_and(is_empty) {
            return None;
        }
        let is_in_use = matches!(lock_for_reading(&path), Err(OpenError::InUse(_)));
        Some(Self { path, identity, is_in_use })
    }

    fn below(folder: &Path) -> impl Iterator<Item = Self> {
        fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| Self::at(entry.path()))
    }

    /// A directory with a node's own name that is not its data directory was moved aside on purpose.
    fn has_name(&self, name: &str) -> bool {
        self.identity.as_ref().is_some_and(|identity| identity.name == name)
    }

    fn is_named_by_default(&self) -> bool {
        self.path.file_name().and_then(|name| name.to_str()).is_some_and(|name| self.has_name(name))
    }

    /// Whether it belongs to one of several nodes on this machine, such as those of `ratelimiter dev`.
    fn is_of_local_cluster(&self) -> bool {
        let Some(Identity { address: Some(address), promise: Some(promise), .. }) = &self.identity else {
            return false;
        };
        promise.members.len() > 1 && is_loopback(address)
    }
}

fn is_loopback(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
}

fn has_identity(folder: &Path) -> bool {
    folder.join("node.json").exists()
}

#[cfg(test)]
mod tests {
    use quorate_node_platform::ClusterId;
    use quorate_node_storage::{FileIdentityStore, IdentityStore as _, Promise};

    use super::*;
    use DataDirSource::{HostName, NodeId, Setting};

    const OWN: &str = "127.0.0.1:50001";
    const OTHER: &str = "10.0.0.9:50002";

    /// A node that has bootstrapped a cluster of `members`.
    fn member(name: &str, address: &str, members: u64) -> Identity {
        let cluster = ClusterId(1);
        let promise = Promise { cluster, members: (1..=members).map(|id| (id, id.to_string())).collect() };
        let first = Identity::first(1, name.to_owned(), Some(address.to_owned()));
        Identity { cluster: Some(cluster), promise: Some(promise), ..first }
    }

    /// What the node `new` finds if `identity` is in `data/<dir>`. With `Setting`, its own directory is `data`.
    fn check(source: DataDirSource, has_contacts: bool, dir: &str, identity: &Identity, is_in_use: bool) -> bool {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join(dir);
        fs::create_dir_all(&folder).unwrap();
        FileIdentityStore::open(&folder).unwrap().save(identity).unwrap();
        let lock = fs::File::create(folder.join("LOCK")).unwrap();
        if is_in_use {
            lock.lock().unwrap();
        }
        let data_dir = if source == Setting { data.path().to_owned() } else { data.path().join("new") };
        StartingNode { name: "new", data_dir: &data_dir, source, raft_address: OWN, has_contacts }.check().is_ok()
    }

    #[test]
    fn node_stops_only_for_data_that_may_be_its_own() {
        let empty = Identity::first(1, "old".to_owned(), Some(OWN.to_owned()));
        let removed = Identity { removed: true, ..member("old", OWN, 1) };
        for (case, source, has_contacts, dir, identity, starts) in [
            ("a new host name", HostName, false, "old", member("old", OWN, 1), false),
            ("a new host name, address and port", HostName, true, "old", member("old", OTHER, 3), false),
            ("a new NODE_ID", NodeId, false, "old", member("old", OWN, 1), false),
            ("a new NODE_ID in a local cluster", NodeId, true, "old", member("old", OWN, 3), false),
            ("a new NODE_ID and address", NodeId, true, "old", member("old", "10.0.0.9:50001", 3), false),
            ("another loopback address", NodeId, true, "old", member("old", "127.0.0.2:50001", 3), true),
            ("DATA_DIR was unset", NodeId, false, "", member("new", OWN, 1), false),
            ("DATA_DIR was set to the volume", Setting, false, "old", member("old", OTHER, 1), false),
            ("a restored directory", HostName, false, "old", Identity::first(1, String::new(), None), false),
            ("its own data", HostName, false, "new", member("new", OWN, 1), true),
            ("another node", NodeId, true, "old", member("old", OTHER, 3), true),
            ("after `ratelimiter dev`", HostName, false, "node-1", member("node-1", OWN, 3), true),
            ("its data was moved aside", NodeId, true, "new.bak", member("new", OWN, 3), true),
            ("its data was moved into a subdirectory", Setting, true, "bak", member("new", OWN, 3), true),
            ("a node without a cluster", HostName, false, "old", empty, true),
            ("a removed node", HostName, false, "old", removed, true),
        ] {
            assert_eq!(check(source, has_contacts, dir, &identity, false), starts, "{case}");
        }
    }

    #[test]
    fn running_node_stops_only_a_second_cluster_with_its_address() {
        for (has_contacts, address, starts) in [(false, OWN, false), (false, OTHER, true), (true, OWN, true)] {
            assert_eq!(check(HostName, has_contacts, "old", &member("old", address, 1), true), starts, "{address}");
        }
    }
}
