//! The HTTP client of the limiter nodes: one method for each call, with a deadline and a bounded response. It never
//! retries. The caller observes the cluster again and decides. Whether a call is encrypted depends only on the pod's
//! template: a client that tried without encryption could be misled.

pub mod bindings;
pub mod overrides;
mod secure;
mod settings;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Body as _;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, StatusCode};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{Builder, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use k8s_openapi::api::core::v1::Pod;
use quorate_api::error::with_causes;
use quorate_api::http::{
    BootstrapAnswer, BootstrapBody, ClusterAnswer, DecommissionAnswer, ErrorCode, Fault, HexId, InitialMember,
    PolicyChanged, PolicySet, ReceivedError,
};
use quorate_api::spec::PolicyMetadata;
use quorate_api::usage::DeniedAnswer;
use quorate_limits::{Owner, PolicyName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::keys::Keys;
use crate::names::ClusterKey;
use crate::ports::{ADMIN_PORT, HTTP_PORT};
use crate::template_generation::Generation;
use secure::SecureClients;

/// The deadline of a connection attempt. The address of a deleted pod does not respond at all.
const CONNECT_DEADLINE: Duration = Duration::from_secs(1);
/// The deadline of a read. The node queries the other members meanwhile, for at most 300 ms.
const READ_DEADLINE: Duration = Duration::from_secs(2);
/// The deadline for reading all policies, which may have [`ANSWER_BYTES_MAX`].
const POLICIES_DEADLINE: Duration = Duration::from_mins(1);
/// The deadline of a change; the node itself gives up after 10 s.
const CHANGE_DEADLINE: Duration = Duration::from_secs(12);
/// The timeout of a change grows by one second for this many bytes of its body, like the node's own deadline.
const BYTES_PER_SECOND: u64 = 128 << 10;
/// But no longer than this: a controller that makes no progress for two minutes counts as hanging.
const TRANSFER_MAX: Duration = Duration::from_secs(90);
/// Idle connections are closed after this time, or up to twice that. A node would keep them for ten minutes.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Maximum size of a response in bytes. All policies of a cluster fit, including what the node adds to each.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Maximum length in bytes of a node's error message within an error.
const MESSAGE_BYTES_MAX: usize = 2048;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub pod: String,
    /// May be reused for another pod, so requests for a change name the cluster or node that they are for.
    pub ip: IpAddr,
    /// The cluster whose keys encrypt all calls, which then use the admin port. `None` for a pod of the first
    /// generation, which has no keys, and whose reads use the clients' port.
    pub secured_by: Option<ClusterKey>,
}

impl Target {
    /// The node of a pod. It can be called from the moment the pod has an address, even before its phase is `Running`,
    /// until the pod has terminated, because another pod may then have its address.
    pub fn of(pod: &Pod) -> Option<Self> {
        let status = pod.status.as_ref()?;
        if matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")) {
            return None;
        }
        let secured_by = match Generation::of_pod(&pod.metadata) {
            Generation::One => None,
            Generation::Two | Generation::Three => Some(ClusterKey::by_label(pod)?),
        };
        Some(Self { pod: pod.metadata.name.clone()?, ip: status.pod_ip.as_ref()?.parse().ok()?, secured_by })
    }

    /// Whether the response came from this pod, and not from another that now has its address.
    pub fn is_sender_of(&self, answer: &ClusterAnswer) -> bool {
        let own = answer.members.iter().find(|member| member.id == answer.node);
        own.is_none_or(|member| member.name == self.pod)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// For clients, and for the operator's reads from pods of the first generation.
    pub http: u16,
    /// For changes, and for reads from later generations. Clients that exhaust their connections do not affect it.
    pub admin: u16,
}

impl Default for Ports {
    /// The ports of the pods that the operator creates.
    fn default() -> Self {
        Self { http: HTTP_PORT, admin: ADMIN_PORT }
    }
}

/// An HTTP client for all nodes. Clones share its connections.
#[derive(Clone, Debug)]
pub struct Limiters {
    plain: Client<HttpConnector, Full<Bytes>>,
    secure: SecureClients,
    ports: Ports,
}

impl Limiters {
    pub fn new(ports: Ports) -> Self {
        Self { plain: pool().build(connector()), secure: SecureClients::default(), ports }
    }

    /// Calls the nodes of this cluster with a certificate that these keys prove, from now on.
    ///
    /// # Errors
    /// Why no certificate can be issued.
    pub fn set_keys(&self, cluster: &ClusterKey, keys: &Keys) -> Result<(), String> {
        self.secure.set(cluster, keys)
    }

    pub fn forget_keys(&self, cluster: &ClusterKey) {
        self.secure.forget(cluster);
    }

    /// The members as this node sees them, with the progress that each reports.
    pub async fn cluster(&self, target: &Target) -> Result<ClusterAnswer, CallError> {
        self.read(target, "/v1/cluster", READ_DEADLINE).await
    }

    /// The policies that this node has applied, of all owners.
    pub async fn policies(&self, target: &Target) -> Result<PolicyRows, CallError> {
        self.read(target, "/v1/policies", POLICIES_DEADLINE).await
    }

    /// How often each policy denied on this node since its start, by `namespace/name`.
    pub async fn denied(&self, target: &Target) -> Result<DeniedAnswer, CallError> {
        self.read(target, "/v1/denied", READ_DEADLINE).await
    }

    /// Changes policies of the owner. They are in effect when the call returns.
    pub async fn apply_policies<P: Serialize>(
        &self,
        target: &Target,
        set: &PolicySet<P>,
    ) -> Result<PolicyChanged, CallError> {
        self.change(target, Method::POST, "/v1/policies:apply", Some(set)).await
    }

    /// Creates a cluster with exactly these members (id to pod). Repeating it with the same members is not an error.
    pub async fn bootstrap(
        &self,
        target: &Target,
        members: &BTreeMap<u64, String>,
    ) -> Result<BootstrapAnswer, CallError> {
        let members = members.iter().map(|(id, name)| InitialMember { id: HexId(*id), name: name.clone() }).collect();
        self.change(target, Method::POST, "/v1/cluster/bootstrap", Some(&BootstrapBody { members })).await
    }

    /// Requests the removal of the member. Repeating it is not an error.
    pub async fn decommission(&self, target: &Target, member: HexId) -> Result<DecommissionAnswer, CallError> {
        self.change(target, Method::PUT, &format!("/v1/cluster/members/{member}/decommission"), None::<&()>).await
    }

    /// Like [`Self::decommission`], and two remaining members both keep voting. Nodes before 0.6 ignore the query.
    pub async fn replace_member(&self, target: &Target, member: HexId) -> Result<DecommissionAnswer, CallError> {
        let path = format!("/v1/cluster/members/{member}/decommission?replace=true");
        self.change(target, Method::PUT, &path, None::<&()>).await
    }

    async fn read<A: DeserializeOwned>(&self, target: &Target, path: &str, deadline: Duration) -> Result<A, CallError> {
        let port = if target.secured_by.is_some() { self.ports.admin } else { self.ports.http };
        self.call(target, port, Method::GET, path, Ok(Vec::new()), deadline).await
    }

    async fn change<A: DeserializeOwned>(
        &self,
        target: &Target,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<A, CallError> {
        let body = body.map_or(Ok(Vec::new()), serde_json::to_vec);
        let bytes = body.as_ref().map_or(0, Vec::len) as u64;
        let deadline = CHANGE_DEADLINE + Duration::from_secs(bytes / BYTES_PER_SECOND).min(TRANSFER_MAX);
        self.call(target, self.ports.admin, method, path, body, deadline).await
    }

    async fn call<A: DeserializeOwned>(
        &self,
        target: &Target,
        port: u16,
        method: Method,
        path: &str,
        body: serde_json::Result<Vec<u8>>,
        deadline: Duration,
    ) -> Result<A, CallError> {
        let address = SocketAddr::new(target.ip, port);
        let route = format!("{method} {path}");
        let scheme = if target.secured_by.is_some() { "https" } else { "http" };
        let exchange = async {
            let request = Request::builder()
                .method(method)
                .uri(format!("{scheme}://{address}{path}"))
                .header(CONTENT_TYPE, "application/json")
                .body(Full::from(body.map_err(|error| Failure::NotSent(error.to_string()))?))
                .map_err(|error| Failure::NotSent(error.to_string()))?;
            tokio::time::timeout(deadline, self.exchange(target, request)).await.map_err(|_| Failure::Late(deadline))?
        };
        exchange.await.map_err(|failure| CallError { pod: target.pod.clone(), address, route, failure })
    }

    async fn exchange<A: DeserializeOwned>(
        &self,
        target: &Target,
        request: Request<Full<Bytes>>,
    ) -> Result<A, Failure> {
        let response = match &target.secured_by {
            None => self.plain.request(request),
            Some(cluster) => {
                let client = self.secure.get(cluster);
                client
                    .ok_or_else(|| Failure::NotSent(format!("the keys of {cluster} are not known yet")))?
                    .request(request)
            }
        };
        let response = response.await.map_err(|error| {
            let text = with_causes(&error);
            if error.is_connect() { Failure::NotSent(text) } else { Failure::BrokeOff(text) }
        })?;
        let status = response.status();
        if response.body().size_hint().lower() > ANSWER_BYTES_MAX as u64 {
            return Err(Failure::TooLong);
        }
        let body = match Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => return Err(Failure::TooLong),
            Err(error) => return Err(Failure::BrokeOff(with_causes(&*error))),
        };
        if !status.is_success() {
            return Err(refusal(status, &body));
        }
        serde_json::from_slice(&body).map_err(|error| Failure::Unreadable(error.to_string()))
    }
}

fn connector() -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT_DEADLINE));
    connector.set_nodelay(true);
    connector
}

/// The addresses of pods change. Without a timer, idle connections would never be closed.
fn pool() -> Builder {
    let mut pool = Client::builder(TokioExecutor::new());
    pool.pool_idle_timeout(IDLE_MAX).pool_timer(TokioTimer::new());
    pool
}

/// `GET /v1/policies`, without the fields that differ between versions of the limiter.
#[derive(Clone, Debug, Deserialize)]
pub struct PolicyRows {
    /// The revision of the whole table.
    pub revision: u64,
    pub policies: Vec<PolicyRow>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct PolicyRow {
    pub metadata: PolicyMetadata,
    /// As text, which takes a tenth of the memory of a tree.
    pub spec: Box<RawValue>,
    /// The revision at which it took effect.
    pub revision: u64,
    pub owner: Owner,
}

impl PolicyRow {
    pub fn name(&self) -> PolicyName {
        let PolicyMetadata { namespace, name } = self.metadata.clone();
        PolicyName { namespace: namespace.unwrap_or_default(), name: name.unwrap_or_default() }
    }
}

/// Why a node did not return a valid response in time. A change may have been made nevertheless, unless the failure is
/// [`Failure::NotSent`] or [`Failure::Refused`].
#[derive(Clone, Debug, thiserror::Error)]
#[error("pod {pod} at {address}, {route}: {failure}")]
pub struct CallError {
    pub pod: String,
    pub address: SocketAddr,
    /// The HTTP method and path.
    pub route: String,
    pub failure: Failure,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("cannot connect: {0}")]
    NotSent(String),
    /// The connection was closed after the request was sent.
    #[error("the connection was closed: {0}")]
    BrokeOff(String),
    #[error("no response within {0:?}")]
    Late(Duration),
    #[error("the response has more than {} bytes", ANSWER_BYTES_MAX)]
    TooLong,
    #[error("answered {status}: {message}")]
    Refused {
        status: StatusCode,
        /// `None` if this operator does not know the cause.
        code: Option<ErrorCode>,
        message: String,
        /// The invalid fields of the body, if that was the cause.
        faults: Vec<Fault>,
    },
    #[error("this operator cannot parse the response: {0}")]
    Unreadable(String),
}

/// Parses the body of a rejection, and truncates its message to a length that fits a condition.
fn refusal(status: StatusCode, body: &[u8]) -> Failure {
    let received =
        ReceivedError::parse(body).unwrap_or_else(|| ReceivedError::new(String::from_utf8_lossy(body), None));
    let code = received.code();
    let mut message = received.error;
    if let Some((end, _)) = message.char_indices().find(|(at, _)| *at >= MESSAGE_BYTES_MAX) {
        message.truncate(end);
        message.push('…');
    }
    Failure::Refused { status, code, message, faults: received.faults }
}

#[cfg(test)]
mod tests;
