//! What a gateway needs to call a cluster with `spec.clients`. Envoy Gateway can send a client certificate, but no token.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use quorate_crds::RateLimitCluster;
use quorate_limits::binding::Binding;

use crate::context::Context;
use crate::error::Error;
use crate::names::ClusterKey;
use crate::policy::cache::foreign::GatewayObjects;
use crate::policy::cache::foreign::kinds::{Gateway, HttpRoute, Reference};
use crate::policy::cache::foreign::object::{ForeignKind as _, ObjectSummary};

/// What the Secrets of `spec.clients` allow clients with certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateClients {
    /// Whether nodes can verify a client's certificate.
    has_ca: bool,
    /// For each such client that may decide: whether it may also reserve, and its domains; none stands for all.
    permissions: Vec<(bool, Vec<String>)>,
}

impl CertificateClients {
    /// `None` if the cluster needs no client certificates, or cannot take any.
    pub async fn read(context: &Context, cluster: &RateLimitCluster) -> Result<Option<Self>, Error> {
        let Some(clients) = &cluster.spec.clients else { return Ok(None) };
        let (Some(tls), Some(tokens)) = (&clients.tls_secret_name, &clients.tokens_secret_name) else {
            return Ok(None);
        };
        let secrets = context.api::<Secret>(cluster.metadata.namespace.as_deref());
        let (ca, tokens) = (entry(&secrets, tls, "ca.crt").await?, entry(&secrets, tokens, "tokens").await?);
        Ok(Some(Self::new(!ca.is_empty(), &String::from_utf8_lossy(&tokens))))
    }

    pub fn new(has_ca: bool, tokens: &str) -> Self {
        let permission = |(_, line): (usize, &str)| {
            let mut words = line.split_whitespace().skip(1);
            let (roles, secret) = (words.next()?, words.next()?);
            let has = |role: &str| roles.split(',').any(|it| it.eq_ignore_ascii_case(role));
            let domains = words.flat_map(|word| word.split(',')).filter(|domain| !domain.is_empty());
            (secret.eq_ignore_ascii_case("cert") && has("decide"))
                .then(|| (has("hold"), domains.map(ToOwned::to_owned).collect()))
        };
        Self { has_ca, permissions: quorate_api::text::lines(tokens).filter_map(permission).collect() }
    }

    fn allows(&self, binding: &Binding) -> bool {
        self.permissions.iter().any(|(may_hold, domains)| {
            (*may_hold || binding.costs.iter().all(|cost| !cost.is_settled()))
                && (domains.is_empty() || domains.contains(&binding.domain))
        })
    }
}

/// Empty if the Secret or the key is missing.
async fn entry(secrets: &Api<Secret>, name: &str, key: &str) -> Result<Vec<u8>, Error> {
    let secret = secrets.get_opt(name).await.map_err(Error::api(format!("reading Secret {name}")))?;
    Ok(secret.and_then(|secret| secret.data?.remove(key)).unwrap_or_default().0)
}

/// The next step that the gateway needs; `None` if all are done. `known` is `None` if the Secrets could not be read.
pub fn missing_step(
    cluster: &RateLimitCluster,
    known: Option<&CertificateClients>,
    objects: &GatewayObjects,
    binding: &Binding,
    gateway: &ObjectSummary<Gateway>,
) -> Option<String> {
    let (clients, key) = (cluster.spec.clients.as_ref()?, ClusterKey::of(cluster));
    let Some(tls) = &clients.tls_secret_name else {
        return Some(
            "Envoy Gateway can send no token, only a certificate; set its spec.clients.tlsSecretName".to_owned(),
        );
    };
    let is_cluster = |target: &Reference| {
        target.kind == "Service"
            && target.name == key.name
            && target.section_name.as_ref().is_none_or(|it| it == "grpc")
    };
    if !objects.tls_policies.index.in_namespace(&key.namespace).any(|it| it.content.targets.iter().any(is_cluster)) {
        let ClusterKey { namespace, name } = key;
        return Some(format!("create a BackendTLSPolicy in namespace {namespace} for the port grpc of Service {name}"));
    }
    let tokens = clients.tokens_secret_name.as_ref()?;
    let (namespace, name) = (&gateway.name.namespace, &gateway.name.name);
    if known.is_some_and(|known| !known.has_ca) {
        Some(format!("add ca.crt, the CA of the gateway's client certificate, to Secret {tls}"))
    } else if !gateway.content.has_client_certificate {
        Some(format!("give Gateway {namespace}/{name} a client certificate in spec.tls.backend.clientCertificateRef"))
    } else if !has_route_to(&key, objects, gateway) {
        Some(format!(
            "create the HTTPRoute without which the proxies of Gateway {namespace}/{name} do not get their client certificate"
        ))
    } else if known.is_some_and(|known| !known.allows(binding)) {
        let domain = &binding.domain;
        Some(format!(
            "add the line `NAME decide,hold cert {domain}` to Secret {tokens}, with the certificate's client name"
        ))
    } else {
        None
    }
}

/// Envoy Gateway 1.9 sends a client certificate to its proxies only if a route's backend needs it, not for an external
/// processor (<https://github.com/envoyproxy/gateway/issues/9726>). Without such a route every request would fail.
fn has_route_to(cluster: &ClusterKey, objects: &GatewayObjects, gateway: &ObjectSummary<Gateway>) -> bool {
    let parent = Reference::to(Gateway::NAME, &gateway.name);
    let is_cluster =
        |it: &Reference| it.kind == "Service" && it.namespace == cluster.namespace && it.name == cluster.name;
    let connects = |route: &HttpRoute| {
        route.grpc_backends.iter().any(is_cluster)
            && route.parents.iter().any(|it| it.is_accepted && it.reference.is_same_object(&parent))
    };
    [&cluster.namespace, &gateway.name.namespace]
        .into_iter()
        .any(|namespace| objects.routes.index.in_namespace(namespace).any(|route| connects(&route.content)))
}
