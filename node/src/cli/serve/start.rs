//! Starts a node from its settings and sockets.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use quorate_node_network::gossip::{Contacts as _, DnsContacts, UdpDatagrams, advertise_host};
use quorate_node_network::name_cache::NameCache;
use quorate_node_network::transport::{self, TcpTransport};
use quorate_node_platform::Tokio;
use quorate_node_replica::built_in_policies::{DefaultLimit, bucket_policy};
use quorate_node_replica::consensus::Tuning;
use quorate_node_replica::node::{Node, NodeOptions, on_tokio};
use quorate_node_storage::{DirectoryLock, Disk, OpenError};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::former_data::StartingNode;
use super::saved_addresses;
use super::security::Security;
use crate::cli::Failure;
use crate::config::Settings;

/// How long to wait until another process releases the data folder: the drain of a node without running responses.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct RunningNode {
    pub node: Arc<Node<Tokio>>,
    /// Answers frames of other nodes until [`RunningNode::stop`].
    answering: JoinHandle<()>,
    stop_answering: oneshot::Sender<()>,
    /// Saves the addresses of DNS names until [`RunningNode::stop`].
    saving: JoinHandle<()>,
    /// Prevents other processes from using the data folder.
    _lock: DirectoryLock,
}

impl RunningNode {
    pub(super) async fn start(
        settings: &Settings,
        security: &Security,
        raft: TcpListener,
        raft_connections_max: usize,
        discovery: UdpDatagrams,
    ) -> Result<Self, Failure> {
        let names = saved_addresses::load(&settings.data_dir);
        let contacts = DnsContacts::new(settings.contacts.clone(), settings.dns_server)
            .map_err(|error| failure!("cannot resolve CLUSTERS: {error}"))?
            .with_cache(Arc::clone(&names));
        let options =
            NodeOptions { gossip_keys: security.gossip_keys.clone(), ..options(settings, &contacts, &names).await? };
        let starting = StartingNode {
            name: &settings.node_name,
            data_dir: &settings.data_dir,
            source: settings.data_dir_source,
            raft_address: &options.raft_address,
            has_contacts: !settings.contacts.is_empty(),
        };
        starting.check()?;
        let (disk, lock) = open(&settings.data_dir, LOCK_TIMEOUT).await?;
        let transport = Arc::new(TcpTransport::with_cache(security.peers.clone(), Arc::clone(&names)));
        let volume = Arc::clone(&disk.volume);
        let node = on_tokio::start(options, disk, transport, Arc::new(discovery), Arc::new(contacts))
            .await
            .map_err(|error| failure!("the node cannot start on {}: {error}", settings.data_dir.display()))?;
        let (stop_answering, stopped) = oneshot::channel();
        let service = on_tokio::service(Arc::clone(&node));
        let tls = security.peers.clone();
        let refused = security.refused.clone();
        let stopped = Box::pin(stopped.map(drop));
        let answering = tokio::spawn(transport::serve(raft, raft_connections_max, service, tls, refused, stopped));
        let saving = tokio::spawn(saved_addresses::keep_saved(names, settings.data_dir.clone(), volume));
        Ok(Self { node, answering, stop_answering, saving, _lock: lock })
    }

    /// Stops the node, then releases its data folder.
    pub(super) async fn stop(self) {
        self.saving.abort();
        on_tokio::stop(&self.node).await;
        drop(self.stop_answering);
        let _ = self.answering.await;
    }
}

/// Opens the data folder. If another process has locked it, waits for that one: a pod that was force-deleted keeps
/// draining while its replacement starts. Exiting would only cause restarts with a growing back-off.
async fn open(data_dir: &Path, within: Duration) -> Result<(Disk, DirectoryLock), Failure> {
    let until = Instant::now() + within;
    let mut is_logged = false;
    loop {
        let folder = data_dir.to_owned();
        // Reading the log may take seconds.
        let opened = tokio::task::spawn_blocking(move || Disk::open(&folder)).await;
        match opened.map_err(Failure::of)? {
            Err(error @ OpenError::InUse(_)) if Instant::now() < until => {
                if !is_logged {
                    tracing::warn!("waiting up to {} s for the data folder: {error}", within.as_secs());
                    is_logged = true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            opened => return opened.map_err(Failure::of),
        }
    }
}

async fn options(settings: &Settings, contacts: &DnsContacts, names: &Arc<NameCache>) -> Result<NodeOptions, Failure> {
    let listen = &settings.listen;
    let (host, ip) = if let Some(host) = &settings.advertise_host {
        (host.clone(), resolve(host, listen.raft, names).await?)
    } else {
        // A specific address needs no route, and so no wait for DNS.
        let known = if listen.discovery.ip().is_unspecified() { contacts.resolve().await } else { Vec::new() };
        let ip = advertise_host(listen.discovery.ip(), &settings.contacts, &known)
            .map_err(|error| failure!("cannot detect the address at which other nodes reach this one: {error}"))?;
        (ip.to_string(), ip)
    };
    Ok(NodeOptions {
        name: settings.node_name.clone(),
        gossip_address: (ip, listen.discovery.port()).into(),
        gossip_keys: None,
        raft_address: host_and_port(&host, listen.raft.port()),
        bootstrap_expect: settings.bootstrap_expect,
        first_policies: settings.default_limit.map(DefaultLimit::policy).into_iter().chain([bucket_policy()]).collect(),
        counters_max: settings.counters_max,
        disk_reserve: settings.disk_reserve,
        tuning: Tuning::default(),
        replacing: settings.replacing,
        drain: settings.drain_delay,
    })
}

/// The first address of `host` in the address family of `bound`, or in any family if that is `::`.
async fn resolve(host: &str, bound: SocketAddr, names: &Arc<NameCache>) -> Result<IpAddr, Failure> {
    let is_every = bound.is_ipv6() && bound.ip().is_unspecified();
    let name = host_and_port(host, bound.port());
    let unresolved = |error| failure!("ADVERTISE_HOST {host:?} does not resolve: {error}; set an address");
    let mut found = names.resolve_host(&name).await.map_err(unresolved)?;
    // A saved address may be from before the node moved, and would be advertised until its next start.
    if !found.iter().any(|address| UdpSocket::bind((address.ip(), 0)).is_ok()) {
        found = tokio::net::lookup_host(&name).await.map_err(unresolved)?.collect();
    }
    found
        .into_iter()
        .find(|address| is_every || address.is_ipv4() == bound.is_ipv4())
        .map(|address| address.ip().to_canonical())
        .ok_or_else(|| {
            failure!("ADVERTISE_HOST {host:?} has no address of the same IP version as BIND_HOST, {}", bound.ip())
        })
}

fn host_and_port(host: &str, port: u16) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn start_waits_for_a_process_that_uses_the_data_folder() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, lock) = Disk::open(folder.path()).unwrap();
        let refused = open(folder.path(), Duration::ZERO).await.map(drop).unwrap_err().to_string();
        assert!(refused.contains("is in use by another process"), "{refused}");
        let path = folder.path().to_owned();
        let mut opening = tokio::spawn(async move { open(&path, LOCK_TIMEOUT).await });
        assert!(tokio::time::timeout(POLL_INTERVAL, &mut opening).await.is_err(), "it waits");
        drop((disk, lock));
        opening.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn host_is_resolved_to_the_ip_version_of_the_bound_address() {
        for (host, bound, expected) in [
            ("::1", "[::]:1", Ok("::1")),
            ("127.0.0.1", "[::]:1", Ok("127.0.0.1")),
            ("127.0.0.1", "0.0.0.0:1", Ok("127.0.0.1")),
            ("::1", "0.0.0.0:1", Err("\"::1\" has no address of the same IP version as BIND_HOST, 0.0.0.0")),
        ] {
            let found = resolve(host, bound.parse().unwrap(), &Arc::default()).await;
            let expected = expected.map(|ip| ip.parse().unwrap()).map_err(|text| failure!("ADVERTISE_HOST {text}"));
            assert_eq!(found, expected);
        }
    }

    #[tokio::test]
    async fn saved_address_is_used_only_while_this_host_has_it() {
        // No resolver is asked for a name with a NUL.
        for (saved, expected) in [("127.0.0.1:1", Some("127.0.0.1")), ("203.0.113.1:1", None)] {
            let names = NameCache::new([("gone\0:1".to_owned(), vec![saved.parse().unwrap()])].into());
            let found = resolve("gone\0", "0.0.0.0:1".parse().unwrap(), &names).await;
            assert_eq!(found.ok(), expected.map(|ip| ip.parse().unwrap()));
        }
    }

    #[test]
    fn ipv6_address_gets_brackets() {
        assert_eq!(host_and_port("::1", 50001), "[::1]:50001");
        assert_eq!(host_and_port("10.0.0.7", 50001), "10.0.0.7:50001");
        assert_eq!(host_and_port("node-1.local", 50001), "node-1.local:50001");
    }
}
