use axum::http::Method;
use serde_json::{Map, Value, json};

use crate::http::testing::{Answer, SingleNode, ask};

/// A node with a limit of 10 for each client of the domain `api`, and 16 policies with 16 limits in the domain `wide`.
async fn ready() -> SingleNode {
    let node = SingleNode::ready().await;
    let policy = |name: String, domain: &str, limits: usize| {
        let limit = |at| json!({"name": format!("l{at}"), "algorithm": "FixedWindow", "limit": 10, "window": "24h"});
        let spec = json!({"domain": domain, "limits": (0..limits).map(limit).collect::<Vec<_>>()});
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": name}, "spec": spec})
    };
    let mut policies: Vec<_> = (0..16).map(|at| policy(format!("wide-{at}"), "wide", 16)).collect();
    policies.push(policy("api".to_owned(), "api", 1));
    let set = json!({"owner": "api", "policies": policies}).to_string();
    assert_eq!(ask(&node.admin, Method::POST, "/v1/policies:apply", set).await.status, 200);
    // A report needs the newest feature level, and the node waits for it.
    let report = check("ready", &json!({"id": "ready"})).to_string();
    assert_eq!(ask(&node.data, Method::POST, "/v1/report", report).await.status, 200);
    node
}

fn check(client: &str, more: &Value) -> Value {
    let mut body = json!({"domain": "api", "descriptors": [[{"key": "client_id", "value": client}]]});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

async fn post(node: &SingleNode, body: &Value) -> Answer {
    ask(&node.data, Method::POST, "/v1/check", body.to_string()).await
}

async fn combined(node: &SingleNode, requests: &[Value]) -> Vec<Value> {
    let answer = post(node, &json!({"requests": requests})).await;
    assert_eq!((answer.status.as_u16(), answer.header("quorate-role")), (200, "leader"), "{answer:?}");
    answer.json()["responses"].as_array().unwrap().clone()
}

/// The response to a single check, in the form that it has among combined ones.
async fn single(node: &SingleNode, body: &Value) -> Value {
    let answer = post(node, body).await;
    let names = answer.headers.keys().map(ToString::to_string);
    let own = names.filter(|name| !name.starts_with("content-") && name != "quorate-role");
    let headers: Map<_, _> = own.map(|name| (name.clone(), json!(answer.header(&name)))).collect();
    json!({"status": answer.status.as_u16(), "headers": headers, "body": answer.json()})
}

/// Hides how many seconds of the day have passed, which depends on the speed of the machine.
fn without_seconds(response: &Value) -> String {
    let mut response = response.clone();
    if let Some(wait) = response.pointer_mut("/body/retryAfterMs") {
        *wait = wait.as_u64().unwrap().div_ceil(1000).into();
    }
    let text = response.to_string();
    let recent = (86_340..=86_400).map(|seconds| seconds.to_string());
    recent.fold(text, |text, seconds| text.replace(&seconds, "DAY"))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_combined_check_gets_the_response_that_it_gets_alone() {
    let node = ready().await;
    let cases = [
        (json!({}), 200),
        (json!({"hits": 0}), 200),
        (json!({"hits": 2.0, "limit": null}), 200),
        (json!({"hits": 11}), 429),
        (json!({"hits": -1}), 200),
        (json!({"hit": 1}), 400),
        (json!({"hits": "1"}), 400),
        (json!({"descriptors": []}), 400),
        (json!({"id": ""}), 400),
        (json!({"id": "x", "hits": 3}), 200),
        (json!({"id": "x", "hits": 3}), 200),
        (json!({"id": "x", "hits": 4}), 409),
        (json!({"costs": {"tokens": 5}}), 200),
        (json!({"costs": {"tokens": 5}, "partial": true}), 400),
        (json!({"hits": 9, "partial": true}), 200),
        (json!({}), 429),
        (json!({"domain": "no-policy"}), 200),
    ];
    // Ids belong to a domain, so the two clients need different ones.
    let of = |client: &str| {
        let own_id =
            |(more, _): &(Value, u16)| check(client, more).to_string().replace("\"x\"", &format!("\"{client}\""));
        cases.iter().map(|case| serde_json::from_str(&own_id(case)).unwrap()).collect::<Vec<Value>>()
    };
    let together = combined(&node, &of("together")).await;
    assert_eq!(together.len(), cases.len());
    for ((body, response), (_, status)) in of("separate").iter().zip(&together).zip(&cases) {
        assert_eq!(response["status"], *status, "{body}: {response}");
        assert_eq!(without_seconds(response), without_seconds(&single(&node, body).await), "{body}");
    }
    assert!(together[15]["headers"]["retry-after"].is_string(), "{}", together[15]);
}

#[tokio::test(flavor = "multi_thread")]
async fn id_is_charged_once_whether_it_is_repeated_singly_or_combined() {
    let node = ready().await;
    let first = check("a", &json!({"id": "1"}));
    let second = check("a", &json!({"id": "2"}));
    single(&node, &first).await;
    combined(&node, &[first.clone(), second.clone()]).await;
    assert_eq!(single(&node, &second).await["body"]["limits"][0]["remaining"], 8);
    assert_eq!(single(&node, &check("a", &json!({"hits": 0}))).await["body"]["limits"][0]["remaining"], 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn huge_check_and_checks_beyond_the_bound_of_all_are_handed_back_without_a_charge() {
    let node = ready().await;
    let wide = |clients: std::ops::Range<usize>, hits: u8| {
        let descriptor = |client: usize| json!([{"key": "client_id", "value": client.to_string()}]);
        json!({"domain": "wide", "descriptors": clients.map(descriptor).collect::<Vec<_>>(), "hits": hits})
    };
    let remaining =
        async |client| single(&node, &wide(client..client + 1, 0)).await["body"]["limits"][0]["remaining"].clone();
    let responses = combined(&node, &[wide(0..16, 1), check("a", &json!({}))]).await;
    assert_eq!((&responses[0], &responses[1]["status"]), (&json!({"resend": true}), &json!(200)));
    assert_eq!(remaining(0).await, 10);

    let responses = combined(&node, &(0..100).map(|client| wide(client..client + 1, 1)).collect::<Vec<_>>()).await;
    assert_eq!((&responses[0]["status"], &responses[99]), (&json!(200), &json!({"resend": true})));
    assert_eq!((remaining(0).await, remaining(99).await), (json!(9), json!(10)));
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_do_not_nest_or_mix_with_other_fields() {
    let node = ready().await;
    let one = check("a", &json!({}));
    let responses =
        combined(&node, &[json!({"checks": [one]}), json!({"requests": [one]}), json!(null), json!(7)]).await;
    assert!(responses.iter().all(|response| response["status"] == 400), "{responses:?}");
    for body in [json!({"requests": [one], "hits": 1}), json!({"requests": [one], "checks": [one]})] {
        assert_eq!(post(&node, &body).await.status, 400, "{body}");
    }
    assert_eq!(combined(&node, &[]).await, [] as [Value; 0]);
    assert_eq!(single(&node, &one).await["body"]["limits"][0]["remaining"], 9);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_cluster_hands_all_back_and_is_no_leader() {
    let node = SingleNode::before_bootstrap().await;
    let answer = post(&node, &json!({"requests": [check("a", &json!({}))]})).await;
    assert_eq!((answer.json(), answer.header("quorate-role")), (json!({"responses": [{"resend": true}]}), "follower"));
}
