//! The parts of a `RateLimitCluster` that become settings of its nodes, and where each setting comes from.

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::pod_schemas;

/// Where a variable of a node comes from on Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// This field of the spec.
    Field(&'static str),
    /// The operator sets it or relies on its default, for this reason.
    Operator(&'static str),
    /// `spec.env`. It has no field for this reason.
    Env(&'static str),
}

const PORTS: Source = Source::Operator("Services, probes and the NetworkPolicy depend on the ports and addresses");
const IDENTITY: Source = Source::Operator("the operator finds a member by the name of its pod");
const DATA: Source = Source::Operator("the volume is mounted there");

/// Every setting of a node, and the other variables that decide how it runs in a pod.
pub const VARIABLES: &[(&str, Source)] = &[
    ("ADMIN_HOST", PORTS),
    ("ADMIN_OPEN", Source::Operator("the NetworkPolicy and the operator's certificate protect the admin port")),
    ("ADMIN_PORT", PORTS),
    ("ADMIN_TLS_DIR", Source::Field("tls")),
    ("ADVERTISE_HOST", PORTS),
    ("AUTHORIZE_DESCRIPTORS", Source::Field("authorize.descriptors")),
    ("BIND_HOST", PORTS),
    ("BOOTSTRAP_EXPECT", Source::Operator("only the operator may bootstrap the cluster")),
    ("CLIENT_THREADS", Source::Field("clientThreads")),
    ("CLUSTERS", Source::Operator("nodes find each other through their Service")),
    ("CONNECTIONS_MAX", Source::Field("connectionsMax")),
    ("COUNTERS_MAX", Source::Field("countersMax")),
    ("DATA_DIR", DATA),
    ("DEFAULT_LIMIT", Source::Field("defaultLimit")),
    ("DISCOVERY_PORT", PORTS),
    ("DISK_RESERVE", Source::Field("diskReserve")),
    ("DNS_SERVER", Source::Env("the resolver of the pod already knows the Service")),
    ("DRAIN_DELAY", Source::Field("drainDelay")),
    ("GOSSIP_KEYS_FILE", Source::Field("tls")),
    ("GRPC_PORT", PORTS),
    ("HEALTH_PORT", PORTS),
    ("HOSTNAME", IDENTITY),
    ("KUBERNETES_SERVICE_HOST", Source::Operator("a node detects by it that it runs in a pod")),
    ("LOG", Source::Field("log.filter")),
    ("LOG_CALLS", Source::Env("it is a diagnostic, on which nothing else depends")),
    ("LOG_FORMAT", Source::Field("log.format")),
    ("NODE_ID", IDENTITY),
    ("OTEL_EXPORTER_OTLP_ENDPOINT", Source::Field("traces.endpoint")),
    ("PEER_TLS_DIR", Source::Field("tls")),
    ("POD_IP", PORTS),
    ("POLICIES", Source::Operator("policies are QuotaPolicy resources")),
    ("POLICIES_WATCH", Source::Env("it has no effect without POLICIES")),
    ("QUORATE_SERVER", Source::Operator("commands in a pod must reach the node of that pod")),
    ("RAFT_PORT", PORTS),
    ("RAFT_VOL_DIR", DATA),
    ("RATE_RESET", Source::Field("rateReset")),
    ("REPLACE_LOST_DISK_AFTER", Source::Field("recovery.replaceLostDiskAfter")),
    ("REPLACE_LOST_DISK_INTERVAL", Source::Field("recovery.replaceLostDiskInterval")),
    ("RESP_PORT", Source::Field("redisProtocol")),
    ("SERVER_PORT", PORTS),
    ("SERVER_TLS_DIR", Source::Field("clients.tlsSecretName")),
    ("STOP_WITH_STDIN", Source::Operator("a pod has no standard input, so the node would stop immediately")),
    ("STREAM_DRAIN_TIMEOUT", Source::Field("streamDrainTimeout")),
    ("TOKENS_FILE", Source::Field("clients.tokensSecretName")),
    ("TRACE_ONE_IN", Source::Field("traces.oneIn")),
    ("UI", Source::Field("ui")),
];

/// Whether `spec.env` must not set this variable.
pub fn is_reserved(variable: &str) -> bool {
    VARIABLES.iter().any(|(name, source)| *name == variable && !matches!(source, Source::Env(_)))
}

pub(crate) fn env_schema(_: &mut SchemaGenerator) -> Schema {
    let refuse = |is_meant: fn(&Source) -> bool, message: &str| {
        let names = VARIABLES.iter().filter(|(_, source)| is_meant(source)).map(|(name, _)| format!("'{name}'"));
        json!({ "rule": format!("!(self in [{}])", names.collect::<Vec<_>>().join(", ")), "message": message })
    };
    pod_schemas::variables(&[
        refuse(
            |source| matches!(source, Source::Field(_)),
            "this setting has a field of its own; set the field that docs/reference/settings.md names",
        ),
        refuse(|source| matches!(source, Source::Operator(_)), "the operator depends on this variable; remove it"),
    ])
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Authorize {
    /// The entries by which a request is counted. Each has either `header` or `uri: true`.
    #[schemars(length(min = 1, max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["key".to_owned()]))]
    pub descriptors: Vec<AuthorizeDescriptor>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = Rule::new("has(self.header) != (has(self.uri) && self.uri)")
    .message("give either header or uri: true"))]
#[x_kube(validation = Rule::new("!has(self.fromRight) || has(self.header)").message("fromRight needs a header"))]
pub struct AuthorizeDescriptor {
    /// The key that policies match and count by.
    #[schemars(length(min = 1, max = 256), regex(pattern = r"^[A-Za-z0-9_.:/@-]+$"))]
    pub key: String,
    /// The header that contains the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), regex(pattern = r"^[A-Za-z0-9_.-]+$"))]
    pub header: Option<String>,
    /// Takes one entry of a list such as `X-Forwarded-For`: 1 is the last. Absent: the whole header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 16))]
    pub from_right: Option<i32>,
    /// Whether the value is the URI of the original request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uri: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Log {
    /// A level (`error`, `warn`, `info`, `debug`, `trace`, `off`) or `target=level`, separated by commas. Absent: `info`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 1024),
        regex(
            pattern = r"^([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace)(,([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace))*$"
        )
    )]
    pub filter: Option<String>,
    /// The format of each line. Absent: `json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<LogFormat>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Json,
    Text,
}
