//! Tests the responses of Envoy's rate limit service. `docs/reference/grpc.md` describes them.

use http_body_util::BodyExt as _;
use prost::Message as _;
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, figure};
use quorate_harness::grpc::{
    Descriptor, GrpcConnection, OK, OVER_LIMIT, RateLimitOverride, RateLimitRequest, RateLimitResponse,
    SHOULD_RATE_LIMIT, without_frames,
};
use serde_json::json;
use tokio::task::JoinSet;

use super::gateway_apis::{cluster_without_quorum, hourly_policy, put_policies};

const HEALTH: &str = "/grpc.health.v1.Health/Check";
const WATCH: &str = "/grpc.health.v1.Health/Watch";
const REFLECTION: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
const SERVING: &[u8] = &[8, 1];
const NOT_SERVING: &[u8] = &[8, 2];
const MINUTE: i32 = 2;

async fn connection(node: &Node) -> GrpcConnection {
    GrpcConnection::open(node.grpc()).await.unwrap()
}

fn client(id: &str) -> Descriptor {
    Descriptor::of(&[("client_id", id)])
}

fn request_of(descriptors: &[Descriptor]) -> RateLimitRequest {
    RateLimitRequest::of(descriptors.to_vec())
}

/// The remaining quota of a client, according to another API.
async fn remaining(node: &Node, id: &str) -> u64 {
    node.client().check(id).await.unwrap().remaining_quota.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn response_has_one_status_per_descriptor_in_order() {
    let cluster = ClusterBuilder::new(3).shared().await;
    put_policies(&cluster, &[hourly_policy("few", "few-", 1), hourly_policy("many", "many-", 100)]).await;
    let request = request_of(&[client("few-a"), Descriptor::of(&[("other", "x")]), client("many-a"), client("nobody")]);
    for (turn, node) in cluster.nodes().iter().enumerate() {
        let response = connection(node).await.should_rate_limit(&request).await;
        let (overall, first, remaining) = if turn == 0 { (OK, OK, (0, 99)) } else { (OVER_LIMIT, OVER_LIMIT, (0, 99)) };
        assert_eq!((response.overall_code, response.codes()), (overall, vec![first, OK, OK, OK]), "on {}", node.name());
        assert_eq!(response.remaining(), [Some(remaining.0), None, Some(remaining.1), None]);
        let limit = response.statuses[2].current_limit.clone().unwrap();
        assert_eq!((limit.requests_per_unit, limit.unit, limit.name.as_str()), (100, 3, "default/many/only"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_request_charges_none_of_its_descriptors() {
    let cluster = ClusterBuilder::new(3).shared().await;
    put_policies(&cluster, &[hourly_policy("none", "none-", 3)]).await;
    let mut envoy = connection(cluster.node(1)).await;
    for _ in 0..3 {
        assert_eq!(envoy.should_rate_limit(&request_of(&[client("none-full")])).await.overall_code, OK);
    }
    for request in [
        request_of(&[client("none-free"), client("none-full")]),
        request_of(&[client("none-full"), client("none-free")]),
    ] {
        let response = envoy.should_rate_limit(&request).await;
        assert_eq!(response.overall_code, OVER_LIMIT);
        assert_eq!(
            remaining(cluster.node(2), "none-free").await,
            3,
            "envoyproxy/ratelimit charges it (its issue 1060)"
        );
    }
    // A refund in the same request as a denied charge has no effect either.
    let refund = Descriptor { is_negative_hits: true, ..client("none-other").hits(1) };
    envoy.should_rate_limit(&request_of(&[client("none-other")])).await;
    assert_eq!(envoy.should_rate_limit(&request_of(&[refund, client("none-full")])).await.codes(), [OK, OVER_LIMIT]);
    assert_eq!(remaining(cluster.node(2), "none-other").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn hits_come_from_the_descriptor_then_the_request_then_default_to_one() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let mut policy = hourly_policy("h", "h-", 100);
    // It is accepted once the cluster has reached the feature level at which each status is that after the whole request.
    policy["spec"]["onExpiry"] = json!("Refund");
    put_policies(&cluster, &[policy]).await;
    let mut envoy = connection(cluster.node(0)).await;
    let with = |hits_addend, descriptors: &[Descriptor]| RateLimitRequest { hits_addend, ..request_of(descriptors) };
    for (request, remaining) in [
        (with(0, &[client("h-a")]), [Some(99)].as_slice()),
        (with(4, &[client("h-a")]), &[Some(95)]),
        (with(4, &[client("h-a").hits(10), client("h-b")]), &[Some(85), Some(96)]),
        (with(4, &[client("h-a").hits(0), client("h-b").hits(0)]), &[Some(85), Some(96)]),
        (with(4, &[client("h-a").hits(0), client("h-b").hits(96)]), &[Some(85), Some(0)]),
    ] {
        let response = envoy.should_rate_limit(&request).await;
        assert_eq!((response.overall_code, response.remaining().as_slice()), (OK, remaining), "{request:?}");
    }
    // Two descriptors with the same counter are both charged.
    assert_eq!(
        envoy.should_rate_limit(&with(30, &[client("h-c"), client("h-c")])).await.remaining(),
        [Some(40), Some(40)]
    );
    assert_eq!(envoy.should_rate_limit(&with(30, &[client("h-c"), client("h-c")])).await.overall_code, OVER_LIMIT);
    assert_eq!(remaining(cluster.node(1), "h-c").await, 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn zero_hits_only_read_the_quota_and_are_never_denied() {
    let cluster = ClusterBuilder::new(3).shared().await;
    put_policies(&cluster, &[hourly_policy("zero", "zero-", 1)]).await;
    let mut envoy = connection(cluster.node(2)).await;
    let read = request_of(&[client("zero-a").hits(0)]);
    for _ in 0..3 {
        assert_eq!(
            envoy.should_rate_limit(&read).await.remaining(),
            [Some(1)],
            "envoyproxy/ratelimit counts it (its issue 730)"
        );
    }
    envoy.should_rate_limit(&request_of(&[client("zero-a")])).await;
    let response = envoy.should_rate_limit(&read).await;
    assert_eq!((response.overall_code, response.remaining()), (OK, vec![Some(0)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn negative_hits_refund_at_most_what_was_used() {
    let cluster = ClusterBuilder::new(3).shared().await;
    put_policies(&cluster, &[hourly_policy("refund", "refund-", 5)]).await;
    let mut envoy = connection(cluster.node(0)).await;
    let refund = |id: &str, hits| request_of(&[Descriptor { is_negative_hits: true, ..client(id).hits(hits) }]);
    envoy.should_rate_limit(&request_of(&[client("refund-a").hits(5)])).await;
    assert_eq!(envoy.should_rate_limit(&request_of(&[client("refund-a")])).await.overall_code, OVER_LIMIT);
    let response = envoy.should_rate_limit(&refund("refund-a", 2)).await;
    assert_eq!(
        (response.overall_code, response.remaining()),
        (OK, vec![Some(2)]),
        "Gubernator ignores it (its issue 156)"
    );
    assert_eq!(envoy.should_rate_limit(&refund("refund-a", 100)).await.remaining(), [Some(5)]);
    assert_eq!(envoy.should_rate_limit(&refund("refund-never-seen", 1)).await.remaining(), [Some(5)]);
    // A descriptor without its own number refunds the hits of the request.
    envoy.should_rate_limit(&request_of(&[client("refund-a").hits(5)])).await;
    let request = RateLimitRequest {
        hits_addend: 3,
        ..request_of(&[Descriptor { is_negative_hits: true, ..client("refund-a") }])
    };
    assert_eq!(envoy.should_rate_limit(&request).await.remaining(), [Some(3)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_override_applies_to_its_request_and_the_same_window_only() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let limits = json!([limit("FixedWindow", 2, "1m")]);
    put_policies(&cluster, &[policy("envoy", "envoy-", &limits)]).await;
    let mut envoy = connection(cluster.node(1)).await;
    let with = |requests_per_unit, unit| {
        request_of(&[Descriptor { limit: Some(RateLimitOverride { requests_per_unit, unit }), ..client("envoy-a") }])
    };
    let response = envoy.should_rate_limit(&with(10, MINUTE)).await;
    assert_eq!(response.remaining(), [Some(9)]);
    assert_eq!(response.statuses[0].current_limit.clone().unwrap().requests_per_unit, 10);
    assert!(response.headers()["ratelimit-policy"].contains("q=10;w=60"), "{response:?}");
    assert_eq!(
        envoy.should_rate_limit(&with(10, 3)).await.remaining(),
        [Some(0)],
        "no limit has a window of an hour, so none changes"
    );
    assert_eq!(envoy.should_rate_limit(&request_of(&[client("envoy-a")])).await.overall_code, OVER_LIMIT);
    assert_eq!(envoy.should_rate_limit(&with(0, MINUTE)).await.overall_code, OVER_LIMIT);
    assert_eq!(envoy.should_rate_limit(&with(3, MINUTE)).await.remaining(), [Some(0)], "the used hits are kept");
    assert_eq!(envoy.should_rate_limit(&with(3, MINUTE)).await.overall_code, OVER_LIMIT);
    assert_eq!(
        envoy.should_rate_limit(&with(10, 0)).await.overall_code,
        OVER_LIMIT,
        "an override without a unit is ignored"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn shadow_policy_never_denies_and_is_not_in_the_response() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut shadow = hourly_policy("shadow", "", 0);
    shadow["spec"]["enforcement"] = json!("Shadow");
    put_policies(&cluster, &[shadow, hourly_policy("real", "", 7)]).await;
    let node = cluster.node(0);
    let response = connection(node).await.should_rate_limit(&request_of(&[client("a")])).await;
    assert_eq!((response.overall_code, response.remaining()), (OK, vec![Some(6)]));
    assert!(!response.headers()["ratelimit"].contains("shadow"), "{response:?}");
    let metrics = node.client().get("/metrics").await.unwrap().text();
    for (policy, verdict) in [("default/shadow", "shadow_denied"), ("default/real", "admitted")] {
        let line =
            format!(r#"quorate_decisions_total{{door="rls",limit="only",policy="{policy}",verdict="{verdict}"}} 1"#);
        assert!(metrics.contains(&line), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn request_larger_than_its_limit_is_denied_without_retry_after() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_policies(&cluster, &[hourly_policy("ten", "ten-", 10), hourly_policy("none", "none-", 0)]).await;
    let node = cluster.node(0);
    let mut envoy = connection(node).await;
    for (id, hits) in [("ten-a", 11), ("none-a", 1)] {
        let response = envoy.should_rate_limit(&request_of(&[client(id).hits(hits)])).await;
        assert_eq!((response.overall_code, response.codes()), (OVER_LIMIT, vec![OVER_LIMIT]));
        assert_eq!(response.statuses[0].duration_until_reset, None, "{id}");
        assert!(!response.headers().contains_key("retry-after"), "{:?}", response.headers());
        let body = json!({ "descriptors": [[{ "key": "client_id", "value": id }]], "hits": hits });
        let denied = node.client().post("/v1/check", &body).await.unwrap();
        assert_eq!((denied.status, denied.header("retry-after")), (429, ""), "{id}");
        assert!(!denied.header("ratelimit").contains(";t="), "{}", denied.header("ratelimit"));
    }
    let mut gateway = node.client().header("x-client-id", b"none-a");
    let denied = gateway.get("/v1/authorize?timeout=3s").await.unwrap();
    assert_eq!((denied.status, denied.header("retry-after")), (429, ""));
    assert!(!denied.header("ratelimit").contains(";t="), "{}", denied.header("ratelimit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn response_contains_limit_unit_remaining_reset_and_headers() {
    let cluster = ClusterBuilder::new(1).start().await;
    let limits = json!([
        {"name": "odd", "algorithm": "FixedWindow", "limit": 2, "window": "90s"},
        {"name": "day", "algorithm": "FixedWindow", "limit": 9, "window": "24h"},
    ]);
    put_policies(&cluster, &[policy("p", "", &limits)]).await;
    let mut envoy = connection(cluster.node(0)).await;
    let response = envoy.should_rate_limit(&request_of(&[client("a")])).await;
    let status = &response.statuses[0];
    let limit = status.current_limit.clone().unwrap();
    assert_eq!(
        (limit.requests_per_unit, limit.unit, limit.name.as_str()),
        (2, 0, "default/p/odd"),
        "90 s have no unit of Envoy"
    );
    assert_eq!(status.limit_remaining, 1);
    let reset = status.duration_until_reset.clone().unwrap();
    assert!((80..=90).contains(&reset.seconds) && reset.nanos == 0, "{reset:?}");
    let headers = response.headers();
    assert_eq!(headers["ratelimit-policy"], r#""default/p/odd";q=2;w=90, "default/p/day";q=9;w=86400"#);
    assert_eq!((headers["x-ratelimit-decision"], headers.get("retry-after")), ("admit", None));
    envoy.should_rate_limit(&request_of(&[client("a")])).await;
    let denied = envoy.should_rate_limit(&request_of(&[client("a")])).await;
    assert_eq!(denied.headers()["x-ratelimit-decision"], "deny");
    let retry: i64 = denied.headers()["retry-after"].parse().unwrap();
    assert_eq!(denied.statuses[0].duration_until_reset.clone().unwrap().seconds, retry);
    let other = cluster.node(0).client().v1_check(&[("client_id", "a")], 0).await.unwrap();
    assert_eq!(other.limit("default/p", "day").remaining, 7, "both APIs share one quota");
}

#[tokio::test(flavor = "multi_thread")]
async fn domain_or_descriptor_without_a_policy_is_ok_without_a_limit() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let mut envoy = connection(cluster.node(0)).await;
    for request in [
        RateLimitRequest { domain: "nobodys".to_owned(), ..request_of(&[client("a")]) },
        request_of(&[client("a"), client("b")]),
    ] {
        let response = envoy.should_rate_limit(&request).await;
        assert_eq!((response.overall_code, response.codes()), (OK, vec![OK; request.descriptors.len()]));
        assert_eq!(response.remaining(), vec![None; request.descriptors.len()]);
        assert_eq!(response.headers().into_iter().collect::<Vec<_>>(), [("x-ratelimit-decision", "admit")]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_gateway_config_is_an_error_invalid_client_input_is_denied() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_policies(&cluster, &[hourly_policy("p", "", 100)]).await;
    let mut envoy = connection(cluster.node(0)).await;
    let without_domain = RateLimitRequest { domain: String::new(), ..request_of(&[client("a")]) };
    // gRPC percent-encodes error messages.
    let error = envoy.try_should_rate_limit(&without_domain).await.unwrap_err().replace("%20", " ");
    assert!(error.starts_with("status 3: domain: is empty"), "{error}");
    let big = client(&"v".repeat(60 << 10));
    for (request, statuses) in [
        (request_of(&[client("a").hits(u64::MAX)]), 1),
        (request_of(&[client("a").hits(1_000_000_001)]), 1),
        (RateLimitRequest { hits_addend: u32::MAX, ..request_of(&[client("a")]) }, 1),
        // Messages that are not read: too long, and with too many fields.
        (request_of(&vec![big; 70]), 0),
        (request_of(&vec![client("a"); 8200]), 0),
    ] {
        let response = envoy.should_rate_limit(&request).await;
        assert_eq!((response.overall_code, response.codes()), (OVER_LIMIT, vec![OVER_LIMIT; statuses]));
        assert_eq!(response.headers()["x-ratelimit-decision"], "refused");
    }
    assert_eq!(remaining(cluster.node(0), "a").await, 100, "a refused request charges nothing");
    // Invalid bytes, and unknown methods.
    for (path, message, status) in [
        (SHOULD_RATE_LIMIT, &[0xff; 9][..], 13),
        ("/envoy.service.ratelimit.v3.RateLimitService/Other", b"", 12),
        ("/envoy.service.ratelimit.v2.RateLimitService/ShouldRateLimit", b"", 12),
    ] {
        assert_eq!(envoy.call(path, &[], message).await.unwrap().status, status, "{path}");
    }
}

/// Each takes two bytes in the message, and would take 40 times as much in memory.
#[tokio::test(flavor = "multi_thread")]
async fn megabytes_of_empty_descriptors_are_refused_in_five_times_their_size() {
    // With huge pages, memory grows in steps of 2 MiB on each thread that happens to allocate.
    let cluster = ClusterBuilder::new(1).set("MIMALLOC_ALLOW_THP", "0").start().await;
    let node = cluster.node(0);
    let mut envoy = connection(node).await;
    let mut refuse = async |message: &[u8]| {
        let response = envoy.call(SHOULD_RATE_LIMIT, &[], message).await.unwrap();
        assert_eq!(response.status, 0, "{response:?}");
        let response = RateLimitResponse::decode(response.body).unwrap();
        assert_eq!((response.overall_code, response.headers()["x-ratelimit-decision"]), (OVER_LIMIT, "refused"));
    };
    let empty = |bytes: usize| [request_of(&[]).encode_to_vec(), [0x12, 0].repeat(bytes / 2)].concat();
    // The first call loads the program's code, which is resident memory too.
    refuse(&empty(40_000)).await;
    for bytes in [1 << 20, 4_000_000] {
        let grown = node.peak_growth_bytes(refuse(&empty(bytes))).await;
        figure(&format!("{bytes} bytes of empty descriptors are refused in {grown} bytes of memory"));
        assert!(grown <= 5 * bytes as u64, "{grown} bytes of memory for {bytes}");
    }
}

/// Envoy admits a request after an error, so an error would let its client bypass all limits.
#[tokio::test(flavor = "multi_thread")]
async fn empty_long_binary_and_numerous_descriptors_are_decided_by_quota() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_policies(&cluster, &[hourly_policy("p", "p-", 2)]).await;
    let mut envoy = connection(cluster.node(0)).await;
    let (long, others) = ("v".repeat(60 << 10), |count| vec![Descriptor::of(&[("other", "x")]); count]);
    let wide: Vec<_> = std::iter::repeat_n(("other", "x"), 300).chain([("client_id", "p-wide")]).collect();
    for (before, last) in [
        (vec![Descriptor::default()], client("p-empty")),
        (vec![Descriptor::of(&[("", "v"), (&long, "v")])], client("p-keys")),
        (vec![Descriptor::of(&[("path", &long)]); 60], client("p-paths")),
        (others(8000), client("p-many")),
        (vec![], Descriptor::of(&wide)),
        (vec![], client(&format!("p-{long}1"))),
        (vec![], client(&format!("p-{long}2"))),
        (vec![], client("p-binary?")),
    ] {
        let mut message = request_of(&[before.clone(), vec![last]].concat()).encode_to_vec();
        if let Some(at) = message.windows(7).position(|bytes| bytes == b"binary?") {
            message[at + 6] = 0xff;
        }
        for code in [OK, OK, OVER_LIMIT] {
            let response = envoy.call(SHOULD_RATE_LIMIT, &[("grpc-timeout", "3S")], &message).await.unwrap();
            let response = RateLimitResponse::decode(response.body).unwrap();
            assert_eq!(response.codes(), [vec![OK; before.len()], vec![code]].concat());
            assert_eq!(response.headers()["x-ratelimit-decision"], if code == OK { "admit" } else { "deny" });
        }
    }
    let response = envoy.should_rate_limit(&request_of(&[])).await;
    assert_eq!((response.overall_code, response.codes()), (OK, vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_without_a_leader_answers_by_each_policys_on_unavailable() {
    let cluster = cluster_without_quorum().await;
    let node = cluster.node(0);
    let mut envoy = connection(node).await;
    for (request, code, decision) in [
        (request_of(&[client("open-a")]), OK, "allow-unavailable"),
        (request_of(&[client("shut-a")]), OVER_LIMIT, "unavailable"),
        (request_of(&[client("open-a"), client("shut-a")]), OVER_LIMIT, "unavailable"),
        (request_of(&[client("nobody")]), OVER_LIMIT, "unavailable"),
    ] {
        let message = request.encode_to_vec();
        // The second is Envoy's default.
        for timeout in ["200m", "20m"] {
            let response = envoy.call(SHOULD_RATE_LIMIT, &[("grpc-timeout", timeout)], &message).await.unwrap();
            assert_eq!(response.status, 0, "{response:?}");
            let response = RateLimitResponse::decode(response.body).unwrap();
            assert_eq!(
                (response.overall_code, response.codes()),
                (code, vec![code; request.descriptors.len()]),
                "{request:?}"
            );
            assert_eq!(response.headers()["x-ratelimit-decision"], decision);
        }
    }
    let metrics = node.client().get("/metrics").await.unwrap().text();
    for line in [
        r#"quorate_unavailable_total{answer="allowed",door="rls"} 2"#,
        r#"quorate_unavailable_total{answer="denied",door="rls"} 6"#,
    ] {
        assert!(metrics.contains(line), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_timeout_limits_the_time_of_a_decision() {
    let cluster = ClusterBuilder::new(3).start().await;
    let node = cluster.node(0);
    cluster.node(1).kill();
    cluster.node(2).kill();
    let mut waiting = JoinSet::new();
    for timeout in ["2500m", "1200m", "1m", "600m"] {
        let mut envoy = connection(node).await;
        let message = request_of(&[client("a")]).encode_to_vec();
        waiting.spawn(async move {
            envoy.call(SHOULD_RATE_LIMIT, &[("grpc-timeout", timeout)], &message).await.unwrap();
            timeout
        });
    }
    let mut finished = vec![];
    while let Some(timeout) = waiting.join_next().await {
        finished.push(timeout.unwrap());
    }
    assert_eq!(finished, ["1m", "600m", "1200m", "2500m"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_is_unavailable_and_not_serving_until_it_has_joined_a_cluster() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").build().await;
    let node = cluster.node(0);
    node.start();
    let response = eventually(TIMEOUT, "the node responds", async || {
        GrpcConnection::open(node.grpc())
            .await?
            .call(SHOULD_RATE_LIMIT, &[], &request_of(&[client("a")]).encode_to_vec())
            .await
    });
    let response = response.await;
    assert_eq!(
        (response.status, response.message.as_str()),
        (14, "this%20node%20has%20not%20joined%20a%20cluster%20yet")
    );
    assert_eq!(connection(node).await.call(HEALTH, &[], b"").await.unwrap().body, NOT_SERVING);
    cluster.node(1).start();
    cluster.node(2).start();
    cluster.wait_until_ready().await;
    assert_eq!(connection(node).await.call(HEALTH, &[], b"").await.unwrap().body, SERVING);
    assert_eq!(connection(node).await.should_rate_limit(&request_of(&[client("a")])).await.remaining(), [Some(4)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_watch_reports_serving_until_the_node_drains() {
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    let mut envoy = connection(node).await;
    let named = |name: &str| [&[10, u8::try_from(name.len()).unwrap()], name.as_bytes()].concat();
    for name in ["", "envoy.service.ratelimit.v3.RateLimitService"] {
        let response = envoy.call(HEALTH, &[], &named(name)).await.unwrap();
        assert_eq!((response.status, &*response.body), (0, SERVING), "{name}");
    }
    assert_eq!(envoy.call(HEALTH, &[], &named("other")).await.unwrap().status, 5);

    let (_, mut watch) = envoy.start_call(WATCH, &[], b"").await.unwrap();
    let first = watch.frame().await.unwrap().unwrap().into_data().unwrap();
    assert_eq!(without_frames(&first), SERVING);
    node.signal(Signal::TERM);
    let second = watch.frame().await.unwrap().unwrap().into_data().unwrap();
    assert_eq!(without_frames(&second), NOT_SERVING);
    let end = watch.frame().await.unwrap().unwrap().into_trailers().unwrap();
    assert_eq!(end["grpc-status"], "0");
    assert!(node.wait_for_exit(TIMEOUT).await.success());
    assert!(!node.log().contains("requests were still running"), "an open watch must not delay the drain");
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_lists_the_services_and_describes_their_messages() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut envoy = connection(cluster.node(0)).await;
    let mut request = async |message: &[u8]| {
        let response = envoy.call(REFLECTION, &[], message).await.unwrap();
        assert_eq!(response.status, 0, "{response:?}");
        String::from_utf8_lossy(&response.body).into_owned()
    };
    // list_services: ""
    let services = request(&[58, 0]).await;
    for name in ["envoy.service.ratelimit.v3.RateLimitService", "grpc.health.v1.Health"] {
        assert!(services.contains(name), "{services}");
    }
    // file_containing_symbol
    let symbol = b"envoy.service.ratelimit.v3.RateLimitService";
    let described = request(&[&[34, u8::try_from(symbol.len()).unwrap()], &symbol[..]].concat()).await;
    for name in ["ShouldRateLimit", "duration_until_reset"] {
        assert!(described.contains(name), "{described}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_under_load_from_envoys_admit_exactly_the_limit() {
    const LIMIT: usize = 1000;
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    put_policies(&cluster, &[hourly_policy("p", "", LIMIT as u64)]).await;
    let mut envoys = JoinSet::new();
    for number in 0..48 {
        let mut envoy = connection(cluster.node(number % 3)).await;
        envoys.spawn(async move {
            let mut admitted = 0;
            for _ in 0..50 {
                let response = envoy.should_rate_limit(&request_of(&[client("one")])).await;
                let decision = response.headers()["x-ratelimit-decision"];
                assert_eq!(decision == "admit", response.overall_code == OK);
                assert!(["admit", "deny"].contains(&decision), "a healthy cluster decides every request: {response:?}");
                admitted += usize::from(response.overall_code == OK);
            }
            admitted
        });
    }
    let admitted: Vec<usize> = envoys.join_all().await;
    assert_eq!(admitted.iter().sum::<usize>(), LIMIT);
}
