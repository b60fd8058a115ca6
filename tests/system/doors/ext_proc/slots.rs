//! Concurrency limits, whose slots are taken for the length of a response.

use std::time::Duration;

use hyper::header::HeaderValue;
use hyper_util::rt::TokioIo;
use quorate_harness::accounts::{ADJUST, account_policy};
use quorate_harness::cluster::{ClusterBuilder, Signal, TIMEOUT, eventually, pause};
use quorate_harness::overrides::{exemption, put_override};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::backend::USED;
use super::scene::{NAMED_BINDING, RESERVE, Scene, json_costs, monthly, request, settlements};

const UPGRADES: (&str, &str) =
    ("stat_prefix: public", "stat_prefix: public\n          upgrade_configs: [{upgrade_type: websocket}]");

pub fn with_slot(hold_timeout: Duration) -> Vec<Value> {
    let hold_timeout = format!("{}s", hold_timeout.as_secs());
    let slot = json!({"name": "running", "algorithm": "Concurrency", "limit": 1, "holdTimeout": hold_timeout});
    [monthly(1000, 100_000), vec![slot]].concat()
}

async fn until_admitted(scene: &Scene, org: &str) {
    eventually(TIMEOUT, "the slot is free", async || match scene.get(org, "/").await {
        response if response.status == 200 => Ok(()),
        response => Err(response.text()),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slot_is_renewed_beyond_its_timeout_and_freed_when_the_response_ends() {
    const HOLD_TIMEOUT: Duration = Duration::from_secs(3);
    // Envoy Gateway sets one, which must not end a longer stream.
    let with_timeout = format!("{NAMED_BINDING}\n                timeout: 2s");
    let scene = Scene::start(with_slot(HOLD_TIMEOUT), &json!({}), &[(NAMED_BINDING, &with_timeout)]).await;
    let events = scene.events("acme", "a").await.unwrap();
    pause(HOLD_TIMEOUT * 3 / 2).await;
    assert_eq!((scene.get("acme", "/").await.status, scene.get("globex", "/").await.status), (429, 200));
    scene.model.finish("a");
    assert!(events.completes().await);
    scene.expect_metric(r#"quorate_slots_in_use{limit="running",policy="default/p"}"#, 0).await;
    assert_eq!(scene.used("acme").await.0, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_that_expires_in_an_outage_is_replaced_and_its_cost_is_charged_once() {
    const HOLD_TIMEOUT: Duration = Duration::from_secs(3);
    let mut policy = account_policy(&with_slot(HOLD_TIMEOUT).into(), &[]);
    policy["spec"]["onExpiry"] = "Refund".into();
    let scene = Scene::of(ClusterBuilder::new(1), &policy, &json_costs(), &[]).await;
    let (kept, displaced) = (scene.events("acme", "a").await.unwrap(), scene.events("globex", "b").await.unwrap());
    let exempted = scene.events("initech", "c").await.unwrap();
    // No new reservation fits for these.
    for org in ["globex", "initech"] {
        let lowered = json!({"client": {"client_id": org}, "name": "tokens", "id": org, "grant": 100 - 100_000});
        scene.node().admin_client().post(ADJUST, &lowered).await.unwrap().expect_status(200);
    }

    scene.node().signal(Signal::STOP);
    pause(HOLD_TIMEOUT + Duration::from_secs(1)).await;
    scene.node().signal(Signal::CONT);
    eventually(TIMEOUT, "the hits are settled, and acme's tokens are reserved again", async || {
        match (scene.account("acme").await, scene.account("globex").await) {
            ([(1, 0), (0, RESERVE)], [(1, 0), (0, 0)]) => Ok(()),
            accounts => Err(format!("{accounts:?}")),
        }
    })
    .await;
    assert_eq!(scene.get("acme", "/").await.status, 429, "the slot is taken again");

    for (name, events) in [("a", kept), ("b", displaced)] {
        scene.model.finish(name);
        assert!(events.completes().await);
    }
    scene.expect_metric(&settlements("read"), 2).await;
    assert_eq!([scene.used("acme").await, scene.used("globex").await], [(1, USED); 2]);

    // The cost of a response without a reservation is a report, which no limit may take.
    put_override(scene.node(), &exemption("p", "initech")).await;
    scene.model.finish("c");
    assert!(exempted.completes().await);
    scene.expect_metric(r#"quorate_unrecorded_reports_total{door="ext_proc",reason="exempt"}"#, 1).await;
    scene.expect_metric(&settlements("lost"), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_sends_one_request_after_the_other_needs_one_slot() {
    let scene = Scene::start(with_slot(Duration::from_hours(1)), &json!({}), &[]).await;
    scene.model.finish("a");
    let mut client = scene.client("acme");
    for path in ["/", "/events/a", "/empty/204", "/gzip"].into_iter().cycle().take(100) {
        assert_ne!(client.get(path).await.unwrap().status, 429, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn upgraded_connection_costs_the_reserve_and_has_its_slot_until_it_closes() {
    for (limits, meanwhile) in [(with_slot(Duration::from_hours(1)), 429), (monthly(1000, 100_000), 404)] {
        let scene = Scene::start(limits, &json_costs(), &[UPGRADES]).await;
        let mut upgrade = request("acme", "/upgrade");
        upgrade.headers_mut().insert("connection", HeaderValue::from_static("upgrade"));
        upgrade.headers_mut().insert("upgrade", HeaderValue::from_static("websocket"));
        let response = scene.open(upgrade).await;
        assert_eq!(
            (response.status().as_u16(), &response.headers()["x-ratelimit-decision"]),
            (101, &"admit".parse().unwrap())
        );
        let mut socket = TokioIo::new(hyper::upgrade::on(response).await.unwrap());
        let (sent, mut echoed) = (*br#"{"usage":{"total_tokens":1}}"#, [0; 28]);
        socket.write_all(&sent).await.unwrap();
        socket.read_exact(&mut echoed).await.unwrap();
        assert_eq!(echoed, sent);
        assert_eq!(scene.get("acme", "/empty/404").await.status, meanwhile);
        drop(socket);
        assert_eq!(scene.used("acme").await.1, RESERVE);
        until_admitted(&scene, "acme").await;
    }
}
