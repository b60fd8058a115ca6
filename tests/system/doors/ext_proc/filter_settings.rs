//! Settings of Envoy's filter with which a binding cannot work are refused or logged, with their cause.

use quorate_harness::cluster::{TIMEOUT, eventually};
use serde_json::json;

use super::providers::SMALL;
use super::scene::{Scene, json_costs, monthly};

const OVERRIDES: &str = "allow_mode_override: true";
const MODES: &str = "request_header_mode: SEND, response_header_mode: SEND";
const WITHOUT_WAITING: (&str, &str) =
    (OVERRIDES, "allow_mode_override: true\n              send_body_without_waiting_for_header_response: true");

async fn expect_log(scene: &Scene, text: &str) {
    eventually(TIMEOUT, text, async || Some(scene.node().log()).filter(|log| !log.contains(text)).map_or(Ok(()), Err))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn setting_that_hides_costs_is_logged_with_its_remedy() {
    let duplex = format!("{MODES}, response_body_mode: FULL_DUPLEX_STREAMED, response_trailer_mode: SEND");
    for (change, status, counted, remedy) in [
        ((OVERRIDES, "observability_mode: true"), 200, Some("observability_mode"), "use a Shadow policy"),
        (WITHOUT_WAITING, 200, Some("send_body_without_waiting_for_header_response"), "remove that setting"),
        ((MODES, &duplex), 503, Some("body_mode"), "remove request_body_mode and response_body_mode"),
        ((OVERRIDES, "allow_mode_override: false"), 200, None, "set allow_mode_override: true"),
        ((MODES, "request_header_mode: SKIP"), 200, None, "set request_header_mode: SEND"),
    ] {
        let scene = Scene::start(monthly(100, 2000), &json_costs(), &[change]).await;
        assert_eq!(scene.get("acme", "/").await.status, status, "{change:?}");
        expect_log(&scene, remedy).await;
        if let Some(setting) = counted {
            scene.expect_metric(&format!(r#"quorate_ext_proc_misconfigured_total{{setting="{setting}"}}"#), 1).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn call_to_a_model_is_refused_if_its_bodies_cannot_arrive_and_counted_if_they_always_do() {
    let call = json!({"model": "small", "stream": true});
    let scene = Scene::for_models(100_000, &json!({}), &[WITHOUT_WAITING]).await;
    let refused = scene.with_key("a").post("/v1/chat/completions", &call).await.unwrap().expect_status(503);
    assert!(refused.text().contains("send_body_without_waiting_for_header_response"), "{}", refused.text());
    drop(scene);

    let streamed = format!("{MODES}, request_body_mode: STREAMED, response_body_mode: STREAMED");
    let scene = Scene::for_models(100_000, &json!({}), &[WITHOUT_WAITING, (MODES, &streamed)]).await;
    let response = scene.with_key("a").post("/v1/chat/completions", &call).await.unwrap().expect_status(200);
    assert!(!response.text().contains("total_tokens"), "{}", response.text());
    assert_eq!(scene.tokens_of("a").await, SMALL);
}
