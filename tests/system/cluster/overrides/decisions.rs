//! What overrides and conditions do to decisions.

use std::time::Duration;

use quorate_harness::client::{Outcome, check_body, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::load::Load;
use quorate_harness::overrides::{
    BillingDay, date, dated_cluster, delete_override, exemption, put_override, quota_override, with_limit,
};
use quorate_limits::Date;
use serde_json::{Value, json};

use super::{cluster, get, is_admitted, quota, ten_a_day};

#[tokio::test(flavor = "multi_thread")]
async fn limit_raised_and_lowered_within_a_window_keeps_what_was_used() {
    let limits = [
        limit("FixedWindow", 10, "24h"),
        limit("SlidingWindow", 10, "24h"),
        limit("TokenBucket", 10, "365d"),
        BillingDay::in_days(14).limit(10),
    ];
    let names = ["fixed", "sliding", "bucket", "calendar"];
    let policies: Vec<_> = names.iter().zip(limits).map(|(name, limit)| policy(name, name, &json!([limit]))).collect();
    let cluster = dated_cluster(ClusterBuilder::new(3), &policies).await;
    let [first, second, third] = [0, 1, 2].map(|index| cluster.node(index));
    for name in names {
        let set = async |hits: u64| {
            let mut document = with_limit(name, name, hits);
            if name == "bucket" {
                document["spec"]["limits"][0]["burst"] = json!(hits);
            }
            put_override(first, &document).await;
        };
        assert!(is_admitted(first, name, 8).await && !is_admitted(second, name, 3).await, "{name}");
        set(100).await;
        assert_eq!(quota(second, name).await, Some((100, 92)), "{name}");
        assert!(is_admitted(third, name, 22).await, "{name}");
        set(20).await;
        assert_eq!(quota(second, name).await, Some((20, 0)), "{name}");
        assert!(!is_admitted(third, name, 1).await, "{name}");
        set(50).await;
        assert_eq!(quota(third, name).await, Some((50, 20)), "{name}");
        delete_override(second, name).await.expect_status(200);
        assert_eq!(quota(third, name).await, Some((10, 0)), "{name}");
        assert_eq!(quota(third, &format!("{name}-other")).await, Some((10, 10)), "{name}");
    }
}

/// Nodes repeat recent denials by themselves, so each has just denied the client when its limit is raised.
#[tokio::test(flavor = "multi_thread")]
async fn write_is_in_force_on_every_node_when_it_is_answered() {
    let cluster = cluster(3).await;
    for round in 0..6 {
        let writer = cluster.node(round % 3);
        for (limit, outcome) in [(0, Outcome::Denied), (1000, Outcome::Admitted)] {
            put_override(writer, &with_limit("p", "acme", limit)).await;
            assert_eq!(get(writer, "/v1/overrides/default/acme").await["spec"]["limits"][0]["limit"], limit);
            for node in cluster.nodes().iter().cycle().take(9) {
                assert_eq!(node.client().increment("acme").await, outcome, "round {round} on {}", node.name());
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn override_ends_when_it_expires_and_stays_listed() {
    let cluster = cluster(3).await;
    let (writer, other) = (cluster.node(0), cluster.node(1));
    let now = Date::parse(&date(writer).await).unwrap().seconds();
    let expire = async |seconds: u64| {
        let mut trial = with_limit("p", "trial", 100);
        trial["spec"]["expiresAt"] = json!(Date::from_seconds(seconds).to_string());
        put_override(writer, &trial).await;
    };
    expire(now + 3600).await;
    assert!(is_admitted(other, "trial", 30).await);
    expire(now + 3).await;
    // No request causes the entry that ends it.
    eventually(TIMEOUT, "the override has expired", async || match get(other, "/v1/overrides/default/trial").await {
        view if view["status"]["state"] == "Expired" => Ok(()),
        view => Err(view.to_string()),
    })
    .await;
    assert!(Date::parse(&date(other).await).unwrap().seconds() >= now + 2, "it expired early");
    assert_eq!(quota(other, "trial").await, Some((10, 0)));
    expire(now + 3600).await;
    assert_eq!(quota(other, "trial").await, Some((100, 70)), "a later date revives it");
    expire(now - 1).await;
    assert_eq!(quota(other, "trial").await, Some((10, 0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn most_specific_override_applies_then_inline_then_the_first_name() {
    let mut policy = ten_a_day();
    policy["spec"]["overrides"] =
        json!([{"match": [{"key": "client_id", "prefix": "pro-"}], "limits": [{"name": "only", "limit": 20}]}]);
    let cluster = dated_cluster(ClusterBuilder::new(1), &[policy]).await;
    let node = cluster.node(0);
    for (name, condition, limit) in [
        ("a-same-as-inline", json!({"key": "client_id", "prefix": "pro-"}), 30),
        ("longer", json!({"key": "client_id", "suffix": ".example.com"}), 40),
        ("second", json!({"key": "client_id", "exact": "pro-a.example.com"}), 50),
        ("first", json!({"key": "client_id", "in": ["pro-a.example.com", "b"]}), 60),
    ] {
        let fields = json!({"match": [condition], "limits": [{"name": "only", "limit": limit}]});
        put_override(node, &quota_override("p", name, &fields)).await;
    }
    for (client, limit, name, conditions) in [
        ("free", 10, None, None),
        ("pro-x", 20, None, Some(r#"client_id begins with "pro-""#)),
        ("pro-x.example.com", 40, Some("default/longer"), Some(r#"client_id ends with ".example.com""#)),
        ("b", 60, Some("default/first"), Some(r#"client_id is one of "b", "pro-a.example.com""#)),
    ] {
        let applied = &get(node, &format!("/v1/explain?client_id={client}")).await["policies"][0];
        assert_eq!(applied["limits"][0]["limit"], limit, "{applied}");
        assert_eq!((applied["quotaOverride"].as_str(), applied["overriddenFor"].as_str()), (name, conditions));
    }
    assert_eq!(quota(node, "pro-a.example.com").await, Some((60, 60)));
    delete_override(node, "first").await.expect_status(200);
    assert_eq!(quota(node, "pro-a.example.com").await, Some((50, 50)));
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_shows_networks_exemptions_misses_and_unreachable_limits() {
    let mut addresses = policy("addresses", "", &json!([limit("FixedWindow", 10, "24h")]));
    addresses["spec"]["match"] = json!([{"key": "address", "cidr": ["10.0.0.0/8"], "not": true}]);
    addresses["spec"]["countBy"] = json!(["address"]);
    addresses["spec"]["addresses"] = json!([{"key": "address", "ipv4Prefix": 24}]);
    let acme = policy("acme", "acme", &json!([limit("FixedWindow", 1000, "24h")]));
    let cluster = dated_cluster(ClusterBuilder::new(1), &[ten_a_day(), addresses, acme]).await;
    let node = cluster.node(0);
    let explain = async |query: &str| get(node, &format!("/v1/explain?{query}")).await;

    assert!(node.client().v1_check(&[("address", "::ffff:192.0.2.7")], 4).await.unwrap().admitted);
    let applied = &explain("address=192.0.2.200").await["policies"][0];
    assert_eq!(
        (&applied["client"]["address"], &applied["limits"][0]["remaining"]),
        (&json!("192.0.2.0/24"), &json!(5))
    );
    assert_eq!(get(node, "/v1/usage").await["policies"][0]["clients"][0]["client"]["address"], "192.0.2.0/24");
    let others = explain("address=10.1.2.3").await["others"].to_string();
    assert!(
        others.contains(r#"it applies only if address is not in 10.0.0.0/8, and here it is \"10.1.2.3\""#),
        "{others}"
    );

    let warnings = async || {
        let answer = explain("client_id=acme").await;
        let own = answer["policies"].as_array().unwrap().iter().find(|applied| applied["policy"] == "default/acme");
        own.unwrap()["warnings"].to_string()
    };
    let warned = warnings().await;
    assert!(warned.contains("default/p") && warned.contains("QuotaOverride"), "{warned}");
    put_override(node, &with_limit("p", "acme", 1000)).await;
    assert_eq!(warnings().await, "null", "the remedy works");

    let mut later = with_limit("p", "acme", 2000);
    later["metadata"]["name"] = json!("later");
    put_override(node, &later).await;
    let answer = explain("client_id=acme").await.to_string();
    assert!(answer.contains("the override default/later matches too, but does not apply"), "{answer}");

    put_override(node, &exemption("p", "own")).await;
    let answer = explain("client_id=own").await;
    assert_eq!(answer["summary"], "Admitted: the client is exempt from default/p.");
    assert_eq!((&answer["policies"][0]["exempt"], &answer["policies"][0]["limits"]), (&json!(true), &json!([])));
    // The limits of the next policy are not taken for those of the exempt one.
    for (exempt, other) in [("p", "default/acme"), ("acme", "default/p")] {
        put_override(node, &exemption(exempt, "acme")).await;
        for applied in explain("client_id=acme").await["policies"].as_array().unwrap() {
            assert_eq!(applied["limits"].as_array().unwrap().len(), usize::from(applied["policy"] == other));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_settled_across_a_change_of_the_override() {
    let policies = [
        policy("fixed", "fixed", &json!([limit("FixedWindow", 10, "24h")])),
        policy("calendar", "calendar", &json!([BillingDay::in_days(14).limit(10)])),
    ];
    let cluster = dated_cluster(ClusterBuilder::new(3), &policies).await;
    for name in ["fixed", "calendar"] {
        put_override(cluster.node(0), &with_limit(name, name, 100)).await;
        let mut body = check_body(&[("client_id", name)], 60);
        body["ttl"] = json!("1m");
        let reserved: Value =
            cluster.node(1).client().post("/v1/holds", &body).await.unwrap().expect_status(200).json();
        put_override(cluster.node(0), &with_limit(name, name, 70)).await;
        assert_eq!(quota(cluster.node(2), name).await, Some((70, 10)));
        let settle = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
        let settled: Value = cluster.node(2).client().post(&settle, &json!({"hits": 25})).await.unwrap().json();
        assert_eq!(settled, json!({"charged": 25, "refunded": 35, "overdrawn": 0}), "{name}");
        assert_eq!(quota(cluster.node(0), name).await, Some((70, 45)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_admit_exactly_an_overridden_calendar_limit_and_end_with_it() {
    const LIMIT: u64 = 3000;
    let day = BillingDay::in_days(14);
    let mut leased = policy("p", "", &json!([day.limit(10)]));
    leased["spec"]["consistency"] = json!("Leased");
    let cluster = dated_cluster(ClusterBuilder::new(3).under_load(), &[leased]).await;
    let node = cluster.node(0);
    let from_leases = async || node.client().metric("quorate_leases_requests_total").await.unwrap();
    put_override(node, &with_limit("p", "acme", LIMIT)).await;
    let history = Load { requests: 2 * LIMIT, ..Load::increments(cluster.addresses(), "acme") }.run().await;
    assert_eq!((history.admitted(), history.unknown()), (LIMIT, 0), "{:?}", history.errors());

    put_override(node, &with_limit("p", "acme", 1_000_000_000)).await;
    let before = from_leases().await;
    let load = Load::increments(cluster.addresses(), "acme").start();
    eventually(TIMEOUT, "an answer from a lease has the end of the window", async || {
        let before_check = from_leases().await;
        let answer = node.client().v1_check(&[("client_id", "acme")], 1).await?;
        assert_eq!(answer.limits[0].reset_at, Some(day.reset_at()));
        assert!(Duration::from_secs(answer.limits[0].reset_seconds) > Duration::from_hours(12 * 24), "{answer:?}");
        if before_check > before + 100 { Ok(()) } else { Err("no leases yet".to_owned()) }
    })
    .await;
    put_override(cluster.node(1), &with_limit("p", "acme", 0)).await;
    for node in cluster.nodes() {
        assert_eq!(node.client().increment("acme").await, Outcome::Denied, "{}", node.name());
    }
    assert_eq!(load.stop().await.unknown(), 0);
}
