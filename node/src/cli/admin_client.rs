//! How commands reach nodes: their flags, and requests through `quorate-client`.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use quorate_api::http::ReceivedError;
use quorate_client::{Call, Client, ClientBuilder, CodedError, Download, Error};
use quorate_node_replica::peers::travel_time;
use serde::de::DeserializeOwned;

use super::Failure;
use super::credential_files::CredentialFiles;
use super::output::escaped;
use super::serve::admin_socket;
use crate::config::loopback;

/// The admin port of a node with default settings.
pub(super) const ADMIN_PORT: u16 = 20101;
/// How long a node may take to answer a question. It waits for other nodes for less than a second.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for an answer before it says so.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long a change may take: longer than a node itself waits for it to take effect.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The variable that sets `--server`.
const VARIABLE: &str = "QUORATE_SERVER";

/// The heading of these flags in `--help`.
const HEADING: &str = "Connection flags";

/// How to reach a node.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ServerArgs {
    /// A node: `HOST[:PORT]`, `https://HOST[:PORT]` or `unix:PATH`; or several, separated by commas [default: the
    /// socket in DATA_DIR, or else 127.0.0.1]
    ///
    /// Without a port, `apply`, `delete`, `reset`, `adjust`, `call`, `backup` and `restore` use the admin port 20101, and
    /// the other commands use the data port 20001. So set the variable without a port, and each command picks its own.
    ///
    /// A request fails over to the next node if one does not respond or cannot decide.
    #[arg(long, value_name = "SERVER", env = VARIABLE, help_heading = HEADING)]
    pub server: Option<String>,
    /// The certificate of the authority that issued the node's certificate, for https
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub ca: Option<PathBuf>,
    /// The name that the node's certificate must have, for https [default: HOST]
    #[arg(long, value_name = "NAME", requires = "ca", help_heading = HEADING)]
    pub server_name: Option<String>,
    /// A certificate for this command, for https
    #[arg(long, value_name = "FILE", requires = "key", help_heading = HEADING)]
    pub cert: Option<PathBuf>,
    /// The private key of --cert
    #[arg(long, value_name = "FILE", requires = "cert", help_heading = HEADING)]
    pub key: Option<PathBuf>,
    /// A file that contains a token. It and the certificates are read again for each request
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub token_file: Option<PathBuf>,
}

/// A node that answers requests, or several of one cluster.
pub(super) struct Server {
    /// An error is reported with the first request.
    client: Result<Client, Error>,
    /// For messages.
    names: String,
}

/// Why a call to a node has no result. The texts of the node are escaped.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("{}", reason(.0))]
    NoResponse(#[from] Error),
    #[error("{status}: {text}")]
    Status { status: StatusCode, text: String },
    #[error("{server} is not ready: {text}")]
    NotReady { server: String, text: String },
    #[error("{server} is not a Quorate node of this version: {error}")]
    Unreadable { server: String, error: serde_json::Error },
    #[error("a QuotaOverride needs the admin port of a node of version 0.3, and {0} has no such route")]
    NoOverrideRoute(String),
}

impl CallError {
    pub(super) fn of_response(status: StatusCode, body: &[u8]) -> Self {
        let text = match ReceivedError::parse(body) {
            Some(received) => escaped(&received.error),
            None => escaped(String::from_utf8_lossy(&body[..body.len().min(500)]).trim()),
        };
        Self::Status { status, text }
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::of(error)
    }
}

enum Address {
    /// `host:port`
    Plain(String),
    Tls(String),
    Unix(PathBuf),
}

impl ServerArgs {
    /// Whether `--server` is given. An empty variable counts as unset, as for the settings of a node.
    pub(super) fn names_a_node(&self) -> bool {
        let is_variable_empty = std::env::var_os(VARIABLE).is_some_and(|value| value.is_empty());
        self.server.as_ref().is_some_and(|servers| !(servers.is_empty() && is_variable_empty))
    }

    /// Whether `--server` is given on the command line, and not only by the variable.
    pub(super) fn has_flag(&self) -> bool {
        self.server != std::env::var(VARIABLE).ok()
    }

    pub(super) fn names_several(&self) -> bool {
        self.servers().count() > 1
    }

    /// At least one if `--server` is given: an empty flag is a mistake in a script, and must not select this machine.
    fn servers(&self) -> impl Iterator<Item = &str> {
        let servers = self.server.iter().filter(|_| self.names_a_node());
        servers.flat_map(|servers| servers.trim_end_matches([',', ' ']).split(',')).map(str::trim)
    }

    /// The node that the arguments describe; without any, the one that uses `DATA_DIR`, or the one with this port.
    pub(super) fn server(&self, port: u16) -> Result<Server, Failure> {
        let mut addresses = self.servers().map(|server| self.address(server, port)).collect::<Result<Vec<_>, _>>()?;
        if addresses.is_empty() {
            addresses.push(match std::env::var_os("DATA_DIR").map(|dir| admin_socket::path(Path::new(&dir))) {
                Some(socket) if socket.exists() => Address::Unix(socket),
                _ => Address::Plain(SocketAddr::new(loopback(), port).to_string()),
            });
        }
        let has_tls = addresses.iter().any(|address| matches!(address, Address::Tls(_)));
        let [ca, cert, key] = [&self.ca, &self.cert, &self.key].map(|path| path.as_deref().filter(|_| has_tls));
        let files = CredentialFiles::read([self.token_file.as_deref(), ca, cert, key])?;
        let builder = Client::builder().credentials(move || files.current());
        let server = Server::of(&addresses, self.server_name.iter().fold(builder, ClientBuilder::server_name));
        match &server.client {
            Ok(_) => Ok(server),
            Err(error) => Err(Failure::Invalid(vec![format!("--server: {error}")])),
        }
    }

    fn address(&self, server: &str, port: u16) -> Result<Address, Failure> {
        let invalid = |text| Err(Failure::Invalid(vec![text]));
        if let Some(path) = server.strip_prefix("unix:") {
            return Ok(Address::Unix(path.into()));
        }
        if let Some(host) = server.strip_prefix("https://") {
            if self.ca.is_none() {
                return invalid("https needs --ca, the certificate of the node's authority".to_owned());
            }
            return Ok(Address::Tls(with_port(host, port)?));
        }
        let host = with_port(server.strip_prefix("http://").unwrap_or(server), port)?;
        if self.ca.is_some() || self.cert.is_some() {
            return invalid(format!("certificates need https, as in https://{host}"));
        }
        let is_local = host.parse::<SocketAddr>().map_or(host.starts_with("localhost:"), |at| at.ip().is_loopback());
        if self.token_file.is_some() && !is_local {
            return invalid(format!("the token would be sent to {host} without encryption; use https://{host}"));
        }
        Ok(Address::Plain(host))
    }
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

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names)
    }
}

impl Address {
    fn name(&self) -> String {
        match self {
            Self::Plain(host) | Self::Tls(host) => host.clone(),
            Self::Unix(path) => path.display().to_string(),
        }
    }
}

impl Server {
    fn of(addresses: &[Address], builder: ClientBuilder) -> Self {
        let builder = addresses.iter().fold(builder, |builder, address| match address {
            Address::Plain(host) => builder.endpoint(format!("http://{host}")),
            Address::Tls(host) => builder.endpoint(format!("https://{host}")),
            Address::Unix(path) => builder.socket(path),
        });
        let names: Vec<_> = addresses.iter().map(Address::name).collect();
        Self { client: builder.in_order().deadline(ANSWER_TIMEOUT).build(), names: names.join(" or ") }
    }

    /// Without encryption.
    pub(super) fn at(address: SocketAddr) -> Self {
        Self::of(&[Address::Plain(address.to_string())], Client::builder())
    }

    /// The node that uses this data folder.
    pub(super) fn of_data_dir(data_dir: &Path) -> Self {
        Self::of(&[Address::Unix(admin_socket::path(data_dir))], Client::builder())
    }

    pub(super) fn into_client(self) -> Result<Client, CallError> {
        Ok(self.client?)
    }

    /// Reads `path`, and returns the status and the body.
    ///
    /// # Errors
    /// No server can be reached, or the connection broke. The message says so for each server.
    pub(super) async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), CallError> {
        self.ask(Method::GET, path, Bytes::new()).await
    }

    /// Finds a node that is ready, to which the next request then goes first.
    pub(super) async fn find_ready(&self) -> Result<(), CallError> {
        match self.send(Call::new(Method::GET, "/ready").repeatable(true)).await? {
            (status, body) if status.is_server_error() => {
                Err(CallError::NotReady { server: self.to_string(), text: error_text(status, &body) })
            }
            _ => Ok(()),
        }
    }

    /// Sends a request that changes nothing, to one server after the other until one answers. The result is as for
    /// [`get`](Self::get).
    pub(super) async fn ask(&self, method: Method, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), CallError> {
        self.send(request(method, path, body).repeatable(true)).await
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

    /// Sends a change as JSON that has the same result if it arrives twice. The result is as for [`get`](Self::get).
    pub(super) async fn post(&self, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), CallError> {
        let timeout = CHANGE_TIMEOUT + travel_time(body.len());
        self.send(request(Method::POST, path, body).repeatable(true).deadline(timeout)).await
    }

    /// Sends any request. Once it may have arrived, only a GET or a PUT goes on to the next node.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), CallError> {
        let is_repeatable = method.is_safe() || method == Method::PUT;
        self.send(request(method, path, body).repeatable(is_repeatable).deadline(timeout)).await
    }

    /// Begins to read a long response, from the first server that has one within `timeout`.
    pub(super) async fn download(&self, path: &str, timeout: Duration) -> Result<Download, CodedError> {
        let call = Call::new(Method::GET, path).repeatable(true).deadline(timeout);
        self.client.as_ref().map_err(Error::clone)?.with_error_codes().download(&call).await
    }

    async fn send(&self, call: Call) -> Result<(StatusCode, Bytes), CallError> {
        let response = self.client.as_ref().map_err(Error::clone)?.send(&call).await?;
        Ok((response.status(), response.into_body()))
    }
}

fn request(method: Method, path: &str, body: Bytes) -> Call {
    let call = Call::new(method, path).body(body);
    // That this node is not ready is an answer, which no other node can give.
    if path == "/ready" { call.accept_server_errors() } else { call }
}

/// An error of the client, in one line.
pub(super) fn reason(error: &Error) -> String {
    match error {
        Error::Unavailable { reason, .. } => escaped(reason),
        other => escaped(&other.to_string()),
    }
}

/// The value in a node's response, or the node's error message.
pub(super) fn read<T: DeserializeOwned>(server: &Server, (status, body): (StatusCode, Bytes)) -> Result<T, Failure> {
    Ok(value(server, status, &body)?)
}

/// Like [`read`], for a caller that continues after an error.
pub(super) fn value<T: DeserializeOwned>(server: &Server, status: StatusCode, body: &[u8]) -> Result<T, CallError> {
    if status.is_success() { parse(server, body) } else { Err(CallError::of_response(status, body)) }
}

/// The value in the body of a node's response.
pub(super) fn parse<T: DeserializeOwned>(server: &Server, body: &[u8]) -> Result<T, CallError> {
    serde_json::from_slice(body).map_err(|error| CallError::Unreadable { server: server.to_string(), error })
}

/// Whether this body of a response says that the node is too old for a field of the request.
pub(super) fn is_too_old_for(body: &[u8], field: &str) -> bool {
    ReceivedError::parse(body).is_some_and(|received| received.is_too_old_for(field))
}

pub(super) fn error_text(status: StatusCode, body: &[u8]) -> String {
    CallError::of_response(status, body).to_string()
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

    #[test]
    fn list_of_servers_may_have_spaces_and_a_last_comma_but_no_empty_name() {
        let args = |server: &str| ServerArgs { server: Some(server.to_owned()), ..ServerArgs::default() };
        assert_eq!(args("a, b:2,unix:/c,").server(3).unwrap().to_string(), "a:3 or b:2 or /c");
        assert!(args(",").server(3).is_err() && args("a,,b").server(3).is_err());
    }
}
