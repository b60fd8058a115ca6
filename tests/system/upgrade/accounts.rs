//! Costs, reports, accounts and their fields need all members to run 0.4.0 or later.

use hyper::Method;
use quorate_harness::accounts::{ACCOUNTS, ADJUST, EVENTS, account_policy, credit, periods, spending};
use quorate_harness::client::{HttpResponse, check_body, policy};
use quorate_harness::cluster::Node;
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, RateLimitRequest};
use quorate_harness::overrides::{BillingDay, date, dated_cluster, quota_override};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

use super::levels::wait_for_level;
use super::{assert_equal_states, old_nodes, post, upgrade};

fn monthly() -> Value {
    BillingDay::in_days(14).limit(100)
}

fn with(mut object: Value, field: &str, value: Value) -> Value {
    object[field] = value;
    object
}

/// A request for each new field and route. Those with a path below `/v1/holds`, `/v1/check` or `/v1/report` are for the data port.
fn new_requests(hold: &str) -> Vec<(Method, String, Value)> {
    let costs = json!({"tokens": 5});
    let spending = spending("acme", &costs);
    let decisions = [
        ("/v1/check".to_owned(), spending.clone()),
        ("/v1/check".to_owned(), with(spending.clone(), "id", "once".into())),
        ("/v1/holds".to_owned(), with(spending.clone(), "ttl", "1h".into())),
        (format!("/v1/holds/{hold}/settle"), json!({"costs": costs})),
        ("/v1/report".to_owned(), spending),
        ("/v1/report".to_owned(), check_body(&[("client_id", "reporter")], 1)),
        (ADJUST.to_owned(), json!({"id": "pay", "client": {"client_id": "acme"}, "name": "only", "grant": 50})),
    ];
    let inline = |fields: Value| json!([with(fields, "match", json!([{"key": "client_id", "exact": "new-a"}]))]);
    let overrides = [
        json!({"limits": [{"name": "only", "limit": 5}], "priority": 1}),
        json!({"limits": [{"name": "only", "soft": true}]}),
    ];
    let specs = [
        json!({"limits": [with(monthly(), "unit", "tokens".into())]}),
        json!({"limits": [with(monthly(), "soft", true.into())]}),
        json!({"limits": [credit(5)], "accounts": {}}),
        json!({"accounts": {}}),
        json!({"overrides": inline(overrides[0].clone())}),
        json!({"overrides": inline(overrides[1].clone())}),
    ];
    let policies = specs.map(|fields| {
        let mut new = policy("new", "new", &json!([monthly()]));
        new["spec"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        (Method::PUT, "/v1/policies/default/new".to_owned(), new)
    });
    let overrides =
        overrides.map(|fields| (Method::PUT, "/v1/overrides/default/b".to_owned(), quota_override("p", "b", &fields)));
    let reads = [ACCOUNTS, EVENTS].map(|path| (Method::GET, path.to_owned(), Value::Null));
    let decisions = decisions.into_iter().map(|(path, body)| (Method::POST, path, body));
    decisions.chain(policies).chain(overrides).chain(reads).collect()
}

async fn send(node: &Node, (method, path, body): &(Method, String, Value)) -> HttpResponse {
    let is_decision = ["/v1/holds", "/v1/check", "/v1/report"].iter().any(|route| path.starts_with(route));
    let mut client = if is_decision { node.client() } else { node.admin_client() };
    let body = if body.is_null() { String::new() } else { body.to_string() };
    client.send(method.clone(), path, body.into()).await.unwrap()
}

async fn report_from_envoy(node: &Node) -> Result<i32, String> {
    let report = Descriptor::of(&[("client_id", "acme"), ("quorate.report", "true")]).hits(2);
    let mut connection = GrpcConnection::open(node.grpc()).await?;
    Ok(connection.try_should_rate_limit(&RateLimitRequest::of(vec![report])).await?.overall_code)
}

/// Charges `acme`, and returns what it has left.
async fn charge(node: &Node, id: &str, hits: i64) -> Value {
    let body = with(check_body(&[("client_id", "acme")], hits), "id", id.into());
    post(node, "/v1/check", &body).await["limits"][0]["remaining"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn from_0_3_accounts_wait_for_all_members_and_keep_the_running_count() {
    let cluster = dated_cluster(old_nodes(), &[policy("p", "", &json!([monthly()]))]).await;
    let (new, old) = (&cluster.nodes()[..2], cluster.node(2));
    assert_eq!(charge(old, "first", 30).await, 70);
    let reservation = with(check_body(&[("client_id", "acme")], 10), "ttl", "1h".into());
    let hold = post(old, "/v1/holds", &with(reservation, "id", "hold".into())).await["hold"]["id"].take();
    let requests = new_requests(hold.as_str().unwrap());
    for node in new {
        upgrade(node).await;
    }
    for node in new {
        assert_eq!(charge(node, "second", 1).await, 59);
        for request in &requests {
            let refused = send(node, request).await;
            assert!(refused.status == 503 && refused.text().contains("upgrade all"), "{request:?}: {refused:?}");
        }
        let refused = report_from_envoy(node).await.unwrap_err();
        assert!(refused.starts_with("status 14") && refused.contains("older"), "{refused}");
    }
    for request in &requests {
        let refused = send(old, request).await;
        assert!((400..500).contains(&refused.status), "{request:?}: {refused:?}");
    }
    assert_eq!(charge(old, "third", 1).await, 58, "no refused request has charged anything");
    assert_equal_states(&cluster).await;

    old.set_program(None);
    cluster.start_nodes(..).await;
    wait_for_level(cluster.nodes(), LATEST).await;
    date(old).await;
    old.admin_client().put_policy(&account_policy(&json!([monthly()]), &[])).await.unwrap();
    assert_eq!(periods(&mut old.admin_client(), "").await, [], "a client appears at its next charge");
    assert_eq!(charge(old, "fourth", 1).await, 57);
    for request in &requests {
        let accepted = send(old, request).await;
        assert_eq!(accepted.status, 200, "{request:?}: {accepted:?}");
    }
    assert_eq!(report_from_envoy(old).await, Ok(OK));
    for node in cluster.nodes() {
        let account = periods(&mut node.admin_client(), "key.client_id=acme").await;
        let totals: Vec<_> = account.iter().map(|it| (it.limit, it.granted, it.used, it.reserved)).collect();
        assert_eq!(totals, [(100, 50, 45, 0)], "on {}", node.name());
    }
    assert_equal_states(&cluster).await;
}
