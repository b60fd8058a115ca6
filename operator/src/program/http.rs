//! The operator's HTTP port: `/health`, `/ready` and `/metrics`.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::Listener;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::heartbeat::Heartbeats;
use crate::metrics::Metrics;

/// Why the operator is not ready; `None` if it is.
pub type NotReady = Option<String>;

const BACKLOG: i32 = 128;
/// Enough for probes and scrapers. Clients that stall must not take the file descriptors that the controllers need.
const CONNECTIONS_MAX: usize = 64;

#[derive(Clone)]
struct AppState {
    metrics: Arc<Metrics>,
    ready: watch::Receiver<NotReady>,
    heartbeats: Heartbeats,
}

/// Serves until the process ends, and returns the bound address. The error names the setting.
pub fn serve(
    address: SocketAddr,
    metrics: Arc<Metrics>,
    ready: watch::Receiver<NotReady>,
    heartbeats: Heartbeats,
) -> Result<SocketAddr, String> {
    let listener = bind(address).map_err(|error| {
        format!(
            "cannot listen on {address}: {error}; set METRICS_PORT to a free port, or BIND_HOST to an address of \
                 this host"
        )
    })?;
    let bound = listener.local_addr().map_err(|error| error.to_string())?;
    let routes = Router::new()
        .route("/health", get(is_alive))
        .route("/ready", get(is_ready))
        .route("/metrics", get(metrics_text))
        .with_state(AppState { metrics, ready, heartbeats });
    tokio::spawn(accept(listener, routes));
    Ok(bound)
}

/// At [`CONNECTIONS_MAX`], a new connection closes the oldest one, so that a probe is always answered.
async fn accept(mut listener: TcpListener, routes: Router) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        // axum logs errors, and tries again.
        let (stream, _) = Listener::accept(&mut listener).await;
        open.retain(|connection| !connection.is_finished());
        if open.len() == CONNECTIONS_MAX
            && let Some(oldest) = open.pop_front()
        {
            tracing::debug!("the HTTP port has {CONNECTIONS_MAX} connections; closing the oldest");
            oldest.abort();
        }
        let service = TowerToHyperService::new(routes.clone());
        open.push_back(tokio::spawn(async move {
            // An error concerns only this client.
            let _ = Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
        }));
    }
}

/// Binds the address. `::` means all addresses of both families, or all IPv4 addresses on a host without IPv6.
fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    match listen(address) {
        Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED && !has_ipv6() => {
            listen((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        bound => bound,
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // The system's default is configurable, so set it explicitly.
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Whether an IPv6 address can be bound. The kernel may lack IPv6, or it may be disabled.
fn has_ipv6() -> bool {
    std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

/// Whether the operator's loops make progress. Does not check dependencies, because a restart would not fix them.
async fn is_alive(State(state): State<AppState>) -> Response {
    match state.heartbeats.hanging() {
        None => ([(CONTENT_TYPE, "application/json")], r#"{"status":"ok"}"#).into_response(),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, why).into_response(),
    }
}

async fn is_ready(State(state): State<AppState>) -> Response {
    let not_ready = state.ready.borrow().clone();
    match not_ready {
        None => StatusCode::OK.into_response(),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason).into_response(),
    }
}

async fn metrics_text(State(state): State<AppState>) -> Response {
    match state.metrics.text() {
        Ok(text) => ([(CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::time::{advance, pause};

    use super::*;
    use crate::heartbeat::HANGS_AFTER;

    fn served(host: &str) -> (SocketAddr, Heartbeats) {
        let heartbeats = Heartbeats::default();
        let (_, ready) = watch::channel(None);
        let address = SocketAddr::new(host.parse().unwrap(), 0);
        let metrics = Arc::new(Metrics::new().unwrap());
        (serve(address, metrics, ready, heartbeats.clone()).unwrap(), heartbeats)
    }

    async fn health(host: &str, port: u16) -> String {
        let mut stream = TcpStream::connect((host, port)).await.unwrap();
        stream.write_all(b"GET /health HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn unspecified_address_serves_ipv4_and_ipv6() {
        let (address, _) = served("::");
        for host in ["127.0.0.1", "::1"] {
            assert!(health(host, address.port()).await.starts_with("HTTP/1.1 200"), "{host}");
        }
        let (address, _) = served("127.0.0.1");
        assert!(TcpStream::connect(("::1", address.port())).await.is_err(), "only the given address is bound");
    }

    #[tokio::test]
    async fn health_fails_while_a_loop_hangs_and_names_it() {
        let (address, heartbeats) = served("127.0.0.1");
        assert!(health("127.0.0.1", address.port()).await.starts_with("HTTP/1.1 200"), "there is no loop yet");
        let heartbeat = heartbeats.start("the controller");
        pause();
        advance(HANGS_AFTER * 2).await;
        let answer = health("127.0.0.1", address.port()).await;
        assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("the controller hangs"), "{answer}");
        heartbeat.beat();
        assert!(health("127.0.0.1", address.port()).await.starts_with("HTTP/1.1 200"));
    }
}
