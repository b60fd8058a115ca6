//! Tests with a real nginx, configured by each recipe.

use std::time::Duration;

use hyper::Method;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, figure, pause};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::load::{count, statuses};
use serde_json::json;

use super::binding_authorize::put_binding;
use super::{PATH, cluster_without_quorum, decision, put_edge_policy, remaining};

const LIMIT: u64 = 300;

#[tokio::test(flavor = "multi_thread")]
async fn each_recipe_admits_exactly_the_limit_over_three_nodes() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    put_edge_policy(&cluster, LIMIT).await;
    let backend = Backend::start(&cluster).await;
    for (number, recipe) in [(0, "nginx-403.conf"), (1, "nginx-429.conf"), (2, "nginx-open.conf")] {
        let nginx = Gateway::nginx(&cluster, number, recipe, &backend, &cluster.addresses(), &[]).await;
        let statuses = statuses((0..16).map(|_| nginx.client(recipe)).collect(), PATH, 50).await;
        assert_eq!(count(&statuses, 200) as u64, LIMIT, "{recipe}: {statuses:?}");
        assert_eq!(count(&statuses, 429), statuses.len() - count(&statuses, 200), "{recipe}");
        assert_eq!(remaining(&cluster, 1, recipe).await, 0);
        figure(&format!("{recipe}: exactly {LIMIT} of {} admitted", statuses.len()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recipe_403_forwards_denials_and_rejections_and_logs_no_error() {
    let cluster = ClusterBuilder::new(3).start().await;
    put_edge_policy(&cluster, 2).await;
    let backend = Backend::start(&cluster).await;
    let nginx = Gateway::nginx(&cluster, 0, "nginx-403.conf", &backend, &cluster.addresses(), &[]).await;
    let mut client = nginx.client("a");
    // Only the backend receives the body.
    let first = client.post("/hello", &json!({"x": "y"})).await.unwrap();
    assert_eq!((first.status, first.text().as_str()), (200, "hello /hello"));
    assert_eq!(first.header("ratelimit-policy"), r#""default/edge/only";q=2;w=3600"#);
    assert_eq!(first.header("ratelimit").split(';').nth(1), Some("r=1"));
    client.get("/").await.unwrap();
    let denied = client.get("/").await.unwrap();
    assert_eq!((denied.status, denied.header("x-ratelimit-decision")), (429, "deny"));
    assert_eq!(denied.header("ratelimit").split(';').nth(1), Some("r=0"));
    assert!(denied.header("retry-after").parse::<u64>().unwrap() > 3500);
    assert_eq!(denied.header("content-type"), "application/problem+json");
    let long = "x".repeat(300);
    assert_eq!(nginx.client(&long).get("/").await.unwrap().status, 403);
    assert!(!nginx.log().contains("[error]"), "{}", nginx.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn recipe_429_returns_denials_although_nginx_logs_an_error() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_edge_policy(&cluster, 1).await;
    let backend = Backend::start(&cluster).await;
    let nginx = Gateway::nginx(&cluster, 0, "nginx-429.conf", &backend, &cluster.addresses(), &[]).await;
    let mut client = nginx.client("a");
    assert_eq!(client.get("/").await.unwrap().status, 200);
    let denied = client.get("/").await.unwrap();
    assert_eq!((denied.status, denied.header("x-ratelimit-decision")), (429, "deny"));
    assert!(denied.header("retry-after").parse::<u64>().unwrap() > 3500);
    assert_eq!(denied.header("ratelimit-policy"), r#""default/edge/only";q=1;w=3600"#);
    assert!(
        nginx.log().contains("auth request unexpected status: 429"),
        "nginx logs each denial of this recipe as an error"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn limiter_without_a_quorum_or_down_each_recipe_answers_as_documented() {
    let cluster = cluster_without_quorum().await;
    let backend = Backend::start(&cluster).await;
    let nodes = &cluster.addresses()[..1];
    let short_timeout = [("domain=edge", "domain=edge&timeout=200ms")];
    let with_403 = Gateway::nginx(&cluster, 0, "nginx-403.conf", &backend, nodes, &short_timeout).await;
    let with_429 = Gateway::nginx(&cluster, 1, "nginx-429.conf", &backend, nodes, &short_timeout).await;
    let open = Gateway::nginx(&cluster, 2, "nginx-open.conf", &backend, nodes, &short_timeout).await;
    // The policies determine which requests are admitted, and do so in the limiter, not in nginx.
    for (nginx, status) in [(&with_403, 503), (&with_429, 503), (&open, 429)] {
        assert_eq!(nginx.client("shut-a").get("/").await.unwrap().status, status);
        assert_eq!(nginx.client("open-a").get("/").await.unwrap().status, 200);
    }
    cluster.node(0).kill();
    for (nginx, status) in [(&with_403, 500), (&with_429, 503), (&open, 200)] {
        assert_eq!(nginx.client("shut-a").get("/").await.unwrap().status, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_have_all_failed_are_used_again_soon() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_edge_policy(&cluster, LIMIT).await;
    let backend = Backend::start(&cluster).await;
    cluster.node(0).kill();
    let mut gateways = vec![];
    for (number, recipe) in [(0, "nginx-403.conf"), (1, "nginx-429.conf"), (2, "nginx-open.conf")] {
        let nginx = Gateway::nginx(&cluster, number, recipe, &backend, &cluster.addresses(), &[]).await;
        // Each worker knows for itself which nodes have failed, so the same connection is used again.
        let mut client = nginx.client(recipe);
        client.get("/").await.unwrap();
        gateways.push((recipe, nginx, client));
    }
    cluster.start_nodes(..).await;
    // nginx counts whole seconds, so it avoids a node for up to one more than `fail_timeout`.
    pause(Duration::from_secs(2)).await;
    for (recipe, _nginx, client) in &mut gateways {
        assert_eq!(client.get("/").await.unwrap().status, 200, "{recipe}");
        assert_eq!(remaining(&cluster, 0, recipe).await, LIMIT - 1, "{recipe}");
    }
}

/// Adds this number of headers of 7500 bytes, and of one byte.
fn with_headers(client: Client, large: usize, small: usize) -> Client {
    let client = (0..large).fold(client, |client, _| client.header("x-large", "y".repeat(7500).as_bytes()));
    (0..small).fold(client, |client, _| client.header("x-small", b"y"))
}

#[tokio::test(flavor = "multi_thread")]
async fn client_with_30_kib_or_90_headers_is_limited_by_its_quota_only() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_edge_policy(&cluster, 2).await;
    let backend = Backend::start(&cluster).await;
    for (number, recipe) in [(0, "nginx-403.conf"), (1, "nginx-429.conf"), (2, "nginx-open.conf")] {
        let nginx = Gateway::nginx(&cluster, number, recipe, &backend, &cluster.addresses(), &[]).await;
        // nginx itself accepts four of 8 KiB, including the path.
        let long = format!("/{}", "p".repeat(7500));
        for (path, large, small) in [("/", 4, 0), (long.as_str(), 2, 0), ("/", 0, 90)] {
            let id = format!("{recipe}-{}-{large}-{small}", path.len());
            let mut client = with_headers(nginx.client(&id), large, small);
            let mut statuses = vec![];
            for _ in 0..3 {
                statuses.push(client.get(path).await.unwrap().status);
            }
            assert_eq!(statuses, [200, 200, 429], "{id}");
        }
    }
    let nginx = Gateway::nginx_of_compose(&cluster, &cluster.addresses().repeat(3)).await;
    for (large, small) in [(4, 0), (0, 90)] {
        let mut client = with_headers(nginx.client("a"), large, small);
        let response = client.post("/rate/increment?client_id=a", &json!({})).await.unwrap();
        assert_eq!((response.status, response.text().as_str()), (200, r#"{"result":true}"#));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_with_an_invalid_id_gets_a_client_error_from_every_recipe() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_edge_policy(&cluster, 2).await;
    let backend = Backend::start(&cluster).await;
    let (long, longest) = ("x".repeat(257), "x".repeat(8000));
    for (number, recipe, status) in
        [(0, "nginx-403.conf", 403), (1, "nginx-429.conf", 400), (2, "nginx-open.conf", 429)]
    {
        let nginx = Gateway::nginx(&cluster, number, recipe, &backend, &cluster.addresses(), &[]).await;
        for id in [long.as_bytes(), longest.as_bytes(), b"\xff"] {
            let mut client = Client::new(nginx.address).header("x-client-id", id);
            assert_eq!(client.get("/").await.unwrap().status, status, "{recipe}, {} bytes", id.len());
        }
    }
}

const RECIPES: [&str; 4] = ["nginx-403.conf", "nginx-429.conf", "nginx-binding.conf", "nginx-open.conf"];

/// Starts each of [`RECIPES`] with more lines in its `server`. A client has two hits.
async fn with_own_lines(cluster: &Cluster, backend: &Backend, lines: &str) -> Vec<(&'static str, Gateway)> {
    put_edge_policy(cluster, 2).await;
    put_binding(cluster, "").await;
    let own = format!("{lines}\n    location / {{");
    // On a busy machine, a retry would charge twice.
    let changes = [("location / {", own.as_str()), ("read_timeout 3s", "read_timeout 30s")];
    let mut gateways = vec![];
    for (number, recipe) in (0..).zip(RECIPES) {
        gateways.push((recipe, Gateway::nginx(cluster, number, recipe, backend, &cluster.addresses(), &changes).await));
    }
    gateways
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_redirects_charge_one_hit_and_keep_a_denial() {
    const LINES: &str = "
        root /nonexistent;
        proxy_intercept_errors on;
        rewrite ^/old$ /new;
        rewrite ^/_(.*)$ /$1;
        error_page 404 = /not-found;
        location /try { auth_request /_quorate; try_files $uri /app; }
        location /named { try_files $uri @app; }
        location @app { proxy_pass http://backend; }
        location /twice { try_files $uri /try; }
        location /index/ { index /app; }
        location /missing { log_not_found off; }
        location /rewrite { rewrite ^ /app last; }
        location /catch-all { log_not_found off; error_page 403 404 500 = /app; }";
    let cluster = ClusterBuilder::new(1).start().await;
    let backend = Backend::start(&cluster).await;
    for (recipe, nginx) in with_own_lines(&cluster, &backend, LINES).await {
        for path in ["/try", "/named", "/twice", "/index/", "/missing", "/rewrite", "/old", "/catch-all"] {
            let id = format!("{recipe}{path}");
            let mut client = nginx.client(&id);
            for left in [1, 0] {
                let response = client.get(path).await.unwrap();
                assert_eq!(remaining(&cluster, 0, &id).await, left, "{id}");
                assert_eq!(decision(&response), (200, "admit"), "{id}");
                assert_eq!(response.header("ratelimit-policy"), r#""default/edge/only";q=2;w=3600"#, "{id}");
            }
            // A location with its own error_page lacks the one that converts a denial to 429.
            let status = match (path, recipe) {
                ("/catch-all", "nginx-429.conf") => 500,
                ("/catch-all", _) => 403,
                _ => 429,
            };
            assert_eq!(decision(&client.get(path).await.unwrap()), (status, "deny"), "{id}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_own_headers_stay_on_every_response() {
    const LINES: &str = "
        add_header Strict-Transport-Security max-age=60 always;
        add_header Access-Control-Allow-Origin https://own.example.com always;
        error_page 502 = /fallback;
        location /private { deny all; }";
    let cluster = ClusterBuilder::new(1).start().await;
    let backend = Backend::start(&cluster).await;
    let gateways = with_own_lines(&cluster, &backend, LINES).await;
    let status = async |mut client: Client, method: Method, path: &str| {
        client = client.header("origin", b"https://own.example.com").header("access-control-request-method", b"PUT");
        let response = client.send(method, path, "".into()).await.unwrap();
        let origins: Vec<_> = response.headers.get_all("access-control-allow-origin").iter().collect();
        assert_eq!(origins, ["https://own.example.com"], "{}", response.status);
        assert_eq!(response.header("strict-transport-security"), "max-age=60", "{}", response.status);
        response.status
    };
    for (recipe, nginx) in &gateways {
        for expected in [200, 200, 429] {
            assert_eq!(status(nginx.client(recipe), Method::GET, "/").await, expected, "{recipe}");
        }
        assert_eq!(status(nginx.client(recipe), Method::OPTIONS, "/").await, 204, "{recipe}");
        assert_eq!(status(nginx.client("a"), Method::GET, "/private").await, 403, "{recipe}");
    }
    // The server's page for 502 does not make a recipe fail open.
    cluster.node(0).kill();
    for ((recipe, nginx), expected) in gateways.iter().zip([500, 503, 500, 200]) {
        assert_eq!(status(nginx.client("a"), Method::GET, "/").await, expected, "{recipe}");
    }
}
