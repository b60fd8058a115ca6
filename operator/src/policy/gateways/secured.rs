//! What a gateway needs to call a cluster with `spec.clients`. Envoy Gateway can send a client certificate, but no token. Pure.

use std::collections::BTreeSet;

use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;
use quorate_limits::binding::Binding;

use super::cluster_facts::ClusterFacts;
use super::handshake::Verdict;
use crate::names::ClusterKey;
use crate::policy::cache::foreign::GatewayObjects;
use crate::policy::cache::foreign::kinds::{BackendTlsPolicy, Gateway, Reference};
use crate::policy::cache::foreign::object::{ForeignKind as _, ObjectSummary};

/// Why the proxies cannot call the cluster.
pub struct MissingStep {
    /// The cause and what to do. It continues a sentence about the cluster.
    pub what: String,
    /// If not, the calls may work.
    pub is_certain: bool,
}

impl MissingStep {
    fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), is_certain: true }
    }

    /// Open connections outlast a certificate that is replaced, or expires.
    fn of_handshake(what: String) -> Self {
        Self { what, is_certain: false }
    }

    fn of_secured(step: &str) -> Self {
        Self::new(format!("is secured: {step}"))
    }
}

pub fn missing_step(
    cluster: &ClusterFacts,
    objects: &GatewayObjects,
    routes: &CertificateRoutes<'_>,
    binding: &Binding,
    gateway: Option<&ObjectSummary<Gateway>>,
) -> Option<MissingStep> {
    let key = ClusterKey::of(&*cluster.resource);
    let tls_policy = tls_policy(&key, objects).map(|policy| &policy.name.name);
    if cluster.resource.spec.clients.as_ref().is_none_or(|clients| clients.tls_secret_name.is_none()) {
        let what = match tls_policy {
            _ if cluster.needs_certificate() => {
                "is secured: Envoy Gateway can send no token, only a certificate; set its spec.clients.tlsSecretName"
                    .to_owned()
            }
            Some(policy) => format!(
                "has no TLS, which BackendTLSPolicy {policy} makes the proxies use; set spec.clients.tlsSecretName, or \
                 delete that policy"
            ),
            None if cluster.pods.any_with => "still has pods with TLS; wait for its rolling restart".to_owned(),
            None => return None,
        };
        return Some(MissingStep::new(what));
    }
    let Some(policy) = tls_policy else {
        let ClusterKey { namespace, name } = key;
        let create = format!("create a BackendTLSPolicy in namespace {namespace} for the port grpc of Service {name}");
        return (!is_still_plain(cluster, objects)).then(|| MissingStep::of_secured(&create));
    };
    if cluster.pods.any_without {
        let what = "still has pods without TLS, which the proxies use already; wait for its rolling restart";
        return Some(MissingStep::new(what));
    }
    if let Some(Verdict::Refused(why)) = cluster.secrets.as_ref().map(|secrets| &secrets.of_nodes) {
        return Some(MissingStep::of_handshake(format!(
            "has a certificate that BackendTLSPolicy {policy} refuses: {why}"
        )));
    }
    missing_step_of_gateway(cluster, routes, binding, gateway?)
}

/// A Gateway presents its client certificate to every backend with TLS, so that matters even without tokens.
fn missing_step_of_gateway(
    cluster: &ClusterFacts,
    routes: &CertificateRoutes<'_>,
    binding: &Binding,
    gateway: &ObjectSummary<Gateway>,
) -> Option<MissingStep> {
    let clients = cluster.resource.spec.clients.as_ref()?;
    let known = cluster.secrets.as_ref();
    let tls = clients.tls_secret_name.as_ref()?;
    let tokens = clients.tokens_secret_name.as_ref();
    let name = policy_ref(&gateway.name);
    if tokens.is_some() && known.is_some_and(|known| !known.has_ca) {
        let step = format!("add ca.crt, the CA of the gateway's client certificate, to Secret {tls}");
        return Some(MissingStep::of_secured(&step));
    }
    let Some(secret) = &gateway.content.client_certificate else {
        let step = format!("give Gateway {name} a client certificate in spec.tls.backend.clientCertificateRef");
        return tokens.map(|_| MissingStep::of_secured(&step));
    };
    let verdict = known.and_then(|known| known.of_gateways.get(secret));
    if let Some(Verdict::Refused(why)) = verdict {
        return Some(MissingStep::of_handshake(format!("refuses the client certificate of Gateway {name}: {why}")));
    }
    if !routes.connects(&gateway.name, &ClusterKey::of(&*cluster.resource)) {
        let step = format!(
            "create the HTTPRoute without which the proxies of Gateway {name} may lack their client certificate"
        );
        // A route to any other backend with TLS has the same effect.
        return Some(MissingStep { is_certain: false, ..MissingStep::of_secured(&step) });
    }
    let tokens = tokens?;
    let known = known?;
    let client = match verdict {
        Some(Verdict::Accepted(None)) => {
            let ClusterKey { namespace, name: cluster } = ClusterKey::of(&*cluster.resource);
            let uri = format!("quorate://{namespace}/{cluster}/client/NAME");
            return Some(MissingStep::of_secured(&format!(
                "issue the client certificate of Gateway {name} with the URI {uri}"
            )));
        }
        Some(Verdict::Accepted(client)) => client.as_deref(),
        _ => None,
    };
    let line = format!("{} decide,hold cert {}", client.unwrap_or("NAME"), binding.domain);
    let step = format!("add the line `{line}` to Secret {tokens}, for the client certificate of Gateway {name}");
    (!known.allows(client, binding)).then(|| MissingStep::of_secured(&step))
}

/// Why the operator cannot know whether the proxies and the nodes accept each other, and what to do.
pub fn unverified_handshake(
    cluster: &ClusterFacts,
    objects: &GatewayObjects,
    gateway: &ObjectSummary<Gateway>,
) -> Option<String> {
    let key = ClusterKey::of(&*cluster.resource);
    tls_policy(&key, objects)?;
    let Some(known) = &cluster.secrets else {
        return Some(format!("the operator cannot read the Secrets of RateLimitCluster {key}; its log says why"));
    };
    let of_gateway = gateway.content.client_certificate.as_ref().and_then(|secret| known.of_gateways.get(secret));
    if let (Verdict::Unknown(why), _) | (_, Some(Verdict::Unknown(why))) = (&known.of_nodes, of_gateway) {
        return Some(why.clone());
    }
    // Envoy Gateway's own configuration can hold an EnvoyProxy too, so reading these objects would not settle it. An empty
    // `spec.tls.backend` must not be the advice: it crashes the controller of Envoy Gateway 1.9.1.
    gateway.content.client_certificate.is_none().then(|| {
        format!(
            "Gateway {} takes its TLS settings from an EnvoyProxy, which the operator does not read; give it a \
             client certificate in spec.tls.backend.clientCertificateRef",
            policy_ref(&gateway.name)
        )
    })
}

/// Whether the cluster offers TLS, and still serves proxies that do not use it.
pub fn is_still_plain(cluster: &ClusterFacts, objects: &GatewayObjects) -> bool {
    cluster.secrets.as_ref().is_some_and(|secrets| secrets.accepts_plain)
        && !cluster.needs_certificate()
        && tls_policy(&ClusterKey::of(&*cluster.resource), objects).is_none()
}

/// The policy that makes the proxies use TLS for the cluster. One for the port beats one for the Service, and then the older wins.
pub fn tls_policy<'a>(
    cluster: &ClusterKey,
    objects: &'a GatewayObjects,
) -> Option<&'a ObjectSummary<BackendTlsPolicy>> {
    let oldest_on = |port: Option<&str>| {
        let is_cluster =
            |it: &Reference| it.kind == "Service" && it.name == cluster.name && it.section_name.as_deref() == port;
        let policies = objects.tls_policies.index.in_namespace(&cluster.namespace).map(|policy| &**policy);
        policies.filter(|it| it.content.targets.iter().any(is_cluster)).min_by_key(|it| it.seniority())
    };
    oldest_on(Some("grpc")).or_else(|| oldest_on(None))
}

/// The Gateways that have a route to the gRPC port of a Service. Envoy Gateway 1.9 sends a client certificate to its proxies only
/// if a route's backend needs it, not for an external processor (<https://github.com/envoyproxy/gateway/issues/9726>). Without
/// such a route every request would fail.
pub struct CertificateRoutes<'a>(BTreeSet<[&'a str; 4]>);

impl<'a> CertificateRoutes<'a> {
    pub fn of(objects: &'a GatewayObjects) -> Self {
        let mut found = BTreeSet::new();
        for route in objects.routes.index.listed() {
            let parents = route.content.parents.iter().filter(|it| it.is_accepted).map(|it| &it.reference);
            for gateway in parents.filter(|it| it.kind == Gateway::NAME.kind) {
                // From any other namespace, a stranger's route without a grant would count.
                let is_near =
                    |service: &Reference| [&service.namespace, &gateway.namespace].contains(&&route.name.namespace);
                let services = route.content.grpc_backends.iter().filter(|it| it.kind == "Service" && is_near(it));
                found.extend(
                    services.map(|it| [&gateway.namespace, &gateway.name, &it.namespace, &it.name].map(String::as_str)),
                );
            }
        }
        Self(found)
    }

    fn connects(&self, gateway: &PolicyName, cluster: &ClusterKey) -> bool {
        let all: &BTreeSet<[&str; 4]> = &self.0;
        all.contains(&[&gateway.namespace, &gateway.name, &cluster.namespace, &cluster.name].map(String::as_str))
    }
}
