//! The settings as flags and environment variables, before they are parsed.
//!
//! `ratelimiter --help-all` shows the comment of each setting, and `make generate` writes docs/reference/settings.md
//! from that.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

const IDENTITY: &str = "Identity and data";
const CLUSTER: &str = "Cluster";
const PORTS: &str = "Ports";
const SECURITY: &str = "Security";
const POLICIES: &str = "Policies";
const CAPACITY: &str = "Capacity";
const LOGGING: &str = "Logging";
const TRACES: &str = "Traces";
const CHILD: &str = "Running as a child process";

/// The settings of a node. Each is a flag and an environment variable; an empty value counts as unset.
// All values are strings here, so that one place validates them and reports all invalid ones together.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ServeArgs {
    /// The name of this node, unique in the cluster [default: the host name]
    ///
    /// Use 1 to 63 letters, digits, `.`, `_` and `-`. On Kubernetes it is the pod's name. When new nodes first start
    /// together, the one whose name sorts first creates the cluster.
    ///
    /// Example: NODE_ID=node-1
    #[arg(long, env = "NODE_ID", value_name = "NAME", hide_env_values = true, help_heading = IDENTITY)]
    pub node_id: Option<String>,

    /// The data directory of this node [default: ./data/$NODE_ID]
    ///
    /// The node creates it if needed. Two processes cannot share a directory: the second refuses to start. RAFT_VOL_DIR
    /// and --raft-vol-dir are aliases. If both variables are set, they must be equal.
    ///
    /// In a container, always set `DATA_DIR`, because the default changes with the host name.
    ///
    /// To avoid starting without its data by mistake, a node with an empty data directory searches nearby directories.
    /// If one has data that may be its own, the node prints that path and exits. See
    /// docs/guides/nodes.md#keep-the-data-directory.
    ///
    /// Example: DATA_DIR=/var/lib/quorate
    #[arg(
        long,
        env = "DATA_DIR",
        value_name = "DIR",
        alias = "raft-vol-dir",
        hide_env_values = true,
        help_heading = IDENTITY
    )]
    pub data_dir: Option<String>,

    /// The disk space to keep free on the volume of DATA_DIR [default: 64MiB]
    ///
    /// Give a number with `KiB`, `MiB` or `GiB`, or `Ki`, `Mi` or `Gi`. `0` disables the reserve. A node with less free
    /// space than the reserve does not act as leader. If all nodes that could be elected are below the reserve, the
    /// cluster makes no decisions until space is freed. See docs/guides/runbook.md#disk-space-is-low.
    ///
    /// Example: DISK_RESERVE=256MiB
    #[arg(long, env = "DISK_RESERVE", value_name = "SIZE", hide_env_values = true, help_heading = IDENTITY)]
    pub disk_reserve: Option<String>,

    /// The addresses at which the nodes find each other, including this node's [default: a single-node cluster]
    ///
    /// Give a comma-separated list of HOST:DISCOVERY_PORT. A host is an IPv4 address, an IPv6 address in brackets, or a
    /// DNS name, which may resolve to several addresses that change over time. The list need not name all nodes,
    /// because the nodes exchange the addresses that they know.
    ///
    /// Example: `CLUSTERS=10.0.0.1:50011,[fd00::2]:50011,node-3.example:50011`
    #[arg(
        long,
        env = "CLUSTERS",
        value_name = "HOST:DISCOVERY_PORT,...",
        hide_env_values = true,
        help_heading = CLUSTER
    )]
    pub clusters: Option<String>,

    /// How many nodes bootstrap the cluster [default: the number of entries in `CLUSTERS`]
    ///
    /// A new cluster is created (bootstrapped) once this many nodes with an empty data directory have found each other.
    /// The maximum is 64. The setting is required if `CLUSTERS` is one DNS name. A node that already belongs to a
    /// cluster ignores it. See docs/internals/membership.md#bootstrap.
    ///
    /// Give every node the same number, and start exactly that many nodes the first time. Additional nodes join
    /// automatically later. If you start four new nodes that each expect two, they may bootstrap two separate clusters.
    ///
    /// With 0 the nodes wait for `POST /v1/cluster/bootstrap` or a restore. See
    /// docs/guides/restore-nodes.md#restore-a-backup.
    ///
    /// Example: BOOTSTRAP_EXPECT=3
    #[arg(long, env = "BOOTSTRAP_EXPECT", value_name = "NODES", hide_env_values = true, help_heading = CLUSTER)]
    pub bootstrap_expect: Option<String>,

    /// The DNS server that resolves the names in `CLUSTERS` [default: the system's servers]
    ///
    /// Give `IP:PORT`; the default port is 53. /etc/hosts always comes first. The node uses cached answers only while
    /// DNS fails. See docs/guides/nodes.md#dns-discovery.
    ///
    /// Example: DNS_SERVER=10.96.0.10:53
    #[arg(long, env = "DNS_SERVER", value_name = "IP:PORT", hide_env_values = true, help_heading = CLUSTER)]
    pub dns_server: Option<String>,

    /// The address or DNS name at which other nodes reach this one, without a port [default: the detected address]
    ///
    /// Set this behind NAT, or if the machine has several addresses.
    ///
    /// By default, the node advertises `BIND_HOST` if that is one specific address. Otherwise it advertises the local
    /// IP address from which it reaches the first entry of `CLUSTERS`, or 127.0.0.1 if `CLUSTERS` is unset.
    ///
    /// Example: ADVERTISE_HOST=10.0.0.7
    #[arg(long, env = "ADVERTISE_HOST", value_name = "HOST", hide_env_values = true, help_heading = CLUSTER)]
    pub advertise_host: Option<String>,

    /// The delay before a member with a lost disk is replaced [default: 10s]
    ///
    /// A node that restarts with an empty disk counts as a new member of the cluster, even under the same name. It may
    /// replace the old member once that has been unreachable this long. The cluster uses the value set on the leader,
    /// and the timer restarts when the leader changes. See docs/internals/membership.md#lost-disks.
    ///
    /// Example: REPLACE_LOST_DISK_AFTER=1m
    #[arg(
        long,
        env = "REPLACE_LOST_DISK_AFTER",
        value_name = "DURATION",
        hide_env_values = true,
        help_heading = CLUSTER
    )]
    pub replace_lost_disk_after: Option<String>,

    /// The minimum time between two replacements of voters with lost disks [default: 1h]
    ///
    /// When a voting member of the cluster restarts with an empty disk, the leader replaces it automatically. This
    /// interval slows those replacements, as a safeguard against losing all data to a failure that wipes one disk after
    /// another.
    ///
    /// The cluster uses the value set on the leader. If you remove the old member yourself, the interval does not
    /// apply; see docs/guides/nodes.md#remove-a-member.
    ///
    /// Example: REPLACE_LOST_DISK_INTERVAL=10m
    #[arg(
        long,
        env = "REPLACE_LOST_DISK_INTERVAL",
        value_name = "DURATION",
        hide_env_values = true,
        help_heading = CLUSTER
    )]
    pub replace_lost_disk_interval: Option<String>,

    /// How long a node accepts connections after SIGTERM, or before it is removed [default: 10s]
    ///
    /// The delay gives load balancers time to stop sending requests to the node. When you remove a node from the
    /// cluster, the value set on the leader applies, not the node's own. See docs/guides/nodes.md#stop-a-node.
    ///
    /// Example: DRAIN_DELAY=30s
    #[arg(long, env = "DRAIN_DELAY", value_name = "DURATION", hide_env_values = true, help_heading = CLUSTER)]
    pub drain_delay: Option<String>,

    /// How long a stopping node waits for responses that Envoy streams through it [default: 2m, but 12s in a pod]
    ///
    /// This matters only if Envoy passes your traffic through the nodes, with its external processing filter. A node
    /// that stops or leaves the cluster accepts such requests until `DRAIN_DELAY` ends. It then waits up to this long
    /// for their responses to finish. The operator sets 2m by default, but a cluster with one replica then waits 12s.
    ///
    /// Give the process `DRAIN_DELAY` + `STREAM_DRAIN_TIMEOUT` + 20 s to stop before it is killed. See
    /// docs/reference/grpc.md#when-a-node-stops.
    ///
    /// Example: STREAM_DRAIN_TIMEOUT=10m
    #[arg(long, env = "STREAM_DRAIN_TIMEOUT", value_name = "DURATION", hide_env_values = true, help_heading = CLUSTER)]
    pub stream_drain_timeout: Option<String>,

    /// The data port: TCP, for the HTTP API [default: 20001]
    ///
    /// It serves decisions and status. See docs/reference/http.md.
    ///
    /// Example: SERVER_PORT=8080
    #[arg(long, env = "SERVER_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub server_port: Option<String>,

    /// The admin port: TCP, for the HTTP routes that change policies and members [default: SERVER_PORT + 100]
    ///
    /// Example: ADMIN_PORT=8180
    #[arg(long, env = "ADMIN_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub admin_port: Option<String>,

    /// The gRPC port: TCP, for Envoy's rate limit service and external processing [default: SERVER_PORT + 200]
    ///
    /// See docs/reference/grpc.md.
    ///
    /// Example: GRPC_PORT=8081
    #[arg(long, env = "GRPC_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub grpc_port: Option<String>,

    /// The health port: TCP, for /health, /ready and /metrics [default: SERVER_PORT + 300]
    ///
    /// It has a separate limit of 256 connections. At that limit, a new connection replaces the oldest. Point probes
    /// and scrapers at this port. The data port serves the same endpoints, but probes there can fail on a healthy node
    /// when clients use up its connections.
    ///
    /// Example: HEALTH_PORT=8380
    #[arg(long, env = "HEALTH_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub health_port: Option<String>,

    /// The TCP port of the Redis protocol [default: no Redis protocol]
    ///
    /// It serves programs that count with `INCR` and `EXPIRE`. See docs/reference/redis.md.
    ///
    /// The setting is not called REDIS_PORT, because Kubernetes injects that variable into every pod in a namespace
    /// with a Service named `redis`.
    ///
    /// Example: RESP_PORT=6379
    #[arg(long, env = "RESP_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub resp_port: Option<String>,

    /// The TCP port for Raft replication and request forwarding between nodes [default: 50001]
    ///
    /// The default is in Linux's ephemeral port range, so reserve it on a host. See docs/guides/nodes.md#network.
    ///
    /// Example: RAFT_PORT=50001
    #[arg(long, env = "RAFT_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub raft_port: Option<String>,

    /// The UDP port for gossip, by which nodes find each other [default: 50011]
    ///
    /// This is the port that other nodes list in `CLUSTERS`. On a host, reserve it like RAFT_PORT.
    ///
    /// Example: DISCOVERY_PORT=50011
    #[arg(long, env = "DISCOVERY_PORT", value_name = "PORT", hide_env_values = true, help_heading = PORTS)]
    pub discovery_port: Option<String>,

    /// The address on which all ports except the admin port listen [default: all addresses, IPv4 and IPv6]
    ///
    /// The default is `::`, which includes IPv4, or `0.0.0.0` on a machine without IPv6. BIND_HOST=0.0.0.0 is IPv4
    /// only.
    ///
    /// If neither `CLUSTERS` nor BIND_HOST is set, the node expects no peers, and RAFT_PORT and DISCOVERY_PORT listen
    /// on loopback.
    ///
    /// Examples: BIND_HOST=10.0.0.7, BIND_HOST=fd00::7
    #[arg(long, env = "BIND_HOST", value_name = "ADDRESS", hide_env_values = true, help_heading = PORTS)]
    pub bind_host: Option<String>,

    /// The address on which the admin port listens [default: 127.0.0.1]
    ///
    /// On an IPv6-only machine the default is `::1`. An address other than loopback requires ADMIN_TLS_DIR or
    /// TOKENS_FILE.
    ///
    /// Example: ADMIN_HOST=10.0.0.7
    #[arg(long, env = "ADMIN_HOST", value_name = "ADDRESS", hide_env_values = true, help_heading = PORTS)]
    pub admin_host: Option<String>,

    /// Whether to allow a non-loopback ADMIN_HOST without authentication [default: false]
    ///
    /// Anyone who can reach the port can then change policies and members. A pod does not need this setting, because
    /// the operator's NetworkPolicy protects the port.
    ///
    /// Example: ADMIN_OPEN=true
    #[arg(long, env = "ADMIN_OPEN", value_name = "BOOL", hide_env_values = true, help_heading = PORTS)]
    pub admin_open: Option<String>,

    /// The directory with the certificates for mutual TLS (mTLS) between nodes [default: not encrypted]
    ///
    /// It contains `tls.crt`, `tls.key`, the CA certificate `ca.crt`, and optionally a file named `mode`. When two
    /// nodes connect, each must present a certificate that was issued for a node of the same cluster.
    ///
    /// The file `mode` lets you enable TLS in a running cluster, in three steps. With `accept`, a node connects in
    /// plaintext, and accepts plaintext and TLS. With `send`, it connects with TLS, and accepts both. With `require`,
    /// the default, it allows only TLS.
    ///
    /// Example: PEER_TLS_DIR=/etc/quorate/node
    #[arg(long, env = "PEER_TLS_DIR", value_name = "DIR", hide_env_values = true, help_heading = SECURITY)]
    pub peer_tls_dir: Option<String>,

    /// The directory with the certificates for SERVER_PORT, GRPC_PORT and RESP_PORT [default: not encrypted]
    ///
    /// It has the same files as PEER_TLS_DIR. `ca.crt` is only needed for client certificates; an empty one is ignored.
    ///
    /// Example: SERVER_TLS_DIR=/etc/quorate/node
    #[arg(long, env = "SERVER_TLS_DIR", value_name = "DIR", hide_env_values = true, help_heading = SECURITY)]
    pub server_tls_dir: Option<String>,

    /// The directory with the certificates for ADMIN_PORT [default: not encrypted]
    ///
    /// It has the same files as PEER_TLS_DIR. Requests then need the administrator's certificate or a token, even on
    /// loopback.
    ///
    /// Example: ADMIN_TLS_DIR=/etc/quorate/node
    #[arg(long, env = "ADMIN_TLS_DIR", value_name = "DIR", hide_env_values = true, help_heading = SECURITY)]
    pub admin_tls_dir: Option<String>,

    /// The file with the keys for gossip [default: not encrypted]
    ///
    /// Nodes find each other by exchanging UDP packets, called gossip. The file has up to four base64-encoded 32-byte
    /// keys, one per line. A node encrypts the packets with the first key, and decrypts them with any of them. The line
    /// `plain` in place of a key means unencrypted packets, and `#` begins a comment.
    ///
    /// Example: GOSSIP_KEYS_FILE=/etc/quorate/gossip.keys
    #[arg(long, env = "GOSSIP_KEYS_FILE", value_name = "FILE", hide_env_values = true, help_heading = SECURITY)]
    pub gossip_keys_file: Option<String>,

    /// The file with the clients' tokens and roles [default: no authentication]
    ///
    /// It enables authentication on all ports except HEALTH_PORT. The file has one line per client, as printed by
    /// `ratelimiter token`. A line contains the client's name, its roles, the SHA-256 hash of its token, and optionally
    /// the domains that it may use. See docs/guides/security.md#roles.
    ///
    /// Write domains without quotes or wildcards. To authenticate a client by a TLS certificate, write `cert` in place
    /// of the hash. The certificate must have the client's name. A word that begins with `#` starts a comment.
    ///
    /// Example: TOKENS_FILE=/etc/quorate/tokens
    #[arg(long, env = "TOKENS_FILE", value_name = "FILE", hide_env_values = true, help_heading = SECURITY)]
    pub tokens_file: Option<String>,

    /// A file or directory with QuotaPolicy, QuotaOverride and QuotaBinding YAML
    ///
    /// The node reads it at startup and on SIGHUP. See docs/reference/policies.md#policy-files.
    ///
    /// Example: POLICIES=/etc/quorate/policies
    #[arg(long, env = "POLICIES", value_name = "PATH", hide_env_values = true, help_heading = POLICIES)]
    pub policies: Option<String>,

    /// Whether the node reloads POLICIES when the files change [default: false]
    ///
    /// The node reads the files every second. It refuses an automatic reload that would delete a policy or a limit,
    /// because the file may be only half saved. Send SIGHUP to confirm such a deletion. See
    /// docs/reference/policy-files.md#watch-the-files.
    ///
    /// Example: POLICIES_WATCH=true
    #[arg(long, env = "POLICIES_WATCH", value_name = "BOOL", hide_env_values = true, help_heading = POLICIES)]
    pub policies_watch: Option<String>,

    /// The limit for clients that no policy matches, or `none` [default: 10/60s]
    ///
    /// The limit is a fixed window, counted by client_id in the domain `default`. When the cluster is first created, it
    /// stores this limit as the policy `quorate/default`. Changing the setting later has no effect, so change that
    /// policy instead. See docs/reference/policies.md#built-in-policies.
    ///
    /// Example: DEFAULT_LIMIT=1000/1h
    #[arg(long, env = "DEFAULT_LIMIT", value_name = "HITS/WINDOW", hide_env_values = true, help_heading = POLICIES)]
    pub default_limit: Option<String>,

    /// Whether callers of the data port may reset counters in all policies [default: true]
    ///
    /// Set it to `false` if clients can reach the data port. The data port then refuses `POST /rate/reset`. It accepts
    /// `POST /v1/reset` only for policies that lock clients out with `blockFor`, so that your application can still
    /// reset a client after a successful login. The admin port always serves `POST /v1/reset`.
    ///
    /// Example: RATE_RESET=false
    #[arg(long, env = "RATE_RESET", value_name = "BOOL", hide_env_values = true, help_heading = POLICIES)]
    pub rate_reset: Option<String>,

    /// Whether the data port serves the web UI at /ui [default: true, but false in a pod]
    ///
    /// Unless you set `TOKENS_FILE`, `false` also stops the data port from serving the clients' usage, their billing
    /// accounts and the events of those accounts. Read them on the admin port instead. See docs/guides/web-ui.md.
    ///
    /// Example: UI=false
    #[arg(long, env = "UI", value_name = "BOOL", hide_env_values = true, help_heading = POLICIES)]
    pub ui: Option<String>,

    /// What /v1/authorize counts requests by [default: client_id=header:X-Client-Id]
    ///
    /// When a gateway asks `/v1/authorize` about a request, the node builds the descriptor from that request. List up
    /// to 16 keys, separated by commas: `key=header:NAME` takes the value of a header, and `key=uri` takes the path.
    ///
    /// If the header is a list, such as `X-Forwarded-For`, `key=header:NAME:-2` takes its second entry from the right.
    /// See docs/reference/routes/gateways.md#descriptors-from-headers-and-path.
    ///
    /// Example: AUTHORIZE_DESCRIPTORS=client_id=header:X-Client-Id,path=uri
    #[arg(
        long,
        env = "AUTHORIZE_DESCRIPTORS",
        value_name = "KEY=SOURCE,...",
        hide_env_values = true,
        help_heading = POLICIES
    )]
    pub authorize_descriptors: Option<String>,

    /// The maximum number of connections to the data port and RESP_PORT together [default: 20000]
    ///
    /// Further connections get an error (503 over HTTP) and are closed.
    ///
    /// Each connection needs a file descriptor. The node raises its open file limit (`ulimit -n`) as far as permitted,
    /// and reserves 4096 file descriptors for its log, its peers and the other ports. It logs a warning if fewer than
    /// `CONNECTIONS_MAX` remain for clients. See docs/guides/nodes.md#open-files.
    ///
    /// Example: CONNECTIONS_MAX=5000
    #[arg(long, env = "CONNECTIONS_MAX", value_name = "NUMBER", hide_env_values = true, help_heading = CAPACITY)]
    pub connections_max: Option<String>,

    /// The number of threads that serve clients [default: the available CPUs minus one; at least 1, and at most 4
    /// without a CPU quota]
    ///
    /// Use 1 to 1024. Raft runs on one additional thread. A positive number in the environment variable
    /// `TOKIO_WORKER_THREADS` replaces the default, but `CLIENT_THREADS` takes precedence. See
    /// docs/guides/capacity.md#cpu-and-threads.
    ///
    /// Example: CLIENT_THREADS=8
    #[arg(long, env = "CLIENT_THREADS", value_name = "NUMBER", hide_env_values = true, help_heading = CAPACITY)]
    pub client_threads: Option<String>,

    /// The maximum number of counters in the cluster [default: 4000000]
    ///
    /// It caps the memory that counters use on each node. Each policy can use a share of the maximum. See
    /// docs/guides/capacity.md#memory-and-disk-space.
    ///
    /// A sliding window that stores many hits counts as several counters, and so does an account. See
    /// docs/reference/policies.md#size-limits.
    ///
    /// The cluster takes the value from the node that bootstraps it; afterwards only `PUT /v1/settings` changes it.
    ///
    /// Example: COUNTERS_MAX=1000000
    #[arg(long, env = "COUNTERS_MAX", value_name = "NUMBER", hide_env_values = true, help_heading = CAPACITY)]
    pub counters_max: Option<String>,

    /// The log filter: levels or target=level pairs, separated by commas [default: info]
    ///
    /// The levels are `error`, `warn`, `info`, `debug`, `trace` and `off`. Libraries that log every retry are limited
    /// to `error` unless the filter names them. openraft=info shows each step of Raft.
    ///
    /// A target is the name of the Rust module that wrote a log line, and is shown in that line. The node's targets
    /// begin with quorate_node_server, quorate_node_replica, quorate_node_network or quorate_node_storage, or with
    /// quorate_node::cli for the commands. The filter matches by prefix, so `quorate_node=debug` selects all of them.
    /// For other accepted targets, see docs/reference/versions.md#log-targets.
    ///
    /// Example: LOG=info,quorate_node_network::gossip=debug
    #[arg(long, env = "LOG", value_name = "FILTER", hide_env_values = true, help_heading = LOGGING)]
    pub log: Option<String>,

    /// The log format: `text`, or `json` with one object per line [default: text]
    ///
    /// Example: LOG_FORMAT=json
    #[arg(long, env = "LOG_FORMAT", value_name = "FORMAT", hide_env_values = true, help_heading = LOGGING)]
    pub log_format: Option<String>,

    /// Whether the node logs a line of JSON for each LLM call that it charges [default: false]
    ///
    /// This applies if a QuotaBinding reads LLM tokens or other costs from responses. The line has the keys that
    /// identify the client, and the call's tokens and cost. Do not bill from this log, because lines can be lost. See
    /// docs/reference/model-usage.md#the-call-log.
    ///
    /// Example: LOG_CALLS=true
    #[arg(long, env = "LOG_CALLS", value_name = "BOOL", hide_env_values = true, help_heading = LOGGING)]
    pub log_calls: Option<String>,

    /// The OpenTelemetry collector that receives traces with OTLP over HTTP [default: no traces]
    ///
    /// Give `http://HOST:PORT` or `https://HOST:PORT`. The node appends /v1/traces. With an invalid address, the node
    /// logs a warning and disables tracing. Other OpenTelemetry variables apply too; see
    /// docs/guides/traces.md#environment-variables.
    ///
    /// Example: `OTEL_EXPORTER_OTLP_ENDPOINT=http://otel-collector:4318`
    #[arg(long, env = "OTEL_EXPORTER_OTLP_ENDPOINT", value_name = "URL", hide_env_values = true, help_heading = TRACES)]
    pub otel_exporter_otlp_endpoint: Option<String>,

    /// The sampling rate: the node traces 1 in N requests [default: 100]
    ///
    /// A request with a `traceparent` header is traced if the caller sampled it.
    ///
    /// Example: TRACE_ONE_IN=1 traces all requests.
    #[arg(long, env = "TRACE_ONE_IN", value_name = "NUMBER", hide_env_values = true, help_heading = TRACES)]
    pub trace_one_in: Option<String>,

    /// Whether the node stops when its standard input closes [default: false]
    ///
    /// It then drains as on SIGINT, so that it cannot outlive its parent process. `ratelimiter dev` uses this.
    ///
    /// Example: STOP_WITH_STDIN=true
    #[arg(
        long,
        env = "STOP_WITH_STDIN",
        value_name = "BOOL",
        hide_env_values = true,
        help_heading = CHILD
    )]
    pub stop_with_stdin: Option<String>,
}
