//! Gateways in front of nodes that require a token or TLS. docs/guides/security-gateways.md shows the same settings.

use quorate_harness::certificates::{create_certificates, new_token};
use quorate_harness::client::Client;
use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::gateways::{Backend, Gateway};

use super::{from_guide, put_edge_policy, put_edge_policy_as};

/// What each recipe gets for the token, and after which of its lines.
const SETTINGS: [(&str, &str, &str); 5] = [
    ("nginx-403.conf", NGINX_LINE, NGINX),
    ("nginx-429.conf", NGINX_LINE, NGINX),
    ("nginx-open.conf", NGINX_LINE, NGINX),
    (
        "envoy-ext-authz.yaml",
        "path_prefix: /v1/authorize?domain=edge&uri=",
        "
                authorization_request: {headers_to_add: [{key: x-quorate-token, value: TOKEN}]}",
    ),
    (
        "envoy-rate-limit-service.yaml",
        "envoy_grpc: {cluster_name: quorate}",
        "
                  initial_metadata: [{key: authorization, value: Bearer TOKEN}]",
    ),
];
const NGINX_LINE: &str = "proxy_set_header X-Client-Id $http_x_client_id;";
const NGINX: &str = "
      proxy_set_header X-Quorate-Token TOKEN;";

#[tokio::test(flavor = "multi_thread")]
async fn clients_own_authorization_is_not_mistaken_for_the_gateways() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let (token, line) = new_token("gateway", "decide,policy");
    std::fs::write(cluster.dir().join("tokens"), line).unwrap();
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let authorization = format!("Bearer {token}");
    put_edge_policy_as(node.admin_client().header("authorization", authorization.as_bytes()), 2).await;
    let backend = Backend::start(&cluster).await;
    for (number, (recipe, after, setting)) in (0..).zip(SETTINGS) {
        let with_token = after.to_owned() + &setting.replace("TOKEN", &token);
        let changes = [(after, with_token.as_str())];
        let gateway = match recipe {
            "envoy-rate-limit-service.yaml" => {
                Gateway::envoy(&cluster, number, recipe, &backend, &[node.grpc()], &changes).await
            }
            "envoy-ext-authz.yaml" => {
                Gateway::envoy(&cluster, number, recipe, &backend, &[node.data()], &changes).await
            }
            _ => Gateway::nginx(&cluster, number, recipe, &backend, &[node.data()], &changes).await,
        };
        let mut statuses = vec![];
        for own in ["Bearer of-the-client", "Basic YTpi", "\"", "Bearer"] {
            let mut client: Client = gateway.client(recipe).header("authorization", own.as_bytes());
            statuses.push(client.get("/").await.unwrap().status);
        }
        assert_eq!(statuses, [200, 200, 429, 429], "{recipe}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_call_nodes_over_tls_as_the_guide_says() {
    let cluster = ClusterBuilder::new(1).set("SERVER_TLS_DIR", "{dir}/certs/node").build().await;
    let folder = cluster.dir().join("certs");
    create_certificates(&folder, &cluster);
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    put_edge_policy(&cluster, 1).await;
    let backend = Backend::start(&cluster).await;
    let with_ca = |text: String| text.replace("/etc/quorate/ca.crt", &folder.join("ca.crt").display().to_string());
    // The workers of nginx run as another user, but its master reads the file.
    let plain = "proxy_pass http://quorate/v1/authorize?domain=edge&deny_status=403;";
    let changes = [(plain, with_ca(from_guide("proxy_ssl_verify")))];
    let changes = changes.each_ref().map(|(from, to)| (*from, to.as_str()));
    let nginx = Gateway::nginx(&cluster, 0, "nginx-403.conf", &backend, &[node.data()], &changes).await;
    let socket = with_ca(from_guide("UpstreamTlsContext")).replace('\n', "\n    ");
    let cluster_line = "connect_timeout: 0.5s";
    let changes = [(cluster_line, format!("{cluster_line}\n    {}", socket.trim_end()))];
    let changes = changes.each_ref().map(|(from, to)| (*from, to.as_str()));
    let http = Gateway::envoy(&cluster, 1, "envoy-ext-authz.yaml", &backend, &[node.data()], &changes).await;
    let grpc = Gateway::envoy(&cluster, 2, "envoy-rate-limit-service.yaml", &backend, &[node.grpc()], &changes).await;
    for (gateway, name) in [(nginx, "nginx"), (http, "http"), (grpc, "grpc")] {
        let mut client = gateway.client(name);
        for status in [200, 429] {
            assert_eq!(client.get("/").await.unwrap().status, status, "{name}: {}", gateway.log());
        }
    }
}
