//! Tests with a real Traefik, configured by its recipe.

use hyper::Method;
use quorate_harness::certificates::{create_certificates, new_token};
use quorate_harness::cluster::{ClusterBuilder, figure};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::load::{count, statuses};
use serde_json::{Value, json};

use super::{PATH, cluster_without_quorum, decision, from_guide, put_edge_policy, put_edge_policy_as, remaining};

#[tokio::test(flavor = "multi_thread")]
async fn traefik_admits_exactly_the_limit() {
    const LIMIT: u64 = 300;
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    put_edge_policy(&cluster, LIMIT).await;
    let backend = Backend::start(&cluster).await;
    let traefik = Gateway::traefik(&cluster, 0, &backend, &cluster.addresses(), &[]).await;
    let statuses = statuses((0..16).map(|_| traefik.client("a")).collect(), PATH, 50).await;
    assert_eq!(count(&statuses, 200) as u64, LIMIT, "{statuses:?}");
    assert_eq!(count(&statuses, 429), statuses.len() - count(&statuses, 200));
    assert_eq!(remaining(&cluster, 1, "a").await, 0);
    figure(&format!("Traefik: exactly {LIMIT} of {} admitted", statuses.len()));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_counted_by_method_and_path_and_denials_reach_the_client() {
    let setting = "client_id=header:X-Client-Id,method=header:X-Forwarded-Method,path=uri";
    let cluster = ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", setting).start().await;
    put_edge_policy(&cluster, 3).await;
    let writes = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "writes"},
        "spec": {
            "domain": "edge",
            "match": [{"key": "method", "exact": "POST"}, {"key": "path", "prefix": "/admin"}],
            "countBy": ["client_id"],
            "limits": [{"name": "only", "algorithm": "FixedWindow", "limit": 1, "window": "1h"}],
        },
    });
    cluster.node(0).admin_client().put_policy(&writes).await.unwrap();
    let backend = Backend::start(&cluster).await;
    let traefik = Gateway::traefik(&cluster, 0, &backend, &cluster.addresses(), &[]).await;
    let mut client = traefik.client("a");
    for (method, uri, denied) in [
        (Method::POST, "/admin/users?page=1", None),
        (Method::POST, "/admin", Some("default/writes/only")),
        (Method::GET, "/admin", None),
        (Method::POST, "/shop?domain=nobodys", None),
        (Method::GET, "/", Some("default/edge/only")),
    ] {
        let response = client.send(method.clone(), uri, "a body".into()).await.unwrap();
        let Some(policy) = denied else {
            assert_eq!(response.status, 200, "{method} {uri}");
            assert!(response.text().starts_with("hello /"), "{}", response.text());
            continue;
        };
        assert_eq!(decision(&response), (429, "deny"), "{method} {uri}");
        assert_eq!(response.header("content-type"), "application/problem+json");
        assert_eq!(response.json::<Value>()["violated-policies"], json!([policy]));
        let headers = ["ratelimit-policy", "ratelimit", "retry-after"].map(|name| response.header(name));
        assert!(headers.iter().all(|value| !value.is_empty()), "{headers:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn limiter_without_a_quorum_or_down_traefik_answers_as_documented() {
    let cluster = cluster_without_quorum().await;
    let backend = Backend::start(&cluster).await;
    let short_timeout = [("domain=edge", "domain=edge&timeout=200ms")];
    let traefik = Gateway::traefik(&cluster, 0, &backend, &[cluster.node(0).data()], &short_timeout).await;
    assert_eq!(traefik.client("shut-a").get("/").await.unwrap().status, 429);
    assert_eq!(traefik.client("open-a").get("/").await.unwrap().status, 200);
    cluster.node(0).kill();
    let status = traefik.client("open-a").get("/").await.unwrap().status;
    assert!(matches!(status, 502 | 503), "{status}: before or after the next health check");
}

#[tokio::test(flavor = "multi_thread")]
async fn token_over_tls_counts_and_the_clients_own_authorization_does_not() {
    let builder = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").set("SERVER_TLS_DIR", "{dir}/certs/node");
    let cluster = builder.build().await;
    let (token, line) = new_token("gateway", "decide,policy");
    std::fs::write(cluster.dir().join("tokens"), line).unwrap();
    create_certificates(&cluster.dir().join("certs"), &cluster);
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let authorization = format!("Bearer {token}");
    put_edge_policy_as(node.admin_client().header("authorization", authorization.as_bytes()), 2).await;
    let backend = Backend::start(&cluster).await;
    let middlewares =
        format!("  middlewares:\n{}", from_guide("without-token:").replace("TOKEN}", &format!("{token}}}")));
    let authority = cluster.dir().join("certs/ca.crt").display().to_string();
    let transport = from_guide("rootCAs").replace("/etc/quorate/ca.crt", &authority) + "      maxIdleConnsPerHost";
    let [plain, encrypted] =
        ["http", "https"].map(|scheme| format!("        - url: {scheme}://{}\n", node.data()).repeat(3));
    let changes = [
        ("  middlewares:\n", middlewares.as_str()),
        ("middlewares: [quorate]", "middlewares: [token, quorate, without-token]"),
        ("authRequestHeaders: [X-Client-Id]", "authRequestHeaders: [X-Client-Id, X-Quorate-Token]"),
        ("      maxIdleConnsPerHost", &transport),
        (&plain, &encrypted),
    ];
    let traefik = Gateway::traefik(&cluster, 0, &backend, &[node.data()], &changes).await;
    let mut statuses = vec![];
    for own in ["Bearer of-the-client", "Basic YTpi", "\"", "Bearer"] {
        let mut client = traefik.client("a").header("authorization", own.as_bytes()).header("x-quorate-token", b"x");
        let response = client.get("/").await.unwrap();
        assert_eq!(response.header("x-quorate-token"), "", "the backend does not receive the token");
        statuses.push(response.status);
    }
    assert_eq!(statuses, [200, 200, 429, 429], "{}", traefik.log());
}
