//! Runs docs/guides/reservations.md, and checks what it says about the next call.

use serde_json::{Value, json};

use crate::price_list::Guide;

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_the_guide_print_what_it_shows() {
    let mut guide = Guide::start("docs/guides/reservations.md").await;
    // So that no window ends on a busy host. The outputs are compared without the seconds until a reset.
    let policies = guide.cluster.dir().join("llm.yaml");
    std::fs::write(&policies, std::fs::read_to_string(&policies).unwrap().replace("window: 1m", "window: 1h")).unwrap();
    for shown in guide.commands() {
        guide.expect_output(&shown).await;
    }

    // The report has used up the key's tokens, and another organisation has no credit.
    for (org, key, policy, limit) in [("acme", "k-17", "llm/keys", "tpm"), ("globex", "k-18", "llm/orgs", "credit")] {
        let entries = [("org", org), ("team", "search"), ("key_id", key)];
        let entries = entries.map(|(key, value)| json!({"key": key, "value": value}));
        let check = json!({"domain": "llm", "descriptors": [entries]});
        let response = guide.cluster.node(0).client().post("/v1/check", &check).await.unwrap();
        assert_eq!(response.expect_status(429).json::<Value>()["deniedBy"], json!({"policy": policy, "name": limit}));
    }
}
