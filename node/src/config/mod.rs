//! The node's settings: read from flags and environment variables, checked once, then trusted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use quorate_limits::Settings as ClusterSettings;
use quorate_membership::ReplacementRules;

mod args;
mod cpus;
mod reader;

use quorate_node_network::gossip::ContactList;
use quorate_node_replica::built_in_policies::DefaultLimit;
use quorate_node_server::connections::Bounds;
use quorate_node_server::ext_proc::ProcessorSettings;
use quorate_node_server::http::HttpSettings;
use quorate_node_storage::DISK_RESERVE_DEFAULT;

pub use args::ServeArgs;
pub use cpus::{Cpus, ThreadCount};

use reader::Reader;

use crate::telemetry::LogSettings;
use crate::traces::TraceSettings;

const CLIENT_THREADS_MAX: usize = 1024;

/// All settings of a node, each of them valid. [`ServeArgs`] explains them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub node_name: String,
    pub listen: Listen,
    pub security: SecurityFiles,
    pub advertise_host: Option<String>,
    pub contacts: ContactList,
    pub bootstrap_expect: usize,
    pub data_dir: PathBuf,
    pub data_dir_source: DataDirSource,
    /// In bytes.
    pub disk_reserve: u64,
    pub policies: Option<PathBuf>,
    pub policies_watch: bool,
    pub default_limit: Option<DefaultLimit>,
    pub http_state: HttpSettings,
    pub processor: ProcessorSettings,
    pub connections_max: usize,
    pub client_threads: ThreadCount,
    pub counters_max: u64,
    pub log: LogSettings,
    pub traces: TraceSettings,
    pub dns_server: Option<SocketAddr>,
    pub replacing: ReplacementRules,
    pub drain_delay: Duration,
    pub stop_with_stdin: bool,
}

/// What determines the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataDirSource {
    /// `DATA_DIR` or its alias.
    Setting,
    NodeId,
    HostName,
}

/// The address of each port. All but `discovery` use TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listen {
    /// The HTTP API for clients.
    pub server: SocketAddr,
    pub admin: SocketAddr,
    pub raft: SocketAddr,
    /// Gossip, over UDP.
    pub discovery: SocketAddr,
    pub grpc: SocketAddr,
    pub health: SocketAddr,
    /// The Redis protocol, if it is turned on.
    pub resp: Option<SocketAddr>,
}

/// Where certificates, keys and tokens are. They are read again when they change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityFiles {
    pub peer_tls: Option<PathBuf>,
    pub server_tls: Option<PathBuf>,
    pub admin_tls: Option<PathBuf>,
    pub gossip_keys: Option<PathBuf>,
    pub tokens: Option<PathBuf>,
}

/// An invalid setting, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} (--{}): {message}", .setting.to_ascii_lowercase().replace('_', "-"))]
pub struct SettingError {
    /// Its environment variable.
    pub setting: &'static str,
    pub message: String,
}

/// Properties of the host that settings default to.
#[derive(Clone, Debug)]
pub struct Host {
    pub host_name: Option<String>,
    /// `RAFT_VOL_DIR`, an alias of `DATA_DIR`.
    pub raft_vol_dir: Option<String>,
    /// Whether the host supports IPv6, even without an IPv6 address.
    pub has_ipv6: bool,
    pub loopback: IpAddr,
    pub is_pod: bool,
    pub cpus: Cpus,
    /// `TOKIO_WORKER_THREADS`, by which releases before 0.3 size the client threads.
    pub tokio_worker_threads: Option<NonZeroUsize>,
}

#[cfg(test)]
impl Default for Host {
    fn default() -> Self {
        Self {
            host_name: None,
            raft_vol_dir: None,
            has_ipv6: false,
            loopback: Ipv4Addr::LOCALHOST.into(),
            is_pod: false,
            cpus: Cpus::Cores(2),
            tokio_worker_threads: None,
        }
    }
}

impl Host {
    pub fn find() -> Self {
        let host_name = rustix::system::uname().nodename().to_str().map(str::to_owned).ok();
        Self {
            host_name: host_name.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()),
            raft_vol_dir: std::env::var("RAFT_VOL_DIR").ok(),
            has_ipv6: UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok(),
            loopback: loopback(),
            // Set in every container of a pod.
            is_pod: std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
            cpus: Cpus::find(),
            tokio_worker_threads: std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|text| text.parse().ok()),
        }
    }
}

/// The address at which programs on this host reach each other: 127.0.0.1, or `::1` on a host that has only IPv6.
pub fn loopback() -> IpAddr {
    loopback_of(|address| UdpSocket::bind((address, 0)).is_ok())
}

fn loopback_of(can_bind: impl Fn(IpAddr) -> bool) -> IpAddr {
    let ipv4 = Ipv4Addr::LOCALHOST.into();
    let ipv6 = Ipv6Addr::LOCALHOST.into();
    if !can_bind(ipv4) && can_bind(ipv6) { ipv6 } else { ipv4 }
}

impl Settings {
    /// Validates the arguments and fills in defaults.
    ///
    /// # Errors
    /// All invalid settings.
    pub fn read(args: &ServeArgs, machine: &Host) -> Result<Self, Vec<SettingError>> {
        let mut reader = Reader::default();
        let node_name = reader.node_name(args.node_id.as_deref(), machine.host_name.as_deref());
        let contacts = reader.contacts(args.clusters.as_deref());
        let listen = read_listen(args, machine, contacts.is_empty(), &mut reader);
        let security = read_security(args);
        let is_open = reader.switch("ADMIN_OPEN", args.admin_open.as_deref(), false);
        // In a pod, the operator's NetworkPolicy protects the port, and older pods do not have the setting.
        if security.admin_tls.is_none() && security.tokens.is_none() && !is_open && !machine.is_pod {
            reader.refuse_open_admin_port(listen.admin.ip());
        }
        let settings = Self {
            listen,
            security,
            advertise_host: reader.advertise_host(args.advertise_host.as_deref()),
            bootstrap_expect: reader.bootstrap_expect(args.bootstrap_expect.as_deref(), &contacts),
            contacts,
            data_dir: reader.data_dir(args.data_dir.as_deref(), machine.raft_vol_dir.as_deref(), &node_name),
            data_dir_source: data_dir_source(args, machine),
            node_name,
            disk_reserve: reader.size("DISK_RESERVE", args.disk_reserve.as_deref(), DISK_RESERVE_DEFAULT),
            policies: reader::given(args.policies.as_deref()).map(PathBuf::from),
            policies_watch: reader.switch("POLICIES_WATCH", args.policies_watch.as_deref(), false),
            default_limit: reader.default_limit(args.default_limit.as_deref()),
            http_state: HttpSettings {
                rate_reset: reader.switch("RATE_RESET", args.rate_reset.as_deref(), true),
                authorize: reader.authorize(args.authorize_descriptors.as_deref()),
                ui: reader.switch("UI", args.ui.as_deref(), !machine.is_pod),
            },
            processor: read_processor(args, machine, &mut reader),
            connections_max: reader.number(
                "CONNECTIONS_MAX",
                args.connections_max.as_deref(),
                1..=1_000_000,
                Bounds::CONNECTIONS_MAX_DEFAULT,
            ),
            client_threads: read_client_threads(args, machine, &mut reader),
            counters_max: reader.number(
                "COUNTERS_MAX",
                args.counters_max.as_deref(),
                ClusterSettings::COUNTERS_MAX_RANGE,
                ClusterSettings::COUNTERS_MAX_DEFAULT,
            ),
            log: LogSettings {
                filter: reader.log_filter(args.log.as_deref()),
                format: reader.log_format(args.log_format.as_deref()),
            },
            traces: reader.traces(args.otel_exporter_otlp_endpoint.as_deref(), args.trace_one_in.as_deref()),
            dns_server: reader.dns_server(args.dns_server.as_deref()),
            replacing: read_replacing(args, &mut reader),
            drain_delay: reader.duration("DRAIN_DELAY", args.drain_delay.as_deref(), Duration::from_secs(10)),
            stop_with_stdin: reader.switch("STOP_WITH_STDIN", args.stop_with_stdin.as_deref(), false),
        };
        reader.finish(settings)
    }
}

fn data_dir_source(args: &ServeArgs, machine: &Host) -> DataDirSource {
    let is_set = |value: &Option<String>| reader::given(value.as_deref()).is_some();
    if is_set(&args.data_dir) || is_set(&machine.raft_vol_dir) {
        DataDirSource::Setting
    } else if is_set(&args.node_id) {
        DataDirSource::NodeId
    } else {
        DataDirSource::HostName
    }
}

fn read_client_threads(args: &ServeArgs, machine: &Host, reader: &mut Reader) -> ThreadCount {
    match (reader::given(args.client_threads.as_deref()), machine.tokio_worker_threads) {
        (Some(text), _) => {
            let variable = "CLIENT_THREADS";
            ThreadCount::Set { variable, threads: reader.number(variable, Some(text), 1..=CLIENT_THREADS_MAX, 4) }
        }
        (None, Some(threads)) => {
            ThreadCount::Set { variable: "TOKIO_WORKER_THREADS", threads: threads.get().min(CLIENT_THREADS_MAX) }
        }
        (None, None) => ThreadCount::Derived(machine.cpus),
    }
}

fn read_processor(args: &ServeArgs, machine: &Host, reader: &mut Reader) -> ProcessorSettings {
    // A pod without the setting is killed 20 s after `DRAIN_DELAY`, which would cut its responses off.
    let drain_timeout = if machine.is_pod { Duration::from_secs(12) } else { Duration::from_mins(2) };
    ProcessorSettings {
        drain_timeout: reader.duration("STREAM_DRAIN_TIMEOUT", args.stream_drain_timeout.as_deref(), drain_timeout),
        logs_calls: reader.switch("LOG_CALLS", args.log_calls.as_deref(), false),
    }
}

fn read_replacing(args: &ServeArgs, reader: &mut Reader) -> ReplacementRules {
    let ReplacementRules { lost_after, interval } = ReplacementRules::default();
    ReplacementRules {
        lost_after: reader.duration("REPLACE_LOST_DISK_AFTER", args.replace_lost_disk_after.as_deref(), lost_after),
        interval: reader.duration("REPLACE_LOST_DISK_INTERVAL", args.replace_lost_disk_interval.as_deref(), interval),
    }
}

fn read_security(args: &ServeArgs) -> SecurityFiles {
    let path = |value: &Option<String>| reader::given(value.as_deref()).map(PathBuf::from);
    SecurityFiles {
        peer_tls: path(&args.peer_tls_dir),
        server_tls: path(&args.server_tls_dir),
        admin_tls: path(&args.admin_tls_dir),
        gossip_keys: path(&args.gossip_keys_file),
        tokens: path(&args.tokens_file),
    }
}

fn read_listen(args: &ServeArgs, machine: &Host, is_alone: bool, reader: &mut Reader) -> Listen {
    // A socket on `::` accepts IPv4 too.
    let anywhere: IpAddr = if machine.has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let bind = reader.address("BIND_HOST", args.bind_host.as_deref(), anywhere, machine.loopback);
    // Without contacts, no other node is expected, and nobody else needs to reach the ports for nodes.
    let peers = if is_alone && reader::given(args.bind_host.as_deref()).is_none() { machine.loopback } else { bind };
    let admin_host = reader.address("ADMIN_HOST", args.admin_host.as_deref(), machine.loopback, machine.loopback);
    let server = reader.port("SERVER_PORT", args.server_port.as_deref(), 20001);
    let raft = reader.port("RAFT_PORT", args.raft_port.as_deref(), 50001);
    let discovery = reader.port("DISCOVERY_PORT", args.discovery_port.as_deref(), 50011);
    let admin = reader.derived_port("ADMIN_PORT", args.admin_port.as_deref(), server, 100);
    let grpc = reader.derived_port("GRPC_PORT", args.grpc_port.as_deref(), server, 200);
    let health = reader.derived_port("HEALTH_PORT", args.health_port.as_deref(), server, 300);
    let resp = reader::given(args.resp_port.as_deref()).map(|port| reader.port("RESP_PORT", Some(port), 6379));
    // Gossip is UDP, which shares no ports with TCP.
    reader.refuse_equal_ports(&[
        ("SERVER_PORT", server),
        ("RAFT_PORT", raft),
        ("ADMIN_PORT", admin),
        ("GRPC_PORT", grpc),
        ("HEALTH_PORT", health),
        ("RESP_PORT", resp.unwrap_or(0)),
    ]);
    Listen {
        server: (bind, server).into(),
        admin: (admin_host, admin).into(),
        raft: (peers, raft).into(),
        discovery: (peers, discovery).into(),
        grpc: (bind, grpc).into(),
        health: (bind, health).into(),
        resp: resp.map(|port| (bind, port).into()),
    }
}

#[cfg(test)]
mod tests;
