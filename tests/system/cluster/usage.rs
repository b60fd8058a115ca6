//! What nodes report about the use of quotas equals what clients have counted.

use std::collections::BTreeMap;
use std::fs;

use quorate_harness::certificates::{new_token, ratelimiter};
use quorate_harness::client::{Client, check_body, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually, figure};
use quorate_harness::load::Load;
use quorate_harness::many_policies::use_many_policies;
use serde_json::{Value, json};

use super::gateway_apis::{ApiConnection, hourly_policy, limit_all_apis, put_policies, wait_for_reservations};

/// Requests of the client with the most; the next ones have a half, a third and so on.
const HEAVIEST: u64 = 2000;
const CLIENTS: u64 = 150;
const LIMIT: u64 = 500;

/// The sum of all lines that begin with this, over all nodes.
async fn sum(cluster: &quorate_harness::cluster::Cluster, metric: &str) -> u64 {
    let mut sum = 0;
    for node in cluster.nodes() {
        let metrics = node.client().get("/metrics").await.unwrap().text();
        let values = metrics.lines().filter(|line| line.starts_with(metric)).filter_map(|line| line.rsplit(' ').next());
        sum += values.map(|value| value.parse::<u64>().unwrap()).sum::<u64>();
    }
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_and_heaviest_clients_equal_what_clients_counted() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let policy = policy("use", "use-", &json!([limit("FixedWindow", LIMIT, "24h")]));
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    let (mut admitted, mut denied, mut counted) = (0, 0, BTreeMap::new());
    for client in 0..CLIENTS {
        let (id, requests) = (format!("use-{client}"), HEAVIEST / (client + 1));
        let load = Load { requests, ..Load::increments(cluster.addresses(), &id) };
        let history = load.run().await;
        assert_eq!((history.admitted(), history.unknown()), (requests.min(LIMIT), 0), "{:?}", history.errors());
        admitted += history.admitted();
        denied += requests - history.admitted();
        counted.insert(id, requests);
    }
    let of = |verdict: &str| {
        format!(r#"quorate_decisions_total{{door="http",limit="only",policy="default/use",verdict="{verdict}"}}"#)
    };
    assert_eq!((sum(&cluster, &of("admitted")).await, sum(&cluster, &of("denied")).await), (admitted, denied));
    assert_eq!(sum(&cluster, r#"quorate_decision_seconds_count{door="http"}"#).await, admitted + denied);
    let near = sum(&cluster, r#"quorate_near_limit_total{limit="only",policy="default/use"}"#).await;
    let expected: u64 = counted.values().map(|requests| requests.min(&LIMIT).saturating_sub(LIMIT - LIMIT / 5)).sum();
    assert_eq!(near, expected, "admitted requests after which less than a fifth was left");

    let usage: Value = cluster.node(1).client().get("/v1/usage/default/use").await.unwrap().json();
    let policy = &usage["policies"][0];
    assert_eq!(
        (&usage["reporting"], &policy["hits"], &policy["denied"]),
        (&json!(3), &json!(admitted + denied), &json!(denied))
    );
    let error = policy["error"].as_u64().unwrap();
    assert!(error <= (admitted + denied) / 100, "{error}");
    let clients = policy["clients"].as_array().unwrap();
    let mut largest = 0;
    for client in clients {
        let real = counted[client["client"]["client_id"].as_str().unwrap()];
        let difference = client["hits"].as_u64().unwrap().abs_diff(real);
        assert!(difference <= error, "{client}: real {real}, error {error}");
        largest = largest.max(difference);
    }
    let heaviest: Vec<_> =
        clients.iter().take(10).map(|client| client["client"]["client_id"].as_str().unwrap()).collect();
    assert_eq!(heaviest, (0..10).map(|client| format!("use-{client}")).collect::<Vec<_>>());
    figure(&format!(
        "{CLIENTS} clients, {} hits: counts are off by at most {largest}, bound {error}",
        admitted + denied
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_equal_what_clients_counted_in_every_api_with_leases_and_holds() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    wait_for_reservations(cluster.node(0)).await;
    let mut leased = hourly_policy("leased", "one", LIMIT);
    leased["spec"]["consistency"] = json!("Leased");
    let id = limit_all_apis(&cluster, leased).await;
    put_policies(&cluster, &[hourly_policy("held", "held", 100)]).await;
    let mut connections = Vec::new();
    for (node, (door, policy)) in [("rls", "leased"), ("authorize", "leased"), ("bucket", "buckets")].iter().enumerate()
    {
        connections.push((*door, *policy, ApiConnection::open(cluster.node(node), door, &id).await));
    }
    let (mut holder, mut hold) = (cluster.node(0).client(), check_body(&[("client_id", "held")], 1));
    hold["ttl"] = json!("1h");
    let mut counted = BTreeMap::<_, u64>::new();
    for _ in 0..LIMIT + 50 {
        for (door, policy, connection) in &mut connections {
            *counted.entry((*door, *policy, connection.decide().await == "admit")).or_default() += 1;
        }
        *counted.entry(("http", "held", holder.post("/v1/holds", &hold).await.unwrap().status == 200)).or_default() +=
            1;
    }
    assert_eq!(counted.len(), 8, "each API has admitted and denied: {counted:?}");
    for ((door, policy, is_admitted), count) in counted {
        let verdict = if is_admitted { "admitted" } else { "denied" };
        let labels = format!(r#"door="{door}",limit="only",policy="default/{policy}",verdict="{verdict}""#);
        assert_eq!(sum(&cluster, &format!("quorate_decisions_total{{{labels}}}")).await, count, "{labels}");
    }
    let from_leases = sum(&cluster, "quorate_leases_requests_total").await;
    assert!((1..=2 * LIMIT).contains(&from_leases), "{from_leases} of {} admitted requests", 2 * LIMIT);
    put_policies(&cluster, &[hourly_policy("exact", "exact", 100)]).await;
    assert_ne!(connections[0].2.decide().await, "admit");
    holder.expect_admitted("exact").await.unwrap();
    assert_eq!(sum(&cluster, "quorate_leases_requests_total").await, from_leases, "denied and exact requests");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_reservations_locks_and_requests_that_wait_for_them() {
    let cluster = ClusterBuilder::new(1).start().await;
    wait_for_reservations(cluster.node(0)).await;
    let mut client = cluster.node(0).client();
    for (name, wait) in [("a", "0s"), ("b", "1s"), ("c", "1s")] {
        let mut hold = check_body(&[("client_id", name)], 1);
        (hold["ttl"], hold["wait"]) = (json!("1h"), json!(wait));
        client.post("/v1/holds", &hold).await.unwrap().expect_status(200);
    }
    for (name, owner, wait, status) in [("a", "one", "0s", 200), ("b", "one", "0s", 200), ("a", "two", "1s", 409)] {
        let lock = json!({"owner": owner, "ttl": "1h", "wait": wait});
        client.post(&format!("/v1/locks/{name}"), &lock).await.unwrap().expect_status(status);
    }
    for (metric, value) in [
        ("quorate_holds", 3),
        ("quorate_locks", 2),
        (r#"quorate_wait_seconds_count{for="hold"}"#, 2),
        (r#"quorate_wait_seconds_count{for="lock"}"#, 1),
        // It has waited in vain for a whole second.
        (r#"quorate_wait_seconds_bucket{for="lock",le="0.3"}"#, 0),
    ] {
        assert_eq!(client.metric(metric).await.unwrap(), value, "{metric}");
    }
}

/// Each policy gets more clients than its sketch has places, with names of the maximum length. Their requests are denied, so
/// that they take no counters.
#[tokio::test(flavor = "multi_thread")]
async fn last_of_two_thousand_policies_is_the_busiest_memory_is_bounded() {
    let cluster = ClusterBuilder::new(1).under_load().start().await;
    use_many_policies(&cluster, "p").await;
    let (node, mut client) = (cluster.node(0), cluster.node(0).client());
    let before = node.resident_bytes();
    for number in 0..101 {
        let check = |policy| check_body(&[("client_id", &format!("p-{policy}:{number:-<64}"))], 101);
        for checks in (0..2000).map(check).collect::<Vec<_>>().chunks(1000) {
            client.post("/v1/check", &json!({ "checks": checks })).await.unwrap().expect_status(200);
        }
    }
    let grown = node.resident_bytes().saturating_sub(before) >> 20;
    figure(&format!("2000 policies with full sketches of clients: memory grew by {grown} MiB"));
    // The sketches of one period have 64 MiB. The rest is for the allocator and for the requests themselves.
    assert!(grown <= 96, "{grown} MiB");
    client.v1_check(&[("client_id", "p-1999:heavy")], 5000).await.unwrap();
    let usage: Value = client.get("/v1/usage").await.unwrap().json();
    let (policies, busiest) = (usage["policies"].as_array().unwrap(), &usage["policies"][0]);
    assert_eq!((policies.len(), &usage["policiesOmitted"]), (100, &json!(1900)));
    assert_eq!((&busiest["policy"], &busiest["hits"]), (&json!("default/p-1999"), &json!(1 + 101 * 101 + 5000)));
    assert_eq!(busiest["clients"][0]["client"]["client_id"], "p-1999:heavy");
    assert_eq!(usage["denied"], 2000 * 101 * 101 + 5000, "the total includes the omitted policies");
}

#[tokio::test(flavor = "multi_thread")]
async fn log_of_denials_has_a_sample_of_each_policy() {
    let cluster = ClusterBuilder::new(1).set("LOG", "info,denials=debug").start().await;
    put_policies(&cluster, &[hourly_policy("one", "one-", 1), hourly_policy("two", "two-", 1)]).await;
    let mut client = cluster.node(0).client();
    for id in ["one-admitted"].into_iter().chain(["one-a"; 20]).chain(["two-b"; 2]) {
        client.increment(id).await;
    }
    let lines = eventually(TIMEOUT, "the last denial is logged", async || match cluster.node(0).log() {
        log if log.contains("client_id=two-b") => Ok(log),
        log => Err(log),
    })
    .await;
    let lines: Vec<_> = lines.lines().filter(|line| line.contains("denied requests of a policy")).collect();
    // A host that stalls for ten seconds adds a line.
    assert!((2..5).contains(&lines.len()), "{lines:#?}");
    assert!(lines[0].contains("default/one") && lines[0].contains("client_id=one-a\""), "{lines:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn thousand_policies_have_labels_and_deleted_ones_free_theirs() {
    let cluster = ClusterBuilder::new(1).under_load().start().await;
    for (name, others) in [("first", 1000), ("second", 2000)] {
        use_many_policies(&cluster, name).await;
        let labelled = r#"quorate_decisions_total{door="http",limit="only",policy="default/"#;
        assert_eq!(sum(&cluster, labelled).await, 1000);
        assert_eq!(sum(&cluster, &format!("{labelled}{name}")).await, 1000);
        assert_eq!(sum(&cluster, r#"quorate_decisions_total{door="http",limit="other""#).await, others);
    }
}

/// A policy of one hit an hour for clients with this prefix in a domain.
fn policy_in(domain: &str, name: &str, prefix: &str) -> Value {
    let mut policy = hourly_policy(name, prefix, 1);
    policy["spec"]["domain"] = json!(domain);
    policy
}

async fn check_in(client: &mut Client, domain: &str, entry: (&str, &str)) -> u16 {
    let mut check = check_body(&[entry], 1);
    check["domain"] = json!(domain);
    client.post("/v1/check", &check).await.unwrap().status
}

async fn get(client: &mut Client, path: &str) -> Value {
    client.get(path).await.unwrap().expect_status(200).json()
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_names_domains_and_its_totals_leave_out_shadow_policies() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut shadow = policy_in("mail", "trial", "b");
    shadow["spec"]["enforcement"] = json!("Shadow");
    put_policies(&cluster, &[policy_in("shop", "orders", "a"), shadow]).await;
    let mut client = cluster.node(0).client();
    for (domain, id) in [("shop", "a"); 3].into_iter().chain([("mail", "b"); 2]) {
        check_in(&mut client, domain, ("client_id", id)).await;
    }
    let usage = get(&mut client, "/v1/usage").await;
    assert_eq!([&usage["policies"][0]["domain"], &usage["policies"][1]["domain"]], ["shop", "mail"]);
    assert_eq!([&usage["hits"], &usage["denied"]], [3, 2]);
    assert_eq!([0, 1].map(|at| usage["policies"][at]["shadow"].as_bool()), [None, Some(true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_for_everybody_lists_one_client_without_entries() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut shared = hourly_policy("shared", "c-", 1);
    shared["spec"]["countBy"] = json!([]);
    put_policies(&cluster, &[shared]).await;
    let mut client = cluster.node(0).client();
    for id in ["c-ann", "c-bob", "c-cy"] {
        client.increment(id).await;
    }
    let usage = get(&mut client, "/v1/usage").await;
    assert_eq!(usage["policies"][0]["clients"], json!([{"client": {}, "hits": 3, "denied": 2, "nearLimit": 1}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_client_is_marked_until_it_is_reset_or_exempt() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut logins = hourly_policy("logins", "c-", 100);
    let lockout = json!({"name": "tries", "limit": 1, "window": "1h", "blockFor": "2h"});
    logins["spec"]["limits"].as_array_mut().unwrap().push(lockout);
    put_policies(&cluster, std::slice::from_ref(&logins)).await;
    let mut client = cluster.node(0).client();
    for id in ["c-blocked", "c-exempt", "c-reset"].repeat(2).into_iter().chain(["c-used-up"]) {
        client.increment(id).await;
    }
    client.post("/rate/reset?client_id=c-reset", &json!({})).await.unwrap().expect_status(200);
    logins["spec"]["overrides"] = json!([{"match": [{"key": "client_id", "exact": "c-exempt"}], "exempt": true}]);
    put_policies(&cluster, &[logins]).await;
    let usage = get(&mut client, "/v1/usage").await;
    let clients = usage["policies"][0]["clients"].as_array().unwrap();
    let seconds: Vec<_> = clients.iter().map(|client| client["blockedSeconds"].as_u64()).collect();
    assert!(matches!(seconds[..], [Some(3601..=7200), None, None, None]), "{usage}");
}

#[tokio::test(flavor = "multi_thread")]
async fn key_domain_and_value_begin_no_formula_in_csv() {
    let cluster = ClusterBuilder::new(1).start().await;
    let mut policy = policy_in("@shop", "sums", "unused");
    (policy["spec"]["match"], policy["spec"]["countBy"]) = (json!([]), json!(["=2*3"]));
    put_policies(&cluster, &[policy]).await;
    let mut client = cluster.node(0).client();
    assert_eq!(check_in(&mut client, "@shop", ("=2*3", "a;-4\u{202e}")).await, 200);
    let csv = client.get("/v1/usage?format=csv").await.unwrap().text();
    let cells: Vec<_> = csv.lines().nth(1).unwrap().split(',').collect();
    assert_eq!(cells[1], "\"'=2*3=a;'-4\u{fffd}\"");
    assert_eq!(cells[10], "\"'@shop\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn id_of_a_bucket_is_masked_in_usage_top_explanations_and_the_log() {
    let cluster = ClusterBuilder::new(1).set("LOG", "info,denials=debug").start().await;
    let (node, mut client) = (cluster.node(0), cluster.node(0).client());
    let created: Value = client.post("/bucket", &json!({ "name": "one" })).await.unwrap().json();
    let id = created["id"].as_str().unwrap();
    let (masked, secret) = (format!("{}...", &id[..8]), &id[9..]);
    let (mut own, is_it) = (policy_in("bucket", "own", "unused"), json!([{"key": "api_id", "exact": id}]));
    own["spec"]["overrides"] = json!([{"match": is_it, "limits": [{"name": "only", "limit": 0}]}]);
    (own["spec"]["match"], own["spec"]["countBy"]) = (is_it, json!(["api_id"]));
    put_policies(&cluster, &[own]).await;
    node.client().header("x-api-id", id.as_bytes()).get("/example").await.unwrap().expect_status(429);

    let log = eventually(TIMEOUT, "the denial is logged", async || match node.log() {
        log if log.contains("api_id=") => Ok(log.lines().filter(|line| line.contains("api_id=")).collect::<String>()),
        log => Err(log),
    });
    let mut texts = vec![log.await, ratelimiter(&["top", "--once", "--server", &node.data().to_string()])];
    let explain = |id: &str| format!("/v1/explain?domain=bucket&api_id={id}");
    let usage = ["/v1/usage", "/v1/usage?format=csv", "/v1/usage/default/own"].map(str::to_owned);
    // The explanation for another client says why the policy of this one does not apply.
    for path in usage.into_iter().chain([id, &masked, "another"].map(explain)) {
        texts.push(client.get(&path).await.unwrap().expect_status(200).text());
    }
    for text in texts {
        assert!(text.contains(&masked) && !text.contains(secret), "{text}");
    }

    assert_eq!(get(&mut client, &explain(&masked)).await["admitted"], false, "the masked id names the same client");
    let unknown = format!("{:08x}...", u32::from_str_radix(&id[..8], 16).unwrap() ^ 1);
    let refused = client.get(&explain(&unknown)).await.unwrap().expect_status(400).text();
    assert!(refused.contains("no bucket has an id like"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn explanation_in_the_wrong_domain_names_the_right_one() {
    let cluster = ClusterBuilder::new(1).start().await;
    let policies = [("default", "all", ""), ("shop", "orders", "a"), ("mail", "letters", "b")];
    put_policies(&cluster, &policies.map(|(domain, name, prefix)| policy_in(domain, name, prefix))).await;
    let mut client = cluster.node(0).client();
    assert_eq!(check_in(&mut client, "shop", ("client_id", "a")).await, 200);
    let wrong = get(&mut client, "/v1/explain?client_id=a").await;
    let hint = r#" This holds for the domain "default"; the client also has limits in "shop"."#;
    assert!(wrong["summary"].as_str().unwrap().ends_with(hint), "{wrong}");
    assert_eq!((&wrong["domain"], &wrong["otherDomains"]), (&json!("default"), &json!(["shop"])));
    let right = get(&mut client, "/v1/explain?client_id=a&domain=shop").await;
    assert_eq!((&right["domain"], &right["admitted"]), (&json!("shop"), &json!(false)));
    let only_here = get(&mut client, "/v1/explain?client_id=c").await;
    for answer in [right, only_here] {
        assert!(!answer["summary"].as_str().unwrap().contains("domain"), "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn explanation_of_an_id_that_was_split_at_its_equals_sign_says_so() {
    let cluster = ClusterBuilder::new(1).start().await;
    put_policies(&cluster, &[hourly_policy("teams", "dGV", 1)]).await;
    let mut client = cluster.node(0).client();
    let split = get(&mut client, "/v1/explain?dGVhbQ==").await;
    let hint = r#"No policy counts by "dGVhbQ"; if "dGVhbQ==" is the client's id, write client_id= before it."#;
    assert_eq!(split["summary"], format!("Admitted: no enforced policy applies. {hint}"));
    let no_client = get(&mut client, "/v1/explain?color=red").await;
    assert_eq!(no_client["summary"], "Admitted: no enforced policy applies.");
    let whole = get(&mut client, "/v1/explain?client_id=dGVhbQ==").await;
    assert_eq!(whole["policies"][0]["client"]["client_id"], "dGVhbQ==");
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_are_listed_for_all_domains_of_a_token_and_no_other() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let (all, all_line) = new_token("all", "hold");
    let (some, some_line) = new_token("some", "hold");
    fs::write(cluster.dir().join("tokens"), format!("{all_line}{} mail shop\n", some_line.trim())).unwrap();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let with = |token: &str| node.client().header("authorization", format!("Bearer {token}").as_bytes());
    let (mut all, mut some) = (with(&all), with(&some));
    eventually(TIMEOUT, "locks are supported", async || match all.get("/v1/locks").await {
        Ok(answer) if answer.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    for domain in ["shop", "bank", "mail"] {
        let lock = json!({"domain": domain, "owner": "one", "ttl": "1h"});
        all.post(&format!("/v1/locks/{domain}-job"), &lock).await.unwrap().expect_status(200);
    }
    let domains = async |client: &mut Client, query: &str| -> Vec<Value> {
        let list = get(client, &format!("/v1/locks?{query}")).await;
        list["locks"].as_array().unwrap().iter().map(|lock| lock["domain"].clone()).collect()
    };
    assert_eq!(domains(&mut all, "allDomains=true").await, ["bank", "mail", "shop"]);
    assert_eq!(domains(&mut all, "allDomains=true&prefix=shop-").await, ["shop"]);
    assert_eq!(domains(&mut all, "domain=bank").await, ["bank"]);
    assert_eq!(domains(&mut some, "allDomains=true").await, ["mail", "shop"]);
    assert_eq!(domains(&mut some, "allDomains=true&limit=1").await, ["mail"]);
}
