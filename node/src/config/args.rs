//! The settings as flags and environment variables, before they are parsed.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

/// The settings of a node. Each is a flag and an environment variable; an empty value counts as unset.
// All values are strings here, so that one place validates them and reports all invalid ones together.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ServeArgs {
    /// The name of this node, unique in the cluster; on Kubernetes the pod's name [default: the host name]
    #[arg(long, env = "NODE_ID", value_name = "NAME", hide_env_values = true)]
    pub node_id: Option<String>,
    /// TCP port of the HTTP API [default: 20001]
    #[arg(long, env = "SERVER_PORT", value_name = "PORT", hide_env_values = true)]
    pub server_port: Option<String>,
    /// TCP port for the other nodes [default: 50001]
    #[arg(long, env = "RAFT_PORT", value_name = "PORT", hide_env_values = true)]
    pub raft_port: Option<String>,
    /// UDP port for gossip, by which the nodes find each other [default: 50011]
    #[arg(long, env = "DISCOVERY_PORT", value_name = "PORT", hide_env_values = true)]
    pub discovery_port: Option<String>,
    /// TCP port of the admin API, which changes policies and members [default: SERVER_PORT + 100]
    #[arg(long, env = "ADMIN_PORT", value_name = "PORT", hide_env_values = true)]
    pub admin_port: Option<String>,
    /// TCP port of Envoy's rate limit service, gRPC [default: SERVER_PORT + 200]
    #[arg(long, env = "GRPC_PORT", value_name = "PORT", hide_env_values = true)]
    pub grpc_port: Option<String>,
    /// TCP port of /health, /ready and /metrics, with its own connection limit [default: SERVER_PORT + 300]
    #[arg(long, env = "HEALTH_PORT", value_name = "PORT", hide_env_values = true)]
    pub health_port: Option<String>,
    /// TCP port of the Redis protocol, for programs that count with INCR and EXPIRE; Redis uses 6379 [default: off]
    #[arg(long, env = "RESP_PORT", value_name = "PORT", hide_env_values = true)]
    pub resp_port: Option<String>,
    /// The address on which all ports except the admin port listen [default: all addresses, IPv4 and IPv6]
    #[arg(long, env = "BIND_HOST", value_name = "ADDRESS", hide_env_values = true)]
    pub bind_host: Option<String>,
    /// The address on which the admin port listens [default: 127.0.0.1, or ::1 if this machine has only
    /// IPv6]
    #[arg(long, env = "ADMIN_HOST", value_name = "ADDRESS", hide_env_values = true)]
    pub admin_host: Option<String>,
    /// Allows an ADMIN_HOST that other machines can reach without TLS or tokens [default: false]
    #[arg(long, env = "ADMIN_OPEN", value_name = "BOOL", hide_env_values = true)]
    pub admin_open: Option<String>,
    /// The address or DNS name at which the other nodes reach this one [default: detected]
    #[arg(long, env = "ADVERTISE_HOST", value_name = "HOST", hide_env_values = true)]
    pub advertise_host: Option<String>,
    /// Where to find the nodes of the cluster, including this one; a DNS name may resolve to several addresses
    /// [default: a cluster of one]
    #[arg(long, env = "CLUSTERS", value_name = "HOST:DISCOVERY_PORT,...", hide_env_values = true)]
    pub clusters: Option<String>,
    /// How many nodes bootstrap the cluster; 0 waits for POST /v1/cluster/bootstrap [default: the number of entries in
    /// CLUSTERS; required if CLUSTERS is one DNS name]
    #[arg(long, env = "BOOTSTRAP_EXPECT", value_name = "NODES", hide_env_values = true)]
    pub bootstrap_expect: Option<String>,
    /// The data folder of this node; RAFT_VOL_DIR is an alias [default: ./data/NODE_ID]
    #[arg(long, env = "DATA_DIR", value_name = "DIR", alias = "raft-vol-dir", hide_env_values = true)]
    pub data_dir: Option<String>,
    /// Disk space of DATA_DIR that stays free; a node with less does not lead. 0 disables the reserve
    /// [default: 64MiB]
    #[arg(long, env = "DISK_RESERVE", value_name = "SIZE", hide_env_values = true)]
    pub disk_reserve: Option<String>,
    /// A folder of QuotaPolicy and QuotaOverride YAML, read at start and on SIGHUP
    #[arg(long, env = "POLICIES", value_name = "DIR", hide_env_values = true)]
    pub policies: Option<String>,
    /// The limit for clients that no policy matches, set when the cluster is bootstrapped: hits/window, or none
    /// [default: 10/60s]
    #[arg(long, env = "DEFAULT_LIMIT", value_name = "HITS/WINDOW", hide_env_values = true)]
    pub default_limit: Option<String>,
    /// Whether POST /rate/reset is enabled [default: true]
    #[arg(long, env = "RATE_RESET", value_name = "BOOL", hide_env_values = true)]
    pub rate_reset: Option<String>,
    /// Whether the data port serves a page about the cluster at /ui [default: true, but false in a pod]
    #[arg(long, env = "UI", value_name = "BOOL", hide_env_values = true)]
    pub ui: Option<String>,
    /// What /v1/authorize counts requests by: key=header:NAME or key=uri, separated by commas. key=header:NAME:-2 takes the
    /// second entry from the right of a list such as X-Forwarded-For
    /// [default: client_id=header:X-Client-Id]
    #[arg(long, env = "AUTHORIZE_DESCRIPTORS", value_name = "KEY=SOURCE,...", hide_env_values = true)]
    pub authorize_descriptors: Option<String>,
    /// The maximum number of connections to the data port and RESP_PORT together; further ones are refused [default: 20000]
    #[arg(long, env = "CONNECTIONS_MAX", value_name = "NUMBER", hide_env_values = true)]
    pub connections_max: Option<String>,
    /// The number of threads that serve clients; consensus has one more [default: the available CPUs minus one; at
    /// least 1, and at most 4 without a CPU quota]
    #[arg(long, env = "CLIENT_THREADS", value_name = "NUMBER", hide_env_values = true)]
    pub client_threads: Option<String>,
    /// The maximum number of counters, set when the cluster is bootstrapped; PUT /v1/settings changes it later
    /// [default: 4000000]
    #[arg(long, env = "COUNTERS_MAX", value_name = "NUMBER", hide_env_values = true)]
    pub counters_max: Option<String>,
    /// A folder with tls.crt, tls.key, ca.crt and mode (accept, send or require), for connections between nodes
    /// [default: not encrypted]
    #[arg(long, env = "PEER_TLS_DIR", value_name = "DIR", hide_env_values = true)]
    pub peer_tls_dir: Option<String>,
    /// The same for clients: HTTP, gRPC and the Redis protocol; ca.crt is only needed for certificates of clients
    /// [default: not encrypted]
    #[arg(long, env = "SERVER_TLS_DIR", value_name = "DIR", hide_env_values = true)]
    pub server_tls_dir: Option<String>,
    /// The same for the admin port, which then needs a certificate or a token [default: not encrypted]
    #[arg(long, env = "ADMIN_TLS_DIR", value_name = "DIR", hide_env_values = true)]
    pub admin_tls_dir: Option<String>,
    /// A file with keys for gossip, one a line: a node encrypts with the first and decrypts with any
    /// [default: not encrypted]
    #[arg(long, env = "GOSSIP_KEYS_FILE", value_name = "FILE", hide_env_values = true)]
    pub gossip_keys_file: Option<String>,
    /// A file with the clients and what each may do, as `ratelimiter token` prints them [default: no authentication]
    #[arg(long, env = "TOKENS_FILE", value_name = "FILE", hide_env_values = true)]
    pub tokens_file: Option<String>,
    /// The log filter: a level, or target=level, separated by commas; openraft=info shows each step of consensus
    /// [default: info]
    #[arg(long, env = "LOG", value_name = "FILTER", hide_env_values = true)]
    pub log: Option<String>,
    /// The log format: text or json [default: text]
    #[arg(long, env = "LOG_FORMAT", value_name = "FORMAT", hide_env_values = true)]
    pub log_format: Option<String>,
    /// The collector that gets traces, over OTLP: http://HOST:PORT or https://HOST:PORT [default: no traces]
    #[arg(long, env = "OTEL_EXPORTER_OTLP_ENDPOINT", value_name = "URL", hide_env_values = true)]
    pub otel_exporter_otlp_endpoint: Option<String>,
    /// One of how many requests is traced, apart from those whose sender asks for it [default: 100]
    #[arg(long, env = "TRACE_ONE_IN", value_name = "NUMBER", hide_env_values = true)]
    pub trace_one_in: Option<String>,
    /// The DNS server that resolves the names in CLUSTERS [default: the system's]
    #[arg(long, env = "DNS_SERVER", value_name = "IP:PORT", hide_env_values = true)]
    pub dns_server: Option<String>,
    /// How long a member must be silent before a node with the same name and an empty disk may replace it
    /// [default: 10s]
    #[arg(long, env = "REPLACE_LOST_DISK_AFTER", value_name = "DURATION", hide_env_values = true)]
    pub replace_lost_disk_after: Option<String>,
    /// Minimum time between two replacements of lost disks; does not apply to decommissioned members [default: 1h]
    #[arg(long, env = "REPLACE_LOST_DISK_INTERVAL", value_name = "DURATION", hide_env_values = true)]
    pub replace_lost_disk_interval: Option<String>,
    /// How long a node accepts connections after SIGTERM, or before it is removed [default: 10s]
    #[arg(long, env = "DRAIN_DELAY", value_name = "DURATION", hide_env_values = true)]
    pub drain_delay: Option<String>,
    /// Drain as on SIGINT when standard input closes, so that the node does not outlive its parent [default: false]
    #[arg(long, env = "STOP_WITH_STDIN", value_name = "BOOL", hide = true, hide_env_values = true)]
    pub stop_with_stdin: Option<String>,
}
