//! Pods that return with an empty disk.

use super::*;

fn min_available(scene: &Scene) -> Value {
    let budget = scene.kubernetes.get("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/edge");
    budget.unwrap()["spec"]["minAvailable"].take()
}

fn new_disk(id: &str) -> Value {
    let mut answer = empty(0);
    answer["node"] = id.into();
    answer
}

#[tokio::test]
async fn budget_allows_no_eviction_until_the_lost_voter_is_replaced() {
    let scene = Scene::running().await;
    assert_eq!(min_available(&scene), 2);
    scene.kubernetes.set_node(2, Some(new_disk("9")));
    scene.reconcile().await.unwrap();
    assert_eq!(min_available(&scene), 3, "before the new node joins");

    let mut leader = member(0);
    let mut successor = leader["members"][2].clone();
    (successor["id"], successor["role"]) = (json!("9"), json!("Learner"));
    leader["members"][2]["reachable"] = false.into();
    leader["members"].as_array_mut().unwrap().push(successor);
    scene.kubernetes.set_node(0, Some(leader.clone()));
    scene.kubernetes.set_node(2, None);
    scene.reconcile().await.unwrap();
    assert_eq!(min_available(&scene), 3, "while it is a learner, even if it does not answer the operator");

    leader["members"].as_array_mut().unwrap().remove(2);
    leader["members"][2]["role"] = "Voter".into();
    scene.kubernetes.set_node(0, Some(leader));
    scene.reconcile().await.unwrap();
    assert_eq!(min_available(&scene), 2);
}

#[tokio::test]
async fn new_claim_counts_as_a_lost_voter_before_its_pod_runs() {
    let scene = Scene::running().await;
    scene.kubernetes.set_node(2, None);
    scene.reconcile().await.unwrap();
    assert_eq!(min_available(&scene), 2, "Kubernetes counts a pod that is only down");
    scene.pod_starts(2, &template_name(&desired()));
    scene.reconcile().await.unwrap();
    assert_eq!(min_available(&scene), 3);
}

#[tokio::test]
async fn lost_quorum_and_lost_data_name_the_recovery_and_the_backup() {
    let scene = Scene::running().await;
    let mut survivor = member(0);
    survivor["leader"] = Value::Null;
    scene.kubernetes.set_node(1, Some(new_disk("8")));
    scene.kubernetes.set_node(2, Some(new_disk("9")));
    for (first, reason) in [(survivor, "QuorumLost"), (new_disk("7"), "FounderLost")] {
        scene.kubernetes.set_node(0, Some(first));
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Degraded"), format!("Degraded=True {reason}"));
        let message = scene.message("Degraded");
        assert!(
            message.contains("`kubectl quorate recover edge`") && message.contains("restore a backup"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn all_claims_lost_spec_restore_restores_the_existing_resource() {
    let scene = Scene::running().await;
    for ordinal in 0..3 {
        scene.pod_starts(ordinal, &template_name(&desired()));
        scene.kubernetes.set_node(ordinal, Some(new_disk(&format!("a{ordinal}"))));
    }
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=True FounderLost");
    let spec = json!({"version": "0.3.0", "restore": {"from": "s3://backups/edge/"}});
    scene.kubernetes.change(CLUSTER, &json!({ "spec": spec }));
    for _ in 0..4 {
        scene.reconcile().await.unwrap();
    }
    assert_eq!(scene.condition("Ready"), "Ready=False Restoring");
    assert!(scene.kubernetes.get("/apis/batch/v1/namespaces/shop/jobs/edge-restore").is_some());
    for ordinal in 0..3 {
        let mut answer = member(ordinal);
        answer["clusterId"] = "c2".into();
        scene.kubernetes.set_node(ordinal, Some(answer));
    }
    for _ in 0..2 {
        scene.reconcile().await.unwrap();
    }
    assert_eq!(scene.status()["restore"], json!({"from": "s3://backups/edge/", "completed": true}));
    assert_eq!((scene.condition("Ready").as_str(), &scene.status()["clusterId"]), ("Ready=True Serving", &json!("c2")));
}

#[tokio::test]
async fn deleted_claim_causes_a_warning_and_sets_the_metric_of_its_alert() {
    let scene = Scene::running().await;
    assert!(scene.has_series("claim_deleted", 0));
    scene.kubernetes.change(&claim(1), &json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.warnings("ClaimDeleted"), 1);
    assert!(scene.has_series("claim_deleted", 1));
}
