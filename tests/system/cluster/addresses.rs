//! Clients that are counted by their IP address, as gateways and load balancers send it.

use quorate_harness::client::{Client, check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::overrides::{dated_cluster, put_override, quota_override};
use serde_json::{Value, json};

const INVALID: &str = r#"quorate_invalid_addresses_total{door="http"}"#;

/// A node that admits one hit for each address in `ip`, and takes that from `source` in `/v1/authorize`.
async fn start(source: &str) -> Cluster {
    let mut by_address = policy("p", "", &json!([limit("FixedWindow", 1, "24h")]));
    let spec = &mut by_address["spec"];
    (spec["match"], spec["countBy"], spec["addresses"]) = (json!([]), json!(["ip"]), json!([{"key": "ip"}]));
    dated_cluster(ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", format!("ip={source}")), &[by_address]).await
}

async fn admits(client: &mut Client, ip: &str) -> bool {
    client.post("/v1/check", &check_body(&[("ip", ip)], 1)).await.unwrap().json::<Value>()["admitted"] == true
}

async fn summary(client: &mut Client, key: &str, value: &str) -> String {
    let answer = client.post("/v1/explain", &check_body(&[(key, value)], 1)).await.unwrap().json::<Value>();
    answer["summary"].as_str().unwrap().to_owned()
}

/// The decision about a request with these lines of `X-Forwarded-For`, and its body.
async fn forwarded(cluster: &Cluster, lines: &[&str]) -> (String, String) {
    let with_line = |client: Client, line: &&str| client.header("x-forwarded-for", line.as_bytes());
    let response =
        lines.iter().fold(cluster.node(0).client(), with_line).get("/v1/authorize?timeout=3s").await.unwrap();
    (response.header("x-ratelimit-decision").to_owned(), response.text())
}

#[tokio::test(flavor = "multi_thread")]
async fn forms_of_one_address_share_a_quota_and_an_exemption() {
    let cluster = start("uri").await;
    let mut client = cluster.node(0).client();
    let internal = json!({"match": [{"key": "ip", "cidr": ["10.0.0.0/8"]}], "exempt": true});
    put_override(cluster.node(0), &quota_override("p", "internal", &internal)).await;
    for (first, second, is_exempt) in [
        ("203.0.113.7:50000", "203.0.113.7:50001", false),
        ("[2001:db8:1::1]:443", "2001:db8:1::2", false),
        ("64:ff9b::198.51.100.1", "198.51.100.1", false),
        ("64:ff9b::198.51.100.2", "[64:ff9b::c633:6402]:1", false),
        ("64:ff9b::198.51.100.3", "::ffff:198.51.100.3", false),
        ("10.1.2.0/24", "10.1.2.0/24", true),
        ("10.1.2.3:80", "10.1.2.3:80", true),
        // Only a half of it is internal.
        ("10.0.0.0/7", "10.0.0.0/7", false),
    ] {
        assert_eq!([admits(&mut client, first).await, admits(&mut client, second).await], [true, is_exempt], "{first}");
    }
    assert_eq!(client.metric(INVALID).await, Ok(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn value_that_is_no_address_is_in_a_metric_and_in_explain() {
    let cluster = start("uri").await;
    let mut client = cluster.node(0).client();
    assert_eq!([admits(&mut client, "unknown").await, admits(&mut client, "unknown").await], [true, false]);
    assert_eq!(client.metric(INVALID).await, Ok(2));
    assert!(summary(&mut client, "ip", "unknown").await.contains(r#"ip is "unknown", which is not an IP address"#));
    assert!(!summary(&mut client, "ip", "192.0.2.1:80").await.contains("Warning"));
    let as_text = policy("as-text", "", &json!([limit("FixedWindow", 1, "24h")]));
    cluster.node(0).admin_client().put_policy(&as_text).await.unwrap();
    assert!(
        summary(&mut client, "client_id", "192.0.2.1:80").await.contains("counts each port in client_id separately")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_of_a_forwarded_list_is_counted_whatever_the_client_has_put_before_it() {
    let cluster = start("header:X-Forwarded-For:-2").await;
    let forged = format!("{}, 198.51.100.4:50001, 10.0.0.3", "x".repeat(300));
    for (lines, expected) in [
        (&["198.51.100.4, 10.0.0.1"][..], "admit"),
        (&["198.51.100.4, 10.0.0.2"], "deny"),
        (&["198.51.100.4", "10.0.0.1"], "deny"),
        (&[forged.as_str()], "deny"),
        (&["198.51.100.4, 198.51.100.5", "10.0.0.1"], "admit"),
    ] {
        assert_eq!(forwarded(&cluster, lines).await.0, expected, "{lines:?}");
    }
    assert!(!cluster.node(0).log().contains("a list of addresses"));
}

#[tokio::test(flavor = "multi_thread")]
async fn whole_forwarded_list_causes_one_warning_that_names_the_setting() {
    let cluster = start("header:X-Forwarded-For").await;
    let setting = "AUTHORIZE_DESCRIPTORS, as in ip=header:X-Forwarded-For:-1";
    assert_eq!(forwarded(&cluster, &["198.51.100.4, 10.0.0.1"]).await.0, "admit");
    let (decision, body) = forwarded(&cluster, &["198.51.100.4", "10.0.0.1"]).await;
    assert!(decision == "refused" && body.contains(setting), "{body}");
    assert!(summary(&mut cluster.node(0).client(), "ip", "198.51.100.4, 10.0.0.1").await.contains(setting));
    cluster.node(0).stop().await;
    assert_eq!(cluster.node(0).log().matches(setting).count(), 1);
}
