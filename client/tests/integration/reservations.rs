//! Reservations, and what is charged in the end.

use std::time::Duration;

use quorate_client::{Check, Client, Error, OnUnavailable};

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
    let client = Client::builder().endpoint(&proxy.url).deadline(Duration::from_millis(300)).build().unwrap();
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
    let client = Client::builder().endpoint(&proxy.url).deadline(Duration::from_millis(300)).build().unwrap();
    proxy.set(Network::LosesAnswers);
    let error = client.reserve(Check::client("frank").hits(6)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { may_have_happened: true, .. }), "{error}");
    assert_eq!(remaining(&nodes.client(), "frank").await, 4);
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
    eventually("it was renewed three times", async || (renewed.answers() == 4).then_some(())).await;
    assert_eq!(other.answers(), 1);
}
