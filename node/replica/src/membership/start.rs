//! The start of a node: loads its identity from the disk or creates one, and prevents two processes with the same
//! identity.

use std::io;

use quorate_node_network::transport::Transport;
use quorate_node_platform::Platform;
use quorate_node_storage::{Disk, Identity};

use crate::peers::answers_as;

/// Records this start on the disk before the node sends its first message. An empty disk gets a new identity.
///
/// # Errors
/// The disk fails, its data must not be used, or another process uses a copy of it.
pub async fn start<P: Platform>(
    disk: &Disk,
    name: &str,
    raft_address: &str,
    transport: &dyn Transport,
) -> io::Result<Identity> {
    let name = name.to_owned();
    let address = Some(raft_address.to_owned());
    let identity = match disk.identity.load()? {
        Some(Identity { refused: Some(reason), .. }) => return Err(io::Error::other(reason)),
        Some(identity) => {
            refuse_a_second_process::<P>(&identity, raft_address, transport).await?;
            Identity { boot: identity.boot + 1, name, address, ..identity }
        }
        None => Identity::first(P::random(), name, address),
    };
    disk.log.bind(identity.node, identity.boot)?;
    disk.snapshots.bind(identity.node);
    disk.identity.save(&identity)?;
    Ok(identity)
}

/// A copied data folder still contains the address at which the original node ran. If a node with this identity
/// responds there, this process must not start.
async fn refuse_a_second_process<P: Platform>(
    identity: &Identity,
    raft_address: &str,
    transport: &dyn Transport,
) -> io::Result<()> {
    let former = identity.address.as_ref().filter(|address| *address != raft_address);
    match former {
        Some(former) if answers_as::<P>(transport, former, identity.node).await => Err(io::Error::other(format!(
            "another process runs as node {:016x} at {former}: only one process may use a data folder or its copies. \
             Start this node with an empty DATA_DIR and its own NODE_ID, or stop the other process first",
            identity.node
        ))),
        _ => Ok(()),
    }
}
