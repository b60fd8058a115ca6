//! Calendar limits follow the date of a majority: one wrong clock resets nothing, and an outage does not delay a new day.
//!
//! All wall clocks are shifted to a date that the test chooses, so no real midnight interferes.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_harness::client::{check_body, policy};
use quorate_harness::cluster::{Cluster, TIMEOUT, eventually};
use serde_json::{Value, json};

use crate::wall_clocks::{self, DAY_SECONDS, set_clock, transfer_leadership};

/// 2031-03-11T00:00:00 in Berlin.
const MIDNIGHT: i64 = 1_930_950_000;
const MONTH_SECONDS: i64 = 31 * DAY_SECONDS;
const LIMIT: u64 = 3;
/// The node whose clock is wrong, and the two others.
const WRONG: usize = 0;
const RIGHT: usize = 1;
const SPARE: usize = 2;

/// The offset of a clock that shows `date` now.
fn offset_to(date: i64) -> i64 {
    date - SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().cast_signed()
}

/// Three nodes with this offset, and a limit for each period in Berlin.
async fn start(offset: i64, period: &str) -> Cluster {
    let cluster = wall_clocks::start([offset; 3], false).await;
    let limit = json!({
        "name": "only", "algorithm": "CalendarWindow", "limit": LIMIT, "period": period, "timeZone": "Europe/Berlin",
    });
    cluster.node(0).admin_client().put_policy(&policy("calendar", "", &json!([limit]))).await.unwrap();
    cluster
}

/// The node's first decision about `hits`: whether they are admitted, what remains, and when the window ends.
async fn decide(cluster: &Cluster, node: usize, client: &str, hits: u64) -> (bool, u64, String) {
    let body = check_body(&[("client_id", client)], hits.cast_signed());
    let answer: Value = eventually(TIMEOUT, "the node decides", async || {
        let response = cluster.node(node).client().post("/v1/check", &body).await.map_err(|error| error.to_string())?;
        if response.status == 503 { Err(response.text()) } else { Ok(response.json()) }
    })
    .await;
    let limit = &answer["limits"][0];
    let parts =
        || Some((answer["admitted"].as_bool()?, limit["remaining"].as_u64()?, limit["resetAt"].as_str()?.into()));
    parts().unwrap_or_else(|| panic!("{answer}"))
}

async fn metric(cluster: &Cluster, node: usize, name: &str) -> Result<f64, String> {
    let text = cluster.node(node).client().get("/metrics").await.map_err(|error| error.to_string())?.text();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or_else(|| format!("node {node} has no metric {name}"))
}

/// Waits until metrics and `GET /v1/cluster` of these nodes say that only [`WRONG`] is a month ahead, and whether a majority
/// agrees.
async fn wait_until_reported(cluster: &Cluster, nodes: &[usize], clocks_agree: bool) {
    let skew_of = |node| if node == WRONG { f64::from(i32::try_from(MONTH_SECONDS).unwrap()) } else { 0.0 };
    for node in nodes.iter().copied() {
        eventually(TIMEOUT, "the wrong clock is reported", async || {
            let skew = metric(cluster, node, "quorate_clock_skew_seconds").await?;
            let agree = metric(cluster, node, "quorate_clocks_agree").await? > 0.0;
            let response = cluster.node(node).client().get("/v1/cluster").await.map_err(|error| error.to_string())?;
            let status: Value = response.json();
            let is_listed = |other: &usize| {
                let mut members = status["members"].as_array().into_iter().flatten();
                let member = members.find(|member| member["name"] == cluster.node(*other).name());
                let skew = member.and_then(|member| member["clockSkewSeconds"].as_f64());
                skew.is_some_and(|skew| (skew - skew_of(*other)).abs() <= 2.0)
            };
            let is_reported = (skew - skew_of(node)).abs() <= 2.0
                && agree == clocks_agree
                && status["clocksAgree"] == clocks_agree
                && status["date"].as_str().is_some_and(|date| date.starts_with("2031-03-10T"))
                && nodes.iter().all(is_listed);
            if is_reported { Ok(()) } else { Err(format!("node {node}: skew {skew}, agree {agree}, {status}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_clock_is_a_month_ahead_it_is_reported_and_nothing_resets() {
    const END: &str = "2031-03-31T22:00:00Z";
    let offset = offset_to(MIDNIGHT - DAY_SECONDS / 2);
    let cluster = start(offset, "Month").await;
    let nothing_resets = async |what: &str, nodes: &[usize]| {
        wait_until_reported(&cluster, nodes, nodes.len() == 3).await;
        for node in nodes.iter().copied() {
            assert_eq!(decide(&cluster, node, "used", 1).await, (false, 0, END.into()), "{what}, node {node}");
            let (admitted, _, end) = decide(&cluster, node, &format!("{what} {node}"), 1).await;
            assert_eq!((admitted, end.as_str()), (true, END), "{what}: a new client of node {node}");
        }
    };
    transfer_leadership(&cluster, RIGHT).await;
    decide(&cluster, RIGHT, "used", LIMIT).await;

    set_clock(&cluster, WRONG, offset + MONTH_SECONDS);
    nothing_resets("it follows", &[WRONG, RIGHT, SPARE]).await;
    transfer_leadership(&cluster, WRONG).await;
    nothing_resets("it leads", &[WRONG, RIGHT, SPARE]).await;

    cluster.node(SPARE).kill();
    nothing_resets("it leads and another is down", &[WRONG, RIGHT]).await;
    transfer_leadership(&cluster, RIGHT).await;
    nothing_resets("it follows and another is down", &[WRONG, RIGHT]).await;
    transfer_leadership(&cluster, WRONG).await;
    nothing_resets("it is elected while another is down", &[WRONG, RIGHT]).await;

    cluster.node(SPARE).start();
    nothing_resets("the other is back", &[WRONG, RIGHT, SPARE]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_are_down_across_midnight_the_first_answer_is_in_the_new_day() {
    const TODAY_ENDS: &str = "2031-03-10T23:00:00Z";
    const TOMORROW_ENDS: &str = "2031-03-11T23:00:00Z";
    let cluster = start(offset_to(MIDNIGHT - 1800), "Day").await;
    let clients = ["a", "b", "c"];
    for client in clients {
        decide(&cluster, 0, client, LIMIT).await;
    }
    // Each node is asked from the moment it starts, for a client of its own.
    let first_answers_after_outage = async |until: i64| {
        for node in cluster.nodes() {
            node.kill();
        }
        let offset = offset_to(until);
        for (index, node) in cluster.nodes().iter().enumerate() {
            set_clock(&cluster, index, offset);
            node.start();
        }
        let ask = async |(node, client)| {
            let (admitted, _, end) = decide(&cluster, node, client, 1).await;
            (admitted, end)
        };
        futures::future::join_all(clients.into_iter().enumerate().map(ask)).await
    };
    assert_eq!(first_answers_after_outage(MIDNIGHT - 600).await, vec![(false, TODAY_ENDS.to_owned()); 3]);
    assert_eq!(first_answers_after_outage(MIDNIGHT + 5).await, vec![(true, TOMORROW_ENDS.to_owned()); 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn clocks_never_agree_a_shadow_policy_refuses_nothing() {
    let cluster = wall_clocks::start([0, DAY_SECONDS, 2 * DAY_SECONDS], false).await;
    let limit = json!({"name": "only", "algorithm": "CalendarWindow", "limit": LIMIT, "period": "Day"});
    let mut calendar = policy("calendar", "", &json!([limit]));
    let (node, body) = (cluster.node(0), check_body(&[("client_id", "a")], 1));
    for (enforcement, status) in [("Shadow", 200), ("Enforce", 503)] {
        calendar["spec"]["enforcement"] = json!(enforcement);
        node.admin_client().put_policy(&calendar).await.unwrap();
        let response = node.client().post("/v1/check", &body).await.unwrap();
        assert_eq!(response.status, status, "{enforcement}: {}", response.text());
    }
}
