use axum::http::Method;
use serde_json::json;

use crate::http::testing::{Answer, SingleNode, ask};

/// A node that supports locks, which takes a moment after the bootstrap.
async fn ready() -> SingleNode {
    let alone = SingleNode::ready().await;
    while ask(&alone.data, Method::POST, "/v1/owners/o/renew", r#"{"ttl":"1s"}"#).await.status.as_u16() != 200 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    alone
}

fn status(answer: &Answer) -> u16 {
    answer.status.as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_acquired_renewed_listed_and_released() {
    let SingleNode { data, .. } = &ready().await;
    let send = async |method: Method, path: &str, body: &str| ask(data, method, path, body.to_owned()).await;
    let acquired = send(Method::POST, "/v1/locks/a%2Fb", r#"{"owner":"w1","ttl":"30s"}"#).await;
    assert_eq!((status(&acquired), &acquired.json()["token"]), (200, &json!(1)));
    let left = acquired.json()["expiresInSeconds"].as_f64().unwrap();
    assert!((29.6..=29.7).contains(&left), "a hundredth less than 30 s: {left}");
    let held = send(Method::POST, "/v1/locks/a%2Fb", r#"{"owner":"w2","ttl":"30s","permits":3}"#).await;
    assert_eq!((status(&held), &held.json()["owner"], &held.json()["waiting"]), (409, &json!("w1"), &json!(0)));
    let renewed = send(Method::PUT, "/v1/locks/a%2Fb", r#"{"owner":"w1","token":1,"ttl":"1m"}"#).await;
    assert!(renewed.json()["expiresInSeconds"].as_f64().unwrap() > 59.0);
    let stranger = send(Method::PUT, "/v1/locks/a%2Fb", r#"{"owner":"w2","token":1,"ttl":"1m"}"#).await;
    assert_eq!(
        (status(&stranger), stranger.json()["error"].as_str().unwrap()),
        (409, r#"lock "a/b" does not belong to this owner with this token; its holder is w1 with token 1"#)
    );
    let list = send(Method::GET, "/v1/locks?prefix=a/", "").await.json();
    assert_eq!((&list["locks"][0]["name"], &list["locks"][0]["held"]), (&json!("a/b"), &json!(true)));
    let owner = send(Method::GET, "/v1/owners/w1", "").await.json();
    assert_eq!((&owner["held"], &owner["names"]), (&json!(1), &json!(["a/b"])));
    let renewed = send(Method::POST, "/v1/owners/w1/renew", r#"{"ttl":"2m"}"#).await.json();
    assert_eq!((&renewed["renewed"], &renewed["lost"]), (&json!(1), &json!(0)));
    let other_domain = send(Method::DELETE, "/v1/locks/a%2Fb?owner=w1&token=1&domain=other", "").await;
    assert_eq!(status(&other_domain), 409);
    let released = send(Method::DELETE, "/v1/locks/a%2Fb?owner=w1&token=1", "").await;
    assert_eq!(released.json(), json!({ "released": true }));
    let free = json!({ "name": "a/b", "held": false, "domain": "default" });
    assert_eq!(send(Method::GET, "/v1/locks/a%2Fb", "").await.json(), free);
    assert_eq!(send(Method::DELETE, "/v1/owners/w1", "").await.json(), json!({ "released": 0 }));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_request_for_a_lock_is_refused_with_the_field() {
    let SingleNode { data, .. } = &SingleNode::before_bootstrap().await;
    let long = "x".repeat(257);
    for (path, body, field) in [
        ("/v1/locks/l", r#"{"ttl":"30s"}"#.to_owned(), "owner"),
        ("/v1/locks/l", r#"{"owner":"","ttl":"30s"}"#.to_owned(), "owner"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"999ms"}"#.to_owned(), "ttl"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"25h"}"#.to_owned(), "ttl"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"30s","wait":"61s"}"#.to_owned(), "wait"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"30s","lockDelay":"61s"}"#.to_owned(), "lockDelay"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"30s","permits":0}"#.to_owned(), "permits"),
        ("/v1/locks/l", r#"{"owner":"a","ttl":"30s","permit":1}"#.to_owned(), "permit"),
        ("/v1/locks/l", format!(r#"{{"owner":"a","ttl":"30s","id":"{long}"}}"#), "id"),
        ("/v1/locks/l", format!(r#"{{"owner":"{long}","ttl":"30s"}}"#), "owner"),
        ("/v1/locks/l", format!(r#"{{"owner":"a","ttl":"30s","domain":"{long}"}}"#), "domain"),
        (&format!("/v1/locks/{long}"), r#"{"owner":"a","ttl":"30s"}"#.to_owned(), "the lock's name"),
    ] {
        let answer = ask(data, Method::POST, path, body.clone()).await;
        let error = answer.json()["error"].as_str().unwrap().to_owned();
        assert!(status(&answer) == 400 && error.contains(field), "{body}: {error}");
    }
    for path in ["/v1/locks/l?owner=a", "/v1/locks/l?token=1", "/v1/locks/l?owner=a&token=x"] {
        assert_eq!(status(&ask(data, Method::DELETE, path, "").await), 400, "{path}");
    }
    for path in ["/v1/locks?limit=0", "/v1/locks?limit=1001", "/v1/locks/l?wait=61s", "/v1/locks/l?wait=x"] {
        assert_eq!(status(&ask(data, Method::GET, path, "").await), 400, "{path}");
    }
    for query in ["allDomains=1", "allDomains=true&domain=shop", "allDomains=true&after=a", "allDomains=true&limit=0"] {
        assert_eq!(status(&ask(data, Method::GET, &format!("/v1/locks?{query}"), "").await), 400, "{query}");
    }
    assert_eq!(status(&ask(data, Method::POST, "/v1/locks/l", r#"{"owner":"a","ttl":"30s"}"#).await), 503);
}
