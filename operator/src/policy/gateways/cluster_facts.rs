//! What the planner knows about a cluster: its resource, its pods, and the Secrets of `spec.clients`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_crds::Reason;
use quorate_limits::PolicyName;
use quorate_limits::binding::Binding;

use super::handshake::Verdict;
use super::status::Outcome;
use crate::context::ClusterObject;
use crate::names::ClusterKey;
use crate::policy::admission::Admission;

/// A cluster that exists.
pub struct ClusterFacts {
    pub resource: Arc<ClusterObject>,
    pub admission: Admission,
    /// `None` without `spec.clients`, or if its Secrets could not be read.
    pub secrets: Option<ClientSecrets>,
    pub pods: PodsWithTls,
}

impl ClusterFacts {
    /// Whether the cluster identifies its clients, which for Envoy Gateway takes a certificate.
    pub fn needs_certificate(&self) -> bool {
        self.resource.spec.clients.as_ref().is_some_and(|clients| clients.tokens_secret_name.is_some())
    }

    pub fn check_ready(&self) -> Result<(), Outcome> {
        if self.resource.status.as_ref().is_some_and(|status| status.ready_replicas > 0) {
            return Ok(());
        }
        let key = ClusterKey::of(&*self.resource);
        let message = format!("RateLimitCluster {key} has no ready pod; check its conditions");
        Err(Outcome::new(Reason::WaitingForGateway, message))
    }
}

/// What the Secrets of `spec.clients` allow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSecrets {
    /// Whether nodes with a certificate also accept connections without TLS.
    pub accepts_plain: bool,
    /// Whether nodes can verify a client's certificate.
    pub has_ca: bool,
    /// What the proxies make of the nodes' certificate.
    pub of_nodes: Verdict<()>,
    /// What the nodes make of the certificate in each of these Secrets, and the client that it names.
    pub of_gateways: BTreeMap<PolicyName, Verdict<Option<String>>>,
    permissions: Vec<Permission>,
}

/// A client with a certificate that may decide.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Permission {
    client: String,
    may_hold: bool,
    /// None stands for all.
    domains: Vec<String>,
}

/// During a rolling restart, the pods differ from the spec.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PodsWithTls {
    pub any_with: bool,
    pub any_without: bool,
}

impl PodsWithTls {
    pub fn of(serve_tls: &[bool]) -> Self {
        Self { any_with: serve_tls.contains(&true), any_without: serve_tls.contains(&false) }
    }
}

impl ClientSecrets {
    pub fn new(has_ca: bool, tokens: &str) -> Self {
        let permission = |(_, line): (usize, &str)| {
            let mut words = line.split_whitespace();
            let client = words.next()?.to_owned();
            let roles = words.next()?;
            let secret = words.next()?;
            let has = |role: &str| roles.split(',').any(|it| it.eq_ignore_ascii_case(role));
            let domains = words.flat_map(|word| word.split(',')).filter(|domain| !domain.is_empty());
            (secret.eq_ignore_ascii_case("cert") && has("decide")).then(|| Permission {
                client,
                may_hold: has("hold"),
                domains: domains.map(ToOwned::to_owned).collect(),
            })
        };
        Self {
            has_ca,
            permissions: quorate_api::text::lines(tokens).filter_map(permission).collect(),
            ..Self::default()
        }
    }

    /// Without a name, whether any client may ask for the binding.
    pub fn allows(&self, name: Option<&str>, binding: &Binding) -> bool {
        self.permissions.iter().any(|Permission { client, may_hold, domains }| {
            name.is_none_or(|name| name == client)
                && (*may_hold || binding.costs.iter().all(|cost| !cost.is_settled()))
                && (domains.is_empty() || domains.contains(&binding.domain))
        })
    }
}
