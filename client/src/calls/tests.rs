use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use super::*;
use crate::clock::tests::suspend;
use crate::wait::ROUND_MAX;
use crate::{Check, Client, ClientBuilder, Report};

/// A client of three nodes, and the number of requests that they got. Each fails after a suspension of 30 s.
async fn failing_nodes(mut builder: ClientBuilder) -> (Client, Arc<AtomicU32>) {
    let requests = Arc::new(AtomicU32::new(0));
    for _ in 0..3 {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        builder = builder.endpoint(format!("http://{}", listener.local_addr().unwrap()));
        let requests = Arc::clone(&requests);
        let fail = async move |body: String| {
            if !body.contains("quorate-probe") {
                requests.fetch_add(1, Relaxed);
                suspend(30);
            }
            http::StatusCode::INTERNAL_SERVER_ERROR
        };
        let router = axum::Router::new().route("/v1/{route}", axum::routing::post(fail));
        tokio::spawn(axum::serve(listener, router).into_future());
    }
    (builder.deadline(Duration::from_secs(40)).build().unwrap(), requests)
}

#[tokio::test]
async fn check_and_report_reach_no_node_after_their_id_is_forgotten() {
    for builder in [Client::builder(), Client::builder().in_order()] {
        let (client, requests) = failing_nodes(builder.on_unavailable(OnUnavailable::Allow)).await;
        client.check(Check::client("a").exactly_once()).await.unwrap_err();
        assert_eq!(requests.swap(0, Relaxed), 2);
        client.report(Report::client("a")).await.unwrap_err();
        assert_eq!(requests.load(Relaxed), 2);
    }
}

#[tokio::test]
async fn checks_that_are_delayed_before_they_are_written_are_neither_sent_nor_admitted() {
    let (client, requests) = failing_nodes(Client::builder()).await;
    let call = Call::check(&Check::client("a").id("1")).unwrap();
    let node = client.caller.transport.nodes.next(false).await.unwrap().node;
    let attempt = async || {
        let mut attempts = Attempts::new(&client.caller, &call, "");
        let failure = attempts.attempt(node, Duration::ZERO, Duration::from_secs(40), Instant::now()).await;
        attempts.unanswered.note(failure.continue_value().unwrap());
        assert!(attempts.unanswered.is_own_overload && !attempts.unanswered.may_have_happened);
    };
    // The first goes alone, and the others share a request.
    tokio::join!(biased; attempt(), attempt(), attempt(), async { suspend(60) });
    assert_eq!(requests.load(Relaxed), 0);
}

#[test]
fn waiting_check_leaves_a_silent_node_while_its_id_is_kept() {
    let call = Call::new(http::Method::POST, "/").purpose(Purpose::Check).repeatable(true).waits(ROUND_MAX);
    assert_eq!(patience_for(&call, Duration::from_secs(44), ROUND_MAX), Duration::from_secs(42));
    assert_eq!(patience_for(&call, Duration::from_secs(70), ROUND_MAX), Duration::from_secs(45));
}
