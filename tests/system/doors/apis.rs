//! All APIs at the same time, each used as its clients use it, with one common quota.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Client, limit};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, RateLimitRequest};
use serde_json::{Value, json};

/// The key that distinguishes clients. `/rate` and `/example` each have a fixed domain, so no quota applies to both.
/// All other APIs accept any domain.
#[derive(Clone, Copy)]
pub(super) enum QuotaDomain {
    Clients,
    Buckets,
}

impl QuotaDomain {
    fn domain(self) -> &'static str {
        match self {
            Self::Clients => "default",
            Self::Buckets => "bucket",
        }
    }

    fn key(self) -> &'static str {
        match self {
            Self::Clients => "client_id",
            Self::Buckets => "api_id",
        }
    }

    /// Three nodes, whose `/v1/authorize` counts by this key.
    pub(super) async fn cluster(self) -> Cluster {
        ClusterBuilder::new(3)
            .under_load()
            .set("AUTHORIZE_DESCRIPTORS", format!("{}=header:X-Client-Id", self.key()))
            .start()
            .await
    }

    /// Creates a policy `namespace/name` that allows each client this number of hits per day.
    pub(super) async fn put_policy(self, cluster: &Cluster, name: [&str; 2], hits: u64) {
        let policy = json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaPolicy",
            "metadata": { "namespace": name[0], "name": name[1] },
            "spec": {
                "domain": self.domain(),
                "countBy": [self.key()],
                "limits": [limit("FixedWindow", hits, "24h")],
            },
        });
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    }

    /// The id of a new client.
    pub(super) async fn client(self, cluster: &Cluster, name: &str) -> String {
        match self {
            Self::Clients => name.to_owned(),
            Self::Buckets => {
                let created = cluster.node(0).client().post("/bucket", &json!({ "name": name })).await.unwrap();
                created.expect_status(201).json::<Value>()["id"].as_str().unwrap().to_owned()
            }
        }
    }

    fn descriptor(self, id: &str) -> Value {
        json!([{ "key": self.key(), "value": id }])
    }

    /// The remaining quota of a client in a policy.
    pub(super) async fn remaining(self, cluster: &Cluster, id: &str, policy: &str) -> u64 {
        let body = json!({ "domain": self.domain(), "descriptors": [self.descriptor(id)], "hits": 0 });
        let response = cluster.node(0).client().post("/v1/check", &body).await.unwrap().json::<Value>();
        let limits = response["limits"].as_array().unwrap();
        let limit = limits.iter().find(|limit| limit["policy"] == policy).unwrap_or_else(|| panic!("{response}"));
        limit["remaining"].as_u64().unwrap()
    }
}

/// The result for one hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Admitted,
    Denied,
    /// The API reported that there was no decision.
    Unavailable,
    /// A gateway reported that it got no response.
    GatewayError,
}

/// The gateways in front of a cluster, configured by the recipes.
pub(super) struct ApiGateways {
    quota: QuotaDomain,
    timeout: Duration,
    nginx: Gateway,
    envoy: Gateway,
    ext_authz: Gateway,
    _backend: Backend,
}

/// One connection to an API.
pub(super) struct ApiConnection {
    /// Its name in the printed figures.
    pub name: &'static str,
    /// The label in the node's metrics, for APIs that are called directly.
    pub label: Option<&'static str>,
    /// The status that stands for a missing decision.
    unavailable_status: u16,
    /// The status by which a gateway reports that it got no response.
    gateway_error_status: Option<u16>,
    request: ApiRequest,
}

#[allow(clippy::large_enum_variant, reason = "there are only a few")]
enum ApiRequest {
    Http { client: Client, method: Method, path: String, body: Value },
    Grpc { connection: GrpcConnection, request: RateLimitRequest },
}

impl ApiGateways {
    /// Starts the gateways. They, and direct calls of the same APIs, wait this long for a decision. Other APIs always
    /// wait 3 s.
    pub(super) async fn open(cluster: &Cluster, quota: QuotaDomain, timeout: Duration) -> Self {
        let backend = Backend::start(cluster).await;
        let grpc: Vec<_> = cluster.nodes().iter().map(Node::grpc).collect();
        let data = cluster.addresses();
        let query = format!("domain={}&timeout={}ms", quota.domain(), timeout.as_millis());
        let authorize = [("domain=edge", query.as_str())];
        let (domain, wait) = (format!("domain: {}", quota.domain()), format!("timeout: {}s", timeout.as_secs_f64()));
        let key = format!("descriptor_key: {}", quota.key());
        let service = [("domain: edge", domain.as_str()), ("timeout: 4s", &wait), ("descriptor_key: client_id", &key)];
        Self {
            quota,
            timeout,
            nginx: Gateway::nginx(cluster, 0, "nginx-403.conf", &backend, &data, &authorize).await,
            envoy: Gateway::envoy(cluster, 0, "envoy-rate-limit-service.yaml", &backend, &grpc, &service).await,
            ext_authz: Gateway::envoy(cluster, 1, "envoy-ext-authz.yaml", &backend, &data, &authorize).await,
            _backend: backend,
        }
    }

    /// Opens a new connection to each API for a client. APIs that are called directly use these nodes, the first one
    /// first.
    pub(super) async fn connect(&self, nodes: &[&Node], id: &str) -> Vec<ApiConnection> {
        let check = json!({ "domain": self.quota.domain(), "descriptors": [self.quota.descriptor(id)] });
        let batch = json!({ "checks": vec![check.clone(); 5] });
        let authorize = format!("/v1/authorize?domain={}&timeout={}ms", self.quota.domain(), self.timeout.as_millis());
        let (get, post) = (Method::GET, Method::POST);
        let domain_api = match self.quota {
            QuotaDomain::Clients => {
                ("/rate/increment", "http", 503, &post, format!("/rate/increment?client_id={id}"), &Value::Null)
            }
            QuotaDomain::Buckets => ("/example", "bucket", 503, &get, "/example".to_owned(), &Value::Null),
        };
        let direct = [
            domain_api,
            ("/v1/check", "http", 503, &post, "/v1/check".to_owned(), &check),
            // A batch returns 200, and each of its results contains a decision.
            ("/v1/check in batches", "http", 200, &post, "/v1/check".to_owned(), &batch),
            ("/v1/authorize", "authorize", 429, &get, authorize, &Value::Null),
        ];
        let http = |client: Client, method: &Method, path: String, body: &Value| ApiRequest::Http {
            client: client.header("x-client-id", id.as_bytes()),
            method: method.clone(),
            path,
            body: body.clone(),
        };
        let direct = direct.into_iter().zip(nodes.iter().cycle()).map(
            |((name, label, unavailable_status, method, path, body), node)| {
                let client = node.client().header("x-api-id", id.as_bytes());
                ApiConnection {
                    name,
                    label: Some(label),
                    unavailable_status,
                    gateway_error_status: None,
                    request: http(client, method, path, body),
                }
            },
        );
        let gateways = [
            ("nginx", 503, 500, &self.nginx),
            ("Envoy", 429, 500, &self.envoy),
            ("Envoy's ext_authz", 429, 503, &self.ext_authz),
        ];
        let gateways = gateways.map(|(name, unavailable_status, gateway_error_status, gateway)| {
            let request = http(Client::new(gateway.address), &get, "/".to_owned(), &Value::Null);
            ApiConnection {
                name,
                label: None,
                unavailable_status,
                gateway_error_status: Some(gateway_error_status),
                request,
            }
        });
        let request = RateLimitRequest {
            domain: self.quota.domain().to_owned(),
            ..RateLimitRequest::of(vec![Descriptor::of(&[(self.quota.key(), id)])])
        };
        let connection = GrpcConnection::open(nodes[0].grpc()).await.unwrap().with_timeout(self.timeout);
        let request = ApiRequest::Grpc { connection, request };
        let service = ApiConnection {
            name: "the rate limit service",
            label: Some("rls"),
            unavailable_status: 429,
            gateway_error_status: None,
            request,
        };
        direct.chain(gateways).chain([service]).collect()
    }
}

impl ApiConnection {
    /// Sends one request, and returns its decision, or the decisions of a batch. Panics if the API must not return such
    /// a response.
    pub(super) async fn send(&mut self) -> Vec<Decision> {
        let (status, decision, body) = match &mut self.request {
            ApiRequest::Http { client, method, path, body } => {
                let body = if body.is_null() { Bytes::new() } else { Bytes::from(body.to_string()) };
                let response = client.send(method.clone(), path, body).await.unwrap();
                (response.status, response.header("x-ratelimit-decision").to_owned(), response.body)
            }
            ApiRequest::Grpc { connection, request } => {
                let response = connection.should_rate_limit(request).await;
                let status = if response.overall_code == OK { 200 } else { 429 };
                (status, response.headers()["x-ratelimit-decision"].to_owned(), Bytes::new())
            }
        };
        let batch = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        if let Some(results) = batch["results"].as_array() {
            assert_eq!(status, self.unavailable_status, "{batch}");
            return results.iter().map(batch_decision).collect();
        }
        vec![match (status, decision.as_str()) {
            // nginx does not forward the limiter's headers for an admitted request.
            (200, decision) if decision == "admit" || (decision.is_empty() && self.name == "nginx") => {
                Decision::Admitted
            }
            // `/rate/increment` returns 200 for a denial too.
            (200 | 429, "deny") => Decision::Denied,
            (status, "unavailable") if status == self.unavailable_status => Decision::Unavailable,
            (status, "") if Some(status) == self.gateway_error_status => Decision::GatewayError,
            other => panic!("{}: {other:?}: {}", self.name, String::from_utf8_lossy(&body)),
        }]
    }
}

fn batch_decision(result: &Value) -> Decision {
    match (result["admitted"].as_bool(), result["error"].as_str()) {
        (Some(true), None) => Decision::Admitted,
        (Some(false), None) => Decision::Denied,
        (None, Some(_)) => Decision::Unavailable,
        other => panic!("{other:?}"),
    }
}
