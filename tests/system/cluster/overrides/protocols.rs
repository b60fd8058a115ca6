//! What each protocol answers to a client with its own limit, to an exempt one, and for a calendar limit.

use quorate_harness::client::{HttpResponse, check_body, policy};
use quorate_harness::cluster::{ClusterBuilder, Node};
use quorate_harness::grpc::{GrpcConnection, OK, OVER_LIMIT, RateLimitRequest};
use quorate_harness::overrides::{BillingDay, dated_cluster, exemption, put_override, quota_override, with_limit};
use quorate_limits::Date;
use serde_json::{Value, json};

use super::{get, quota};

fn hold(client: &str, hits: i64, fields: &[(&str, Value)]) -> Value {
    let mut body = check_body(&[("client_id", client)], hits);
    for (field, value) in fields {
        body[field] = value.clone();
    }
    body
}

/// One hit through each of the HTTP routes that count by `client_id`.
async fn ask_all(node: &Node, client: &str) -> [HttpResponse; 4] {
    let mut http = node.client().header("x-client-id", client.as_bytes());
    [
        http.post(&format!("/rate/increment?client_id={client}&deny_status=429"), &Value::Null).await,
        http.get("/v1/authorize?timeout=3s").await,
        http.post("/v1/check", &hold(client, 1, &[])).await,
        http.post("/v1/holds", &hold(client, 1, &[("ttl", json!("1m"))])).await,
    ]
    .map(Result::unwrap)
}

#[tokio::test(flavor = "multi_thread")]
async fn overridden_calendar_limit_is_shared_and_reported_by_all_protocols() {
    let (general, own) = (BillingDay::in_days(20), BillingDay::in_days(10));
    let cluster = dated_cluster(ClusterBuilder::new(3), &[policy("p", "", &json!([general.limit(1)]))]).await;
    let node = cluster.node(1);
    // Tokyo is 9 hours ahead all year.
    let limits = json!([{"name": "only", "limit": 5, "startsOn": own.starts_on, "timeZone": "Asia/Tokyo"}]);
    put_override(cluster.node(0), &quota_override("p", "acme", &json!({"limits": limits}))).await;
    let end = Date::from_seconds(Date::parse(&format!("{}T00:00:00+09:00", own.next)).unwrap().seconds());
    let assert_is_until_end = |seconds: u64| {
        let left = end.seconds() - std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        assert!(seconds.abs_diff(left) < 30, "{seconds} s instead of {left} s");
    };

    let admitted = ask_all(node, "acme").await;
    for (response, left) in admitted.iter().zip([4, 3, 2, 1]) {
        assert_eq!((response.status, response.header("ratelimit-policy")), (200, r#""default/p/only";q=5;w=2592000"#));
        let state = response.header("ratelimit").strip_prefix(&format!(r#""default/p/only";r={left};t="#));
        assert_is_until_end(state.unwrap_or_else(|| panic!("{response:?}")).parse().unwrap());
    }
    let mut envoy = GrpcConnection::open(node.grpc()).await.unwrap();
    for code in [OK, OVER_LIMIT] {
        let status = envoy.should_rate_limit(&RateLimitRequest::of_client("acme")).await.statuses.remove(0);
        let limit = status.current_limit.unwrap();
        assert_eq!((status.code, limit.requests_per_unit, limit.unit, status.limit_remaining), (code, 5, 5, 0));
        assert_is_until_end(status.duration_until_reset.unwrap().seconds.unsigned_abs());
    }
    let denied = ask_all(node, "acme").await;
    assert_eq!((denied[3].status, denied[3].header("retry-after")), (429, "5"), "the open reservation may be refunded");
    for response in &denied[..3] {
        assert_eq!(response.status, 429);
        assert_is_until_end(response.header("retry-after").parse().unwrap());
    }
    let explained = get(node, "/v1/explain?client_id=acme").await;
    assert!(explained["summary"].as_str().unwrap().ends_with(&format!(" days, at {end}.")), "{explained}");
    let bodies = admitted[2..].iter().chain(&denied[2..]).map(HttpResponse::json::<Value>);
    for body in bodies.chain([explained["policies"][0].clone()]) {
        assert_eq!(body["limits"][0]["resetAt"], end.to_string(), "{body}");
        assert_is_until_end(body["limits"][0]["resetSeconds"].as_u64().unwrap());
    }

    // A read, a batch, and the repetition of a request with an id.
    let batch = json!({"checks": [hold("other", 0, &[])]});
    let once = hold("other", 1, &[("id", json!("once"))]);
    for (body, pointer) in [(&batch, "/results/0/limits/0"), (&once, "/limits/0"), (&once, "/limits/0")] {
        let answer: Value = node.client().post("/v1/check", body).await.unwrap().expect_status(200).json();
        assert_eq!(answer.pointer(pointer).unwrap()["resetAt"], general.reset_at(), "{answer}");
    }
    node.client().post("/rate/reset?client_id=acme", &Value::Null).await.unwrap().expect_status(200);
    assert_eq!(
        node.client().check("acme").await.unwrap().remaining_quota,
        Some(4),
        "the open reservation still counts"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_period_has_its_unit_for_envoy_and_the_nodes_report_their_date() {
    let periods = [("Minute", 2), ("Hour", 3), ("Day", 4), ("Week", 7), ("Month", 5), ("Year", 6)];
    let policies = periods.map(|(period, _)| {
        let limits = json!([{"name": "only", "algorithm": "CalendarWindow", "limit": 5, "period": period}]);
        policy(&period.to_lowercase(), period, &limits)
    });
    let cluster = dated_cluster(ClusterBuilder::new(3), &policies).await;
    let node = cluster.node(2);
    let mut envoy = GrpcConnection::open(node.grpc()).await.unwrap();
    for (period, unit) in periods {
        let status = envoy.should_rate_limit(&RateLimitRequest::of_client(period)).await.statuses.remove(0);
        assert_eq!((status.code, status.current_limit.unwrap().unit), (OK, unit), "{period}");
    }
    let status = get(node, "/v1/cluster").await;
    assert_eq!(status["clocksAgree"], true);
    let own = status["members"].as_array().unwrap().iter().find(|member| member["id"] == status["node"]).unwrap();
    assert!(own["clockSkewSeconds"].as_i64().unwrap().abs() <= 2, "{status}");
    let limit = r#"quorate_policy_limit{limit="only",policy="default/month",window="Month"}"#;
    for (metric, value) in [("quorate_date_known", 1), ("quorate_clocks_agree", 1), (limit, 5)] {
        assert_eq!(node.client().metric(metric).await, Ok(value));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exempt_client_is_admitted_by_all_protocols_without_limits() {
    let slots = json!({"name": "running", "algorithm": "Concurrency", "limit": 1, "holdTimeout": "30s"});
    let policies = [policy("p", "", &json!([BillingDay::in_days(14).limit(0), slots]))];
    // The default limit must not step in.
    let cluster = dated_cluster(ClusterBuilder::new(3).set("DEFAULT_LIMIT", "0/1h"), &policies).await;
    let node = cluster.node(1);
    put_override(cluster.node(0), &exemption("p", "own")).await;
    assert_eq!(ask_all(node, "other").await.map(|response| response.status), [429; 4]);
    for response in ask_all(node, "own").await {
        assert_eq!((response.status, response.header("x-ratelimit-decision")), (200, "admit"), "{response:?}");
        assert_eq!((response.header("ratelimit"), response.header("ratelimit-policy")), ("", ""));
    }
    assert_eq!(get(node, "/rate/check?client_id=own").await, json!({"remaining_quota": null, "result": true}));
    node.client().post("/rate/reset?client_id=own", &Value::Null).await.unwrap().expect_status(200);
    assert_eq!(quota(node, "own").await, None);
    let mut envoy = GrpcConnection::open(node.grpc()).await.unwrap();
    let response = envoy.should_rate_limit(&RateLimitRequest::of_client("own")).await;
    assert_eq!((response.overall_code, response.codes(), response.remaining()), (OK, vec![OK], vec![None]));
    let counted = r#"quorate_decisions_total{door="rls",limit="none",policy="default/p",verdict="admitted"}"#;
    assert_eq!(node.client().metric(counted).await, Ok(1));

    // A program that leaves `ttl` to the limit on slots works for exempt clients too.
    let body = hold("own", 500, &[("partial", json!(true)), ("wait", json!("1s"))]);
    let reserved: Value = node.client().post("/v1/holds", &body).await.unwrap().expect_status(200).json();
    assert_eq!((&reserved["granted"], &reserved["limits"]), (&json!(500), &json!([])));
    let path = format!("/v1/holds/{}", reserved["hold"]["id"].as_str().unwrap());
    for (action, body) in [("renew", json!({"ttl": "30s"})), ("settle", json!({"hits": 700}))] {
        node.client().post(&format!("{path}/{action}"), &body).await.unwrap().expect_status(200);
    }
    put_override(node, &with_limit("p", "own", 5)).await;
    assert_eq!(quota(node, "own").await, Some((5, 5)), "nothing was counted");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_of_the_bucket_api_gets_its_own_limit_or_an_exemption() {
    let cluster = dated_cluster(ClusterBuilder::new(1), &[]).await;
    let node = cluster.node(0);
    let bucket: Value = node.client().post("/bucket", &json!({"name": "acme"})).await.unwrap().json();
    let id = bucket["id"].as_str().unwrap();
    let mut client = node.client().header("x-api-id", id.as_bytes());
    for (mut fields, statuses, quota) in [
        (json!({"limits": [{"name": "default", "limit": 1}]}), [200, 429], r#""quorate/bucket/default";q=1;w=60"#),
        (json!({"exempt": true}), [200, 200], ""),
    ] {
        fields["match"] = json!([{"key": "api_id", "exact": id}]);
        let mut document = quota_override("bucket", "acme", &fields);
        document["metadata"]["namespace"] = json!("quorate");
        put_override(node, &document).await;
        for status in statuses {
            let response = client.get("/example").await.unwrap();
            assert_eq!((response.status, response.header("ratelimit-policy")), (status, quota));
        }
    }
}
