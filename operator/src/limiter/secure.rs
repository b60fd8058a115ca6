//! Encrypted connections to the nodes of each cluster, on which the operator shows a certificate of that cluster.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use parking_lot::Mutex;
use quorate_certificates::{Identity, NODE_HOST, Pair, crypto_provider};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::version::TLS13;

use super::{connector, pool};
use crate::keys::{Keys, NodeVerifier};
use crate::names::ClusterKey;

/// A certificate is valid for 90 days.
const RENEWED_AFTER: Duration = Duration::from_hours(24 * 30);

type SecureClient = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// One client for each cluster. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct SecureClients(Arc<Mutex<HashMap<ClusterKey, CachedClient>>>);

#[derive(Debug)]
struct CachedClient {
    /// The authorities that the nodes trust. The operator trusts the same ones.
    authorities: String,
    created: Instant,
    client: SecureClient,
}

impl SecureClients {
    pub fn get(&self, cluster: &ClusterKey) -> Option<SecureClient> {
        self.0.lock().get(cluster).map(|entry| entry.client.clone())
    }

    pub fn forget(&self, cluster: &ClusterKey) {
        self.0.lock().remove(cluster);
    }

    /// Issues a certificate and creates a client if the authorities have changed, or the certificate is old.
    pub fn set(&self, cluster: &ClusterKey, keys: &Keys) -> Result<(), String> {
        let authorities = keys.authorities();
        let is_current =
            |entry: &CachedClient| entry.authorities == authorities && entry.created.elapsed() < RENEWED_AFTER;
        if self.0.lock().get(cluster).is_some_and(is_current) {
            return Ok(());
        }
        let own = keys.issue_operator(&cluster.node()).map_err(|error| error.to_string())?;
        let config = config(cluster.node(), &authorities, &own)?;
        let host = ServerName::try_from(NODE_HOST).map_err(|error| error.to_string())?;
        let mut connector = connector();
        // The scheme is https.
        connector.enforce_http(false);
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(config)
            .https_only()
            .with_server_name_resolver(FixedServerNameResolver::new(host))
            .enable_http1()
            .wrap_connector(connector);
        let entry = CachedClient { authorities, created: Instant::now(), client: pool().build(connector) };
        self.0.lock().insert(cluster.clone(), entry);
        Ok(())
    }
}

fn config(node: Identity, authorities: &str, own: &Pair) -> Result<ClientConfig, String> {
    let chain = CertificateDer::pem_slice_iter(own.certificate.as_bytes()).collect::<Result<_, _>>();
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).map_err(|error| error.to_string())?;
    ClientConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(NodeVerifier::new(node, authorities)?))
        .with_client_auth_cert(chain.map_err(|error| error.to_string())?, key)
        .map_err(|error| error.to_string())
}
