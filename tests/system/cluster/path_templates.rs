//! Path templates, blocks and shared counters in the protocols of gateways. `tests/system/doors/spellings.rs` has real gateways.

use hyper::Method;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::gateways::recipe;
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, OVER_LIMIT, RateLimitRequest};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Authorize,
    Binding,
    Rls,
}

const PROTOCOLS: [Protocol; 3] = [Protocol::Authorize, Protocol::Binding, Protocol::Rls];

#[derive(Debug)]
struct Advice {
    decision: String,
    remaining: Option<u64>,
    retry_after: Option<u64>,
    should_retry: bool,
}

impl Advice {
    fn read<'a>(is_denied: bool, header: impl Fn(&'static str) -> &'a str) -> Self {
        assert_eq!(is_denied, header("x-ratelimit-decision") != "admit");
        Self {
            decision: header("x-ratelimit-decision").to_owned(),
            remaining: header("ratelimit").split(';').find_map(|part| part.strip_prefix("r=")?.parse().ok()),
            retry_after: header("retry-after").parse().ok(),
            should_retry: header("x-should-retry") != "false",
        }
    }
}

impl Protocol {
    async fn ask(self, node: &Node, client: &str, path: &str) -> Advice {
        let url = match self {
            Self::Authorize => "/v1/authorize",
            Self::Binding => "/v1/bindings/default/web/authorize",
            Self::Rls => {
                let request = RateLimitRequest::of(vec![Descriptor::of(&[("client_id", client), ("path", path)])]);
                let response = grpc(node).await.should_rate_limit(&request).await;
                let headers = response.headers();
                return Advice::read(response.overall_code == OVER_LIMIT, |name| {
                    headers.get(name).copied().unwrap_or_default()
                });
            }
        };
        let client = node.client().header("x-client-id", client.as_bytes());
        let response = client.header("x-forwarded-uri", path.as_bytes()).get(url).await.unwrap();
        Advice::read(response.status == 429, |name| response.header(name))
    }
}

async fn grpc(node: &Node) -> GrpcConnection {
    GrpcConnection::open(node.grpc()).await.unwrap()
}

async fn start(spec: Value) -> Cluster {
    let policy =
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "p"}, "spec": spec});
    let builder = ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", "client_id=header:X-Client-Id,path=uri");
    let cluster = dated_cluster(builder, &[policy]).await;
    let binding = recipe("binding.yaml").replace("domain: edge", "domain: default");
    let mut admin = cluster.node(0).admin_client();
    admin.send(Method::PUT, "/v1/bindings/default/web", binding.into()).await.unwrap().expect_status(200);
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn template_reads_8_kib_and_a_longer_path_is_denied_without_a_charge() {
    let cluster = start(json!({
        "match": [{"key": "path", "template": "/users/{id}/export"}],
        "onUnavailable": "Allow",
        "limits": [{"limit": 100, "window": "1h"}],
    }))
    .await;
    // Neither end of it shows what it is.
    let longest = format!("{:/^8192}", "users/1/export");
    let mut remaining = 100;
    for protocol in PROTOCOLS {
        let refused = protocol.ask(cluster.node(0), "a", &format!("{longest}/")).await;
        assert_eq!((refused.decision.as_str(), refused.should_retry), ("refused", false), "{protocol:?}");
        for path in ["/USERS/1/%65xport/", &longest, &format!("/users/1/export?{longest}")] {
            remaining -= 1;
            let advice = protocol.ask(cluster.node(0), "a", path).await;
            assert_eq!(advice.remaining, Some(remaining), "{protocol:?}: {path:.30}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn denial_in_one_protocol_blocks_the_client_in_all() {
    let cluster = start(json!({"limits": [{"limit": 1, "window": "1h", "blockFor": "24h"}]})).await;
    let node = cluster.node(0);
    for first in PROTOCOLS {
        let client = format!("{first:?}");
        assert_eq!(first.ask(node, &client, "/").await.decision, "admit");
        for protocol in [first].into_iter().chain(PROTOCOLS) {
            let denied = protocol.ask(node, &client, "/").await;
            assert_eq!((denied.decision.as_str(), denied.remaining, denied.should_retry), ("deny", Some(0), false));
            assert!(matches!(denied.retry_after, Some(86_000..=86_400)), "{protocol:?}: {denied:?}");
        }
    }
    let mut envoy = grpc(node).await;
    assert_eq!(envoy.process_headers("default/web", "a").await, None);
    let denial = envoy.process_headers("default/web", "a").await.unwrap();
    assert!(denial.contains("The client is blocked") && denial.contains("x-should-retry"), "{denial}");
    let no_hits = RateLimitRequest::of(vec![Descriptor::of(&[("client_id", "a")]).hits(0)]);
    assert_eq!(envoy.should_rate_limit(&no_hits).await.codes(), [OVER_LIMIT]);
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_for_everybody_takes_each_descriptor_that_is_not_empty() {
    let cluster = start(json!({"countBy": [], "limits": [{"limit": 5, "window": "1h"}]})).await;
    let node = cluster.node(0);
    for (protocol, remaining) in PROTOCOLS.into_iter().zip([4, 3, 2]) {
        // Without templates, no path is too long.
        let advice = protocol.ask(node, &format!("{protocol:?}"), &"/x".repeat(5000)).await;
        assert_eq!(advice.remaining, Some(remaining));
    }
    let mut envoy = grpc(node).await;
    assert_eq!(envoy.process_headers("default/web", "a").await, None);
    let request = RateLimitRequest::of(vec![Descriptor::of(&[]), Descriptor::of(&[("other", "x")])]);
    for code in [OK, OVER_LIMIT] {
        let response = envoy.should_rate_limit(&request).await;
        assert_eq!((response.codes(), response.remaining()), (vec![OK, code], vec![None, Some(0)]));
    }
}
