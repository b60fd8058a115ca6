//! Costs that are reserved before a request, and read from its response.

use futures::future::join_all;
use http_body_util::BodyExt as _;
use hyper::Method;
use quorate_harness::accounts::account_policy;
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use serde_json::json;

use super::backend::USED;
use super::scene::{HTTP2_BACKEND, RESERVE, Scene, grpc_request, json_costs, monthly, request, settlements};

#[tokio::test(flavor = "multi_thread")]
async fn of_20_streams_that_reserve_400_of_2000_five_pass_and_use_650() {
    let policy = account_policy(&monthly(100, 2000).into(), &[]);
    let scene = Scene::of(ClusterBuilder::new(3), &policy, &json_costs(), &[]).await;
    let opened = join_all((0..20).map(|_| scene.events("acme", "a"))).await;
    assert_eq!(opened.iter().filter(|it| matches!(it, Err(429))).count(), 15);
    assert_eq!(scene.account("acme").await[1].1, 2000);
    scene.model.finish("a");
    for events in opened.into_iter().flatten() {
        assert!(events.completes().await);
    }
    assert_eq!((scene.used("acme").await, scene.model.requests()), ((5, 650), 5));
}

#[tokio::test(flavor = "multi_thread")]
async fn error_without_a_cost_gives_the_tokens_back_and_never_the_hit() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    for (path, status, tokens) in [
        ("/with-cost/200", 200, USED),
        ("/with-cost/400", 400, USED),
        ("/without-cost/200", 200, RESERVE),
        ("/without-cost/302", 302, 0),
        ("/without-cost/404", 404, 0),
        ("/without-cost/503", 503, 0),
        ("/empty/204", 204, 0),
        ("/empty/500", 500, 0),
    ] {
        assert_eq!(scene.get(path, path).await.status, status);
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
    for (cost, count) in [("read", 2), ("unreadable", 1), ("refunded", 5), ("interrupted", 0)] {
        scene.expect_metric(&settlements(cost), count).await;
    }
    let log = scene.node().wait_for_log("no readable cost").await;
    assert!(log.lines().any(|line| line.contains("no readable cost") && line.contains("default/api")), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_cannot_ask_for_gzip_and_a_compressed_body_costs_the_reserve() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    for (path, encoding, tokens) in [("/negotiated", "", USED), ("/gzip", "gzip", RESERVE)] {
        let response = scene.client(path).header("accept-encoding", b"gzip").get(path).await.unwrap();
        assert_eq!((response.status, response.header("content-encoding")), (200, encoding));
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_leaves_pays_at_least_the_reserve_whatever_on_expiry_says() {
    let mut policy = account_policy(&monthly(100, 2000).into(), &[]);
    policy["spec"]["onExpiry"] = "Refund".into();
    let scene = Scene::of(ClusterBuilder::new(1), &policy, &json_costs(), &[]).await;
    for (path, tokens) in [("/events/a", RESERVE), ("/endless/5", RESERVE), ("/endless/900", 900), ("/cut/1500", 1500)]
    {
        let mut body = scene.open(request(path, path)).await.into_body();
        body.frame().await.unwrap().unwrap();
        drop(body);
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
    let has_arrived = eventually(TIMEOUT, "the request arrives", async || match scene.model.requests() {
        5 => Ok(()),
        requests => Err(requests.to_string()),
    });
    tokio::select! {
        response = scene.open(request("early", "/silent")) => panic!("{response:?}"),
        () = has_arrived => {}
    }
    assert_eq!(scene.used("early").await, (1, RESERVE));
    scene.expect_metric(&settlements("interrupted"), 5).await;
    scene.node().wait_for_log("use Envoy 1.37 or newer").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trailers_end_a_response_and_reach_the_client() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[HTTP2_BACKEND]).await;
    let response = scene.connect_http2().await.send_request(request("acme", "http://envoy/trailers")).await.unwrap();
    assert_eq!(response.into_body().collect().await.unwrap().trailers().unwrap()["x-end"], "yes");
    assert_eq!(scene.used("acme").await, (1, USED));
}

#[tokio::test(flavor = "multi_thread")]
async fn cost_in_a_header_is_settled_without_the_body() {
    let costs =
        json!({"costs": [{"unit": "tokens", "reserve": RESERVE, "from": "ResponseHeader", "name": "X-Tokens"}]});
    let scene = Scene::start(monthly(100, 2000), &costs, &[]).await;
    for (path, tokens) in [("/header/7", 7), ("/header/0", 0), ("/header/5000", 5000), ("/header/-1", RESERVE)] {
        assert_eq!(scene.get(path, path).await.text(), "hello");
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
    let negotiated = scene.client("acme").header("accept-encoding", b"gzip").get("/negotiated").await.unwrap();
    assert_eq!(negotiated.header("content-encoding"), "gzip");

    let events = scene.events("globex", "a").await.unwrap();
    assert_eq!(scene.used("globex").await, (1, RESERVE));
    scene.node().kill();
    scene.model.finish("a");
    assert!(events.completes().await, "the body does not pass through the node");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_leaves_at_the_last_event_pays_the_cost() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    for (path, end) in [("/lingering", "[DONE]\n\n"), ("/stopped", "\"message_stop\"}\n\n")] {
        let (mut body, mut text) = (scene.open(request(path, path)).await.into_body(), Vec::new());
        while !text.ends_with(end.as_bytes()) {
            text.extend(body.frame().await.unwrap().unwrap().into_data().unwrap());
        }
        drop(body);
        assert_eq!(scene.used(path).await, (1, USED), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn soft_limits_add_no_quota_header_and_are_settled_too() {
    let mut limits = monthly(1, 1);
    for limit in &mut limits {
        limit["soft"] = true.into();
    }
    let scene = Scene::start(limits, &json_costs(), &[]).await;
    for _ in 0..2 {
        assert_eq!(scene.get("acme", "/").await.expect_status(200).header("ratelimit"), "");
    }
    assert_eq!(scene.used("acme").await, (2, 2 * USED));
}

#[tokio::test(flavor = "multi_thread")]
async fn preflights_heads_and_envoys_own_errors_cost_nothing() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[("timeout: 0s}", "timeout: 0.2s}")]).await;
    assert_eq!(scene.get("slow", "/silent").await.status, 504);
    assert_eq!(scene.used("slow").await, (1, 0));
    drop(scene);

    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    for (method, path, tokens) in
        [(Method::OPTIONS, "/without-cost/200", 0), (Method::HEAD, "/with-cost/200", 0), (Method::OPTIONS, "/", USED)]
    {
        scene.client(path).send(method, path, "".into()).await.unwrap().expect_status(200);
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_error_costs_nothing_unless_its_trailers_have_a_cost_or_its_client_has_caused_it() {
    let costs =
        json!({"costs": [{"unit": "tokens", "reserve": RESERVE, "from": "ResponseHeader", "name": "X-Tokens"}]});
    let scene = Scene::start(monthly(100, 2000), &costs, &[HTTP2_BACKEND]).await;
    for (path, tokens) in [
        ("/grpc/5", 0),
        ("/grpc/13/none", 0),
        ("/grpc/13/7", 7),
        ("/grpc/0/7", 7),
        ("/grpc/0/none", RESERVE),
        ("/grpc/4/none", RESERVE),
    ] {
        let response = scene.connect_http2().await.send_request(grpc_request(path, path)).await.unwrap();
        response.into_body().collect().await.unwrap();
        assert_eq!(scene.used(path).await, (1, tokens), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cost_is_read_from_lines_streamed_arrays_and_later_turns() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    let [first, last] = [1, USED].map(|tokens| json!({"usage": {"total_tokens": tokens}}));
    let turns = format!("data: {first}\n\ndata: {{\"type\":\"message_stop\"}}\n\ndata: {last}\n\n");
    for (path, body) in [
        ("/replay/text/event-stream", turns),
        ("/replay/application/x-ndjson", format!("{first}\n{last}\n")),
        ("/replay/application/json", format!("[{first},\r\n{last}]")),
    ] {
        assert_eq!(scene.client(path).send(Method::POST, path, body.clone().into()).await.unwrap().text(), body);
        assert_eq!(scene.used(path).await, (1, USED), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn constant_cost_is_charged_like_the_hit_whatever_the_response() {
    let constant = json!({"unit": "tokens", "from": "Constant", "value": 5});
    let other = json!({"unit": "other", "reserve": 1, "from": "ResponseJson", "name": "/usage/total_tokens"});
    // The second binding reserves.
    for costs in [json!([constant]), json!([constant, other])] {
        let scene = Scene::start(monthly(100, 17), &json!({"costs": costs}), &[]).await;
        for (path, status) in [("/", 200), ("/empty/500", 500), ("/without-cost/200", 200), ("/", 429)] {
            assert_eq!(scene.get("acme", path).await.status, status);
        }
        assert_eq!(scene.used("acme").await, (3, 15));
    }
}
