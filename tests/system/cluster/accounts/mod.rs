//! Costs, reports, accounts and their events on real nodes.

mod access;
mod dates;
mod envoy;
mod failures;
mod ledger;
mod lists;
mod overrides;
mod recovery;
mod refusals;

use quorate_harness::accounts::{Period, account_policy, credit, periods};
use quorate_harness::client::HttpResponse;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::overrides::{BillingDay, dated_cluster};
use serde_json::{Value, json};

/// A limit named `monthly`, in the unit `tokens`. Its period does not end during a test.
fn monthly(limit: u64) -> Value {
    let mut monthly = BillingDay::in_days(14).limit(limit);
    (monthly["name"], monthly["unit"]) = ("monthly".into(), "tokens".into());
    monthly
}

/// Each client has 1000 tokens a month and a balance of 100, with events at 80 %.
fn tokens_and_credit() -> Value {
    account_policy(&json!([monthly(1000), credit(100)]), &[80])
}

async fn cluster(nodes: u8) -> Cluster {
    dated_cluster(ClusterBuilder::new(nodes), &[tokens_and_credit()]).await
}

async fn post(node: &Node, path: &str, body: &Value) -> HttpResponse {
    node.client().post(path, body).await.unwrap()
}

/// The open period of one client and limit.
async fn open_period(node: &Node, client: &str, name: &str) -> Period {
    let mut found = periods(&mut node.admin_client(), &format!("key.client_id={client}&name={name}")).await;
    assert_eq!(found.len(), 1, "{client} {name}: {found:?}");
    found.remove(0)
}

#[track_caller]
fn assert_refused(response: &HttpResponse, status: u16, part: &str) {
    let text = response.text();
    assert!(response.status == status && text.contains(part), "not {status} with {part:?}: {} {text}", response.status);
}
