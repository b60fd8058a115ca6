//! The real SDKs of `OpenAI` and Anthropic, with their defaults. `sdks.py` has the calls.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use quorate_harness::cluster::{eventually, figure};
use quorate_harness::files::repository_path;
use quorate_harness::gateways::{Gateway, program_path};
use quorate_harness::server::Server;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::providers::{LARGE, SMALL, WORDS};
use super::scene::{MODEL_RESERVE, Scene, has_decided};

/// An SDK that sleeps for as long as a month's limit says would reach it.
const DEADLINE: Duration = Duration::from_mins(2);

async fn run(command: &str, server: SocketAddr) -> Value {
    let mut python = tokio::process::Command::new("python3");
    python.arg(repository_path("tests/system/doors/ext_proc/sdks.py")).args([command, &format!("http://{server}")]);
    let output = tokio::time::timeout(DEADLINE, python.env("NO_PROXY", "*").kill_on_drop(true).output()).await;
    let output = output.expect("no SDK sleeps for minutes").unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn sdks_see_what_they_see_without_a_gateway_and_pay_their_true_tokens() {
    let scene = Scene::for_models(1_000_000, &json!({}), &[]).await;
    let (seen, without) = tokio::join!(run("calls", scene.envoy.address), run("calls", scene.backend.address));
    assert_eq!(seen, without);
    assert_eq!(["chat-stream", "chat-stream-with-usage"].map(|key| seen[key].as_array().unwrap().len()), [3, 4]);
    for key in seen.as_object().unwrap().keys() {
        let expected = match key.as_str() {
            "embedding" => 8,
            // A token for each word, and ten for the 39 bytes of the request.
            "left" => WORDS as u64 + 10,
            "models" | "counting" | "error" => 0,
            _ => LARGE,
        };
        assert_eq!(scene.tokens_of(key).await, expected, "{key}");
    }
    for (usage, calls) in [("reported", 9), ("estimated", 1)] {
        scene
            .expect_metric(&format!(r#"quorate_model_calls_total{{binding="default/api",usage="{usage}"}}"#), calls)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_calls_on_a_budget_for_five_reservations_wait_only_seconds_and_are_charged_if_served() {
    let scene = Scene::for_models(5 * MODEL_RESERVE, &json!({}), &[]).await;
    let release = async {
        eventually(DEADLINE, "all calls have arrived", async || has_decided(scene.node(), 20).await).await;
        scene.model.finish("held");
    };
    let (seen, ()) = tokio::join!(run("parallel", scene.envoy.address), release);
    let (served, denied): (Vec<_>, Vec<_>) = seen.as_array().unwrap().iter().partition(|it| it.is_array());
    figure(&format!("of 20 parallel calls on a budget for five reservations, {} were served", served.len()));
    assert!(served.len() > 5, "{denied:?}");
    assert_eq!(scene.tokens_of("shared").await, served.len() as u64 * SMALL);
    assert!(
        denied.iter().all(|error| error.as_str().unwrap().contains("the limit tokens of default/p has")),
        "{denied:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn sdks_report_a_used_up_budget_at_once_and_with_its_reason() {
    let scene = Scene::for_models(LARGE, &json!({}), &[]).await;
    scene.with_key("shared").post("/v1/messages", &json!({})).await.unwrap().expect_status(200);
    assert_eq!(scene.tokens_of("shared").await, LARGE);
    for error in run("denied", scene.envoy.address).await.as_array().unwrap() {
        assert!(
            error.as_str().unwrap().contains("the limit tokens of default/p has 0 of 100000 tokens left"),
            "{error}"
        );
    }
    scene.expect_metric(r#"quorate_decision_seconds_count{door="ext_proc"}"#, 3).await;
}

/// Sends the headers of a response, and closes the connection. HTTP libraries do not promise to write them before an error.
async fn crash_after_headers(listener: &TcpListener) {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = Vec::new();
    while !String::from_utf8_lossy(&request).contains("colours") {
        assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 99\r\n\r\n").await.unwrap();
    stream.shutdown().await.unwrap();
    _ = stream.read_to_end(&mut request).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_tries_of_an_sdk_at_a_crashing_backend_cost_no_minimum() {
    let mut scene = Scene::for_models(1_000_000, &json!({}), &[]).await;
    let listener = TcpListener::bind((scene.cluster.spare_address(101), 8000)).await.unwrap();
    scene.backend.address = listener.local_addr().unwrap();
    let nodes = [scene.node().grpc()];
    let envoy = Gateway::envoy(&scene.cluster, 1, "envoy-token-budget.yaml", &scene.backend, &nodes, &[]).await;
    let crashes = tokio::time::timeout(DEADLINE, async {
        for _ in 0..3 {
            crash_after_headers(&listener).await;
        }
    });
    let (seen, crashes) = tokio::join!(run("crashed", envoy.address), crashes);
    assert!(crashes.is_ok() && seen.is_string(), "{seen}");
    figure(&format!("after three tries the SDK says {seen}"));
    // Ten tokens for the 39 bytes of each request.
    assert_eq!(scene.tokens_of("crashed").await, 3 * 10);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "downloads a model; make test-model-server runs it"]
async fn real_model_server_counts_the_same_tokens() {
    let mut scene = Scene::for_models(1_000_000, &json!({}), &[]).await;
    let address = SocketAddr::from((scene.cluster.spare_address(101), 8000));
    let mut serve = Command::new(program_path("TRANSFORMERS_BIN"));
    serve.args([
        "serve",
        "--device",
        "cpu",
        "--dtype",
        "float32",
        "--host",
        &address.ip().to_string(),
        "--port",
        "8000",
    ]);
    serve.env_remove("PYTHONPATH");
    let _server = Server::start(serve, address, scene.cluster.dir().join("model.log")).await;
    scene.backend.address = address;
    let nodes = [scene.node().grpc()];
    let envoy = Gateway::envoy(&scene.cluster, 1, "envoy-token-budget.yaml", &scene.backend, &nodes, &[]).await;

    let without = run("real", address).await;
    assert_eq!(run("real", envoy.address).await, without);
    for key in without.as_object().unwrap().keys() {
        let counted = without[if key == "stream" { "stream-with-usage" } else { key }][1].as_u64().unwrap();
        figure(&format!("the server counts {counted} tokens for {key}: {}", without[key][0]));
        assert!(counted > 16 && scene.tokens_of(key).await == counted, "{key}: {}", scene.tokens_of(key).await);
    }
}
