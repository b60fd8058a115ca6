//! Adjustments that are repeated in a later period.

use quorate_harness::accounts::{ADJUST, account_policy};
use quorate_harness::cluster::ClusterBuilder;
use serde_json::{Value, json};

use super::dates::{FIRST_DAY_ENDS, ShiftedCluster, daily};

#[tokio::test(flavor = "multi_thread")]
async fn grant_that_is_repeated_after_midnight_shows_the_period_that_got_it() {
    let shifted = ShiftedCluster::start(ClusterBuilder::new(1), &account_policy(&json!([daily(10)]), &[])).await;
    let top_up = json!({"id": "pay-1", "client": {"client_id": "a"}, "name": "daily", "grant": 5000});
    let send = async || {
        let answer: Value =
            shifted.cluster.node(0).admin_client().post(ADJUST, &top_up).await.unwrap().expect_status(200).json();
        let ended = &answer["endedPeriod"];
        json!([answer["repeated"], answer["granted"], ended["granted"], ended["end"]])
    };
    assert_eq!(send().await, json!([false, 5000, null, null]));
    assert_eq!(send().await, json!([true, 5000, null, null]));
    shifted.restart_all_at(600).await;
    assert_eq!(send().await, json!([true, 0, 5000, FIRST_DAY_ENDS]));
}
