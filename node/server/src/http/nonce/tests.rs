use std::time::Duration;

use axum::http::Request;
use axum::http::header::CONTENT_TYPE;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use quorate_limits::feature_level::INVOICES;
use serde_json::{Value, json};

use super::*;
use crate::http::testing::{Answer, SingleNode, whole};

const ROUTES: [&str; 3] = ["/v1/check", "/v1/report", "/v1/holds"];

async fn post(alone: &SingleNode, path: &str, nonce: impl ToString, body: &Value) -> Answer {
    let request = Request::post(path).header(CONTENT_TYPE, "application/json").header(NAME, nonce.to_string());
    let request = request.body(Body::from(body.to_string())).unwrap();
    whole(TowerToHyperService::new(alone.data.clone()).call(request).await.unwrap()).await
}

/// One hit for a client of its own.
fn one_hit(path: &str, id: Option<&str>) -> Value {
    let mut body = json!({ "descriptors": [[{ "key": "client_id", "value": path }]], "hits": 1, "id": id });
    if path == "/v1/holds" {
        body["ttl"] = json!("1m");
    }
    body
}

/// It has reached its feature level.
async fn at_level(level: u32) -> SingleNode {
    let alone = SingleNode::ready_at_level(level).await;
    while alone.node.rules().level().0 < level || alone.node.limiter().nonce() == Some(Nonce::MISSING) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    alone
}

#[tokio::test(flavor = "multi_thread")]
async fn request_with_an_id_is_charged_once_and_only_with_a_valid_nonce() {
    let alone = at_level(quorate_limits::feature_level::LATEST).await;
    for path in ROUTES {
        let body = one_hit(path, Some(path));
        for invalid in ["soon", "1;again", ";retry"] {
            assert_eq!(post(&alone, path, invalid, &body).await.status, 400);
        }
        assert_eq!(post(&alone, path, u64::MAX, &body).await.json()["code"], "stale_nonce");
        let refusal = post(&alone, path, 0, &body).await;
        assert_eq!((refusal.status.as_u16(), &refusal.json()["code"]), (409, &json!("stale_nonce")));
        let nonce = refusal.json()["nonce"].as_u64().unwrap();

        let first = post(&alone, path, nonce, &body).await.json();
        assert_eq!(first["limits"][0]["remaining"], first["limits"][0]["limit"].as_u64().unwrap() - 1);
        assert_eq!(post(&alone, path, 0, &body).await.json()["limits"], first["limits"], "its id is known");
        let later = loop {
            if let Some(later) = post(&alone, path, nonce, &body).await.headers.get(NAME) {
                break later.to_str().unwrap().parse::<u64>().unwrap();
            }
        };
        assert!(later > nonce);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nonce_of_a_combined_request_applies_to_its_checks_with_an_id() {
    let alone = at_level(quorate_limits::feature_level::LATEST).await;
    let body = json!({ "requests": [one_hit("a", Some("1")), one_hit("b", None)] });
    let responses = post(&alone, "/v1/check", 0, &body).await.json()["responses"].take();
    assert_eq!((&responses[0]["status"], &responses[1]["status"]), (&json!(409), &json!(200)));
    let again = post(&alone, "/v1/check", &responses[0]["body"]["nonce"], &body).await.json();
    assert_eq!(again["responses"][0]["status"], 200);
    assert_eq!(post(&alone, "/v1/check", "1;retry", &body).await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_denial_of_a_retry_refuses_further_copies() {
    let alone = at_level(quorate_limits::feature_level::LATEST).await;
    for path in ["/v1/check", "/v1/holds"] {
        let mut body = one_hit(path, Some(path));
        body["hits"] = json!(1_000_000);
        let nonce = post(&alone, path, "0;retry", &body).await.json()["nonce"].take();
        for (parameter, status) in [("", 429), ("", 429), ("; retry", 429), ("", 409), (";retry", 409)] {
            assert_eq!(post(&alone, path, format!("{nonce}{parameter}"), &body).await.status, status);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_below_level_6_ignores_the_request_for_a_nonce_and_accepts_none() {
    let alone = at_level(INVOICES).await;
    for path in ROUTES {
        let answer = post(&alone, path, 0, &one_hit(path, Some(path))).await;
        assert_eq!((answer.status.as_u16(), answer.headers.get(NAME)), (200, None));
    }
    assert_eq!(post(&alone, "/v1/check", 1, &one_hit("a", Some("a"))).await.json()["code"], "older_members");
}
