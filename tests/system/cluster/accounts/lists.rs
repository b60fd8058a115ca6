//! Pages and CSV files of accounts.

use std::collections::BTreeSet;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_harness::accounts::{ACCOUNTS, Period, PeriodPage, account_policy, periods, spending};
use quorate_harness::cluster::{ClusterBuilder, Node};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::dates::{FIRST_DAY_ENDS, ShiftedCluster, daily};
use super::{cluster, post};

const CSV_HEAD: &str = "client.client_id,name,unit,start,end,limit,granted,used,reserved,overage,final";

async fn csv(node: &Node, query: &str) -> Vec<String> {
    let response = node.admin_client().get(&format!("{ACCOUNTS}?format=csv&{query}")).await.unwrap().expect_status(200);
    assert_eq!(response.header("content-type"), "text/csv; charset=utf-8");
    let mut lines: Vec<_> = response.text().split_terminator("\r\n").map(ToOwned::to_owned).collect();
    assert_eq!(lines.remove(0), CSV_HEAD);
    lines.sort();
    lines
}

/// The line of a period after the cell of its client.
fn other_cells(period: &Period) -> String {
    let Period { name, start, limit, granted, used, reserved, overage, is_final, .. } = period;
    let [unit, end] = [&period.unit, &period.end].map(|text| text.as_deref().unwrap_or_default());
    format!("{name},{unit},{start},{end},{limit},{granted},{used},{reserved},{overage},{is_final}")
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_names_stay_text_in_csv_and_are_exact_in_json() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let cells = [
        ("=1+1", "\"'=1+1\""),
        ("+1", "\"'+1\""),
        ("-1", "\"'-1\""),
        ("@SUM(A1)", "\"'@SUM(A1)\""),
        (" =1+1", "\"' =1+1\""),
        ("a;=1+1", "\"a;'=1+1\""),
        ("a\",=1+1,\"", "\"a\"\",=1+1,\"\"\""),
        ("a\r\n=1+1", "\"a\u{fffd}\u{fffd}=1+1\""),
        ("<script>alert(1)</script>", "\"<script>alert(1)</script>\""),
        ("\u{1b}[2Ja\u{9b}31m\u{7}", "\"\u{fffd}[2Ja\u{fffd}31m\u{fffd}\""),
        ("a\u{202e}b", "\"a\u{fffd}b\""),
        ("Müller, Söhne", "\"Müller, Söhne\""),
        ("ann@example.com", "ann@example.com"),
    ];
    for (amount, (name, _)) in (1..).zip(cells) {
        post(node, "/v1/report", &spending(name, &json!({"usd": amount}))).await.expect_status(200);
    }
    let mut listed = periods(&mut node.admin_client(), "name=credit").await;
    listed.sort_by_key(|period| period.used);
    assert_eq!(listed.iter().map(Period::client_id).collect::<Vec<_>>(), cells.map(|(name, _)| name));
    let mut lines: Vec<_> =
        listed.iter().zip(cells).map(|(period, (_, cell))| format!("{cell},{}", other_cells(period))).collect();
    lines.sort();
    for query in ["name=credit", "name=credit&top=100"] {
        assert_eq!(csv(node, query).await, lines, "{query}");
    }
}

async fn charge(node: &Node, clients: impl Iterator<Item = (String, u64)>) {
    let checks: Vec<Value> = clients.map(|(name, tokens)| spending(&name, &json!({"tokens": tokens}))).collect();
    let answer = post(node, "/v1/check", &json!({"checks": checks})).await.expect_status(200);
    assert_eq!(answer.text().matches(r#""admitted":true"#).count(), checks.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn accounts_come_and_go_between_pages_each_lasting_one_is_listed_once() {
    const LASTING: u64 = 900;
    let cluster = cluster(3).await;
    let first = cluster.node(0);
    charge(first, (1..=LASTING).map(|number| (format!("lasting-{number}"), number))).await;

    let (mut listed, mut after) = (Vec::new(), String::new());
    for (number, node) in cluster.nodes().iter().cycle().enumerate() {
        let path = format!("{ACCOUNTS}?limit=97{after}");
        let page: PeriodPage = node.admin_client().get(&path).await.unwrap().expect_status(200).json();
        assert!(page.periods.len() <= 97);
        let passing = page.periods.iter().rev().map(Period::client_id).filter(|name| name.starts_with("new-"));
        for name in passing.take(3) {
            let forget = format!("{ACCOUNTS}?key.client_id={name}");
            node.admin_client().send(Method::DELETE, &forget, "".into()).await.unwrap().expect_status(200);
        }
        charge(node, (0..30).map(|at| (format!("new-{number}-{at}"), 1))).await;
        listed.extend(page.periods);
        let Some(next) = page.next else { break };
        after = format!("&after={next}");
    }
    let distinct: BTreeSet<_> = listed.iter().map(|period| (period.client_id(), &period.name)).collect();
    assert_eq!(distinct.len(), listed.len(), "a period is listed twice");
    assert_eq!(distinct.iter().filter(|(name, _)| name.starts_with("lasting-")).count() as u64, 2 * LASTING);

    // The file is sent in several pieces.
    let all = periods(&mut first.admin_client(), "").await;
    let mut lines: Vec<_> =
        all.iter().map(|period| format!("{},{}", period.client_id(), other_cells(period))).collect();
    lines.sort();
    assert_eq!(csv(cluster.node(1), "").await, lines);

    let top: PeriodPage =
        first.admin_client().get(&format!("{ACCOUNTS}?top=3")).await.unwrap().expect_status(200).json();
    assert_eq!(top.periods.iter().map(|period| period.used).collect::<Vec<_>>(), [900, 899, 898]);
}

/// Begins the export of the first day. HTTP/2's flow control holds up the node until the body is read.
async fn begin_export(node: &Node) -> Response<Incoming> {
    let stream = TokioIo::new(TcpStream::connect(node.admin()).await.unwrap());
    let handshake = http2::Builder::new(TokioExecutor::new()).initial_stream_window_size(4096).handshake(stream);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let span = format!("endedAfter=2031-03-10T23:00:00Z&endedBy={FIRST_DAY_ENDS}");
    let request = Request::get(format!("http://{}{ACCOUNTS}?format=csv&complete=true&{span}", node.admin()));
    sender.send_request(request.body(Empty::<Bytes>::new()).unwrap()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn complete_export_breaks_off_if_a_client_is_deleted_meanwhile() {
    const CLIENTS: usize = 900;
    let shifted = ShiftedCluster::start(ClusterBuilder::new(1), &account_policy(&json!([daily(10)]), &[])).await;
    let node = shifted.cluster.node(0);
    // The file has five pieces.
    let name = |number: usize| format!("{number:0250}");
    charge(node, (0..CLIENTS).map(|number| (name(number), 1))).await;
    shifted.restart_all_at(600).await;
    let lines = async |export: Response<Incoming>| {
        let body = export.into_body().collect().await;
        body.map(|body| String::from_utf8_lossy(&body.to_bytes()).lines().count()).ok()
    };
    assert_eq!(lines(begin_export(node).await).await, Some(1 + CLIENTS));

    let begun = begin_export(node).await;
    assert_eq!(begun.headers()["quorate-complete"], "true");
    let forget = format!("{ACCOUNTS}?key.client_id={}", name(0));
    node.admin_client().send(Method::DELETE, &forget, "".into()).await.unwrap().expect_status(200);
    assert_eq!(lines(begun).await, None, "the export must not end as if it were whole");

    let later = begin_export(node).await;
    assert_eq!(later.headers()["quorate-lost"], "deleted");
    assert_eq!(lines(later).await, Some(CLIENTS), "one that has announced the loss is sent to its end");
}
