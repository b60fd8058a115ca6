//! Nodes with the policy `default/p` and the binding `default/api` in files, Envoy in front of them, and its clients.

use std::convert::Infallible;
use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::{Body, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_client::hashed_key;
use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::client::{Client, HttpResponse};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::overrides::{BillingDay, date};
use ring::hmac;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::backend::{FIRST_EVENT, LAST_EVENTS, Model};

pub const RESERVE: u64 = 400;
pub const MODEL_RESERVE: u64 = 4000;
const SECRET: &[u8] = b"the key of the issuer in these tests";

/// Changes to the recipe.
pub const NAMED_BINDING: &str = "initial_metadata: [{key: x-quorate-binding, value: default/api}]";
pub const PATIENT: (&str, &str) = ("message_timeout: 4s", "message_timeout: 11s");
/// An error of the stream would let a request pass uncounted.
pub const FAIL_OPEN: (&str, &str) = ("failure_mode_allow: false", "failure_mode_allow: true");
pub const HTTP2_BACKEND: (&str, &str) = (
    "  - name: backend\n",
    r#"  - name: backend
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {max_concurrent_streams: 200}}
"#,
);

/// Monthly limits named `requests` and `tokens`.
pub fn monthly(requests: u64, tokens: u64) -> Vec<Value> {
    let [mut requests, mut tokens] = [requests, tokens].map(|limit| BillingDay::in_days(14).limit(limit));
    (requests["name"], tokens["name"], tokens["unit"]) = ("requests".into(), "tokens".into(), "tokens".into());
    vec![requests, tokens]
}

/// It counts by the claim `org`. `fields` are added to its spec.
pub fn binding(fields: &Value) -> Value {
    let keys = json!([{"key": "client_id", "from": "Claim", "name": "org"}]);
    // The longest, because tests share their host with others.
    let mut spec = json!({"domain": "default", "timeout": "10s", "keys": keys});
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": "api"}, "spec": spec})
}

/// The fields of a binding that reads tokens from the body.
pub fn json_costs() -> Value {
    json!({"costs": [{"unit": "tokens", "reserve": RESERVE, "from": "ResponseJson", "name": "/usage/total_tokens"}]})
}

/// The value of `Authorization` with these claims.
pub fn bearer(mut claims: Value) -> String {
    claims["iss"] = "https://login.example.com".into();
    let [header, claims] = [json!({"alg": "HS256"}), claims].map(|it| BASE64_URL_SAFE_NO_PAD.encode(it.to_string()));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), format!("{header}.{claims}").as_bytes());
    format!("Bearer {header}.{claims}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

pub struct Scene {
    pub envoy: Gateway,
    pub model: Arc<Model>,
    pub backend: Backend,
    pub cluster: Cluster,
}

impl Scene {
    /// With one node.
    pub async fn start(limits: Vec<Value>, fields: &Value, changes: &[(&str, &str)]) -> Self {
        Self::of(ClusterBuilder::new(1), &account_policy(&limits.into(), &[]), fields, changes).await
    }

    pub async fn of(nodes: ClusterBuilder, policy: &Value, fields: &Value, changes: &[(&str, &str)]) -> Self {
        let cluster = with_files(nodes, &[policy.clone(), binding(fields)]).await;
        cluster.start_nodes(..).await;
        for node in cluster.nodes() {
            date(node).await;
        }
        Self::before(cluster, changes).await
    }

    /// Starts the backend and Envoy for a running cluster.
    pub async fn before(cluster: Cluster, changes: &[(&str, &str)]) -> Self {
        let model = Model::new();
        let backend = Backend::serving(&cluster, model.routes()).await;
        Self { envoy: envoy(&cluster, 0, &backend, changes).await, model, backend, cluster }
    }

    /// The same with an Envoy that knows only the first node.
    pub async fn before_first_node(cluster: Cluster) -> Self {
        let model = Model::new();
        let backend = Backend::serving(&cluster, model.routes()).await;
        Self { envoy: envoy_for(&cluster, &cluster.nodes()[..1], 0, &backend, &[]).await, model, backend, cluster }
    }

    /// One node behind the recipe for token budgets. The binding counts the tokens of models by the digest of an API key.
    pub async fn for_models(tokens: u64, fields: &Value, changes: &[(&str, &str)]) -> Self {
        Self::for_models_with(account_policy(&monthly(100_000, tokens).into(), &[]), fields, changes).await
    }

    /// The same with another policy.
    pub async fn for_models_with(policy: Value, fields: &Value, changes: &[(&str, &str)]) -> Self {
        Self::for_models_on(ClusterBuilder::new(1), policy, fields, changes).await
    }

    /// The same with other settings of the node.
    pub async fn for_models_on(nodes: ClusterBuilder, policy: Value, fields: &Value, changes: &[(&str, &str)]) -> Self {
        let mut binding = binding(&json!({
            "keys": [{"key": "client_id", "from": "HeaderDigest", "name": "Authorization"}],
            "costs": [{"unit": "tokens", "reserve": MODEL_RESERVE, "from": "ModelUsage"}],
        }));
        binding["spec"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let cluster = with_files(nodes.under_load(), &[policy, binding]).await;
        cluster.start_nodes(..).await;
        date(cluster.node(0)).await;
        Self::with_api_keys(cluster, changes).await
    }

    /// Starts the backend, and Envoy with the recipe for token budgets.
    pub async fn with_api_keys(cluster: Cluster, changes: &[(&str, &str)]) -> Self {
        let model = Model::new();
        let backend = Backend::serving(&cluster, model.routes()).await;
        let (nodes, changes) = ([cluster.node(0).grpc()], [&[PATIENT], changes].concat());
        let envoy = Gateway::envoy(&cluster, 0, "envoy-token-budget.yaml", &backend, &nodes, &changes).await;
        Self { envoy, model, backend, cluster }
    }

    pub fn with_key(&self, key: &str) -> Client {
        Client::new(self.envoy.address)
            .with_timeout(TIMEOUT)
            .header("authorization", format!("Bearer {key}").as_bytes())
    }

    /// The tokens in the account of an API key, once it has no reservation.
    pub async fn tokens_of(&self, key: &str) -> u64 {
        self.used(&hashed_key(key)).await.1
    }

    pub fn node(&self) -> &Node {
        self.cluster.nodes().iter().find(|node| node.is_running()).unwrap()
    }

    pub fn client(&self, org: &str) -> Client {
        client(&self.envoy, json!({"org": org}))
    }

    pub async fn get(&self, org: &str, path: &str) -> HttpResponse {
        self.client(org).get(path).await.unwrap()
    }

    /// Sends a request on a new connection, and returns with the response's headers. Dropping the response closes it.
    pub async fn open(
        &self,
        request: Request<impl Body<Data = Bytes, Error = Infallible> + Send + 'static>,
    ) -> Response<Incoming> {
        let stream = TokioIo::new(TcpStream::connect(self.envoy.address).await.unwrap());
        let (mut sender, connection) = http1::handshake(stream).await.unwrap();
        tokio::spawn(connection.with_upgrades());
        timeout(TIMEOUT, sender.send_request(request)).await.unwrap().unwrap()
    }

    pub async fn connect_http2<B>(&self) -> http2::SendRequest<B>
    where
        B: Body<Data = Bytes, Error = Infallible> + Send + Unpin + 'static,
    {
        let stream = TokioIo::new(TcpStream::connect(self.envoy.address).await.unwrap());
        let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(connection);
        sender
    }

    /// Opens `/events/NAME`, and reads its first event. Returns the status if that is not 200.
    pub async fn events(&self, org: &str, name: &str) -> Result<Events, u16> {
        Events::begin(self.open(request(org, &format!("/events/{name}"))).await).await
    }

    /// The requests and tokens in a client's account, once it has no reservation.
    pub async fn used(&self, org: &str) -> (u64, u64) {
        eventually(TIMEOUT, "all is settled", async || match self.account(org).await {
            [(requests, 0), (tokens, 0)] => Ok((requests, tokens)),
            account => Err(format!("{account:?}")),
        })
        .await
    }

    /// What a client has used and reserved: of requests, and of tokens.
    pub async fn account(&self, org: &str) -> [(u64, u64); 2] {
        let periods = periods(&mut self.node().admin_client(), "").await;
        ["requests", "tokens"].map(|name| {
            let period = periods.iter().find(|period| period.client_id() == org && period.name == name);
            period.map_or((0, 0), |period| (period.used, period.reserved))
        })
    }

    /// Sends requests of the client `probe` until each node has decided one, and waits for the end of their streams. Envoy
    /// listens after its first health check, and may begin to use the other nodes a second later.
    pub async fn wait_until_envoy_uses_all_nodes(&self) {
        let mut probe = self.client("probe");
        for node in self.cluster.nodes() {
            eventually(TIMEOUT, "Envoy uses the node", async || {
                probe.get("/").await.unwrap();
                has_decided(node, 1).await
            })
            .await;
        }
        for node in self.cluster.nodes() {
            expect_metric(node, "quorate_ext_proc_streams", 0).await;
        }
    }

    /// Waits until the first running node has a metric with this value.
    pub async fn expect_metric(&self, name: &str, expected: u64) {
        expect_metric(self.node(), name, expected).await;
    }
}

/// Succeeds if the node has made at least `min` decisions for Envoy's external processing.
pub async fn has_decided(node: &Node, min: u64) -> Result<(), String> {
    let decisions = node.client().metric(r#"quorate_decision_seconds_count{door="ext_proc"}"#).await?;
    if decisions >= min { Ok(()) } else { Err(format!("{decisions} decisions")) }
}

async fn expect_metric(node: &Node, name: &str, expected: u64) {
    eventually(TIMEOUT, name, async || match Client::new(node.health()).metric(name).await? {
        value if value == expected => Ok(()),
        value => Err(format!("{value}, not {expected}")),
    })
    .await;
}

/// A cluster that reads these documents from files when it is started.
pub async fn with_files(nodes: ClusterBuilder, documents: &[Value]) -> Cluster {
    let cluster = nodes.set("POLICIES", "{dir}/quotas.yaml").build().await;
    let documents: Vec<_> = documents.iter().map(Value::to_string).collect();
    std::fs::write(cluster.dir().join("quotas.yaml"), documents.join("\n---\n")).unwrap();
    cluster
}

pub async fn envoy(cluster: &Cluster, number: u8, backend: &Backend, changes: &[(&str, &str)]) -> Gateway {
    envoy_for(cluster, cluster.nodes(), number, backend, changes).await
}

async fn envoy_for(
    cluster: &Cluster,
    nodes: &[Node],
    number: u8,
    backend: &Backend,
    changes: &[(&str, &str)],
) -> Gateway {
    let keys = cluster.dir().join("jwks.json");
    let key = json!({"kty": "oct", "alg": "HS256", "k": BASE64_URL_SAFE_NO_PAD.encode(SECRET)});
    std::fs::write(&keys, json!({"keys": [key]}).to_string()).unwrap();
    let own = [("/etc/envoy/jwks.json", keys.to_str().unwrap()), PATIENT];
    let nodes: Vec<_> = nodes.iter().map(Node::grpc).collect();
    Gateway::envoy(cluster, number, "envoy-ext-proc.yaml", backend, &nodes, &[&own, changes].concat()).await
}

pub fn client(envoy: &Gateway, claims: Value) -> Client {
    Client::new(envoy.address).with_timeout(TIMEOUT).header("authorization", bearer(claims).as_bytes())
}

pub fn request(org: &str, uri: &str) -> Request<Empty<Bytes>> {
    let request = Request::get(uri).header("host", "envoy").header("authorization", bearer(json!({"org": org})));
    request.body(Empty::new()).unwrap()
}

pub fn grpc_request(org: &str, path: &str) -> Request<Empty<Bytes>> {
    let request = Request::post(format!("http://envoy{path}")).header("authorization", bearer(json!({"org": org})));
    request.header("content-type", "application/grpc").header("te", "trailers").body(Empty::new()).unwrap()
}

pub fn uncounted(reason: &str) -> String {
    format!(r#"quorate_uncounted_requests_total{{door="ext_proc",reason="{reason}"}}"#)
}

pub fn settlements(cost: &str) -> String {
    format!(r#"quorate_ext_proc_settlements_total{{cost="{cost}"}}"#)
}

/// A response of `/events/NAME` after its first event.
#[derive(Debug)]
pub struct Events(Incoming);

impl Events {
    /// The backend sends nothing more until the test lets it, so this returns only if no chunk is held back.
    pub async fn begin(response: Response<Incoming>) -> Result<Self, u16> {
        if response.status() != 200 {
            return Err(response.status().as_u16());
        }
        let (mut body, mut first) = (response.into_body(), Vec::new());
        while first.len() < FIRST_EVENT.len() {
            first.extend(timeout(TIMEOUT, body.frame()).await.unwrap().unwrap().unwrap().into_data().unwrap());
        }
        assert_eq!(first, FIRST_EVENT.as_bytes());
        Ok(Self(body))
    }

    /// Whether the rest arrives whole.
    pub async fn completes(self) -> bool {
        timeout(TIMEOUT, self.0.collect()).await.unwrap().is_ok_and(|rest| rest.to_bytes() == LAST_EVENTS.concat())
    }
}
