//! What the cases in `tests/clients` cannot show of combining and of preferring the leader.
//!
//! The clients run on one thread, so checks that are spawned together are collected before their request is sent.

use std::time::Duration;

use http::StatusCode;
use quorate_client::{Call, Check, Client, Decision, Error, OnUnavailable};
use serde_json::json;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::fake_node::{FakeNode, Request};

type Pending = JoinHandle<Result<Decision, Error>>;

fn spawn(client: &Client, id: &'static str) -> Pending {
    let client = client.clone();
    tokio::spawn(async move { client.check(id).await })
}

async fn is_admitted(check: Pending) -> bool {
    check.await.unwrap().unwrap().admitted
}

/// Starts these checks behind one that is then cancelled, and returns their combined request.
async fn combine<const N: usize>(
    client: &Client,
    node: &mut FakeNode,
    ids: [&'static str; N],
) -> ([Pending; N], Request) {
    // A new client resolves its endpoint first, which would let the checks pass each other.
    let (first, request) = stall(client, node).await;
    request.admit();
    assert!(is_admitted(first).await);
    let (lone, checks) = (spawn(client, "lone"), ids.map(|id| spawn(client, id)));
    let mut requests = [node.next().await, node.next().await];
    lone.abort();
    requests.sort_by_key(|request| request.clients() == ["lone"]);
    let [combined, _lone] = requests;
    assert_eq!(combined.clients(), ids);
    (checks, combined)
}

/// Starts a check that gets no response yet.
async fn stall(client: &Client, node: &mut FakeNode) -> (Pending, Request) {
    (spawn(client, "stalled"), node.next().await)
}

#[tokio::test]
async fn combined_response_that_is_wrong_admits_nobody() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let admission = json!({ "admitted": true, "limits": [] });
    let part = json!({ "status": 200, "body": admission });
    for (status, body, reason) in [
        (StatusCode::OK, admission, "missing field `responses`"),
        (StatusCode::OK, json!({ "responses": [part] }), "1 responses for 2 checks"),
        (StatusCode::OK, json!({ "responses": [part, {}] }), "no valid status"),
        (StatusCode::SERVICE_UNAVAILABLE, json!({ "error": "too many bodies" }), "too many bodies"),
    ] {
        let (checks, request) = combine(&client, &mut node, ["a", "b"]).await;
        request.respond(status, &body);
        for check in checks {
            let error = check.await.unwrap().unwrap_err();
            assert!(matches!(error, Error::Unavailable { may_have_happened: true, .. }), "{error:?}");
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}

#[tokio::test]
async fn request_ends_with_its_last_caller_and_not_with_its_first() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let ([first, second], request) = combine(&client, &mut node, ["a", "b"]).await;
    first.abort();
    assert!(first.await.unwrap_err().is_cancelled());
    request.admit();
    assert!(is_admitted(second).await);

    let _stalled = stall(&client, &mut node).await;
    let checks: Vec<_> = (0..256).map(|_| spawn(&client, "c")).collect();
    // The runtime may send the first of so many checks before the last one has begun.
    let mut requests = vec![];
    while requests.iter().map(|request: &Request| request.clients().len()).sum::<usize>() < checks.len() {
        requests.push(node.next().await);
    }
    checks.iter().for_each(JoinHandle::abort);
    for request in requests {
        request.abandoned().await;
    }
}

#[tokio::test]
async fn checks_wait_behind_256_requests_and_a_settlement_does_not() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let hold = json!({ "admitted": true, "limits": [], "hold": { "id": "7", "expiresInSeconds": 60 } });
    let (reservation, ()) =
        tokio::join!(client.reserve("a"), async { node.next().await.respond(StatusCode::OK, &hold) });
    let mut stalled = vec![];
    // Half of them have moved to the turns of slow requests.
    for _ in 0..256 {
        stalled.push(stall(&client, &mut node).await);
    }
    let [cancelled, waiting] = ["cancelled", "waiting"].map(|id| spawn(&client, id));
    // Longer than checks are collected.
    tokio::time::sleep(Duration::from_millis(20)).await;

    let settlement = tokio::spawn(reservation.unwrap().settle());
    let request = node.next().await;
    assert_eq!(request.path, "/v1/holds/7/settle");
    request.respond(StatusCode::OK, &json!({ "charged": 0, "refunded": 1, "overdrawn": 0 }));
    assert_eq!(settlement.await.unwrap().unwrap().refunded, 1);

    cancelled.abort();
    assert!(cancelled.await.unwrap_err().is_cancelled());
    stalled.pop().unwrap().1.admit();
    let request = node.next().await;
    assert_eq!(request.clients(), ["waiting"]);
    request.admit();
    assert!(is_admitted(waiting).await);
}

#[tokio::test]
async fn checks_that_are_handed_back_take_no_turns_from_others() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().build().unwrap();
    let (mut combined, mut waiting) = (vec![], vec![]);
    for _ in 0..5 {
        combined.push(combine(&client, &mut node, ["closed"; 64]).await.1);
        // Longer than checks are collected behind a request.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for request in combined {
        request.respond(StatusCode::OK, &json!({ "responses": vec![json!({ "resend": true }); 64] }));
    }
    for _ in 0..128 {
        waiting.push(node.next().await);
    }
    let (open, request) = stall(&client, &mut node).await;
    assert_eq!(request.clients(), ["stalled"]);
    request.admit();
    assert!(is_admitted(open).await);
}

#[tokio::test]
async fn check_that_expires_in_the_queue_of_a_deciding_cluster_does_not_fail_open() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().deadline(Duration::from_secs(3)).combine(false);
    let client = client.on_unavailable(OnUnavailable::Allow).build().unwrap();
    // They take all turns, and keep them for longer than a check has.
    let call = Call::new(http::Method::POST, "/slow").body("{}").deadline(Duration::from_secs(50));
    let mut stalled = vec![];
    for _ in 0..256 {
        let (client, call) = (client.clone(), call.clone());
        tokio::spawn(async move { client.send(&call).await });
        stalled.push(node.next().await);
    }
    let queued = spawn(&client, "flood");
    // A reservation that may wait needs no turn.
    let deny =
        async { node.next().await.respond(StatusCode::TOO_MANY_REQUESTS, &json!({ "admitted": false, "limits": [] })) };
    let (denied, ()) = tokio::join!(client.reserve("other").wait(Duration::from_secs(20)), deny);
    assert!(matches!(denied, Err(Error::Denied(_))), "{denied:?}");
    assert!(matches!(queued.await.unwrap(), Err(Error::Unavailable { may_have_happened: false, .. })));
}

#[tokio::test]
async fn attempt_after_a_timeout_is_sent_singly_with_its_own_time() {
    let mut node = FakeNode::start("leader").await;
    let client = node.builder().deadline(Duration::from_secs(4)).build().unwrap();
    for id in ["a", "b", "c"] {
        let client = client.clone();
        tokio::spawn(async move { client.check(Check::client(id).exactly_once()).await });
    }
    let mut first: Vec<Request> = vec![];
    while first.iter().map(|request| request.clients().len()).sum::<usize>() < 3 {
        first.push(node.next().await);
    }
    for _ in 0..3 {
        let request = node.next().await;
        assert_eq!(request.clients().len(), 1);
        first.push(request);
    }
    for request in first {
        let millis = request.headers["quorate-timeout"].to_str().unwrap().strip_suffix("ms").unwrap();
        assert!((1..=1950).contains(&millis.parse().unwrap()), "{millis}");
    }
}

#[test]
fn runtime_that_pauses_or_ends_with_collected_checks_strands_no_other() {
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let (server, paused, other) = (Runtime::new().unwrap(), runtime(), runtime());
    let mut node = server.block_on(FakeNode::start("leader"));
    let client = node.builder().build().unwrap();
    let _stalled = paused.block_on(stall(&client, &mut node));
    let mut checks = [Box::pin(client.check("lone")), Box::pin(client.check("collected"))];
    paused.block_on(std::future::poll_fn(|context| {
        assert!(checks.iter_mut().all(|check| check.as_mut().poll(context).is_pending()));
        std::task::Poll::Ready(())
    }));
    let mut check = async || {
        let check = spawn(&client, "other");
        let mut request = node.next().await;
        if request.clients() == ["lone"] {
            request = node.next().await;
        }
        assert_eq!(request.clients(), ["other"]);
        request.admit();
        assert!(is_admitted(check).await);
    };
    other.block_on(check());
    drop(paused);
    other.block_on(check());
}

#[tokio::test]
async fn leader_is_preferred_only_on_request_and_never_in_order() {
    let (mut follower, mut leader) = (FakeNode::start("follower").await, FakeNode::start("leader").await);
    let turns = follower.builder().endpoint(&leader.url);
    for (builder, expected) in
        [(turns.clone(), 2), (turns.clone().prefer_leader(), 4), (turns.in_order().prefer_leader(), 0)]
    {
        let (client, mut at_leader) = (builder.build().unwrap(), 0);
        // The first check goes to any node.
        for number in 0..=4 {
            let check = spawn(&client, "a");
            tokio::select! {
                request = follower.next() => request.admit(),
                request = leader.next() => {
                    at_leader += usize::from(number > 0);
                    request.admit();
                }
            }
            assert!(is_admitted(check).await);
        }
        assert_eq!(at_leader, expected);
    }
}
