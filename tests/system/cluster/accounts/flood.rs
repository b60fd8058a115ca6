//! One customer floods the cluster with reports, denials and changes of plan. With `NIGHTLY=1` it sends more ids than the
//! cluster has room for idempotency keys.

use futures::future::join_all;
use quorate_harness::accounts::{ADJUST, EVENTS, grant};
use quorate_harness::backups::set_counters_max;
use quorate_harness::cluster::{ClusterBuilder, Node, is_nightly};
use quorate_harness::overrides::dated_cluster;
use serde_json::Value;

use super::{announced, free_and_pro, on_plan, open_period, post, with_id};

/// Enough for the other customers, and less than half of the flood's ids.
const COUNTERS_MAX: u64 = 300;
const CONNECTIONS: u64 = 16;

/// Each round has two reports and a denial, and changes the plan twice.
async fn flood(node: &Node, connection: u64, rounds: u64) {
    let mut client = node.client();
    for round in 0..rounds {
        for plan in ["pro", "free"] {
            let report = with_id(on_plan("loud", plan, 1000), &format!("{connection}-{round}-{plan}"));
            client.post("/v1/report", &report).await.unwrap().expect_status(200);
        }
        client.post("/v1/check", &on_plan("loud", "free", 1)).await.unwrap().expect_status(429);
    }
}

/// A new customer is decided, reserves and reports, and the customer `quiet` is decided and topped up.
async fn serve_others(node: &Node, number: u64) {
    let customer = format!("new-{number}");
    let spent = |id: &str| with_id(on_plan(&customer, "free", 1), &format!("{customer}-{id}"));
    let mut reservation = spent("reservation");
    reservation["ttl"] = "1h".into();
    for (path, body) in [
        ("/v1/check", spent("check")),
        ("/v1/holds", reservation),
        ("/v1/report", spent("report")),
        ("/v1/report", spent("report")),
        ("/v1/check", on_plan("quiet", "free", 1)),
    ] {
        post(node, path, &body).await.expect_status(200);
    }
    let period = open_period(node, &customer, "monthly").await;
    assert_eq!((period.used, period.reserved), (2, 1), "{customer}");
    node.admin_client().post(ADJUST, &grant(&customer, "quiet", 10)).await.unwrap().expect_status(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_customer_floods_no_other_loses_a_decision_top_up_or_event() {
    const OTHERS: u64 = 5;
    let rounds = if is_nightly() { 6000 } else { 25 };
    let cluster = dated_cluster(ClusterBuilder::new(1).under_load(), &[free_and_pro()]).await;
    let node = cluster.node(0);
    set_counters_max(node, COUNTERS_MAX).await.unwrap();
    let read_events = async |cursor: &str| -> Value {
        node.admin_client().get(&format!("{EVENTS}?after={cursor}")).await.unwrap().expect_status(200).json()
    };
    let cursor = read_events("").await["next"].take();
    post(node, "/v1/check", &on_plan("quiet", "free", 800)).await.expect_status(200);

    // One other customer comes during each part of the flood, and one after it.
    for number in 1..=OTHERS {
        let part = (0..CONNECTIONS).map(|index| flood(node, number * CONNECTIONS + index, rounds / OTHERS));
        tokio::join!(join_all(part), serve_others(node, number));
    }
    serve_others(node, 0).await;

    assert_eq!(open_period(node, "loud", "monthly").await.used, 2000 * CONNECTIONS * rounds);
    assert_eq!(open_period(node, "quiet", "monthly").await.used, 800 + OTHERS + 1);
    assert_eq!(open_period(node, "quiet", "credit").await.granted, 10 * (OTHERS + 1).cast_signed());
    let unread = read_events(cursor.as_str().unwrap()).await;
    assert_eq!(unread["events"][0]["data"]["client"]["client_id"], "quiet");
    // Under each of the two plans there is one event for each threshold, and at most one for a denial.
    let of_flood = announced(node, "loud").await;
    assert!((2..=6).contains(&of_flood.len()), "{of_flood:?}");
}
