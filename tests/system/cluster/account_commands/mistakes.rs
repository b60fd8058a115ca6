//! What the commands say when a request lacks its plan, a name is misspelt, or an edit makes overrides invalid.

use std::fs;

use quorate_harness::client::check_body;
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use serde_json::{Value, json};

use super::{run, teams, with_teams};

/// Each organisation has 10 hits a year in the limit `name`, and 100 with `plan=pro`.
fn plans(name: &str) -> Value {
    let mut policy = teams();
    policy["metadata"]["name"] = json!("plans");
    policy["spec"] = json!({
        "match": [{"key": "org", "any": true}],
        "countBy": ["org"],
        "limits": [{"name": name, "algorithm": "CalendarWindow", "limit": 10, "period": "Year"}],
        "overrides": [{"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": name, "limit": 100}]}],
        "accounts": {},
    });
    policy
}

async fn with_plans() -> Cluster {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    cluster.node(0).admin_client().put_policy(&plans("use")).await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn remembered_plan_is_shown_and_misspelt_names_are_noticed() {
    let cluster = with_plans().await;
    let node = cluster.node(0);
    for (org, plan, hits) in [("acme", "pro", 20), ("acme ", "free", 10)] {
        let body = check_body(&[("org", org), ("plan", plan)], hits);
        node.client().post("/v1/check", &body).await.unwrap().expect_status(200);
    }
    let page = run(node, "accounts llm/plans org=acme").await.lines();
    assert_eq!(page.last().unwrap(), "use: last sent plan=pro; override overrides[0]");
    let explained = run(node, "explain org=acme").await.out;
    assert!(explained.contains("llm/plans: org=acme last sent plan=pro; add that"), "{explained}");
    assert!(!run(node, "explain org=acme plan=free").await.out.contains("last sent"));
    let table = run(node, "accounts llm/plans").await.lines();
    assert!(table[1].starts_with(r#"org="acme " use 10 "#), "{table:?}");

    let grant =
        async |client: &str, id| run(node, &format!("adjust llm/plans {client} --name use --grant 5 --id {id}")).await;
    assert_eq!(grant("org=acme plan=pro", 1).await.err, "");
    grant("org=acmee", 2).await.assert_fails(0, "the account may be new");
    grant("org=acme pln=pro", 3).await.assert_fails(0, "no override of the policy tests the key pln");
    run(node, "adjust llm/plans org=acme --name use --used 200").await.lines();
    let page = run(node, "accounts llm/plans org=acme").await.out;
    assert!(page.contains("use: nothing is left, and the limit is not soft; last sent plan=pro"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn renamed_limit_names_the_overrides_that_the_write_leaves_invalid() {
    let cluster = with_plans().await;
    let (node, file) = (cluster.node(0), cluster.dir().join("all.yaml"));
    let suspension = |name: &str, limit: &str| {
        json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaOverride",
            "metadata": {"namespace": "llm", "name": name},
            "spec": {
                "policyRef": {"name": "plans"},
                "match": [{"key": "org", "exact": name}],
                "limits": [{"name": limit, "limit": 0}],
            },
        })
    };
    let apply = async |documents: &[Value], flags: &str| {
        let texts: Vec<_> = documents.iter().map(Value::to_string).collect();
        fs::write(&file, texts.join("\n---\n")).unwrap();
        run(node, &format!("apply --prune=false -f {}{flags}", file.display())).await
    };
    apply(&[suspension("a", "use"), suspension("b", "use")], "").await.lines();
    let unfit = |names: &str| format!("these overrides stop applying, with all their limits: {names}. ");
    apply(&[plans("yearly")], " --dry-run").await.assert_fails(0, &unfit("llm/a and llm/b"));
    let set = json!({"prune": false, "policies": [plans("yearly")], "overrides": [suspension("a", "yearly")]});
    apply(&[plans("yearly"), suspension("a", "yearly")], " --dry-run").await.assert_fails(0, &unfit("llm/b"));
    let applied = node.admin_client().post("/v1/policies:apply", &set).await.unwrap().expect_status(200).text();
    assert!(applied.contains(&unfit("llm/b")), "{applied}");
    // The undo makes `b` valid again.
    apply(&[plans("use")], "").await.assert_fails(0, &unfit("llm/a"));
}
