//! Checks, and what happens to them when nodes fail.

use std::time::Duration;

use quorate_client::{Check, Client, Error, OnUnavailable};

use crate::proxy::{Network, Proxy};
use crate::{Nodes, closed_endpoint, eventually, remaining};

#[tokio::test(flavor = "multi_thread")]
async fn every_hit_is_counted_once_while_a_node_is_killed() {
    const LIMIT: usize = 200;
    let nodes = Nodes::start(3, &[("DEFAULT_LIMIT", "200/1h")]).await;
    let client = Client::builder().endpoints(nodes.urls()).deadline(Duration::from_secs(15)).build().unwrap();
    let check = || Check::client("alice").exactly_once();
    let send = async |count: usize| {
        let checks = (0..count).map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.check(check()).await.unwrap().admitted })
        });
        let mut admitted = 0;
        for check in checks.collect::<Vec<_>>() {
            admitted += usize::from(check.await.unwrap());
        }
        admitted
    };
    let before = send(LIMIT / 2).await;
    let (during, ()) = tokio::join!(send(LIMIT), async { nodes.cluster.node(0).kill() });
    assert_eq!((before, during), (LIMIT / 2, LIMIT / 2));
    assert_eq!(remaining(&client, "alice").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_answer_is_charged_once_with_an_id_and_reported_without() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    proxy.set(Network::LosesAnswers);
    let error = client.check("bob").await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { may_have_happened: true, .. }), "{error:?}");
    assert_eq!((proxy.answers(), remaining(&nodes.client(), "bob").await), (1, 9), "it was not repeated");

    let repeated = async {
        eventually("the node has answered twice", async || (proxy.answers() >= 3).then_some(())).await;
        proxy.set(Network::Works);
    };
    let (decision, ()) = tokio::join!(client.check(Check::client("carol").exactly_once()), repeated);
    assert!(decision.unwrap().admitted);
    assert_eq!(remaining(&nodes.client(), "carol").await, 9, "several requests, one hit");
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_that_refuses_connections_costs_no_request() {
    let nodes = Nodes::start(1, &[]).await;
    let closed = closed_endpoint(&nodes.cluster);
    let client = Client::builder().endpoint(closed).endpoints(nodes.urls()).build().unwrap();
    for hit in 1..=10 {
        let decision = client.check("dora").await.unwrap();
        assert_eq!((decision.admitted, decision.granted, decision.remaining()), (true, 1, Some(10 - hit)));
    }
    let denied = client.check("dora").await.unwrap();
    assert!(!denied.admitted && denied.retry_after > Some(Duration::ZERO) && denied.granted == 0, "{denied:?}");
    assert_eq!(denied.denied_by.as_deref(), Some("quorate/default/default"));
}

#[tokio::test(flavor = "multi_thread")]
async fn check_without_a_decision_ends_as_configured() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    proxy.set(Network::IsSilent);
    let closed = closed_endpoint(&nodes.cluster);
    for (url, was_sent) in [(&closed, false), (&proxy.url, true)] {
        let client = |on_unavailable| {
            let builder = Client::builder().endpoint(url).deadline(Duration::from_millis(300));
            builder.on_unavailable(on_unavailable).build().unwrap()
        };
        let error = client(OnUnavailable::Error).check("eve").await.unwrap_err();
        assert!(
            matches!(error, Error::Unavailable { may_have_happened, .. } if may_have_happened == was_sent),
            "{error}"
        );
        for (on_unavailable, admitted) in [(OnUnavailable::Allow, true), (OnUnavailable::Deny, false)] {
            let client = client(on_unavailable);
            let decision = client.check("eve").await.unwrap();
            assert_eq!((decision.admitted, decision.is_unavailable), (admitted, true));
            let reservation = client.reserve("eve").await;
            assert_eq!(reservation.is_ok_and(|reservation| reservation.granted() == 0), admitted);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn check_can_be_partial_and_bring_its_own_limit() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let partial = client.check(Check::client("frank").hits(25).partial()).await.unwrap();
    assert_eq!((partial.admitted, partial.granted), (true, 10));
    let raised = Check::client("frank").hits(5).limit(15, Duration::from_mins(1));
    assert!(client.check(raised.clone()).await.unwrap().admitted);
    assert!(!client.check(raised).await.unwrap().admitted);
    let error = client.check(Check::client("x".repeat(300))).await.unwrap_err();
    assert!(matches!(error, Error::Refused { status: 400, .. }), "{error}");
}
