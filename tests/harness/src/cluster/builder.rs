//! Builds a cluster: reserves its addresses and its share of the host, and starts its nodes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};

use tokio::sync::Mutex;

use super::host_lock::{HostLock, Share};
use super::{Cluster, Node, PORTABLE};

fn listen_if_free(address: IpAddr, port: u16) -> Option<TcpListener> {
    match TcpListener::bind((address, port)) {
        Ok(listener) => Some(listener),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => None,
        Err(error) => panic!("this test needs the address {address}, which Linux has: {error}"),
    }
}

/// A /24 of loopback addresses for one cluster. A listener on one of its addresses reserves it.
pub(super) struct Subnet {
    octets: [u8; 2],
    _claim: TcpListener,
}

impl Subnet {
    fn claim() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        loop {
            let number = std::process::id().wrapping_mul(101).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
            // 127.0.x.x stays free for other programs on this host.
            let octets = [u8::try_from(number / 256 % 255).expect("below 255") + 1, number.to_le_bytes()[0]];
            if let Some(claim) = listen_if_free(Ipv4Addr::new(127, octets[0], octets[1], 254).into(), 21999) {
                return Self { octets, _claim: claim };
            }
        }
    }

    pub(super) fn address(&self, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, self.octets[0], self.octets[1], host)
    }
}

/// A port range for each of three nodes on `127.0.0.1` or `::1`, the only addresses that every host has. A listener
/// reserves the ranges.
pub(super) struct PortRange {
    address: IpAddr,
    offset: u16,
    _claim: TcpListener,
}

impl PortRange {
    const NODES: u8 = 3;

    fn claim(address: IpAddr) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        loop {
            let number = std::process::id().wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % 29;
            // The offset stays below 100, the distance between two ports of a node, and above the ports of tests with
            // fixed ports.
            let offset = u16::try_from(number).expect("below 29") * u16::from(Self::NODES) + 10;
            if let Some(claim) = listen_if_free(address, 21800 + offset) {
                return Self { address, offset, _claim: claim };
            }
        }
    }
}

pub(super) enum Addresses {
    Subnet(Subnet),
    Ports(PortRange),
}

impl Addresses {
    fn location(&self, host: u8, launcher: Vec<String>) -> NodeLocation {
        match self {
            Self::Subnet(subnet) => NodeLocation { address: subnet.address(host).into(), port_offset: 0, launcher },
            Self::Ports(ports) => {
                let port_offset = ports.offset + u16::from(host) - 1;
                NodeLocation { address: ports.address, port_offset, launcher }
            }
        }
    }
}

/// Where a node runs, if not on an address of the cluster's subnet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLocation {
    pub address: IpAddr,
    /// The offset that is added to each default port.
    pub port_offset: u16,
    /// The command, with its first arguments, that runs the node's program there.
    pub launcher: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterBuilder {
    nodes: u8,
    locations: Vec<NodeLocation>,
    launcher: Vec<String>,
    program: Option<PathBuf>,
    contacts: Option<u8>,
    /// `None` for a second cluster in one test. Taking the lock again could deadlock with a test that waits for it.
    share: Option<Share>,
    one_address: Option<IpAddr>,
    has_redis: bool,
    settings: Vec<(String, String)>,
}

impl ClusterBuilder {
    /// A cluster of `nodes` with the product's default settings, except that it has no default policy and drains
    /// quickly.
    pub fn new(nodes: u8) -> Self {
        let (locations, launcher, program, settings) = Default::default();
        Self {
            nodes,
            locations,
            launcher,
            program,
            contacts: None,
            share: Some(Share::Small),
            one_address: None,
            has_redis: false,
            settings,
        }
        .set("DEFAULT_LIMIT", "none")
        .set("DRAIN_DELAY", "200ms")
    }

    /// Sets a setting of every node. `{dir}` in the value is replaced by the cluster's folder.
    pub fn set(mut self, name: &str, value: impl Into<String>) -> Self {
        self.settings.retain(|(known, _)| known != name);
        self.settings.push((name.to_owned(), value.into()));
        self
    }

    /// Puts only the first `contacts` nodes into `CLUSTERS`. These bootstrap the cluster.
    pub fn contacts(mut self, contacts: u8) -> Self {
        self.contacts = Some(contacts);
        self
    }

    /// Runs the nodes at these locations, the first node at the first one.
    pub fn at_locations(mut self, locations: Vec<NodeLocation>) -> Self {
        assert_eq!(locations.len(), usize::from(self.nodes), "one location per node");
        self.locations = locations;
        self
    }

    /// Runs all nodes on `::1`, each on its own ports.
    pub fn on_ipv6(self) -> Self {
        self.on_one_address(Ipv6Addr::LOCALHOST.into())
    }

    /// Runs all nodes as on a Mac: on `127.0.0.1`, with 256 open files, and without the code for Linux.
    pub fn portable(self) -> Self {
        let launcher = ["/bin/sh", "-c", r#"ulimit -n 256 && exec "$0""#];
        self.on_one_address(Ipv4Addr::LOCALHOST.into()).launched_with(&launcher).set(PORTABLE, "1")
    }

    fn on_one_address(mut self, address: IpAddr) -> Self {
        assert!(self.nodes <= PortRange::NODES, "{address} has ports for {} nodes", PortRange::NODES);
        self.one_address = Some(address);
        self
    }

    /// Turns the Redis protocol on, at [`Node::redis_address`].
    pub fn redis(mut self) -> Self {
        self.has_redis = true;
        self
    }

    /// Starts nodes through this command, which must run the command that follows it.
    pub fn launched_with(mut self, words: &[&str]) -> Self {
        self.launcher = words.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// Runs this program instead of the built one.
    pub fn program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_owned());
        self
    }

    /// For a test that sends requests as fast as they are answered: fewer other tests run next to it.
    pub fn under_load(mut self) -> Self {
        self.share = Some(Share::Load);
        self
    }

    /// Gives the test exclusive use of this host: for fixed ports, and for work that keeps the nodes busy for seconds.
    pub fn exclusive(mut self) -> Self {
        self.share = Some(Share::Whole);
        self
    }

    /// For a second cluster in one test: it uses the lock that `_other` holds.
    pub fn with_lock_of(mut self, _other: &Cluster) -> Self {
        self.share = None;
        self
    }

    /// Reserves addresses and creates the folder, but starts nothing.
    pub async fn build(self) -> Cluster {
        let lock = match self.share {
            Some(share) => Some(HostLock::acquire(share, self.nodes).await),
            None => None,
        };
        let addresses = match self.one_address {
            Some(address) => Addresses::Ports(PortRange::claim(address)),
            None => Addresses::Subnet(Subnet::claim()),
        };
        let dir = tempfile::Builder::new().prefix("quorate-").tempdir().expect("a temporary folder");
        let default = |host| addresses.location(host, self.launcher.clone());
        let location = |host: u8| self.locations.get(usize::from(host) - 1).cloned().unwrap_or_else(|| default(host));
        let nodes: Vec<_> =
            (1..=self.nodes).map(|host| Node::new(format!("node-{host}"), location(host), dir.path())).collect();
        let contacts = nodes.iter().take(usize::from(self.contacts.unwrap_or(self.nodes)));
        let contacts: Vec<_> = contacts.map(|node| node.gossip().to_string()).collect();
        for node in &nodes {
            node.set_program(self.program.as_deref());
            node.set("CLUSTERS", contacts.join(","));
            if self.has_redis {
                node.set("RESP_PORT", node.redis_address().port().to_string());
            }
            for (name, value) in &self.settings {
                node.set(name, value.replace("{dir}", &dir.path().display().to_string()));
            }
        }
        Cluster { nodes, dir: Some(dir), addresses, _lock: lock }
    }

    /// Starts all nodes and waits until each reports that it is ready.
    pub async fn start(self) -> Cluster {
        let cluster = self.build().await;
        cluster.start_nodes(..).await;
        cluster
    }

    /// Like [`Self::start`], but tests with equal builders that run at the same time get the same cluster. Such a test
    /// must not stop a node or read totals such as metrics, and its policies and clients need names of their own.
    pub async fn shared(self) -> Arc<Cluster> {
        type Slot = Arc<Mutex<Weak<Cluster>>>;
        // Weak, so that the last test ends the nodes: a static is never dropped.
        static SLOTS: parking_lot::Mutex<Vec<(ClusterBuilder, Slot)>> = parking_lot::Mutex::new(vec![]);
        let slot = {
            let mut slots = SLOTS.lock();
            let known = slots.iter().find(|(builder, _)| *builder == self).map(|(_, slot)| Arc::clone(slot));
            known.unwrap_or_else(|| Arc::clone(&slots.push_mut((self.clone(), Slot::default())).1))
        };
        let mut slot = slot.lock().await;
        if let Some(cluster) = slot.upgrade() {
            return cluster;
        }
        let cluster = Arc::new(self.start().await);
        *slot = Arc::downgrade(&cluster);
        cluster
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrently_claimed_subnets_are_distinct() {
        let subnets: Vec<_> = (0..300).map(|_| Subnet::claim()).collect();
        let mut octets: Vec<_> = subnets.iter().map(|subnet| subnet.octets).collect();
        octets.sort_unstable();
        octets.dedup();
        assert_eq!(octets.len(), 300);
    }
}
