//! The HTTP client for `object_store`, on the TLS library and the roots that the rest of the program uses.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::{self, Client, connect};
use hyper_util::rt::TokioExecutor;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use quorate_certificates::crypto_provider;
use rustls::{ClientConfig, RootCertStore};

use super::s3_proxy::Proxy;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the head of a response may take after a request without a body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// A body adds a second for this many bytes.
pub(super) const BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// How long a server may send nothing in the middle of a body.
pub(super) const SILENCE_MAX: Duration = Duration::from_mins(1);
/// The root element of a list begins within this many bytes.
const LIST_START_BYTES: usize = 1024;
/// An address that has never responded is most likely wrong, so it is not retried for minutes.
const FIRST_RETRIES: u32 = 3;

type ClientOf<C> = Client<HttpsConnector<C>, HttpRequestBody>;

#[derive(Clone, Debug)]
pub(super) struct Connector {
    direct: ClientOf<connect::HttpConnector>,
    proxied: Option<(Proxy, ClientOf<Tunnel<connect::HttpConnector>>)>,
    /// How many more failed connections may be retried.
    retries: Arc<AtomicU32>,
}

impl Connector {
    pub fn new(proxy: Option<Proxy>) -> Result<Self, rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let tls = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let https = || HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http().enable_http1();
        let client = Client::builder(TokioExecutor::new());
        let proxied = proxy.map(|proxy| {
            let tunnel = Tunnel::new(proxy.address.clone(), tcp.clone());
            let tunnel = proxy.authorization.clone().into_iter().fold(tunnel, Tunnel::with_auth);
            (proxy, client.build(https().wrap_connector(tunnel)))
        });
        let direct = client.build(https().wrap_connector(tcp));
        Ok(Self { direct, proxied, retries: Arc::new(AtomicU32::new(FIRST_RETRIES)) })
    }

    /// The kind of the error determines whether the library retries.
    fn failed(&self, error: &legacy::Error, route: &str) -> HttpError {
        let retry = || self.retries.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        let kind = if error.is_connect() {
            retry().map_or(HttpErrorKind::Unknown, |_| HttpErrorKind::Connect)
        } else {
            HttpErrorKind::Interrupted
        };
        // Only the innermost error says what has happened.
        let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
        HttpError::new(kind, io::Error::other(causes.last().map_or_default(ToString::to_string) + route))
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
        let is_list = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let (response, route) = match self.proxied.as_ref().filter(|(proxy, _)| proxy.is_used_for(request.uri())) {
            Some((proxy, client)) => (client.request(request), format!(" (through the proxy {})", proxy.address)),
            None => (self.direct.request(request), String::new()),
        };
        let response = tokio::time::timeout(timeout, response).await;
        let response = response.map_err(|_| timed_out(format!("no response within {timeout:?}{route}")))?;
        let response = response.map_err(|error| self.failed(&error, &route))?;
        self.retries.store(u32::MAX, Ordering::Relaxed);
        let is_list = is_list && response.status().is_success();
        Ok(response.map(|body| checked(body, is_list)))
    }
}

fn timed_out(message: String) -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, io::Error::other(message))
}

/// Fails if the storage stops sending without closing the connection. It also fails if the body of a list is none, because the
/// library would take any page, such as that of a login, for an empty list.
fn checked(body: Incoming, is_list: bool) -> HttpResponseBody {
    let frames = stream::try_unfold((body, is_list.then(Vec::new)), async |(mut body, mut start)| {
        let frame = tokio::time::timeout(SILENCE_MAX, body.frame()).await;
        let frame = frame.map_err(|_| timed_out(format!("nothing has arrived for {SILENCE_MAX:?}")))?;
        let frame = frame.transpose().map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))?;
        match (&mut start, &frame) {
            (Some(start), Some(frame)) => {
                start.extend(frame.data_ref().into_iter().flatten().take(LIST_START_BYTES - start.len()));
            }
            (Some(start), None) if !String::from_utf8_lossy(start).contains("ListBucketResult") => {
                let message = "the response is no list of a bucket; check the endpoint";
                return Err(HttpError::new(HttpErrorKind::Decode, io::Error::other(message)));
            }
            _ => {}
        }
        Ok(frame.map(|frame| (frame, (body, start))))
    });
    HttpResponseBody::new(StreamBody::new(frames))
}
