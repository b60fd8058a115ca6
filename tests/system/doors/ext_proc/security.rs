//! The gateway's credentials, and what the gRPC port says about the service.

use quorate_harness::certificates::{new_token, ratelimiter};
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::gateways::Backend;
use quorate_harness::grpc::GrpcConnection;
use serde_json::{Value, json};

use super::backend::Model;
use super::scene::{FAIL_OPEN, NAMED_BINDING, Scene, binding, client, envoy, json_costs, with_files};
use crate::{decision, from_guide};

const SERVICE: &str = "envoy.service.ext_proc.v3.ExternalProcessor";

/// The binding `api` reserves, and `plain` does not have to: its slots are only a dry run.
fn documents() -> [Value; 4] {
    let mut tokens = limit("FixedWindow", 100_000, "1h");
    tokens["unit"] = "tokens".into();
    let mut plain = binding(&json!({}));
    plain["metadata"]["name"] = "plain".into();
    let mut dry_run = policy(
        "dry-run",
        "",
        &json!([{"name": "running", "algorithm": "Concurrency", "limit": 1, "holdTimeout": "10s"}]),
    );
    dry_run["spec"]["enforcement"] = "Shadow".into();
    [policy("p", "", &json!([tokens])), dry_run, binding(&json_costs()), plain]
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_needs_decide_for_the_domain_and_hold_to_reserve() {
    let cluster = with_files(ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens"), &documents()).await;
    let [(both, a), (decide, b), (elsewhere, c)] =
        [("both", "decide,hold"), ("decide", "decide"), ("elsewhere", "decide,hold")]
            .map(|(name, roles)| new_token(name, roles));
    std::fs::write(cluster.dir().join("tokens"), format!("{a}{b}{} other\n", c.trim_end())).unwrap();
    cluster.start_nodes(..).await;
    let model = Model::new();
    let backend = Backend::serving(&cluster, model.routes()).await;
    let cases = [
        (both.as_str(), "api", None),
        (&decide, "plain", None),
        (&decide, "api", Some("lacks the role hold")),
        (&elsewhere, "plain", Some("may not use domain")),
        ("unknown", "plain", Some("the token is unknown")),
    ];
    for (number, (token, name, refusal)) in (0..).zip(cases) {
        let metadata = format!(
            "initial_metadata: [{{key: x-quorate-binding, value: default/{name}}}, {{key: authorization, value: Bearer {token}}}]"
        );
        let envoy = envoy(&cluster, number, &backend, &[FAIL_OPEN, (NAMED_BINDING, &metadata)]).await;
        let mut client = client(&envoy, json!({"org": "acme"}));
        for _ in 0..3 {
            let response = client.get("/").await.unwrap();
            assert_eq!(decision(&response), refusal.map_or((200, "admit"), |_| (503, "refused")), "case {number}");
            assert!(response.text().contains(refusal.unwrap_or_default()), "{}", response.text());
        }
    }
    assert_eq!(model.requests(), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_can_show_a_client_certificate_instead_of_a_token() {
    let nodes = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").set("SERVER_TLS_DIR", "{dir}/certs/node");
    let cluster = with_files(nodes, &documents()).await;
    let certs = cluster.dir().join("certs").display().to_string();
    ratelimiter(&["certs", "--dir", &certs, "--client", "gateway"]);
    std::fs::write(cluster.dir().join("tokens"), "gateway decide,hold cert\n").unwrap();
    cluster.start_nodes(..).await;
    let own = format!(
        "tls_certificates: [{{certificate_chain: {{filename: {certs}/client-gateway/tls.crt}}, \
         private_key: {{filename: {certs}/client-gateway/tls.key}}}}]\n      validation_context:"
    );
    let socket = from_guide("UpstreamTlsContext").replace("/etc/quorate", &certs).replace("validation_context:", &own);
    let with_tls = format!("connect_timeout: 5s\n    {}", socket.trim_end().replace('\n', "\n    "));
    let scene = Scene::before(cluster, &[("connect_timeout: 0.5s", &with_tls)]).await;
    assert_eq!(decision(&scene.get("acme", "/").await), (200, "admit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_reflection_know_the_service() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut grpc = GrpcConnection::open(cluster.node(0).grpc()).await.unwrap();
    let name_in_field =
        |field: u8| [&[field << 3 | 2, u8::try_from(SERVICE.len()).unwrap()], SERVICE.as_bytes()].concat();
    let health = grpc.call("/grpc.health.v1.Health/Check", &[], &name_in_field(1)).await.unwrap();
    assert_eq!((health.status, &health.body[..]), (0, &[8, 1][..]), "SERVING");
    // Field 4 asks for the file with a symbol.
    let path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    let file = grpc.call(path, &[], &name_in_field(4)).await.unwrap();
    assert!(String::from_utf8_lossy(&file.body).contains("ImmediateResponse"), "{}", file.message);
}
