//! What feature level 5 added is in use, under load, on old and new members at each step of an upgrade, and survives it.

use std::time::{Duration, Instant};

use quorate_harness::accounts::{ACCOUNTS, ADJUST, account_policy, periods, with_packs};
use quorate_harness::client::{Client, Outcome, check_body, limit, policy};
use quorate_harness::cluster::{Node, figure};
use quorate_harness::load::{Pace, RunningLoad, Workload};
use quorate_harness::overrides::{BillingDay, apply_set, date, dated_cluster};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

use super::invoices::{FUTURE, admin};
use super::levels::wait_for_level;
use super::under_load::body;
use super::{assert_equal_states, old_nodes, post, upgrade, write_snapshot};

/// The monthly limit of the plan `pro`. The load exceeds it before the first node is replaced.
const ALLOWANCE: u64 = 20;
const PACKS: u64 = 1_000_000;
/// What each request through the binding costs, of a daily limit of [`PACKS`].
const CREDITS: u64 = 5;

/// A plan that overflows to a balance and has a grace, and a binding with a digest and a constant cost.
fn objects() -> Value {
    let mut plan = account_policy(&with_packs(BillingDay::in_days(14).limit(1), PACKS), &[]);
    plan["spec"]["accounts"]["grace"] = json!("1h");
    plan["spec"]["overrides"] =
        json!([{"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": "only", "limit": ALLOWANCE}]}]);
    let mut bound = policy("bound", "", &json!([limit("FixedWindow", PACKS, "24h")]));
    (bound["spec"]["domain"], bound["spec"]["limits"][0]["unit"]) = (json!("bound"), json!("credits"));
    let binding = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaBinding",
        "metadata": {"namespace": "shop", "name": "api"},
        "spec": {
            "domain": "bound",
            "keys": [{"key": "client_id", "from": "HeaderDigest", "name": "X-Key"}],
            "costs": [{"unit": "credits", "from": "Constant", "value": CREDITS}],
        },
    });
    json!({"policies": [plan, bound], "bindings": [binding]})
}

fn report(number: u64) -> Value {
    let mut report = check_body(&[("client_id", "acme"), ("plan", "pro")], 1);
    (report["id"], report["time"]) = (json!(format!("call-{number}")), json!(FUTURE));
    report
}

/// Reports one hit, without a retry. Its record is the error.
struct Reports;

impl Workload for Reports {
    type Record = Option<String>;

    async fn send(&self, client: &mut Client, number: u64, _: Instant) -> (Outcome, Option<String>) {
        let error = body(client.post("/v1/report", &report(number)).await).err();
        (if error.is_none() { Outcome::Admitted } else { Outcome::Failed }, error)
    }
}

/// Refunds one hit, and returns whether the id had counted already.
async fn refund(node: &Node, id: &str) -> Value {
    let refund = json!({"id": id, "client": {"client_id": "acme"}, "name": "only", "refund": 1, "note": "goodwill"});
    admin(node, ADJUST, &refund).await.json::<Value>()["repeated"].take()
}

/// Each node knows an early report, gives a complete statement, and charges the same counter through the binding.
async fn use_on_all(nodes: &[Node], credits_left: &mut u64) {
    for node in nodes {
        date(node).await;
        assert_eq!(post(node, "/v1/report", &report(1)).await["repeated"], true, "on {}", node.name());
        let path = format!("{ACCOUNTS}?endedBy=2020-01-01T00:00:00Z&complete=true");
        assert_eq!(admin(node, &path, &Value::Null).await.header("quorate-complete"), "true", "on {}", node.name());

        *credits_left -= CREDITS;
        let response = node.client().header("x-key", b"secret").get("/v1/bindings/shop/api/authorize").await.unwrap();
        assert!(response.header("ratelimit").contains(&format!(";r={credits_left};")), "{}: {response:?}", node.name());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn since_0_5_no_report_fails_and_credit_refunds_and_digests_work_at_each_step() {
    let cluster = dated_cluster(old_nodes().set("DRAIN_DELAY", "1s"), &[]).await;
    let nodes = cluster.nodes();
    apply_set(&nodes[0], &objects()).await.expect_status(200);
    let clients =
        (0..3).map(|first| Client::with_targets(cluster.addresses(), first).with_timeout(Duration::from_secs(10)));
    let load = RunningLoad::start(Reports, clients, Pace::PerConnection(Duration::from_millis(20)));

    let mut credits_left = PACKS;
    for (index, node) in nodes.iter().enumerate() {
        load.wait_for_more_admitted(30).await;
        use_on_all(nodes, &mut credits_left).await;
        assert_eq!(refund(node, node.name()).await, false);
        // The first node replays the whole log. The others continue from states that the old release has computed.
        if index > 0 {
            write_snapshot(node).await;
        }
        upgrade(node).await;
        assert_eq!(refund(node, node.name()).await, true, "the id of a refund counts once");
    }
    wait_for_level(nodes, LATEST).await;
    load.wait_for_more_admitted(30).await;
    use_on_all(nodes, &mut credits_left).await;

    let records = load.stop().await.records;
    let errors: Vec<_> = records.iter().flatten().collect();
    assert!(errors.is_empty(), "{errors:?}");
    let drawn = (records.len() - nodes.len()) as u64 - ALLOWANCE;
    for node in nodes {
        let account = periods(&mut node.admin_client(), "key.client_id=acme").await;
        let figures: Vec<_> = account.iter().map(|period| (period.limit, period.used, period.drawn)).collect();
        assert_eq!(figures, [(ALLOWANCE, ALLOWANCE, Some(drawn)), (PACKS, drawn, None)], "on {}", node.name());
    }
    figure(&format!("upgraded with credit under load: {} reports, 0 failed, each billed once", records.len()));
    assert_equal_states(&cluster).await;
}
