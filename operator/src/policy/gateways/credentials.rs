//! Reads the Secrets and `ConfigMaps` by which a secured cluster and its gateways recognize each other.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use quorate_api::http::policy_ref;
use quorate_api::text::{decode_lossy, lines};
use quorate_crds::RateLimitCluster;
use quorate_limits::PolicyName;
use rustls::pki_types::UnixTime;

use super::cluster_facts::ClientSecrets;
use super::handshake::{NodeFiles, Verdict};
use super::secured::tls_policy;
use crate::context::Context;
use crate::error::Error;
use crate::names::ClusterKey;
use crate::policy::cache::foreign::GatewayObjects;
use crate::policy::cache::foreign::kinds::{ListenerSet, Validation};
use crate::policy::cache::foreign::object::ForeignKind as _;

/// Each Secret takes a request to the API server at every interval.
const CLIENT_CERTIFICATES_MAX: usize = 32;

type Entries = BTreeMap<String, String>;

/// What is to be read for one cluster. When it changes, all is read again.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// Of the cluster's spec.
    generation: Option<i64>,
    /// `None` while the proxies do not use TLS.
    validation: Option<Validation>,
    client_certificates: BTreeSet<PolicyName>,
}

impl Credentials {
    /// `routes` are those of the cluster's bindings.
    pub fn of(cluster: &RateLimitCluster, routes: impl Iterator<Item = PolicyName>, objects: &GatewayObjects) -> Self {
        let generation = cluster.metadata.generation;
        let Some(policy) = tls_policy(&ClusterKey::of(cluster), objects) else {
            return Self { generation, ..Self::default() };
        };
        let parents = routes.filter_map(|name| objects.routes.index.get(&name)).flat_map(|it| &it.content.parents);
        let secrets = parents.filter(|parent| parent.is_accepted).filter_map(|parent| {
            let mut gateway = &parent.reference;
            if gateway.kind == ListenerSet::NAME.kind {
                gateway = &objects.listener_sets.index.get(&gateway.object())?.content.gateway;
            }
            objects.gateways.index.get(&gateway.object())?.content.client_certificate.clone()
        });
        Self { generation, validation: Some(policy.content.validation.clone()), client_certificates: secrets.collect() }
    }

    /// `None` if the cluster has no certificate for clients.
    pub async fn read(&self, context: &Context, cluster: &RateLimitCluster) -> Result<Option<ClientSecrets>, Error> {
        let Some(clients) = &cluster.spec.clients else { return Ok(None) };
        let Some(tls) = &clients.tls_secret_name else { return Ok(None) };
        let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
        let tls = secret(context, namespace, tls).await?;
        let tokens = match &clients.tokens_secret_name {
            Some(name) => secret(context, namespace, name).await?,
            None => Entries::new(),
        };
        let files = NodeFiles { certificate: entry(&tls, "tls.crt"), authorities: entry(&tls, "ca.crt") };
        let mut known = ClientSecrets::new(!files.authorities.trim().is_empty(), entry(&tokens, "tokens"));
        known.accepts_plain = lines(entry(&tls, "mode")).any(|(_, mode)| !mode.eq_ignore_ascii_case("require"));
        if let Some(validation) = &self.validation {
            let trusted = authorities(context, namespace, validation).await?;
            known.of_nodes = files.verdict_of_proxies(validation, trusted.as_deref(), UnixTime::now());
        }
        for (position, name) in self.client_certificates.iter().enumerate() {
            let verdict = if position < CLIENT_CERTIFICATES_MAX {
                client_verdict(context, name, &files).await?
            } else {
                Verdict::Unknown(format!(
                    "the cluster's Gateways have over {CLIENT_CERTIFICATES_MAX} client certificates"
                ))
            };
            known.of_gateways.insert(name.clone(), verdict);
        }
        Ok(Some(known))
    }
}

async fn client_verdict(
    context: &Context,
    name: &PolicyName,
    files: &NodeFiles<'_>,
) -> Result<Verdict<Option<String>>, Error> {
    match secret(context, &name.namespace, &name.name).await {
        Ok(entries) if entries.is_empty() => {
            Ok(Verdict::Refused(format!("Secret {} is missing or empty; create it", policy_ref(name))))
        }
        Ok(entries) => Ok(files.verdict_of_nodes(entry(&entries, "tls.crt"), UnixTime::now())),
        Err(error) if error.is_rejection() => {
            Ok(Verdict::Unknown(format!("the operator may not read Secret {}; allow that", policy_ref(name))))
        }
        Err(error) => Err(error),
    }
}

/// The CAs that the proxies trust, in PEM; `None` if the operator cannot know them all.
async fn authorities(context: &Context, namespace: &str, validation: &Validation) -> Result<Option<String>, Error> {
    let mut all = Vec::new();
    for reference in &validation.ca_certificate_refs {
        let entries = match reference.kind.as_str() {
            "Secret" => secret(context, namespace, &reference.name).await?,
            "ConfigMap" => config_map(context, namespace, &reference.name).await?,
            _ => return Ok(None),
        };
        // As Envoy Gateway chooses.
        let pem = entries.get("ca.crt").or_else(|| entries.get("tls.crt")).or_else(|| entries.values().next());
        all.push(pem.cloned().unwrap_or_default());
    }
    Ok((!all.is_empty()).then(|| all.join("\n")))
}

fn entry<'a>(entries: &'a Entries, key: &str) -> &'a str {
    entries.get(key).map_or("", String::as_str)
}

/// Empty if it does not exist.
async fn secret(context: &Context, namespace: &str, name: &str) -> Result<Entries, Error> {
    let found = context.api::<Secret>(Some(namespace)).get_opt(name).await;
    let data = found.map_err(Error::api(format!("reading Secret {name}")))?.and_then(|secret| secret.data);
    Ok(data.into_iter().flatten().map(|(key, value)| (key, decode_lossy(&value.0).to_string())).collect())
}

/// Empty if it does not exist.
async fn config_map(context: &Context, namespace: &str, name: &str) -> Result<Entries, Error> {
    let found = context.api::<ConfigMap>(Some(namespace)).get_opt(name).await;
    Ok(found.map_err(Error::api(format!("reading ConfigMap {name}")))?.and_then(|it| it.data).unwrap_or_default())
}
