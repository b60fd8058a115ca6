//! The parts of a `RateLimitCluster` that say who may connect and who may do what.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::pod_schemas;

/// How nodes encrypt what they send to each other. The operator always calls them with a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(
    validation = Rule::new("(self.issuer == 'Secret') == has(self.secretName)")
        .message("secretName is required for the issuer Secret, and only for it")
        .field_path(".secretName"),
    validation = Rule::new("(self.issuer == 'CertManager') == has(self.issuerRef)")
        .message("issuerRef is required for the issuer CertManager, and only for it")
        .field_path(".issuerRef")
)]
pub struct Tls {
    /// Whether nodes require TLS from each other. You can change it in a running cluster without interrupting requests.
    #[serde(default)]
    pub mode: TlsMode,
    /// Who issues the nodes' certificate.
    #[serde(default)]
    pub issuer: Issuer,
    /// The Secret with `tls.crt`, `tls.key` and `ca.crt`, in the cluster's namespace. The certificate must contain the
    /// URI `quorate://NAMESPACE/CLUSTER/node` and the DNS name `node.quorate.internal`. Required for `issuer: Secret`,
    /// and not allowed otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// The issuer of cert-manager. Required for `issuer: CertManager`, and not allowed otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// Any text. When it changes, the operator replaces all CAs, certificates and keys of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub rotate: Option<String>,
}

/// `Require`: nodes encrypt and refuse everything else. `Plain`: nodes do not encrypt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsMode {
    #[default]
    Require,
    Plain,
}

/// `Operator`: an authority that the operator creates for this cluster alone. `CertManager`: cert-manager, which must be
/// installed. `Secret`: you, by updating a Secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Issuer {
    #[default]
    Operator,
    CertManager,
    Secret,
}

/// An issuer of cert-manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IssuerRef {
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// `Issuer`, in the cluster's namespace, or `ClusterIssuer`.
    #[serde(default = "issuer_kind")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// The API group of the kind.
    #[serde(default = "issuer_group")]
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
}

fn issuer_kind() -> String {
    "Issuer".to_owned()
}

fn issuer_group() -> String {
    "cert-manager.io".to_owned()
}

/// How clients prove who they are, on the ports for HTTP, gRPC and the Redis protocol. Absent: anyone who reaches a port
/// may use it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = Rule::new("has(self.tlsSecretName) || has(self.tokensSecretName)")
    .message("give tlsSecretName, tokensSecretName or both"))]
pub struct Clients {
    /// A Secret with `tls.crt` and `tls.key` for the clients' ports. Add `ca.crt` to accept client certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub tls_secret_name: Option<String>,
    /// A Secret whose `tokens` has a line for each client, as `ratelimiter token` prints it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub tokens_secret_name: Option<String>,
}

/// Who may connect, in addition to the cluster's own pods and the operator.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Network {
    /// Who may use the ports for HTTP, gRPC and the Redis protocol: peers of a `NetworkPolicy`. Absent: anyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pod_schemas::peers")]
    pub clients_from: Option<Vec<NetworkPolicyPeer>>,
    /// Who may read metrics and health. Absent: anyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pod_schemas::peers")]
    pub metrics_from: Option<Vec<NetworkPolicyPeer>>,
}

/// The domains in which some namespaces may set quotas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tenant {
    /// Selects namespaces by their labels.
    #[schemars(schema_with = "selector")]
    pub namespace_selector: LabelSelector,
    /// The domains.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 128)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub domains: Vec<String>,
}

/// The schema of a selector in k8s-openapi has no bounds. The operator evaluates this one itself, so it needs no rules.
fn selector(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "properties": {
            "matchLabels": {
                "type": "object",
                "maxProperties": 16,
                "additionalProperties": { "type": "string", "maxLength": 63 }
            },
            "matchExpressions": {
                "type": "array",
                "maxItems": 16,
                "items": {
                    "type": "object",
                    "required": ["key", "operator"],
                    "properties": {
                        "key": { "type": "string", "maxLength": 316 },
                        "operator": { "type": "string", "enum": ["In", "NotIn", "Exists", "DoesNotExist"] },
                        "values": { "type": "array", "maxItems": 64, "items": { "type": "string", "maxLength": 63 } }
                    }
                }
            }
        }
    })
}
