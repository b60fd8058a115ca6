//! The client and its settings.

use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Response;
use tokio::sync::Semaphore;

use crate::activity::Flood;
use crate::calls::Caller;
use crate::connection::Connections;
use crate::credential_files::CredentialFiles;
use crate::credentials::{Identities, Identity, Source, authorization};
use crate::error::FailsWith;
use crate::hook::Hook;
use crate::nodes::Nodes;
use crate::nonce::LatestNonce;
use crate::origin::Origin;
use crate::probes::Prober;
use crate::throttle::Throttle;
use crate::transport::Transport;
use crate::{
    Accounts, Call, Check, CodedError, Credentials, Decision, Download, Error, ErrorType, Events, LockRequest,
    Observation, OnUnavailable, Report, ReservationRequest, Reset, deciding, reset, tls,
};

/// A second longer than nodes wait for a decision, which is longer than the election of a leader takes.
const DEADLINE: Duration = Duration::from_secs(4);

/// Nodes remember ids for a minute. A request that is repeated later would be charged again.
const DEADLINE_MAX: Duration = Duration::from_secs(50);

/// How many refunds and settlements are repeated in the background at a time.
const BACKLOG_MAX: usize = 10_000;

/// How long a node may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for a client that asks it only once. Linux repeats a lost packet after a second.
const CONNECT_ONCE_TIMEOUT: Duration = Duration::from_millis(2500);

/// Sends requests to the nodes of a cluster. Clones share their connections.
///
/// Its methods must be called within a Tokio runtime with timers and I/O. Several runtimes may share a client.
///
/// Its calls fail with `E`, which is [`Error`] unless you ask for [error codes](Client::with_error_codes).
#[derive(Clone)]
pub struct Client<E = Error> {
    pub(crate) caller: Arc<Caller>,
    fails_with: FailsWith<E>,
}

impl<E> std::fmt::Debug for Client<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("deadline", &self.caller.deadline).finish_non_exhaustive()
    }
}

impl Client {
    /// A client with default settings. It connects with its first request. The endpoint is that of
    /// [`ClientBuilder::endpoint`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if this is not the URL of an endpoint.
    pub fn new(endpoint: &str) -> Result<Self, Error> {
        Self::builder().endpoint(endpoint).build()
    }

    /// Begins with the default settings.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// A clone whose calls fail with a [`CodedError`], which has the node's code in addition to the [`Error`]. So do
    /// the calls of its reservations, locks, accounts and events.
    pub fn with_error_codes(&self) -> Client<CodedError> {
        Client { caller: Arc::clone(&self.caller), fails_with: PhantomData }
    }
}

impl<E: ErrorType> Client<E> {
    /// Counts hits, if all limits admit them. A client's id is enough for one hit: `client.check("alice")`.
    ///
    /// A check that may have arrived is repeated only if it has an [`id`](Check::id) or is to be counted
    /// [exactly once](Check::exactly_once). Concurrent checks are [combined](ClientBuilder::combine).
    ///
    /// Dropping the future cancels only this check. If it was not sent yet, it never is.
    ///
    /// # Errors
    /// [`Error::Unavailable`] unless [`OnUnavailable`] says otherwise. [`Error::Refused`], [`Error::Closed`], and
    /// [`Error::Invalid`] if the [credentials](ClientBuilder::credentials) cannot be used.
    pub async fn check(&self, check: impl Into<Check>) -> Result<Decision, E> {
        let check = check.into().with_id(false);
        Ok(deciding::check(&self.caller, &check).await?)
    }

    /// Deletes the hits and blocks that one policy has for the domain and keys of a check, as after a successful login.
    /// The policy is `namespace/name`, or a name in the namespace `default`.
    ///
    /// # Errors
    /// [`Error::Refused`] if the policy does not match or the token lacks the role `reset`, and [`Error::Unavailable`]
    /// whatever [`OnUnavailable`] says.
    pub async fn reset(&self, check: impl Into<Check>, policy: &str) -> Result<Reset, E> {
        let check = check.into();
        Ok(reset::reset(&self.caller, &check, policy).await?)
    }

    /// Charges an estimate now, and what was really used later. Await the request to get a
    /// [`Reservation`](crate::Reservation).
    pub fn reserve(&self, check: impl Into<Check>) -> ReservationRequest<E> {
        ReservationRequest::new(Arc::clone(&self.caller), check.into())
    }

    /// Charges what was already spent to every limit, whatever is left of it. The report gets an id if it has none, so
    /// the client repeats it until its deadline, and it counts once. If no limit takes it, the result is not
    /// [recorded](Decision::is_recorded).
    ///
    /// # Errors
    /// [`Error::Refused`], and [`Error::Unavailable`] whatever [`OnUnavailable`] says. To send the report again
    /// yourself, give it an [`id`](Report::id).
    pub async fn report(&self, report: Report) -> Result<Decision, E> {
        Ok(deciding::report(&self.caller, &report.0.with_id(true)).await?)
    }

    /// The accounts of a policy, which is `namespace/name`, or a name in the namespace `default`.
    pub fn accounts(&self, policy: &str) -> Accounts<E> {
        Accounts::new(Arc::clone(&self.caller), policy)
    }

    /// Follows the events of the policies in a namespace, from the oldest one or [after a cursor](Events::after).
    pub fn events(&self, namespace: &str) -> Events<E> {
        Events::new(Arc::clone(&self.caller), namespace)
    }

    /// Acquires a lock, or one of several permits. Await the request to get a [`Lock`](crate::Lock).
    pub fn lock(&self, name: impl Into<String>) -> LockRequest<E> {
        LockRequest::new(Arc::clone(&self.caller), name.into())
    }

    /// Sends a request to any route of the HTTP API, and returns the response whatever its status is. If all nodes that
    /// respond have a server error, it is the last of those.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no node responds, and [`Error::Invalid`] if the path does not begin with `/`.
    pub async fn send(&self, call: &Call) -> Result<Response<Bytes>, E> {
        let answer = self.caller.last_response(call.clone()).await?;
        let mut response = Response::new(answer.body);
        (*response.status_mut(), *response.headers_mut()) = (answer.status, answer.headers);
        Ok(response)
    }

    /// Like [`send`](Self::send), for a body that may not fit into memory. The deadline ends with the head of the response.
    ///
    /// # Errors
    /// As for `send`, and [`Error::Refused`] if the status is not a success.
    pub async fn download(&self, call: &Call) -> Result<Download, E> {
        let mut answer = self.caller.last_response(call.clone().streamed()).await?;
        let body = answer.stream.take().ok_or_else(|| answer.refused())?;
        Ok(Download { headers: answer.headers, body })
    }

    /// Lets further calls of this client and its clones fail with [`Error::Closed`]. Calls in flight continue, and
    /// existing reservations and locks are still renewed, settled and released. [`drain`](Self::drain) waits for them.
    pub fn close(&self) {
        self.caller.close();
    }

    /// Waits until no call is in flight, including the settlements and releases of what was dropped. Returns `false` if
    /// that takes longer than `within`.
    ///
    /// Call it after [`close`](Self::close) and before the runtime ends, which would interrupt that work.
    pub async fn drain(&self, within: Duration) -> bool {
        tokio::time::timeout(within, self.caller.activity.idle()).await.is_ok()
    }
}

/// The settings of a [`Client`].
#[derive(Clone)]
#[must_use]
pub struct ClientBuilder {
    endpoints: Vec<Result<Origin, Error>>,
    credentials: Option<Source>,
    files: CredentialFiles,
    hook: Option<Hook>,
    is_in_order: bool,
    prefers_leader: bool,
    combines: bool,
    token: Option<String>,
    authorities: Option<Vec<u8>>,
    server_name: Option<String>,
    deadline: Duration,
    on_unavailable: OnUnavailable,
}

impl std::fmt::Debug for ClientBuilder {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientBuilder").field("endpoints", &self.endpoints).finish_non_exhaustive()
    }
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            endpoints: vec![],
            credentials: None,
            files: CredentialFiles::default(),
            hook: None,
            is_in_order: false,
            prefers_leader: false,
            combines: true,
            token: None,
            authorities: None,
            server_name: None,
            deadline: DEADLINE,
            on_unavailable: OnUnavailable::default(),
        }
    }
}

impl ClientBuilder {
    /// Adds an endpoint, such as `http://quorate:20001`. Its host may be a DNS name with many and changing addresses:
    /// requests go to all of them in turn, and the name is resolved again every few seconds.
    pub fn endpoint(mut self, url: impl Into<String>) -> Self {
        self.endpoints.push(Origin::parse(&url.into()));
        self
    }

    /// Adds several endpoints, such as one for each node.
    pub fn endpoints<T: Into<String>>(self, urls: impl IntoIterator<Item = T>) -> Self {
        urls.into_iter().fold(self, Self::endpoint)
    }

    /// Adds the Unix socket of a node as an endpoint. It serves the admin API and locks.
    #[cfg(unix)]
    pub fn socket(mut self, path: impl Into<PathBuf>) -> Self {
        self.endpoints.push(Ok(Origin::of_socket(path.into())));
        self
    }

    /// Uses the endpoints in their order instead of in turns, as suits a program that a person waits for. Requests stay
    /// with a node until it fails. A request is then sent to each other node once, and each of them has the whole
    /// [deadline](Self::deadline). A check or report that may have been charged is not sent again after 55 s.
    pub fn in_order(mut self) -> Self {
        self.is_in_order = true;
        self
    }

    /// Sends requests to the leader instead of to all nodes in turns, which saves the round trip from a follower to the
    /// leader. Nodes take turns until one says that it is the leader, and again as soon as it fails or says that it is
    /// a follower, or is silent for 500 ms. Nodes of release 0.3.0 say neither. It has no effect together with
    /// [`in_order`](Self::in_order). Calls that wait for quota go to the leader without it too.
    pub fn prefer_leader(mut self) -> Self {
        self.prefers_leader = true;
        self
    }

    /// Whether concurrent [checks](Client::check) share requests, which saves CPU time here and on the nodes. The
    /// default is `true`.
    ///
    /// A check is sent immediately if no other is in flight to its node. Otherwise it waits until a request ends, for
    /// at most 5 ms. Each check keeps its own decision, error and deadline.
    pub fn combine(mut self, combines: bool) -> Self {
        self.combines = combines;
        self
    }

    /// Calls this function before each request and each combined check, for a token or certificates that are replaced
    /// while the client lives. It may block, so it runs on another thread. [`token_file`](Self::token_file) and
    /// [`authorities_file`](Self::authorities_file) cost less.
    ///
    /// If it panics, hangs or returns an invalid token, checks, reservations and reports fail with [`Error::Invalid`].
    pub fn credentials(mut self, source: impl Fn() -> Credentials + Send + Sync + 'static) -> Self {
        self.credentials = Some(Arc::new(source));
        self
    }

    /// Sends this token with each request.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.token = Some(token.into());
        self
    }

    /// Trusts these authorities for `https` endpoints, and no others. They are certificates in PEM, for example the
    /// content of `ca.crt`.
    pub fn authorities(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.authorities = Some(pem.into());
        self
    }

    /// Sends the token in this file instead. The file is read again every second. While it is missing, empty or not
    /// valid, the client keeps the last token and logs a warning.
    pub fn token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.files.token = Some(path.into());
        self
    }

    /// Trusts the authorities in this file instead, which is read again like the [`token_file`](Self::token_file).
    pub fn authorities_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.files.authorities = Some(path.into());
        self
    }

    /// Expects this name in the nodes' certificates, instead of the endpoint's host. Certificates of nodes always
    /// contain `node.quorate.internal`.
    pub fn server_name(mut self, name: impl Into<String>) -> Self {
        self.server_name = Some(name.into());
        self
    }

    /// How long a request may take, with all repetitions. The default is 4 s, which is longer than the cluster needs to
    /// elect a leader, and the maximum is 50 s. The wait for a lock or for quota comes in addition.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline.min(DEADLINE_MAX);
        self
    }

    /// What becomes of a check or a reservation without a decision. The default is [`OnUnavailable::Error`].
    pub fn on_unavailable(mut self, on_unavailable: OnUnavailable) -> Self {
        self.on_unavailable = on_unavailable;
        self
    }

    /// Calls this function once for each check, reservation and report that ends, for example to count those that were
    /// admitted without a decision. It must not block. If it panics, the result of the call is unchanged.
    pub fn observe(mut self, hook: impl Fn(&Observation<'_>) + Send + Sync + 'static) -> Self {
        self.hook = Some(Arc::new(hook));
        self
    }

    /// Checks the settings. The client connects with its first request.
    ///
    /// # Errors
    /// [`Error::Invalid`]: there is no endpoint, an `https` endpoint without authorities, or a value or file that is
    /// not valid.
    pub fn build(self) -> Result<Client, Error> {
        self.build_with(Nodes::new)
    }

    fn build_with(self, nodes_of: impl FnOnce(Vec<Origin>) -> Nodes) -> Result<Client, Error> {
        let origins = self.endpoints.into_iter().collect::<Result<Vec<_>, _>>()?;
        if origins.is_empty() {
            return Err(Error::Invalid("the client has no endpoint; add one, such as http://quorate:20001".to_owned()));
        }
        let has_authorities =
            self.authorities.is_some() || self.files.authorities.is_some() || self.credentials.is_some();
        if !has_authorities && origins.iter().any(|origin| origin.is_tls) {
            let text = "an https endpoint needs authorities to trust; add the content of ca.crt";
            return Err(Error::Invalid(text.to_owned()));
        }
        let identity = Identity {
            authorization: self.token.as_deref().map(authorization).transpose().map_err(Error::Invalid)?,
            tls: Arc::new(tls::config(self.authorities.as_deref().unwrap_or_default())?),
        };
        let identities = Identities { base: self.files.watch(identity)?, source: self.credentials };
        let Self { hook, is_in_order, prefers_leader, combines, server_name, deadline, on_unavailable, .. } = self;
        let nodes = Arc::new(nodes_of(origins.clone()));
        let connect_timeout = if is_in_order { CONNECT_ONCE_TIMEOUT } else { CONNECT_TIMEOUT };
        let connect = |origin| Connections::new(origin, Arc::clone(&nodes), server_name.as_deref(), connect_timeout);
        let connections = origins.iter().map(|origin| connect(origin).map(Arc::new)).collect::<Result<_, _>>()?;
        let prefers_leader = prefers_leader && !is_in_order;
        let transport = Arc::new(Transport { nodes, connections, identities, prefers_leader });
        let fails_open = on_unavailable == OnUnavailable::Allow;
        let prober = fails_open.then(|| Arc::new(Prober::new(Arc::clone(&transport), deadline)));
        let activity = Arc::default();
        let throttle = Throttle::default();
        let caller = Caller {
            transport,
            prober,
            activity,
            flood: Flood::default(),
            backlog: Semaphore::new(BACKLOG_MAX),
            nonce: LatestNonce::default(),
            throttle,
            hook,
            deadline,
            is_in_order,
            combines,
            on_unavailable,
        };
        Ok(Client { caller: Arc::new(caller), fails_with: PhantomData })
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use parking_lot::Mutex;
    use quorate_harness::cluster::{TIMEOUT, eventually};
    use tokio::net::TcpListener;

    use super::*;
    use crate::nodes::{RESOLVE_EVERY, Resolved};

    #[tokio::test]
    async fn name_with_one_address_is_followed_although_its_old_address_still_answers() {
        let serve = async |name: &'static str| {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || name)).into_future());
            address
        };
        let old = serve("old").await;
        let new = serve("new").await;
        let address = Arc::new(Mutex::new(old));
        let record = Arc::clone(&address);
        let resolver = move |_: &Origin| -> Resolved { Box::pin(std::future::ready(Ok(vec![*record.lock()]))) };
        let builder = Client::builder().endpoint("http://quorate").deadline(TIMEOUT);
        let client = builder.build_with(|origins| Nodes::with_resolver(origins, Box::new(resolver))).unwrap();
        let ask = async || client.send(&Call::new(Method::GET, "/")).await.unwrap().into_body();
        assert_eq!(ask().await, "old");

        *address.lock() = new;
        tokio::time::pause();
        tokio::time::advance(RESOLVE_EVERY).await;
        tokio::time::resume();
        let has_moved = async || if ask().await == "new" { Ok(()) } else { Err("the old one answers".to_owned()) };
        eventually(TIMEOUT, "calls go to the new address", has_moved).await;
        assert_eq!([ask().await, ask().await], ["new"; 2]);
    }
}
