//! The use of 10,000 customers outlives each way of deleting a policy with `keepUseFor`.

use quorate_harness::client::policy;
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, run_command};
use quorate_harness::customers::{QUOTA, assert_use, use_quota};
use quorate_harness::overrides::{BillingDay, date};
use serde_json::{Value, json};

fn monthly() -> Value {
    let mut monthly = policy("monthly", "customer-", &json!([BillingDay::in_days(10).limit(QUOTA)]));
    monthly["spec"]["keepUseFor"] = "35d".into();
    monthly
}

async fn wait_for_status(node: &Node, status: u16) {
    eventually(TIMEOUT, "the files are in force", async || {
        let response = node.client().get("/v1/policies/default/monthly").await.map_err(|error| error.to_string())?;
        if response.status == status { Ok(()) } else { Err(response.text()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn use_outlives_an_empty_file_a_prune_a_deletion_and_a_restart() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/a.yaml").build().await;
    let (node, monthly) = (cluster.node(0), monthly());
    let (of_node, of_apply) = (cluster.dir().join("a.yaml"), cluster.dir().join("b.yaml"));
    std::fs::write(&of_node, monthly.to_string()).unwrap();
    node.start();
    node.wait_until_ready().await;
    date(node).await;
    use_quota(&mut node.client()).await;

    std::fs::write(&of_node, "").unwrap();
    node.signal(Signal::HUP);
    wait_for_status(node, 404).await;
    assert_eq!(
        node.client()
            .v1_check(&[("client_id", "customer-0-0")], 1)
            .await
            .unwrap()
            .limits
            .iter()
            .filter(|it| it.policy == "default/monthly")
            .count(),
        0
    );
    assert!(!node.client().get("/v1/usage").await.unwrap().expect_status(200).text().contains("default/monthly"));
    node.admin_client().put_policy(&monthly).await.unwrap();
    assert_use(&mut node.client()).await;

    let apply = |text: &str| {
        std::fs::write(&of_apply, text).unwrap();
        let (is_applied, printed) =
            run_command(&["apply", "--server", &node.admin().to_string(), "-f", of_apply.to_str().unwrap()]);
        assert!(is_applied, "{printed}");
        printed
    };
    let printed = apply("");
    assert!(printed.contains("deleted default/monthly, whose use is kept for 840h\n"), "{printed}");
    apply(&monthly.to_string());
    node.admin_client().delete_policy("default", "monthly").await.unwrap();
    node.stop().await;
    node.start();
    node.wait_until_ready().await;
    date(node).await;
    apply(&monthly.to_string());
    assert_use(&mut node.client()).await;

    let mut unprotected = monthly;
    unprotected["spec"].as_object_mut().unwrap().remove("keepUseFor");
    let printed = apply(&unprotected.to_string());
    assert!(printed.contains("spec.keepUseFor: is not set"), "{printed}");
    let printed = apply("");
    assert!(
        printed.contains("deleted default/monthly, and what its clients have used of the limit only\n"),
        "{printed}"
    );
    apply(&unprotected.to_string());
    let answer = node.client().v1_check(&[("client_id", "customer-0-0")], 0).await.unwrap();
    assert_eq!(answer.limit("default/monthly", "only").remaining, QUOTA);
}
