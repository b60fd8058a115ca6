//! Costs in checks and reservations.

use quorate_client::{Check, Client};

use crate::accounts::start;
use crate::proxy::{Network, Proxy};
use crate::{Nodes, eventually};

fn team(name: &str) -> Check {
    Check::by([("team", name)]).domain("llm")
}

/// The requests, tokens and dollars that are charged or reserved.
async fn used(nodes: &Nodes, name: &str) -> [u64; 3] {
    let limits = nodes.client().check(team(name).hits(0)).await.unwrap().limits;
    [10 - limits[0].remaining, limits[1].used.unwrap(), limits[2].used.unwrap()]
}

#[tokio::test(flavor = "multi_thread")]
async fn remaining_in_a_unit_ignores_other_units_and_soft_limits() {
    let nodes = start(&[]).await;
    let decision = nodes.client().check(team("a").cost("tokens", 1500).cost("usd", 98)).await.unwrap();
    assert_eq!([decision.remaining_in("usd"), decision.remaining_in("tokens")], [Some(2), None]);
}

#[tokio::test(flavor = "multi_thread")]
async fn counted_costs_add_up_and_are_charged_when_settled_or_dropped() {
    let nodes = start(&[]).await;
    let client = nodes.client();
    let reservation = client.reserve(team("a").cost("tokens", 400)).await.unwrap();
    for (unit, cost) in [("tokens", 100), ("tokens", 50), ("eur", 1)] {
        reservation.add_cost(unit, cost);
    }
    assert_eq!(reservation.used_in("tokens"), 150);
    assert_eq!(reservation.settle_by_unit().await.unwrap().unused_costs, ["eur"]);

    let reservation = client.reserve(team("b").hits(5).cost("tokens", 400).cost("usd", 40)).await.unwrap();
    reservation.add(2);
    reservation.add_cost("usd", 7);
    drop(reservation);
    eventually("the rest is back", async || (used(&nodes, "b").await == [2, 400, 7]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_whose_answer_was_lost_gives_back_hits_and_costs() {
    let nodes = start(&[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    proxy.set(Network::LosesAnswers);
    assert!(client.reserve(team("a").cost("usd", 40)).await.is_err());
    eventually("it is reserved", async || (used(&nodes, "a").await == [1, 0, 40]).then_some(())).await;
    proxy.set(Network::Works);
    eventually("all of it is back", async || (used(&nodes, "a").await == [0, 0, 0]).then_some(())).await;
}
