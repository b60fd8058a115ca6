//! Costs in checks, reservations and reports.

use std::time::Duration;

use quorate_client::{Check, Client, Error, OnUnavailable, Report, Reservation, Settlement};

use crate::accounts::start;
use crate::proxy::{Network, Proxy};
use crate::{Nodes, eventually};

fn team(name: &str) -> Check {
    Check::by([("team", name)]).domain("llm")
}

fn report(name: &str) -> Report {
    Report::by([("team", name)]).domain("llm")
}

/// The requests, tokens and dollars that are charged or reserved.
async fn used(nodes: &Nodes, name: &str) -> [u64; 3] {
    let limits = nodes.client().check(team(name).hits(0)).await.unwrap().limits;
    [10 - limits[0].remaining, limits[1].used.unwrap(), limits[2].used.unwrap()]
}

#[tokio::test(flavor = "multi_thread")]
async fn check_charges_each_unit_and_names_those_without_a_limit() {
    let nodes = start(&[]).await;
    let client = nodes.client();
    let decision = client.check(team("a").cost("tokens", 1500).cost("usd", 98).cost("tokns", 1)).await.unwrap();
    assert_eq!((decision.admitted, &decision.unused_costs[..]), (true, &["tokns".to_owned()][..]));
    let limits: Vec<_> = decision.limits.iter().map(|it| (it.unit.as_deref(), it.used, it.is_soft)).collect();
    assert_eq!(limits, [(None, None, false), (Some("tokens"), Some(1500), true), (Some("usd"), Some(98), false)]);
    let left = [decision.remaining(), decision.remaining_in("usd"), decision.remaining_in("tokens")];
    assert_eq!(left, [Some(9), Some(2), None]);
    let denied = client.check(team("a").cost("usd", 3)).await.unwrap();
    assert_eq!((denied.denied_by.as_deref(), denied.retry_after), (Some("default/plan/credit"), None));

    for (hits, is_skipped) in [(1, false), (-1, true)] {
        let decision = client.check(Check::client("a").domain("calls").hits(hits)).await.unwrap();
        assert_eq!((decision.limits[0].used, decision.limits[0].is_skipped), (Some(1), is_skipped));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_charges_the_counted_costs_and_keeps_its_hit() {
    let nodes = start(&[]).await;
    let client = nodes.client();
    let numbers = |settled: Settlement| [settled.charged, settled.refunded, settled.overdrawn];
    let reservation = client.reserve(team("a").cost("tokens", 400)).await.unwrap();
    for (unit, cost) in [("tokens", 100), ("tokens", 50), ("usd", 130), ("eur", 1)] {
        reservation.add_cost(unit, cost);
    }
    assert_eq!(reservation.used_in("tokens"), 150);
    let settled = reservation.settle_by_unit().await.unwrap();
    let all = [settled.hits, settled.costs["tokens"], settled.costs["usd"]];
    assert_eq!(all.map(numbers), [[1, 0, 0], [150, 250, 0], [130, 0, 30]]);
    assert_eq!((settled.unused_costs, used(&nodes, "a").await), (vec!["eur".to_owned()], [1, 150, 130]));

    let reservation = client.reserve(team("b").hits(5).cost("tokens", 400).cost("usd", 40)).await.unwrap();
    assert_eq!(used(&nodes, "b").await, [5, 400, 40]);
    reservation.add(2);
    reservation.add_cost("usd", 7);
    drop(reservation);
    eventually("the rest is back", async || (used(&nodes, "b").await == [2, 400, 7]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn uncounted_unit_is_refunded_only_if_nothing_was_counted() {
    let nodes = start(&[]).await;
    let client = nodes.client();
    for (name, count, expected) in [
        ("nothing", (|_| ()) as fn(&Reservation), [1, 0, 0]),
        ("no unit", |it| it.add(3), [3, 400, 40]),
        ("misspelled", |it| it.add_cost("token", 170), [1, 400, 40]),
        ("zero", |it| it.add_cost("usd", 0), [1, 400, 0]),
    ] {
        let reservation = client.reserve(team(name).cost("tokens", 400).cost("usd", 40)).await.unwrap();
        count(&reservation);
        reservation.settle().await.unwrap();
        assert_eq!(used(&nodes, name).await, expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_whose_answer_was_lost_gives_back_hits_and_costs() {
    let nodes = start(&[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::builder().endpoint(&proxy.url).deadline(Duration::from_millis(300)).build().unwrap();
    proxy.set(Network::LosesAnswers);
    assert!(client.reserve(team("a").cost("usd", 40)).await.is_err());
    eventually("it is reserved", async || (used(&nodes, "a").await == [1, 0, 40]).then_some(())).await;
    proxy.set(Network::Works);
    eventually("all of it is back", async || (used(&nodes, "a").await == [0, 0, 0]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn report_counts_once_beyond_the_limit_and_never_fails_open() {
    let nodes = start(&[]).await;
    let proxy = Proxy::new(&nodes).await;
    let builder = Client::builder().endpoint(&proxy.url).on_unavailable(OnUnavailable::Allow);
    let client = builder.clone().deadline(Duration::from_secs(20)).build().unwrap();
    proxy.set(Network::LosesAnswers);
    let repair = async {
        eventually("two answers are lost", async || (proxy.answers() >= 2).then_some(())).await;
        proxy.set(Network::Works);
    };
    let (decision, ()) = tokio::join!(client.report(report("a").cost("usd", 130)), repair);
    assert_eq!((decision.unwrap().remaining_in("usd"), used(&nodes, "a").await), (Some(0), [0, 0, 130]));
    assert!(!client.check(team("a")).await.unwrap().admitted);

    proxy.set(Network::LosesAnswers);
    let own = report("b").hits(2).cost("usd", 5).id("call-1");
    let error = builder.deadline(Duration::from_millis(300)).build().unwrap().report(own.clone()).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }), "{error}");
    nodes.client().report(own).await.unwrap();
    assert_eq!(used(&nodes, "b").await, [2, 0, 5]);
}
