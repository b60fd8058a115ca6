use std::collections::BTreeSet;

use axum::http::Method;
use futures::{StreamExt as _, stream};
use quorate_limits::{Algorithm, Policy};
use quorate_node_network::security::Tokens;
use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::*;
use crate::access::Access;
use crate::http::testing::{SingleNode, ask};

async fn explained(alone: &SingleNode, query: &str) -> Value {
    ask(&alone.data, Method::GET, &format!("/v1/explain?{query}"), "").await.json()
}

async fn put(alone: &SingleNode, name: &str, spec: Value) {
    let object =
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": name}, "spec": spec});
    let answer = ask(&alone.admin, Method::PUT, &format!("/v1/policies/default/{name}"), object.to_string()).await;
    assert_eq!(answer.status, StatusCode::OK, "{:?}", answer.body);
}

#[test]
fn summary_names_the_limit_that_decides() {
    let of = |states| {
        summary(
            &verdict(vec![policy("p", &[("a", 10, 60_000), ("b", 20, 60_000)])], states),
            &Request { hits: 30, ..Request::of_client("a") },
        )
    };
    assert_eq!(of(vec![admits(4, 1), admits(3, 1)]), "Admitted: the limit b of test/p then has 3 of 20 left.");
    assert_eq!(
        of(vec![exceeded(0, Some(1500)), exceeded(1, Some(900))]),
        "Denied: the limit a of test/p has 0 of 10 left; it admits the request in 2 s."
    );
    assert_eq!(
        of(vec![exceeded(0, Some(1500)), exceeded(20, None)]),
        "Denied: the limit b of test/p has 20 of 20 left; it never admits 30 at a time."
    );
    assert_eq!([119, 120, 7199, 7200, 259_201].map(rough), ["119 s", "2 min", "120 min", "2 h", "4 days"]);
    let watched = verdict(vec![shadow("s", &[("a", 1, 1000)])], vec![exceeded(0, Some(1))]);
    assert_eq!(summary(&watched, &Request::of_client("a")), "Admitted: no enforced policy applies.");
}

#[test]
fn summary_says_what_prevents_leases_and_what_they_cost() {
    let bucket = |burst| {
        let mut policy = policy("p", &[("a", 60_000, 60_000)]);
        policy.options.consistency = Leased;
        (policy.limits[0].algorithm, policy.limits[0].burst) = (Algorithm::TokenBucket, burst);
        policy
    };
    let of = |policies: Vec<Policy>| {
        let states = policies.iter().map(|_| admits(1, 1)).collect();
        about_leases(&verdict(policies, states))
    };
    assert_eq!(of(vec![policy("p", &[("a", 1, 1000)])]), "");
    let loss = "With Leased, the limit a of test/p has a burst of 1000 instead of 2000.";
    assert_eq!(of(vec![bucket(2000)]), format!(" The policies allow leases. {loss}"));
    assert_eq!(
        of(vec![bucket(1999)]),
        " No leases: the limit a of test/p counts slots, or its window or burst is too small."
    );
    assert_eq!(
        of(vec![bucket(2000), shadow("s", &[("a", 1, 1000)])]),
        format!(" No leases: test/s has Exact, Shadow or overdraft. {loss}")
    );
}

#[tokio::test]
async fn each_policy_applies_or_has_a_reason_why_not() {
    let alone = SingleNode::ready().await;
    let limits = || json!([{"name": "day", "algorithm": "FixedWindow", "limit": 5, "window": "24h"}]);
    put(
        &alone,
        "all",
        json!({
            "limits": limits(),
            "overrides": [{"match": [{"key": "client_id", "prefix": "trial-"}], "limits": [{"name": "day", "limit": 1}]}]
        }),
    )
    .await;
    put(&alone, "acme", json!({"match": [{"key": "client_id", "exact": "acme"}], "limits": limits()})).await;
    put(&alone, "paths", json!({"countBy": ["path"], "limits": limits()})).await;
    put(&alone, "off", json!({"enforcement": "Disabled", "limits": limits()})).await;
    let answer = explained(&alone, "client_id=trial-7").await;
    assert_eq!(answer["summary"], "Admitted: the limit day of default/all then has 0 of 1 left.");
    assert_eq!(
        answer["policies"],
        json!([{
            "policy": "default/all",
            "client": {"client_id": "trial-7"},
            "enforcement": "Enforce",
            "overriddenFor": "client_id begins with \"trial-\"",
            "limits": [{
                "name": "day", "algorithm": "FixedWindow", "limit": 1, "remaining": 0, "exceeded": false,
                "resetSeconds": 86400, "retrySeconds": null
            }]
        }])
    );
    assert_eq!(
        answer["others"],
        json!([
            {"policy": "quorate/default", "reason": "it applies only to requests without another policy"},
            {"policy": "default/acme", "reason": "it applies only if client_id is \"acme\", and here it is \"trial-7\""},
            {"policy": "default/paths", "reason": "it counts by path, which the request does not have"},
            {"policy": "default/off", "reason": "it is disabled"},
        ])
    );
    for (query, error) in [
        ("", "name the client, as in /v1/explain?client_id=alice"),
        ("client_id=a&hits=x", "hits: \"x\" is not a number"),
        ("client_id=%ff", "the query is not percent-encoded UTF-8"),
    ] {
        assert_eq!(explained(&alone, query).await["error"], error);
    }
}

/// Policies with every algorithm, overrides and a shadow, and for different keys.
async fn put_mixed_policies(alone: &SingleNode) {
    let day = |limit| json!({"name": "day", "algorithm": "FixedWindow", "limit": limit, "window": "24h"});
    let mixed = json!({
        "limits": [
            day(24),
            {"name": "hour", "algorithm": "SlidingWindow", "limit": 18, "window": "1h"},
            {"name": "burst", "algorithm": "TokenBucket", "limit": 1, "window": "24h", "burst": 20}
        ],
        "overrides": [
            {"match": [{"key": "client_id", "prefix": "c1"}], "limits": [{"name": "day", "limit": 5}]},
            {"match": [{"key": "path", "exact": "/upload"}], "limits": [{"name": "hour", "limit": 7}]}
        ]
    });
    put(alone, "mixed", mixed).await;
    put(alone, "shadow", json!({"enforcement": "Shadow", "limits": [day(3)]})).await;
    put(alone, "paths", json!({"countBy": ["client_id", "path"], "limits": [day(9)]})).await;
    let slots = json!({"name": "running", "algorithm": "Concurrency", "limit": 2, "holdTimeout": "1h"});
    put(alone, "slots", json!({"countBy": ["tenant"], "limits": [slots]})).await;
}

/// One to three descriptors of a user's own clients and tenants. They may share counters.
fn random_check(random: &mut StdRng, user: u64) -> Value {
    let entry = |key: &str, value: String| json!({"key": key, "value": value});
    let descriptors = (0..random.random_range(1..=3)).map(|_| {
        let client = entry("client_id", format!("c{}-{user}", random.random_range(0..8)));
        match random.random_range(0..4) {
            0 => json!([client, entry("path", ["/search", "/upload"][random.random_range(0..2)].to_owned())]),
            1 => json!([entry("tenant", format!("t{}-{user}", random.random_range(0..4)))]),
            _ => json!([client]),
        }
    });
    let descriptors: Vec<_> = descriptors.collect();
    json!({"descriptors": descriptors, "hits": random.random_range(0..4)})
}

/// That the state predicts its decisions is tested with random policies in `quorate-limits`.
#[tokio::test]
async fn explanation_equals_the_decision_that_follows_and_changes_nothing() {
    let alone = &SingleNode::ready().await;
    put_mixed_policies(alone).await;
    // Users ask at the same time, each for its own clients.
    let users = (0..100).map(async |user| {
        let mut random = StdRng::seed_from_u64(user);
        let mut denied = 0;
        let mut exceeded = BTreeSet::new();
        for case in 0..100 {
            let body = random_check(&mut random, user);
            // Only reservations take slots.
            if case % 10 == 9 {
                let hold = json!({"descriptors": [[{"key": "tenant", "value": format!("t{}-{user}", case / 30)}]]});
                ask(&alone.data, Method::POST, "/v1/holds", hold.to_string()).await;
            }
            let predicted = ask(&alone.data, Method::POST, "/v1/explain", body.to_string()).await.json();
            let decided = ask(&alone.data, Method::POST, "/v1/check", body.to_string()).await.json();
            assert_eq!(predicted["admitted"], decided["admitted"], "{body}: {predicted} {decided}");
            let state = |policy: &Value, limit: &Value| {
                [policy, &limit["name"], &limit["limit"], &limit["remaining"]].map(Value::to_string)
            };
            let mut states = Vec::new();
            for policy in predicted["policies"].as_array().unwrap() {
                for limit in policy["limits"].as_array().unwrap() {
                    // The answer to a check leaves out shadow policies.
                    states.extend((policy["enforcement"] != "Shadow").then(|| state(&policy["policy"], limit)));
                    exceeded.extend((limit["exceeded"] == true).then(|| policy["policy"].to_string()));
                }
            }
            let limits = decided["limits"].as_array().unwrap().iter();
            assert_eq!(states, limits.map(|limit| state(&limit["policy"], limit)).collect::<Vec<_>>(), "{body}");
            denied += u32::from(decided["admitted"] == false);
        }
        (denied, exceeded)
    });
    // All users share one thread with the node, so on a busy host a hundred at once would miss their deadline.
    let (denied, exceeded): (Vec<u32>, Vec<_>) = stream::iter(users).buffer_unordered(20).unzip().await;
    let denied: u32 = denied.iter().sum();
    let exceeded: BTreeSet<_> = exceeded.into_iter().flatten().collect();
    assert!((2000..8000).contains(&denied), "{denied} of 10000 were denied");
    assert_eq!(exceeded.len(), 4, "each policy was exceeded: {exceeded:?}");
}

#[test]
fn summary_names_a_block_and_the_block_that_the_request_would_start() {
    let of = |state| {
        let mut logins = policy("p", &[("a", 5, 60_000)]);
        logins.limits[0].block_ns = 900_000_000_000;
        to_answer(&Request::of_client("a"), &verdict(vec![logins], vec![state]), &Sender::default())
    };
    let blocked = of(quorate_limits::LimitState { blocked_seconds: 720, ..exceeded(0, Some(720_000)) });
    assert_eq!(blocked.policies[0].limits[0].blocked_seconds, Some(720));
    assert_eq!(
        blocked.summary,
        "Denied: the limit a of test/p has blocked this client for another 12 min; it admits the request in 12 min."
    );
    assert!(of(exceeded(0, Some(1000))).summary.ends_with("without wait, would start a block of 15 min."));
    assert!(!of(exceeded(5, None)).summary.contains("block"));
}

#[tokio::test(flavor = "multi_thread")]
async fn template_is_quoted_and_reads_the_whole_path_of_a_binding() {
    let alone = SingleNode::ready().await;
    let conditions = json!([{"key": "path", "template": "/users/{id}/export"}]);
    put(&alone, "exports", json!({"match": conditions, "countBy": [], "limits": [{"limit": 1, "window": "1h"}]})).await;
    let others = explained(&alone, "path=/users").await["others"].take();
    let reason = r#"it applies only if path matches the template "/users/{id}/export", and here it is "/users""#;
    assert!(others.as_array().unwrap().iter().any(|other| other["reason"] == reason), "{others}");
    let summary = explained(&alone, "path=/users/7/export&hits=2").await["summary"].to_string();
    assert!(summary.contains("All clients share that limit, because default/exports has countBy: []."), "{summary}");

    let spec = json!({"keys": [{"key": "path", "from": "Path"}]});
    let binding =
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": "b"}, "spec": spec});
    assert_eq!(ask(&alone.admin, Method::PUT, "/v1/bindings/default/b", binding.to_string()).await.status, 200);
    let query = |bytes| format!("binding=default/b&path=/users/{}/export", "7".repeat(bytes));
    assert_eq!(explained(&alone, &query(2000)).await["policies"][0]["policy"], "default/exports");
    assert!(explained(&alone, &query(9000)).await["error"].to_string().contains("more than 8192 bytes"));
}

#[tokio::test]
async fn token_with_a_domain_gets_answers_that_depend_on_no_other_domain() {
    let alone = SingleNode::ready().await;
    let tokens = Tokens::parse(&Tokens::line("team", "read", "secret", &["shop".to_owned()])).unwrap();
    let access = Access::new(Some(tokio::sync::watch::channel(tokens.into()).1), true);
    let with_token = |mut request: axum::extract::Request| async move {
        request.headers_mut().insert("authorization", "Bearer secret".parse().unwrap());
        request
    };
    let routes = alone.http_state.data_routes(&access).layer(axum::middleware::map_request(with_token));
    let fill = async |domain: &str, keys: &[&str]| {
        for (number, key) in keys.iter().enumerate() {
            let limits = json!([{"name": "day", "algorithm": "FixedWindow", "limit": 5, "window": "24h"}]);
            put(&alone, &format!("{domain}{number}"), json!({"domain": domain, "countBy": [key], "limits": limits}))
                .await;
        }
        let binding = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": domain},
            "spec": {"domain": domain, "keys": [{"key": "user", "from": "Path"}]},
        });
        let path = format!("/v1/bindings/default/{domain}");
        assert_eq!(ask(&alone.admin, Method::PUT, &path, binding.to_string()).await.status, 200);
    };
    let answers = async || {
        let mut answers = Vec::new();
        for (query, status) in [
            ("domain=shop&client_id=a", 200),
            ("domain=shop&user=a", 200),
            ("binding=default/shop&user=/a", 200),
            ("domain=bank&client_id=a", 403),
            ("binding=default/bank", 404),
            ("domain=bank&route=default/r", 404),
        ] {
            let answer = ask(&routes, Method::GET, &format!("/v1/explain?{query}"), "").await;
            let body = answer.json();
            assert_eq!(answer.status, status, "{query}: {body}");
            assert!(query.contains("bank") || !body.to_string().contains("bank"), "{query}: {body}");
            answers.push(["summary", "error", "binding"].map(|field| body[field].clone()));
        }
        answers
    };
    fill("shop", &["client_id"]).await;
    let before = answers().await;
    fill("bank", &["client_id", "user", "route"]).await;
    assert_eq!(answers().await, before);
}
