//! 10,000 customers, of whom each has used a known part of a quota. Their `client_id` begins with `customer-`.

use serde_json::json;

use crate::client::{CheckResponse, Client};

pub const QUOTA: u64 = 100;
const CUSTOMERS: u64 = 10_000;
/// The most descriptors of a request. The customers of one request use the same amount.
const AT_ONCE: u64 = 16;

pub async fn use_quota(client: &mut Client) {
    check_all(client, false).await;
}

/// Asserts that each customer has used what [`use_quota`] has charged.
pub async fn assert_use(client: &mut Client) {
    check_all(client, true).await;
}

async fn check_all(client: &mut Client, only_reads: bool) {
    for group in 0..CUSTOMERS / AT_ONCE {
        let customer = |number| json!([{"key": "client_id", "value": format!("customer-{group}-{number}")}]);
        let (descriptors, used): (Vec<_>, _) = ((0..AT_ONCE).map(customer).collect(), 1 + group % QUOTA);
        let body = json!({"descriptors": descriptors, "hits": if only_reads { 0 } else { used }});
        let answer: CheckResponse =
            client.post("/v1/check", &body).await.expect("a response").expect_status(200).json();
        let remaining: Vec<_> = answer.limits.iter().map(|limit| limit.remaining).collect();
        assert_eq!(remaining, vec![QUOTA - used; descriptors.len()], "group {group}");
    }
}
