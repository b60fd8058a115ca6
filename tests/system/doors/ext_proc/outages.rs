//! What is charged for responses whose node cannot reach a leader for more than a minute.

use std::time::Duration;

use quorate_harness::accounts::{ADJUST, PeriodPage, account_policy, periods};
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, pause};
use quorate_harness::overrides::date;
use serde_json::{Value, json};

use super::backend::USED;
use super::scene::{Events, RESERVE, Scene, binding, json_costs, monthly, settlements, with_files};
use super::slots::with_slot;

const HOLD_TIMEOUT: Duration = Duration::from_secs(3);
/// By then the cluster has forgotten a reservation that was not renewed.
const CUT_OFF: Duration = HOLD_TIMEOUT.saturating_add(Duration::from_secs(65));

async fn scene(on_expiry: &str) -> Scene {
    let minute =
        json!({"name": "minute", "algorithm": "CalendarWindow", "period": "Minute", "limit": 1000, "unit": "tokens"});
    let mut billed = account_policy(&[with_slot(HOLD_TIMEOUT), vec![minute]].concat().into(), &[]);
    billed["spec"]["onExpiry"] = on_expiry.into();
    billed["spec"]["accounts"]["grace"] = "1m".into();
    let plain = policy("plain", "", &json!([limit("FixedWindow", 1000, "1h")]));
    let nodes = ClusterBuilder::new(3).set("LOG", "info,quorate_node_server::ext_proc=debug").set("LOG_CALLS", "true");
    let cluster = with_files(nodes, &[billed, plain, binding(&json_costs())]).await;
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        date(node).await;
    }
    Scene::before_first_node(cluster).await
}

/// Another policy with accounts, which refunds an expired reservation.
fn refunding(name: &str, limits: &[Value]) -> Value {
    let mut policy = account_policy(&limits.into(), &[]);
    policy["metadata"]["name"] = name.into();
    policy["spec"]["onExpiry"] = "Refund".into();
    policy
}

fn exempting(org: &str, policy: &Value) -> Value {
    let mut policy = policy.clone();
    policy["spec"]["overrides"] = json!([{"match": [{"key": "client_id", "exact": org}], "exempt": true}]);
    policy
}

/// The clients that have used something of a policy.
async fn charged_clients(scene: &Scene, policy: &str) -> Vec<String> {
    let path = format!("/v1/accounts/default/{policy}");
    let page: PeriodPage = scene.node().admin_client().get(&path).await.unwrap().json();
    page.periods.iter().filter(|period| period.used > 0).map(|period| period.client_id().to_owned()).collect()
}

/// Pauses the first node until a client's reservation has expired, and has been refunded.
async fn let_expire(scene: &Scene, org: &str) {
    scene.node().signal(Signal::STOP);
    let mut client = scene.cluster.node(1).admin_client();
    eventually(TIMEOUT, "the reservation has expired", async || {
        let periods = periods(&mut client, "").await;
        match periods.iter().filter(|period| period.client_id() == org).map(|period| period.reserved).sum::<u64>() {
            0 => Ok(()),
            reserved => Err(format!("{reserved} reserved")),
        }
    })
    .await;
    scene.node().signal(Signal::CONT);
}

/// Envoy's health check may have noticed that the node was paused.
async fn begin_after_pause(scene: &Scene, org: &str, name: &str) -> Events {
    eventually(TIMEOUT, "Envoy uses the node again", async || {
        scene.events(org, name).await.map_err(|status| format!("status {status}"))
    })
    .await
}

/// Lets a client's reservation expire, and leaves too little quota for another.
async fn displace(scene: &Scene, org: &str) {
    let lowered = json!({"client": {"client_id": org}, "name": "tokens", "id": "less", "grant": 100 - 100_000});
    scene.node().admin_client().post(ADJUST, &lowered).await.unwrap().expect_status(200);
    let_expire(scene, org).await;
    scene.node().wait_for_log("its cost will be reported").await;
}

/// Waits until a client has paid for its request, and its response has a new reservation.
async fn until_replaced(scene: &Scene, org: &str) {
    eventually(TIMEOUT, "the response has a new reservation", async || match scene.account(org).await {
        [(1, 0), (0, RESERVE)] => Ok(()),
        account => Err(format!("{account:?}")),
    })
    .await;
}

/// The first node loses its cluster, and `end_responses` runs. Then the other nodes go on without it for over a minute.
async fn cut_off(scene: &Scene, end_responses: impl AsyncFnOnce()) {
    let (node, others) = scene.cluster.nodes().split_first().unwrap();
    others.iter().for_each(Node::kill);
    end_responses().await;
    node.signal(Signal::STOP);
    others.iter().for_each(Node::start);
    others[0].wait_until_ready().await;
    pause(CUT_OFF).await;
    node.signal(Signal::CONT);
}

/// `globex` loses its reservation before the outage. `acme` has one, and so has `initech`, whose response outlasts the outage.
/// So does that of `umbrella`, which a policy for requests exempts in the meantime.
#[tokio::test(flavor = "multi_thread")]
async fn true_costs_are_charged_once_after_an_outage_that_outlasts_their_reservations() {
    let scene = scene("Refund").await;
    let displaced = scene.events("globex", "a").await.unwrap();
    displace(&scene, "globex").await;
    let reserved = begin_after_pause(&scene, "acme", "b").await;
    let trial = refunding("trial", &monthly(1000, 100_000));
    let mut admin = scene.node().admin_client();
    let calls = refunding("calls", &monthly(1000, 100_000)[..1]);
    admin.put_policy(&calls).await.unwrap();
    let exempted = scene.events("umbrella", "d").await.unwrap();
    admin.put_policy(&exempting("umbrella", &calls)).await.unwrap();
    admin.put_policy(&exempting("initech", &trial)).await.unwrap();
    let running = scene.events("initech", "c").await.unwrap();
    admin.put_policy(&trial).await.unwrap();

    cut_off(&scene, async || {
        for (name, events) in [("a", displaced), ("b", reserved)] {
            scene.model.finish(name);
            assert!(events.completes().await);
        }
    })
    .await;
    scene.expect_metric(&settlements("read"), 2).await;
    until_replaced(&scene, "initech").await;
    scene.model.finish("c");
    assert!(running.completes().await);
    scene.expect_metric(&settlements("read"), 3).await;
    scene.expect_metric(&settlements("lost"), 0).await;
    until_replaced(&scene, "umbrella").await;
    scene.model.finish("d");
    assert!(exempted.completes().await);
    scene.expect_metric(&settlements("lost"), 1).await;
    for org in ["globex", "acme", "initech", "umbrella"] {
        assert_eq!(scene.used(org).await, (1, USED), "{org}");
    }
    assert_eq!(charged_clients(&scene, "calls").await, ["initech"]);
    // The request of `initech` was exempt from this policy, and the others are older.
    assert_eq!(charged_clients(&scene, "trial").await, [""; 0]);
}

/// `acme` gets a new reservation, and the cost of `globex` is reported.
#[tokio::test(flavor = "multi_thread")]
async fn policy_that_exempts_a_client_after_its_request_makes_the_cost_of_an_expired_reservation_show_as_lost() {
    let scene = scene("Refund").await;
    let trial = refunding("trial", &monthly(1000, 100_000)[1..]);
    let mut admin = scene.node().admin_client();
    admin.put_policy(&trial).await.unwrap();
    for (lost, org) in [(1, "acme"), (2, "globex")] {
        let events = begin_after_pause(&scene, org, org).await;
        admin.put_policy(&exempting(org, &trial)).await.unwrap();
        if org == "acme" {
            let_expire(&scene, org).await;
            until_replaced(&scene, org).await;
        } else {
            displace(&scene, org).await;
        }
        scene.model.finish(org);
        assert!(events.completes().await);
        scene.expect_metric(&settlements("lost"), lost).await;
        assert_eq!(scene.used(org).await, (1, USED), "{org}");
    }
    assert_eq!(charged_clients(&scene, "trial").await, [""; 0]);
    scene.node().wait_for_log("of policy default/trial no longer applies").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reserve_that_was_kept_after_an_outage_is_not_charged_again_and_shows_as_lost() {
    let scene = scene("Keep").await;
    let events = scene.events("acme", "a").await.unwrap();
    cut_off(&scene, async || {
        scene.model.finish("a");
        assert!(events.completes().await);
    })
    .await;
    scene.expect_metric(&settlements("lost"), 1).await;
    assert_eq!(scene.used("acme").await, (1, RESERVE));
    let log = scene.node().wait_for_log("a call was not settled").await;
    let line: Value = serde_json::from_str(log.lines().find(|line| line.contains("a call was not")).unwrap()).unwrap();
    assert_eq!((&line["keys"], &line["cost"]), (&json!({"client_id": "acme"}), &json!({"tokens": USED})));
    assert!(line["error"].to_string().contains("forgotten the reservation"));
}

/// A policy begins to keep its charges between the two reservations of `acme`. The response of `globex` outlasts the outage.
#[tokio::test(flavor = "multi_thread")]
async fn each_policy_follows_its_own_on_expiry_after_an_outage() {
    let scene = scene("Refund").await;
    let mut keeping = refunding("keeping", &monthly(1000, 100_000));
    scene.node().admin_client().put_policy(&keeping).await.unwrap();
    let ending = scene.events("acme", "a").await.unwrap();
    keeping["spec"]["onExpiry"] = "Keep".into();
    scene.node().admin_client().put_policy(&keeping).await.unwrap();
    let_expire(&scene, "acme").await;
    until_replaced(&scene, "acme").await;
    let running = begin_after_pause(&scene, "globex", "b").await;
    cut_off(&scene, async || {
        scene.model.finish("a");
        assert!(ending.completes().await);
    })
    .await;
    scene.expect_metric(&settlements("lost"), 1).await;
    eventually(TIMEOUT, "the running response has paid for its request", async || {
        match scene.account("globex").await {
            [(1, 0), (0, 0)] => Ok(()),
            account => Err(format!("{account:?}")),
        }
    })
    .await;
    scene.model.finish("b");
    assert!(running.completes().await);
    scene.expect_metric(&settlements("lost"), 2).await;
    for org in ["acme", "globex"] {
        assert_eq!(scene.used(org).await, (1, USED), "{org}");
    }
    let kept: PeriodPage = scene.node().admin_client().get("/v1/accounts/default/keeping").await.unwrap().json();
    let tokens: Vec<_> =
        kept.periods.iter().filter(|period| period.name == "tokens").map(|period| period.used).collect();
    assert_eq!(tokens, [RESERVE; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reported_cost_belongs_to_the_period_of_its_reservation() {
    let scene = scene("Refund").await;
    let minute = eventually(Duration::from_mins(2), "a minute has some time left", async || {
        let now = date(scene.node()).await;
        if &now[17..19] < "45" { Ok(now[..16].to_owned()) } else { Err(now) }
    })
    .await;
    let events = scene.events("acme", "a").await.unwrap();
    displace(&scene, "acme").await;
    eventually(Duration::from_mins(2), "the next minute has begun", async || {
        let now = date(scene.node()).await;
        if now.starts_with(&minute) { Err(now) } else { Ok(()) }
    })
    .await;
    scene.model.finish("a");
    assert!(events.completes().await);
    scene.expect_metric(&settlements("read"), 1).await;
    let ended = periods(&mut scene.node().admin_client(), &format!("endedAfter={minute}:00Z")).await;
    let used: Vec<_> =
        ended.iter().filter(|it| it.name == "minute" && it.used > 0).map(|it| (&it.start[..16], it.used)).collect();
    assert_eq!(used, [(&*minute, USED)]);
}
