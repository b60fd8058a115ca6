//! Sends one HTTP request to a node, for the commands that need one.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fmt, fs, io};

use axum::body::Bytes;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use axum::http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use quorate_api::http::ErrorBody;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use serde::de::DeserializeOwned;
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

use super::Failure;
use super::serve::admin_socket;
use crate::config::loopback;
use crate::peers::travel_time;
use crate::security::{Stream, client_config};

/// The admin port of a node with default settings.
pub(super) const ADMIN_PORT: u16 = 20101;
/// How long a node may take to answer a question. It waits for other nodes for less than a second.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for an answer before it says so.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long a change may take: longer than a node itself waits for it to take effect.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How to reach a node.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ServerArgs {
    /// A node: HOST[:PORT], https://HOST[:PORT] or unix:PATH. Of several, separated by commas, the next one is used when
    /// one does not respond [default: the socket in DATA_DIR, or else 127.0.0.1]
    #[arg(long, value_name = "SERVER")]
    pub server: Option<String>,
    /// The certificate of the authority that issued the node's certificate, for https
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// A certificate for this command, for https
    #[arg(long, value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,
    /// The private key of --cert
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// A file that contains a token
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

/// A node that answers requests, or several of one cluster.
pub(super) struct Server {
    /// At least one.
    addresses: Vec<Address>,
    /// How often a node did not respond, so that the next one was used.
    changes: AtomicUsize,
    token: Option<String>,
}

enum Address {
    /// `host:port`
    Tcp(String, Option<Arc<ClientConfig>>),
    Unix(PathBuf),
}

impl ServerArgs {
    /// The node that the arguments describe; without any, the one that uses `DATA_DIR`, or the one with this port.
    pub(super) fn server(&self, port: u16) -> Result<Server, Failure> {
        let token = self.token_file.as_ref().map(read_file).transpose()?.map(|token| token.trim().to_owned());
        let Some(servers) = &self.server else {
            let address = match std::env::var_os("DATA_DIR").map(|dir| admin_socket::path(Path::new(&dir))) {
                Some(socket) if socket.exists() => Address::Unix(socket),
                _ => Address::Tcp(local(port), None),
            };
            return Ok(Server { token, ..Server::of(address) });
        };
        let addresses = servers.split(',').map(|server| self.address(server, port, token.is_some()));
        Ok(Server { addresses: addresses.collect::<Result<_, _>>()?, changes: AtomicUsize::new(0), token })
    }

    fn address(&self, server: &str, port: u16, has_token: bool) -> Result<Address, Failure> {
        if let Some(path) = server.strip_prefix("unix:") {
            return Ok(Address::Unix(path.into()));
        }
        if let Some(host) = server.strip_prefix("https://") {
            let [ca, cert, key] =
                [&self.ca, &self.cert, &self.key].map(|path| path.as_ref().map(read_file).transpose());
            let ca = ca?.ok_or_else(|| {
                Failure::Invalid(vec!["https needs --ca, the certificate of the node's authority".to_owned()])
            })?;
            let config = client_config(&ca, cert?.zip(key?)).map_err(|error| Failure::Invalid(vec![error]))?;
            return Ok(Address::Tcp(with_port(host, port)?, Some(config)));
        }
        if self.ca.is_some() || self.cert.is_some() {
            return Err(Failure::Invalid(vec![format!("certificates need https, as in https://{server}")]));
        }
        let host = with_port(server.strip_prefix("http://").unwrap_or(server), port)?;
        let is_local = host.parse::<SocketAddr>().map_or(host.starts_with("localhost:"), |at| at.ip().is_loopback());
        if has_token && !is_local {
            let text = format!("the token would be sent to {host} without encryption; use https://{host}");
            return Err(Failure::Invalid(vec![text]));
        }
        Ok(Address::Tcp(host, None))
    }
}

fn read_file(path: &PathBuf) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| Failure::Invalid(vec![format!("{}: {error}", path.display())]))
}

/// Completes `HOST` to `HOST:PORT`.
fn with_port(host: &str, port: u16) -> Result<String, Failure> {
    let host = host.trim_end_matches('/');
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, port).to_string());
    }
    match host.rsplit_once(':') {
        None if !host.is_empty() => Ok(format!("{host}:{port}")),
        Some((name, own)) if !name.is_empty() && own.parse::<u16>().is_ok_and(|own| own > 0) => Ok(host.to_owned()),
        _ => Err(Failure::Invalid(vec![format!("--server: {host:?} is not a valid address; use HOST or HOST:PORT")])),
    }
}

/// The node that is used now.
impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address().fmt(f)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp(host, _) => f.write_str(host),
            Address::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// The address of a port of a node on this machine, `host:port`.
fn local(port: u16) -> String {
    SocketAddr::new(loopback(), port).to_string()
}

impl Server {
    fn of(address: Address) -> Self {
        Self { addresses: vec![address], changes: AtomicUsize::new(0), token: None }
    }

    /// Without encryption.
    pub(super) fn at(address: SocketAddr) -> Self {
        Self::of(Address::Tcp(address.to_string(), None))
    }

    /// The node that uses this data folder.
    pub(super) fn of_data_dir(data_dir: &Path) -> Self {
        Self::of(Address::Unix(admin_socket::path(data_dir)))
    }

    /// The number of addresses.
    pub(super) fn addresses(&self) -> usize {
        self.addresses.len()
    }

    fn address(&self) -> &Address {
        &self.addresses[self.changes.load(Ordering::Relaxed) % self.addresses.len()]
    }

    /// Reads `path`, and returns the status and the body.
    ///
    /// # Errors
    /// No server can be reached, or the connection broke. The message names the last server.
    pub(super) async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), String> {
        self.ask(Method::GET, path, Bytes::new()).await
    }

    /// Sends a request that changes nothing, to one server after the other until one answers. The result is as for
    /// [`get`](Self::get).
    pub(super) async fn ask(&self, method: Method, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), String> {
        for _ in 1..self.addresses() {
            if let Ok(answer) = self.call(method.clone(), path, body.clone(), ANSWER_TIMEOUT).await {
                return Ok(answer);
            }
        }
        self.call(method, path, body, ANSWER_TIMEOUT).await
    }

    /// Waits for requests to this server. Reports on the standard error if they take long.
    pub(super) async fn with_progress<T>(&self, requests: impl Future<Output = T>) -> T {
        let mut requests = pin!(requests);
        if let Ok(answer) = tokio::time::timeout(SILENCE_MAX, &mut requests).await {
            return answer;
        }
        eprintln!("waiting for {self} to respond…");
        requests.await
    }

    /// Sends a change as JSON. The result is as for [`get`](Self::get).
    pub(super) async fn post(&self, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), String> {
        let timeout = CHANGE_TIMEOUT + travel_time(body.len());
        self.call(Method::POST, path, body, timeout).await
    }

    /// Sends a request to one node. If it does not respond, the next call goes to the next one.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), String> {
        let address = self.address();
        let exchange = async {
            let stream = address.connect().await.map_err(|error| format!("{address} cannot be reached: {error}"))?;
            let hint = match address {
                Address::Tcp(host, None) => format!("; if its port expects TLS, use https://{host} and --ca"),
                Address::Tcp(_, Some(_)) => "; it may not accept the certificate in --cert".to_owned(),
                Address::Unix(_) => String::new(),
            };
            let answered = self.exchange(address, stream, method, path, body).await;
            answered.map_err(|error| format!("{address} did not respond: {error}{hint}"))
        };
        let result = match tokio::time::timeout(timeout, exchange).await {
            Ok(result) => result,
            Err(_) => Err(format!("{address} did not respond within {timeout:?}")),
        };
        if result.is_err() {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        result
    }

    async fn exchange(
        &self,
        address: &Address,
        stream: Box<dyn Stream>,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), AnyError> {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The task ends with the connection. The sender receives its errors.
        tokio::spawn(connection);
        let host = match address {
            Address::Tcp(host, _) => host.as_str(),
            Address::Unix(_) => "localhost",
        };
        let mut request =
            Request::builder().method(method).uri(path).header(HOST, host).header(CONTENT_TYPE, "application/json");
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let response = sender.send_request(request.body(Full::new(body))?).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await?;
        Ok((status, body.to_bytes()))
    }
}

impl Address {
    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        Ok(match self {
            Self::Unix(path) => Box::new(UnixStream::connect(path).await?),
            Self::Tcp(host, None) => Box::new(TcpStream::connect(host).await?),
            Self::Tcp(host, Some(config)) => {
                let stream = TcpStream::connect(host).await?;
                let name = host.rsplit_once(':').map_or(host.as_str(), |(name, _)| name).trim_matches(['[', ']']);
                let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
                Box::new(TlsConnector::from(Arc::clone(config)).connect(name, stream).await?)
            }
        })
    }
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// The value in a node's response, or the node's error message.
pub(super) fn read<T: DeserializeOwned>(server: &Server, (status, body): (StatusCode, Bytes)) -> Result<T, Failure> {
    value(server, status, &body).map_err(Failure::Failed)
}

/// Like [`read`], for a caller that continues after an error.
pub(super) fn value<T: DeserializeOwned>(server: &Server, status: StatusCode, body: &[u8]) -> Result<T, String> {
    if status.is_success() { parse(server, body) } else { Err(error_text(status, body)) }
}

/// The value in the body of a node's response.
pub(super) fn parse<T: DeserializeOwned>(server: &Server, body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| format!("{server} is not a Quorate node of this version: {error}"))
}

pub(super) fn error_text(status: StatusCode, body: &[u8]) -> String {
    match serde_json::from_slice::<ErrorBody>(body) {
        Ok(ErrorBody { error, .. }) => format!("{status}: {error}"),
        Err(_) => format!("{status}: {}", String::from_utf8_lossy(&body[..body.len().min(500)])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_without_a_port_gets_the_default_and_an_invalid_one_is_refused() {
        for (host, whole) in [
            ("localhost", "localhost:20001"),
            ("quorate:8080/", "quorate:8080"),
            ("10.0.0.7", "10.0.0.7:20001"),
            ("::1", "[::1]:20001"),
            ("[::1]", "[::1]:20001"),
            ("[::1]:9", "[::1]:9"),
        ] {
            assert_eq!(with_port(host, 20001), Ok(whole.to_owned()), "{host}");
        }
        for host in ["", ":20001", "quorate:", "quorate:http", "quorate:0"] {
            assert!(with_port(host, 20001).is_err(), "{host}");
        }
    }

    #[tokio::test]
    async fn next_server_is_used_when_one_does_not_respond() {
        let args = ServerArgs { server: Some("127.0.0.1:1,127.0.0.1:2".to_owned()), ..ServerArgs::default() };
        let server = args.server(3).unwrap();
        let error = server.call(Method::GET, "/", Bytes::new(), ANSWER_TIMEOUT).await.unwrap_err();
        assert!(error.starts_with("127.0.0.1:1 cannot be reached"), "{error}");
        assert_eq!(server.to_string(), "127.0.0.1:2");
        let error = server.get("/").await.unwrap_err();
        assert!(error.starts_with("127.0.0.1:1 cannot be reached"), "both were asked: {error}");
    }
}
