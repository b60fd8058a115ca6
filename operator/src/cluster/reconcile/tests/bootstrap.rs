//! New clusters.

use super::*;

#[tokio::test]
async fn new_cluster_has_its_operation_recorded_before_its_objects() {
    let scene = Scene::new_cluster().await;
    scene.reconcile().await.unwrap();
    let writes = scene.kubernetes.writes();
    assert_eq!(writes[0], STATUS, "{writes:#?}");
    assert_eq!(scene.status()["operation"]["kind"], "Found");
    assert_eq!(
        writes.last().unwrap(),
        &format!("PATCH {SET}"),
        "the pods are created after everything that they need: {writes:#?}"
    );
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"]["replicas"], 3);
}

#[tokio::test]
async fn new_cluster_whose_status_cannot_be_written_is_not_changed() {
    let scene = Scene::new_cluster().await;
    scene.kubernetes.respond_once(STATUS, 500, failure(500, "InternalError"));
    assert_eq!(scene.reconcile().await.unwrap_err().label(), "ApiServer");
    assert_eq!(scene.kubernetes.writes(), [STATUS]);
}

#[tokio::test]
async fn running_empty_pods_are_recorded_once_and_then_bootstrapped() {
    let scene = Scene::started().await;
    scene.reconcile().await.unwrap();
    assert!(scene.kubernetes.writes().contains(&"POST /api/v1/namespaces/shop/configmaps".to_owned()));
    let recorded = scene.kubernetes.get(BOOTSTRAP_RECORD).unwrap();
    assert!(recorded["data"]["members"].as_str().unwrap().contains("edge-2"), "{recorded}");
    scene.reconcile().await.unwrap();
    assert!(scene.kubernetes.writes().contains(&"POST node 0 /v1/cluster/bootstrap".to_owned()));
    let waits = scene.status()["operation"]["waitsFor"].as_str().unwrap_or_default().to_owned();
    assert!(waits.contains("the test rejects this"), "{waits}");
}

#[tokio::test]
async fn healthy_bootstrap_has_one_event_and_gives_no_advice() {
    let scene = Scene::new_cluster().await;
    let advice = Reason::WaitingForPods.remedy();
    let check = async || {
        scene.reconcile().await.unwrap();
        for kind in ["Ready", "Progressing", "Upgradeable"] {
            assert!(
                !scene.message(kind).contains(advice) && !scene.message(kind).contains("takes long"),
                "{}",
                scene.status()
            );
        }
        let reason = if scene.status()["leader"].is_null() { "Founding" } else { "AsWanted" };
        assert_eq!(scene.condition("Degraded"), format!("Degraded=False {reason}"));
    };
    check().await;
    for ordinal in 0..3 {
        scene.pod_starts(ordinal, &template_name(&desired()));
        check().await;
        scene.kubernetes.set_node(ordinal, Some(empty(ordinal)));
        check().await;
    }
    check().await;
    for ordinal in 0..3 {
        let mut answer = member(ordinal);
        answer["leader"] = Value::Null;
        scene.kubernetes.set_node(ordinal, Some(answer));
        check().await;
    }
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, Some(member(ordinal)));
        check().await;
    }
    assert_eq!(scene.condition("Ready"), "Ready=True Serving");
    let events: Vec<_> = scene.events().iter().map(|event| (event["type"].clone(), event["reason"].clone())).collect();
    assert_eq!(events, [(json!("Normal"), json!("Serving"))]);
}

#[tokio::test]
async fn long_bootstrap_reports_what_to_check() {
    let scene = Scene::new_cluster().await;
    scene.reconcile().await.unwrap();
    let long_ago = json!({"status": {"operation": {"startedAt": "2026-01-01T00:00:00Z"}}});
    scene.kubernetes.change(CLUSTER, &long_ago);
    scene.reconcile().await.unwrap();
    let message = scene.message("Progressing");
    assert!(message.contains(Reason::WaitingForPods.remedy()), "{message}");
}

#[tokio::test]
async fn step_rejected_again_for_the_same_reason_writes_no_status() {
    let scene = Scene::started().await;
    scene.reconcile().await.unwrap();
    scene.reconcile().await.unwrap();
    scene.kubernetes.writes();
    assert_eq!(scene.reconcile().await.unwrap(), Action::requeue(WAITING));
    let writes = scene.kubernetes.writes();
    assert!(writes.contains(&"POST node 0 /v1/cluster/bootstrap".to_owned()), "the step is tried again: {writes:#?}");
    assert!(!writes.contains(&STATUS.to_owned()), "a changed status would trigger another reconciliation: {writes:#?}");
}

#[tokio::test]
async fn bootstrap_recorded_by_another_operator_is_not_repeated() {
    let scene = Scene::started().await;
    scene.kubernetes.respond_once("POST /api/v1/namespaces/shop/configmaps", 409, failure(409, "AlreadyExists"));
    scene.reconcile().await.unwrap();
    assert!(
        !scene.kubernetes.writes().iter().any(|write| write.contains("bootstrap")),
        "the bootstrap uses only the recorded members"
    );
}
