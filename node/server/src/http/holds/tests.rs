use axum::http::Method;
use serde_json::{Value, json};

use crate::http::testing::{Answer, SingleNode, ask};

const POLICY: &str = r#"{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{"name":"tokens"},
    "spec":{"domain":"llm","limits":[{"name":"day","algorithm":"FixedWindow","limit":1000,"window":"24h"}]}}"#;

/// A node with a budget of 1000 a day for each client of the domain `llm`.
async fn ready() -> SingleNode {
    let alone = SingleNode::ready().await;
    assert_eq!(ask(&alone.admin, Method::PUT, "/v1/policies/default/tokens", POLICY).await.status.as_u16(), 200);
    while ask(&alone.data, Method::GET, &format!("/v1/holds/{}", "0".repeat(32)), "").await.status.as_u16() != 404 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    alone
}

async fn post(alone: &SingleNode, path: &str, body: Value) -> Answer {
    ask(&alone.data, Method::POST, path, body.to_string()).await
}

fn request(more: &Value) -> Value {
    let mut body = json!({ "domain": "llm", "descriptors": [[{ "key": "client_id", "value": "a" }]] });
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

async fn remaining(alone: &SingleNode) -> u64 {
    let answer = post(alone, "/v1/check", request(&json!({ "hits": 0 }))).await;
    answer.json()["limits"][0]["remaining"].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_settled_once_and_the_rest_is_available_again() {
    let alone = ready().await;
    let reserved = post(&alone, "/v1/holds", request(&json!({ "hits": 600, "ttl": "30s" }))).await;
    assert_eq!(reserved.status.as_u16(), 200, "{reserved:?}");
    assert_eq!((remaining(&alone).await, &reserved.json()["limits"][0]["remaining"]), (400, &json!(400)));
    assert!(reserved.json()["hold"]["expiresInSeconds"].as_f64().unwrap() > 29.0);
    let denied = post(&alone, "/v1/holds", request(&json!({ "hits": 600, "ttl": "30s" }))).await;
    assert_eq!((denied.status.as_u16(), &denied.json()["hold"]), (429, &Value::Null));
    assert_eq!(
        (denied.header("retry-after"), &denied.json()["retryAfterMs"]),
        ("5", &json!(5000)),
        "it may be refunded"
    );
    let path = format!("/v1/holds/{}", reserved.json()["hold"]["id"].as_str().unwrap());
    assert_eq!(post(&alone, &format!("{path}/renew"), json!({ "ttl": "1m" })).await.status.as_u16(), 200);
    for _ in 0..2 {
        let settled = post(&alone, &format!("{path}/settle"), json!({ "hits": 250 })).await;
        assert_eq!(settled.json(), json!({ "charged": 250, "refunded": 350, "overdrawn": 0 }));
    }
    assert_eq!(post(&alone, &format!("{path}/settle"), json!({ "hits": 1 })).await.status.as_u16(), 409);
    assert_eq!(ask(&alone.data, Method::GET, &path, "").await.status.as_u16(), 404);
    assert_eq!(ask(&alone.data, Method::DELETE, &path, "").await.json(), json!({ "released": false }));
    assert_eq!(remaining(&alone).await, 750);
}

#[tokio::test(flavor = "multi_thread")]
async fn reservations_in_force_are_listed_without_their_ids() {
    let alone = ready().await;
    let list = async || ask(&alone.data, Method::GET, "/v1/holds", "").await.json()["holds"].clone();
    let reserved =
        post(&alone, "/v1/holds", request(&json!({ "hits": 5, "ttl": "2m", "owner": "batch" }))).await.json();
    post(&alone, "/v1/holds", request(&json!({ "hits": 3, "ttl": "1m" }))).await;
    let charged = |hits| json!([{ "policy": "default/tokens", "limit": "day", "hits": hits }]);
    let holds = list().await;
    assert_eq!((&holds[0]["owner"], &holds[0]["charges"]), (&Value::Null, &charged(3)));
    assert_eq!((&holds[1]["owner"], &holds[1]["charges"]), (&json!("batch"), &charged(5)));
    assert!(holds[1]["expiresInSeconds"].as_f64().unwrap() > 110.0 && holds[1].get("id").is_none(), "{holds}");
    let path = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
    post(&alone, &path, json!({ "hits": 5 })).await;
    assert_eq!(list().await.as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_with_an_id_is_charged_once_and_a_partial_one_gets_what_is_left() {
    let alone = ready().await;
    let once = request(&json!({ "hits": 300, "id": "order-7" }));
    let first = post(&alone, "/v1/check", once.clone()).await;
    assert_eq!((first.status.as_u16(), first.json()), (200, post(&alone, "/v1/check", once).await.json()));
    let other = post(&alone, "/v1/check", request(&json!({ "hits": 301, "id": "order-7" }))).await;
    assert_eq!(other.status.as_u16(), 409);
    assert_eq!(remaining(&alone).await, 700);
    let part = post(&alone, "/v1/check", request(&json!({ "hits": 900, "partial": true }))).await;
    assert_eq!((part.status.as_u16(), &part.json()["granted"]), (200, &json!(700)));
    let usage = alone.node.limiter().usage(None).policies.into_values().next().unwrap();
    assert_eq!(usage.hits, 300 + 700, "a repetition does not count, and a partial request as granted");
    let nothing = post(&alone, "/v1/check", request(&json!({ "hits": 1, "partial": true }))).await;
    assert_eq!((nothing.status.as_u16(), &nothing.json()["granted"]), (429, &json!(0)));
    assert_eq!(post(&alone, "/v1/check", request(&json!({ "hits": -50 }))).await.status.as_u16(), 200);
    assert_eq!(remaining(&alone).await, 50);
    let unlimited =
        json!({ "domain": "free", "hits": 5, "partial": true, "descriptors": [[{ "key": "a", "value": "" }]] });
    assert_eq!(post(&alone, "/v1/check", unlimited).await.json()["granted"], 5);
    let more = request(&json!({ "hits": 100, "limit": { "hits": 2000, "window": "24h" } }));
    assert_eq!(post(&alone, "/v1/check", more).await.json()["limits"][0]["remaining"], 950);
}

#[tokio::test(flavor = "multi_thread")]
async fn slots_are_limited_and_those_who_wait_get_the_next() {
    let alone = ready().await;
    let policy = POLICY.replace("tokens", "inflight").replace("llm", "jobs");
    let policy =
        policy.replace(r#""FixedWindow","limit":1000,"window":"24h""#, r#""Concurrency","limit":2,"holdTimeout":"5s""#);
    let put = ask(&alone.admin, Method::PUT, "/v1/policies/default/inflight", policy).await;
    assert_eq!(put.status.as_u16(), 200, "{put:?}");
    let take = |more: Value| post(&alone, "/v1/holds", request(&more));
    let jobs = json!({ "domain": "jobs" });
    let first = take(jobs.clone()).await;
    let left = first.json()["hold"]["expiresInSeconds"].as_f64().unwrap();
    assert!((4.0..=5.0).contains(&left), "the policy's timeout: {left}");
    assert_eq!(first.headers["ratelimit-policy"], r#""default/inflight/day";q=2;qu="concurrent-requests""#);
    assert_eq!(take(jobs.clone()).await.json()["limits"][0]["remaining"], 0);
    let denied = take(jobs).await;
    assert_eq!((denied.status.as_u16(), denied.headers["retry-after"].to_str().unwrap()), (429, "1"));
    let path = format!("/v1/holds/{}", first.json()["hold"]["id"].as_str().unwrap());
    let waiting = take(json!({ "domain": "jobs", "wait": "30s", "ttl": "4s" }));
    let release = async {
        while alone.node.limiter().waiting_clients().1 == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
        ask(&alone.data, Method::DELETE, &path, "").await
    };
    let (got, released) = futures::join!(waiting, release);
    assert_eq!((got.status.as_u16(), released.json()), (200, json!({ "released": true })), "{got:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_waits_for_hits_only_if_they_refill_in_time() {
    let alone = ready().await;
    let bucket = POLICY.replace(
        r#""FixedWindow","limit":1000,"window":"24h""#,
        r#""TokenBucket","limit":2,"window":"1s","burst":1000"#,
    );
    assert_eq!(ask(&alone.admin, Method::PUT, "/v1/policies/default/tokens", bucket).await.status.as_u16(), 200);
    let reserve = async |hits, wait| {
        post(&alone, "/v1/holds", request(&json!({ "hits": hits, "ttl": "1m", "wait": wait }))).await.status.as_u16()
    };
    // A check, because others would wait for the settlement of a reservation.
    assert_eq!(post(&alone, "/v1/check", request(&json!({ "hits": 1000 }))).await.status.as_u16(), 200);
    assert_eq!((reserve(500, "0s").await, reserve(500, "1m").await), (429, 429));
    let left = remaining(&alone).await;
    assert_eq!(reserve(left + 2, "1m").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_reservation_is_refused_with_the_field() {
    let alone = SingleNode::before_bootstrap().await;
    for (path, body, word) in [
        ("/v1/holds", request(&json!({})), "ttl"),
        ("/v1/holds", request(&json!({ "ttl": "25h" })), "ttl"),
        ("/v1/holds", request(&json!({ "ttl": "30s", "hits": 0 })), "hits"),
        ("/v1/holds", request(&json!({ "ttl": "30s", "slots": 0 })), "slots"),
        ("/v1/holds", request(&json!({ "ttl": "30s", "wait": "61s" })), "wait"),
        ("/v1/holds", request(&json!({ "ttl": "30s", "id": "" })), "id"),
        ("/v1/check", request(&json!({ "id": "x".repeat(65) })), "id"),
        ("/v1/check", json!({ "checks": [request(&json!({ "partial": true }))] }), "checks[0]"),
        ("/v1/check", request(&json!({ "limit": { "hits": 1 } })), "limit"),
        ("/v1/check", request(&json!({ "wait": "61s" })), "wait"),
        ("/v1/check", json!({ "checks": [request(&json!({ "wait": "1s" }))] }), "checks[0].wait"),
        ("/v1/check", json!({ "checks": [], "wait": "1s" }), "send it as a single check"),
        ("/v1/holds/7/settle", json!({ "hits": 1 }), "reservation"),
        ("/v1/holds/7/settle", json!({ "hits": 1_000_000_001 }), "hits"),
    ] {
        let answer = post(&alone, path, body.clone()).await;
        let error = answer.json()["error"].as_str().unwrap().to_owned();
        assert!(answer.status.as_u16() == 400 && error.contains(word), "{body}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_is_no_part_of_an_id_and_needs_a_small_single_check() {
    let alone = ready().await;
    for wait in [json!("10s"), json!("1ms"), json!("0s"), Value::Null] {
        let answer = post(&alone, "/v1/check", request(&json!({ "id": "once", "wait": wait }))).await;
        assert_eq!(answer.status, 200, "{wait}: {answer:?}");
    }
    let waiting = request(&json!({ "wait": "1s" }));
    let combined = post(&alone, "/v1/check", json!({ "requests": [waiting] })).await.json();
    assert_eq!(combined["responses"][0]["status"], 400);
    let padded = format!("{waiting}{}", " ".repeat(super::BODY_BYTES_MAX));
    assert_eq!(ask(&alone.data, Method::POST, "/v1/check", padded).await.status, 413);
    assert_eq!(remaining(&alone).await, 999);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_request_without_any_policy_is_unmatched_in_every_form() {
    let alone = ready().await;
    let exemption = json!([{ "match": [{ "key": "client_id", "exact": "a" }], "exempt": true }]);
    for (name, field, value) in [("shadow", "enforcement", json!("Shadow")), ("exempt", "overrides", exemption)] {
        let mut policy: Value = serde_json::from_str(&POLICY.replace("tokens", name).replace("llm", name)).unwrap();
        policy["spec"][field] = value;
        let path = format!("/v1/policies/default/{name}");
        assert_eq!(ask(&alone.admin, Method::PUT, &path, policy.to_string()).await.status, 200);
    }
    for domain in ["misspelt", "llm", "shadow", "exempt", "default"] {
        let check = request(&json!({ "domain": domain }));
        let once = request(&json!({ "domain": domain, "id": "once" }));
        let answers = [
            post(&alone, "/v1/check", once.clone()).await.json(),
            post(&alone, "/v1/check", once).await.json(),
            post(&alone, "/v1/check", json!({ "checks": [check] })).await.json()["results"][0].take(),
            post(&alone, "/v1/check", json!({ "requests": [check] })).await.json()["responses"][0]["body"].take(),
            post(&alone, "/v1/check", check).await.json(),
            post(&alone, "/v1/holds", request(&json!({ "domain": domain, "ttl": "1m" }))).await.json(),
        ];
        assert_eq!(answers.map(|answer| answer["unmatched"] == true), [domain == "misspelt"; 6], "{domain}");
    }
}
