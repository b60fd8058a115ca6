//! What feature level 4 added is in use on old and new members at each step of an upgrade, and survives it.

use bytes::Bytes;
use hyper::Method;
use quorate_harness::accounts::{ADJUST, account_policy, credit, events, grant, periods, spending, until_answered};
use quorate_harness::client::{check_body, limit, policy};
use quorate_harness::cluster::Node;
use quorate_harness::overrides::{BillingDay, apply_set, date};
use quorate_harness::redis::{Connection, start_cluster};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

use super::levels::wait_for_level;
use super::{assert_equal_states, old_nodes, post, upgrade, write_snapshot};

/// So high that the balance reaches no threshold.
const CREDIT: u64 = 1_000_000;
/// Percentages of the monthly limit of 100 hits. Each round of three hits reaches one.
const THRESHOLDS: [u64; 4] = [3, 6, 9, 12];

/// What the client `acme` has been charged and granted.
#[derive(Debug, Default, PartialEq)]
struct Account {
    hits: u64,
    usd_used: u64,
    usd_reserved: u64,
    usd_granted: i64,
}

impl Account {
    async fn read(node: &Node) -> Self {
        let periods = periods(&mut node.admin_client(), "key.client_id=acme").await;
        let [usd, hits] = &periods[..] else { panic!("{periods:?}") };
        Self { hits: hits.used, usd_used: usd.used, usd_reserved: usd.reserved, usd_granted: usd.granted }
    }

    /// Charges a hit through the binding, a cost and a Redis key on each node. Then all must agree on the account and its events.
    async fn use_on_all(&mut self, nodes: &[Node]) {
        for node in nodes {
            date(node).await;
            let mut report = spending("acme", &json!({"usd": 3}));
            report["id"] = json!(format!("report-{}", self.hits));
            post(node, "/v1/report", &report).await;
            node.client().get("/v1/bindings/shop/api/authorize").await.unwrap().expect_status(200);
            (self.hits, self.usd_used) = (self.hits + 1, self.usd_used + 3);

            let commands = ["SELECT 1", "INCR dated", "EXPIRETIME dated"];
            let replies = Connection::open(node.redis_address()).await.pipeline(&commands).await;
            assert_eq!(replies, ["+OK", &format!(":{}", self.hits), ":4000000000"], "on {}", node.name());
        }
        let written = events(&mut nodes[0].admin_client(), "").await;
        let reached: Vec<_> = written.events.iter().map(|event| event.data.threshold).collect();
        assert_eq!(reached, THRESHOLDS.into_iter().filter(|percent| *percent <= self.hits).collect::<Vec<_>>());
        for node in nodes {
            assert_eq!(Self::read(node).await, *self, "on {}", node.name());
            assert_eq!(events(&mut node.admin_client(), "").await, written, "on {}", node.name());
        }
    }
}

/// Grants 50 `usd`, and returns whether the id had counted already.
async fn pay(node: &Node, id: &str) -> Value {
    let (response, _) = until_answered(&mut node.admin_client(), ADJUST, &grant(id, "acme", 50)).await;
    response.expect_status(200).json::<Value>()["repeated"].take()
}

/// Creates a policy with `keepUseFor`, charges a hit, and deletes the policy. Returns the hits that are left of 10.
async fn charge_kept_use(node: &Node, id: &str) -> Value {
    let mut kept = policy("kept", "", &json!([limit("FixedWindow", 10, "24h")]));
    (kept["spec"]["domain"], kept["spec"]["keepUseFor"]) = (json!("kept"), json!("1d"));
    node.admin_client().put_policy(&kept).await.unwrap();
    let mut check = check_body(&[("client_id", "acme")], 1);
    (check["domain"], check["id"]) = (json!("kept"), json!(id));
    let remaining = post(node, "/v1/check", &check).await["limits"][0]["remaining"].take();
    let deleted = node.admin_client().send(Method::DELETE, "/v1/policies/default/kept", Bytes::new()).await;
    deleted.unwrap().expect_status(200);
    remaining
}

#[tokio::test(flavor = "multi_thread")]
async fn since_0_4_accounts_bindings_and_kept_use_work_at_each_step() {
    let cluster = start_cluster(old_nodes()).await;
    let (nodes, first) = (cluster.nodes(), cluster.node(0));
    date(first).await;
    let binding = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaBinding",
        "metadata": {"namespace": "shop", "name": "api"},
        "spec": {"keys": [{"key": "client_id", "from": "Constant", "value": "acme"}]},
    });
    let plan = account_policy(&json!([BillingDay::in_days(14).limit(100), credit(CREDIT)]), &THRESHOLDS);
    apply_set(first, &json!({"policies": [plan], "bindings": [binding]})).await.expect_status(200);
    let commands = ["SELECT 1", "SET dated 0 EXAT 4000000000"];
    assert_eq!(Connection::open(first.redis_address()).await.pipeline(&commands).await, ["+OK", "+OK"]);

    let (mut account, mut holds) = (Account::default(), Vec::new());
    for (index, node) in nodes.iter().enumerate() {
        let id = format!("step-{index}");
        let mut reservation = spending("acme", &json!({"usd": 10}));
        (reservation["ttl"], reservation["id"]) = (json!("1h"), json!(id));
        holds.push(post(node, "/v1/holds", &reservation).await["hold"]["id"].as_str().unwrap().to_owned());
        assert_eq!(pay(node, &id).await, false);
        (account.usd_reserved, account.usd_granted) = (account.usd_reserved + 10, account.usd_granted + 50);
        assert_eq!(charge_kept_use(node, &id).await, 9 - index);
        // The first node replays the whole log. The others continue from states that the old release has computed.
        if index > 0 {
            write_snapshot(node).await;
        }
        upgrade(node).await;
        cluster.leader().await;
        assert_eq!(pay(node, &id).await, true, "the id of an adjustment counts once");
        account.use_on_all(nodes).await;
    }

    wait_for_level(nodes, LATEST).await;
    for (hold, node) in holds.iter().zip(nodes) {
        post(node, &format!("/v1/holds/{hold}/settle"), &json!({"costs": {"usd": 4}})).await;
        (account.usd_reserved, account.usd_used) = (account.usd_reserved - 10, account.usd_used + 4);
    }
    account.use_on_all(nodes).await;
    assert_eq!(charge_kept_use(first, "last").await, 6);
    assert_equal_states(&cluster).await;
}
