//! The open connections of one runtime to one endpoint.
//!
//! A connection works only while the runtime that opened it runs, so runtimes share none.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use http::Request;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::runtime::{Handle, Id};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::combiner::Combiner;
use crate::nodes::NODES_MAX;
use crate::request_body::RequestBody;

/// How many requests are sent to a node at a time from each [`Queue`]. Each takes a connection, and many processes may
/// open only 1024 files.
const REQUESTS_MAX: usize = 128;
const SLOW_AFTER: Duration = Duration::from_millis(100);
/// A node closes connections that are idle for ten minutes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long connections get new requests. Behind one address, only new connections reach the nodes that were added. The
/// time is random, so that clients that start together do not reconnect together.
const LIFETIME_MILLIS: Range<u64> = 50_000..70_000;
/// A connection whose node has vanished breaks after four seconds, so that a client that waits for a lock asks another
/// node before it loses its place in the queue.
const KEEPALIVE_TIME: Duration = Duration::from_secs(2);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_RETRIES: u32 = 2;

/// How connections to an endpoint are opened.
#[derive(Clone)]
pub(crate) enum Route {
    Tcp {
        /// What a node's certificate must contain; `None` without TLS.
        name: Option<ServerName<'static>>,
        connect_timeout: Duration,
    },
    #[cfg(unix)]
    Socket(std::path::PathBuf),
}

/// Where a request waits for its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Queue {
    Common,
    /// They give quota back, so they must not wait behind the checks that need it.
    Settlements,
    /// Requests that the node keeps waiting, which must not delay those that it answers: checks that it has handed
    /// back, and common requests after [`SLOW_AFTER`].
    Slow,
}

type QueueOfNode = (Option<SocketAddr>, Queue);
type Sender = Box<dyn Fn(Request<RequestBody>) -> ResponseFuture + Send + Sync>;

/// Connections that are retired together. When this is dropped, each of them closes after its last response.
struct Generation {
    sender: Sender,
    end: Instant,
}

pub(crate) struct Pool {
    runtime: Id,
    /// A task of the runtime holds the other end, until the runtime or this pool is dropped.
    alive: oneshot::Sender<()>,
    tls: Arc<ClientConfig>,
    route: Route,
    generation: Mutex<Generation>,
    /// For each queue that has requests now.
    turns: Mutex<HashMap<QueueOfNode, Weak<Semaphore>>>,
    /// For each node that got a check. Idle ones are removed when there are `NODES_MAX`.
    combiners: Mutex<BTreeMap<Option<SocketAddr>, Arc<Combiner>>>,
}

impl Pool {
    /// For the current runtime. It opens no connection yet.
    pub fn new(route: &Route, tls: &Arc<ClientConfig>) -> Self {
        let (alive, dropped) = oneshot::channel();
        tokio::spawn(dropped);
        Self {
            runtime: Handle::current().id(),
            alive,
            tls: Arc::clone(tls),
            route: route.clone(),
            generation: Mutex::new(Generation::new(route, tls)),
            turns: Mutex::default(),
            combiners: Mutex::default(),
        }
    }

    /// Whether its runtime still exists.
    pub fn is_alive(&self) -> bool {
        !self.alive.is_closed()
    }

    pub fn is_of(&self, runtime: Id) -> bool {
        self.runtime == runtime
    }

    pub fn uses(&self, tls: &Arc<ClientConfig>) -> bool {
        Arc::ptr_eq(&self.tls, tls)
    }

    /// Waits until this node may get another request from this queue. The turn ends when the result is dropped.
    pub async fn turn(&self, node: Option<SocketAddr>, queue: Queue) -> Option<OwnedSemaphorePermit> {
        self.turns_of((node, queue)).acquire_owned().await.ok()
    }

    /// Holds the turn of a request until this future is dropped. A common turn is exchanged once the request is slow.
    pub async fn hold(
        &self,
        node: Option<SocketAddr>,
        queue: Option<Queue>,
        mut turn: Option<OwnedSemaphorePermit>,
    ) -> Infallible {
        if queue == Some(Queue::Common) {
            tokio::time::sleep(SLOW_AFTER).await;
            drop(std::mem::replace(&mut turn, self.turn(node, Queue::Slow).await));
        }
        let _turn = turn;
        std::future::pending().await
    }

    fn turns_of(&self, queue: QueueOfNode) -> Arc<Semaphore> {
        let mut all = self.turns.lock();
        all.get(&queue).and_then(Weak::upgrade).unwrap_or_else(|| {
            let turns = Arc::new(Semaphore::new(REQUESTS_MAX));
            all.retain(|_, turns| turns.strong_count() > 0);
            all.insert(queue, Arc::downgrade(&turns));
            turns
        })
    }

    pub fn combiner(&self, node: Option<SocketAddr>) -> Arc<Combiner> {
        let mut all = self.combiners.lock();
        if all.len() >= NODES_MAX && !all.contains_key(&node) {
            all.retain(|_, combiner| Arc::strong_count(combiner) > 1);
        }
        Arc::clone(all.entry(node).or_default())
    }

    pub fn send(&self, request: Request<RequestBody>) -> ResponseFuture {
        let mut generation = self.generation.lock();
        if Instant::now() >= generation.end {
            *generation = Generation::new(&self.route, &self.tls);
        }
        (generation.sender)(request)
    }
}

impl Generation {
    fn new(route: &Route, tls: &ClientConfig) -> Self {
        let lifetime = Duration::from_millis(rand::random_range(LIFETIME_MILLIS));
        Self { sender: route.sender(tls), end: Instant::now() + lifetime }
    }
}

impl Route {
    fn sender(&self, tls: &ClientConfig) -> Sender {
        match self {
            Self::Tcp { name: None, connect_timeout } => pooled(tcp(*connect_timeout)),
            Self::Tcp { name: Some(name), connect_timeout } => {
                let mut tls = tls.clone();
                // The connector chooses the protocols, and panics if there are some.
                tls.alpn_protocols.clear();
                let connector = HttpsConnectorBuilder::new()
                    .with_tls_config(tls)
                    .https_only()
                    .with_server_name_resolver(FixedServerNameResolver::new(name.clone()))
                    .enable_http1();
                pooled(connector.wrap_connector(tcp(*connect_timeout)))
            }
            #[cfg(unix)]
            Self::Socket(path) => {
                let path = path.clone();
                pooled(tower::service_fn(move |_: http::Uri| {
                    let connect = tokio::net::UnixStream::connect(path.clone());
                    Box::pin(async move { connect.await.map(hyper_util::rt::TokioIo::new) })
                }))
            }
        }
    }
}

fn tcp(connect_timeout: Duration) -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(connect_timeout));
    tcp.set_keepalive(Some(KEEPALIVE_TIME));
    tcp.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
    tcp.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    tcp
}

fn pooled(connector: impl Connect + Clone + Send + Sync + 'static) -> Sender {
    let client: Client<_, RequestBody> = Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(REQUESTS_MAX)
        .build(connector);
    Box::new(move |request| client.request(request))
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::{UnixListener, UnixStream};

    use super::*;

    async fn read_request(connection: &mut BufReader<UnixStream>) {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(connection.read_line(&mut head).await.unwrap() > 0, "the connection was closed");
        }
    }

    async fn respond(connection: &mut BufReader<UnixStream>) {
        connection.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
    }

    #[tokio::test]
    async fn old_connection_finishes_its_request_and_is_closed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let pool = Pool::new(&Route::Socket(path), &Arc::new(crate::tls::config(&[]).unwrap()));
        let send = || tokio::spawn(pool.send(Request::get("http://node/").body(RequestBody::default()).unwrap()));
        let test = async {
            let in_flight = send();
            let mut old = BufReader::new(listener.accept().await.unwrap().0);
            read_request(&mut old).await;
            pool.generation.lock().end = Instant::now();
            let _next = send();
            let _new = listener.accept().await.unwrap();
            respond(&mut old).await;
            assert_eq!(in_flight.await.unwrap().unwrap().status(), 204);
            assert_eq!(old.read(&mut [0]).await.unwrap(), 0, "it gets no further request");
        };
        tokio::time::timeout(Duration::from_secs(20), test).await.expect("the old connection stays open");
    }
}
