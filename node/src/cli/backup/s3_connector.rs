//! The HTTP client for `object_store`, on the TLS library and the roots that the rest of the program uses.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt as _;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect};
use hyper_util::rt::TokioExecutor;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use rustls::{ClientConfig, RootCertStore};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the head of a response may take after a request without a body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// A body adds a second for this many bytes.
const BYTES_PER_SECOND_MIN: u64 = 64 << 10;

#[derive(Clone, Debug)]
pub(super) struct Connector(Client<HttpsConnector<connect::HttpConnector>, HttpRequestBody>);

impl Connector {
    pub fn new() -> Result<Self, rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let https =
            HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(tcp);
        Ok(Self(Client::builder(TokioExecutor::new()).build(https)))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let timeout =
            RESPONSE_TIMEOUT + Duration::from_secs(request.body().content_length() as u64 / BYTES_PER_SECOND_MIN);
        let late =
            |_| HttpError::new(HttpErrorKind::Timeout, io::Error::other(format!("no response within {timeout:?}")));
        let response =
            tokio::time::timeout(timeout, self.0.request(request)).await.map_err(late)?.map_err(|error| {
                let kind = if error.is_connect() { HttpErrorKind::Connect } else { HttpErrorKind::Interrupted };
                // Only the innermost error says what has happened.
                let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
                HttpError::new(kind, io::Error::other(causes.last().map(ToString::to_string).unwrap_or_default()))
            })?;
        Ok(response
            .map(|body| HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))))
    }
}
