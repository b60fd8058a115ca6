//! The hook, warnings and closing, as far as they depend on how Rust cancels, panics and drops.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use parking_lot::Mutex;
use quorate_client::{Check, Client, Credentials, Error, OnUnavailable, Reservation};
use quorate_harness::cluster::TIMEOUT;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

use crate::fake_node::FakeNode;
use crate::{eventually, log, warnings_with};

async fn reserve(client: &Client, node: &mut FakeNode, check: Check) -> Reservation {
    let hold = json!({ "admitted": true, "limits": [], "hold": { "id": "7", "expiresInSeconds": 60 } });
    tokio::join!(client.reserve(check), async { node.next().await.respond(StatusCode::OK, &hold) }).0.unwrap()
}

#[tokio::test]
async fn hook_sees_a_dropped_check_and_its_panic_changes_nothing() {
    let mut node = FakeNode::start("leader").await;
    let seen = Arc::new(Mutex::new(vec![]));
    let calls = Arc::clone(&seen);
    let client = node.builder().observe(move |call| {
        calls.lock().push(format!("{} {} {}", call.operation.name(), call.domain, call.outcome.name()));
        panic!("a bug in the hook");
    });
    let client = client.build().unwrap();
    let (decision, ()) = tokio::join!(client.check("a"), async { node.next().await.admit() });
    assert!(decision.unwrap().admitted);
    tokio::select! {
        result = client.check(Check::client("a").domain("files")) => panic!("{result:?}"),
        _request = node.next() => {}
    }
    assert_eq!(*seen.lock(), ["check default admitted", "check files cancelled"]);
}

#[tokio::test]
async fn closed_client_settles_what_is_dropped_and_drain_waits_for_that() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let reservation = reserve(&client, &mut node, "a".into()).await;
    client.clone().close();
    assert!(matches!(client.check("a").await, Err(Error::Closed)));
    assert!(matches!(client.lock("job").wait(TIMEOUT).await, Err(Error::Closed)));
    drop(reservation);
    assert!(!client.drain(Duration::ZERO).await, "the settlement counts before its task has run");
    let settled = json!({ "charged": 0, "refunded": 1, "overdrawn": 0 });
    let (is_drained, ()) =
        tokio::join!(client.drain(TIMEOUT), async { node.next().await.respond(StatusCode::OK, &settled) });
    assert!(is_drained);
}

#[tokio::test]
async fn dropped_client_stops_probing() {
    let mut node = FakeNode::start("leader").await;
    // Each probe needs the credentials, so they live as long as the probes.
    let credentials = Arc::new(Credentials::default());
    let alive = Arc::downgrade(&credentials);
    let client = node.builder().credentials(move || Credentials::clone(&credentials));
    let client = client.on_unavailable(OnUnavailable::Allow).build().unwrap();
    let fail = async { node.next().await.respond(StatusCode::SERVICE_UNAVAILABLE, &json!({})) };
    assert!(tokio::join!(client.check("a"), fail).0.unwrap().is_unavailable);
    let probe = node.next().await;
    assert_eq!(probe.headers["quorate-probe"], "true");
    drop(client);
    probe.respond(StatusCode::SERVICE_UNAVAILABLE, &json!({}));
    eventually("the probes end", async || (alive.strong_count() == 0).then_some(())).await;
}

#[tokio::test]
async fn each_kind_of_failed_settlement_is_logged_once_for_each_client() {
    log::record();
    let mut node = FakeNode::start("leader").await;
    for client in [node.builder().build().unwrap(), node.builder().build().unwrap()] {
        for status in [StatusCode::BAD_REQUEST, StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND] {
            let reservation = reserve(&client, &mut node, "a".into()).await;
            reservation.add_cost("dropped-unit", u64::MAX);
            drop(reservation);
            node.next().await.respond(status, &json!({ "error": "too much" }));
            assert!(client.drain(TIMEOUT).await);
        }
    }
    assert_eq!(warnings_with(&["dropped-unit", "too much"]), 2);
    assert_eq!(warnings_with(&["dropped-unit", "had already ended"]), 2);

    let client = node.builder().build().unwrap();
    let reservation = reserve(&client, &mut node, "a".into()).await;
    reservation.add_cost("cancelled-unit", u64::MAX);
    let request = tokio::select! {
        result = reservation.settle() => panic!("{result:?}"),
        request = node.next() => request,
    };
    request.respond(StatusCode::BAD_REQUEST, &json!({}));
    assert!(client.drain(TIMEOUT).await);
    assert_eq!(warnings_with(&["cancelled-unit", "stays charged"]), 1, "no caller has got the error");
}

#[test]
fn denial_that_arrives_while_the_runtime_is_blocked_does_not_fail_open() {
    let (server, runtime) = (Runtime::new().unwrap(), Builder::new_current_thread().enable_all().build().unwrap());
    let mut node = server.block_on(FakeNode::start("leader"));
    let deadline = Duration::from_secs(2);
    let client = node.builder().deadline(deadline).on_unavailable(OnUnavailable::Allow).build().unwrap();
    let deny_and_block = async {
        node.next().await.respond(StatusCode::TOO_MANY_REQUESTS, &json!({ "admitted": false, "limits": [] }));
        std::thread::sleep(deadline + Duration::from_millis(50));
    };
    let (decision, ()) = runtime.block_on(async { tokio::join!(client.check("a"), deny_and_block) });
    assert!(!decision.unwrap().admitted);
}

#[tokio::test]
async fn abandoned_reservation_with_costs_gives_back_its_hit_too() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let request = tokio::select! {
        result = client.reserve(Check::client("a").cost("usd", 5)) => panic!("{result:?}"),
        request = node.next() => request,
    };
    let hold = json!({ "admitted": true, "limits": [], "hold": { "id": "7", "expiresInSeconds": 60 } });
    request.respond(StatusCode::OK, &hold);
    assert_eq!(node.next().await.body, json!({ "hits": 0, "costs": { "usd": 0 } }));
}

#[test]
fn settlement_that_the_end_of_its_runtime_interrupts_is_logged() {
    log::record();
    let (server, runtime) = (Runtime::new().unwrap(), Builder::new_current_thread().enable_all().build().unwrap());
    let mut node = server.block_on(FakeNode::start("leader"));
    let client = node.builder().build().unwrap();
    let reservation = runtime.block_on(reserve(&client, &mut node, "a".into()));
    reservation.add_cost("interrupted-unit", 1);
    drop((reservation, runtime));
    assert_eq!(warnings_with(&["interrupted-unit", "Client::drain"]), 1);
}
