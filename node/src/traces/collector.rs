//! The HTTP client for the collector.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use axum::http::uri::Scheme;
use axum::http::{Request, Response};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use opentelemetry_http::hyper::HyperClient;
use opentelemetry_http::{Bytes, HttpClient, HttpError};
use parking_lot::Mutex;
use quorate_api::error::with_causes;
use quorate_certificates::crypto_provider;
use rustls::{ClientConfig, RootCertStore};
use rustls_native_certs::{load_certs_from_paths, load_native_certs};
use tokio::runtime::Handle;

use super::settings::{CERTIFICATE, Export};

/// How long the collector may take to accept spans.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum time between two warnings about the collector.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// The SDK calls it on a thread of its own, where hyper does not work.
#[derive(Debug)]
pub(super) struct Collector {
    client: HyperClient<HttpsConnector<HttpConnector>>,
    runtime: Handle,
    warned: Mutex<Option<Instant>>,
}

impl Collector {
    pub(super) fn new(export: &Export) -> Result<Self, String> {
        let tls = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| format!("cannot set up TLS: {error}"))?
            .with_root_certificates(authorities(export)?)
            .with_no_client_auth();
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().build();
        let client = HyperClient::new(connector, EXPORT_TIMEOUT, None);
        Ok(Self { client, runtime: Handle::current(), warned: Mutex::default() })
    }
}

/// Who may have issued the collector's certificate.
fn authorities(export: &Export) -> Result<RootCertStore, String> {
    let mut authorities = RootCertStore::empty();
    if export.url.scheme() != Some(&Scheme::HTTPS) {
        return Ok(authorities);
    }
    let file = export.authorities.as_deref();
    let found = file.map_or_else(load_native_certs, |file| load_certs_from_paths(Some(file), None));
    authorities.add_parsable_certificates(found.certs);
    if authorities.is_empty() {
        let place = file.map_or_else(|| "this system".to_owned(), |file| file.display().to_string());
        let cause = found.errors.first().map_or_default(|error| format!(" ({error})"));
        return Err(format!(
            "{place} has no certificates by which to check the collector{cause}; set {CERTIFICATE} to a PEM file with \
             its authority"
        ));
    }
    Ok(authorities)
}

#[async_trait]
impl HttpClient for Collector {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let client = self.client.clone();
        let endpoint = request.uri().clone();
        let answer = self.runtime.spawn(async move { client.send_bytes(request).await }).await?;
        let refusal = match &answer {
            Ok(response) if response.status().is_success() => return answer,
            Ok(response) => response.status().to_string(),
            Err(error) => with_causes(&**error),
        };
        let mut warned = self.warned.lock();
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            tracing::warn!(
                "the collector at {endpoint} did not accept traces: {refusal}; check that it accepts OTLP over HTTP there"
            );
        }
        answer
    }
}
