//! Reservations, and what is charged in the end.

use std::time::Duration;

use http::StatusCode;
use quorate_client::{Check, Client, Error, OnUnavailable};
use serde_json::json;

use crate::fake_node::FakeNode;
use crate::proxy::{Network, Proxy};
use crate::{Nodes, closed_endpoint, eventually, remaining};

#[tokio::test(flavor = "multi_thread")]
async fn dropped_reservation_charges_what_was_counted() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let reservation = client.reserve(Check::client("alice").hits(6)).await.unwrap();
    reservation.add(1);
    reservation.add(1);
    drop(reservation);
    eventually("4 of 6 hits are back", async || (remaining(&client, "alice").await == 8).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_that_fails_open_has_no_granted_hits() {
    let nodes = Nodes::start(1, &[]).await;
    let client = Client::builder().endpoint(closed_endpoint(&nodes.cluster)).deadline(Duration::from_millis(300));
    let client = client.on_unavailable(OnUnavailable::Allow).build().unwrap();
    assert_eq!(client.reserve("eve").await.unwrap().granted(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_settled_once_the_network_works_again() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    let reservation = client.reserve(Check::client("bob").hits(6)).await.unwrap();
    reservation.add(2);
    proxy.set(Network::IsSilent);
    let error = reservation.settle().await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }), "{error}");
    proxy.set(Network::Works);
    eventually("4 of 6 hits are back", async || (remaining(&nodes.client(), "bob").await == 8).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_whose_answer_was_lost_is_given_back() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    proxy.set(Network::LosesAnswers);
    let error = client.reserve(Check::client("frank").hits(6)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { may_have_happened: true, .. }), "{error}");
    eventually("it is reserved", async || (remaining(&nodes.client(), "frank").await == 4).then_some(())).await;
    proxy.set(Network::Works);
    eventually("all hits are back", async || (remaining(&nodes.client(), "frank").await == 10).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_whose_caller_gave_up_charges_nothing() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    proxy.set(Network::IsSilent);
    let given_up = tokio::time::timeout(Duration::from_millis(50), client.reserve(Check::client("carol").hits(6)));
    assert!(given_up.await.is_err());
    proxy.set(Network::Works);
    // One answer to the reservation, and one to its settlement.
    eventually("the reservation is settled", async || (proxy.answers() >= 2).then_some(())).await;
    assert_eq!(remaining(&nodes.client(), "carol").await, 10);
}

/// The policy allows one slot for a second unless it is renewed.
#[tokio::test(flavor = "multi_thread")]
async fn slot_is_kept_while_it_is_used_and_then_goes_to_who_waits() {
    let policies = tempfile::tempdir().unwrap();
    let policy = r"{apiVersion: quorate.dev/v1alpha1, kind: QuotaPolicy, metadata: {name: jobs}, spec: {domain: jobs,
        limits: [{name: running, algorithm: Concurrency, limit: 1, holdTimeout: 1s}]}}";
    std::fs::write(policies.path().join("jobs.yaml"), policy).unwrap();
    let nodes = Nodes::start(1, &[("POLICIES", policies.path().to_str().unwrap())]).await;
    let client = nodes.client();
    let job = || Check::client("a").domain("jobs");
    let first = eventually("the policy is in force", async || {
        let first = client.reserve(job()).renewed().await.ok()?;
        (!first.decision().limits.is_empty()).then_some(first)
    });
    let first = first.await;
    let second = tokio::spawn(client.reserve(job()).wait(Duration::from_secs(20)).into_future());
    tokio::time::sleep(Duration::from_millis(2500)).await;
    assert!(!second.is_finished(), "the first one was renewed");
    assert!(matches!(client.reserve(job()).await, Err(Error::Denied(_))));
    drop(first);
    let second = second.await.unwrap().unwrap();
    assert_eq!(second.decision().limits[0].name, "running");
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_renewed_only_if_asked() {
    let nodes = Nodes::start(1, &[]).await;
    let [renewed, other] = [Proxy::new(&nodes).await, Proxy::new(&nodes).await];
    let reserve = async |proxy: &Proxy| Client::new(&proxy.url).unwrap().reserve("dora").ttl(Duration::from_secs(1));
    let _other = reserve(&other).await.await.unwrap();
    let _renewed = reserve(&renewed).await.renewed().await.unwrap();
    eventually("it was renewed three times", async || (renewed.answers() >= 4).then_some(())).await;
    assert_eq!(other.answers(), 1);
}

/// A node that still waits at the deadline would count as unavailable, and `Allow` would admit.
#[tokio::test]
async fn wait_for_quota_is_not_restarted_after_a_failure() {
    let mut node = FakeNode::start("leader").await;
    let client = Client::builder().endpoint(&node.url).on_unavailable(OnUnavailable::Allow).build().unwrap();
    let reserving = tokio::spawn(client.reserve("a").wait(Duration::from_mins(1)).into_future());
    let first = node.next().await;
    let id = first.body["id"].clone();
    first.respond(StatusCode::SERVICE_UNAVAILABLE, &json!({}));
    let again = node.next().await;
    assert_eq!(again.body["id"], id);
    let wait = again.body["wait"].as_str().unwrap();
    assert!(wait.ends_with('s') && !wait.starts_with("1m") && wait != "0s", "{wait}");
    again.respond(StatusCode::TOO_MANY_REQUESTS, &json!({ "admitted": false, "limits": [] }));
    assert!(matches!(reserving.await.unwrap(), Err(Error::Denied(_))));
}

#[tokio::test]
async fn renewal_leaves_a_frozen_node_in_time_for_the_granted_ttl() {
    let mut node = FakeNode::start("leader").await;
    let client = Client::builder().endpoint(&node.url).deadline(Duration::from_secs(50)).build().unwrap();
    let reserving = tokio::spawn(client.reserve("a").ttl(Duration::from_hours(1)).renewed().into_future());
    // A policy's `holdTimeout` can shorten the TTL.
    let hold = json!({ "admitted": true, "limits": [], "hold": { "id": "h", "expiresInSeconds": 1 } });
    node.next().await.respond(StatusCode::OK, &hold);
    let _reservation = reserving.await.unwrap().unwrap();
    let frozen = node.next().await;
    // With the client's deadline, the first attempt alone would take 25 s.
    let again = tokio::time::timeout(Duration::from_secs(20), node.next()).await.expect("it still waits");
    assert_eq!([frozen.path.as_str(), again.path.as_str()], ["/v1/holds/h/renew"; 2]);
}
