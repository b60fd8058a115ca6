//! Errors of the API server, and when they are reported.

use super::*;
use crate::cluster::records::Record;

#[tokio::test]
async fn older_crd_gets_the_status_without_the_fields_that_it_lacks() {
    let scene = Scene::new_cluster().await;
    scene.kubernetes.undeclare("selector");
    scene.reconcile().await.unwrap();
    assert_eq!((&scene.status()["selector"], &scene.status()["ready"]), (&Value::Null, &json!("0/3")));
    assert!(scene.kubernetes.get(SET).is_some());
}

#[tokio::test]
async fn spec_rejected_by_the_api_server_is_reported_once() {
    let scene = Scene::new_cluster().await;
    let rejected = || failure(422, "spec.template.spec.containers[0].resources.requests: must be less than 1Gi");
    let apply = format!("PATCH {SET}");
    scene.kubernetes.respond_once(&apply, 422, rejected());
    assert_eq!(scene.reconcile().await.unwrap_err().label(), "Invalid");
    assert_eq!(scene.condition("Degraded"), "Degraded=True Refused");
    assert_eq!(scene.condition("Progressing"), "Progressing=True Refused");
    let message = scene.message("Degraded");
    assert!(message.contains("applying StatefulSet shop/edge: spec.template.spec.containers[0]"), "{message}");
    assert_eq!(scene.warnings("Refused"), 1);
    scene.kubernetes.writes();
    for _ in 0..3 {
        scene.kubernetes.respond_once(&apply, 422, rejected());
        scene.reconcile().await.unwrap_err();
    }
    assert!(
        !scene.kubernetes.writes().contains(&STATUS.to_owned()),
        "a changed status would trigger another reconciliation"
    );
    assert_eq!(scene.reconcile().await.unwrap(), Action::requeue(AFTER_STEP), "the API server accepts the spec now");
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=False Founding");
    assert_eq!(scene.condition("Progressing"), "Progressing=True WaitingForPods");
}

#[tokio::test]
async fn corrected_spec_is_tried_before_an_error_is_reported() {
    let scene = Scene::new_cluster().await;
    scene.kubernetes.respond_once(&format!("PATCH {SET}"), 403, failure(403, "exceeded quota"));
    scene.reconcile().await.unwrap_err();
    assert_eq!(scene.condition("Degraded"), "Degraded=True Refused");
    scene.kubernetes.change(CLUSTER, &json!({"metadata": {"generation": 2}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=False Founding");
}

#[tokio::test]
async fn temporary_error_of_the_api_server_is_not_reported() {
    for (code, reason) in [(409, "Conflict"), (500, "InternalError"), (503, "ServiceUnavailable"), (504, "Timeout")] {
        let scene = Scene::new_cluster().await;
        scene.kubernetes.respond_once(&format!("PATCH {SET}"), code, failure(code, reason));
        scene.reconcile().await.unwrap_err();
        assert_eq!(scene.condition("Degraded"), "Degraded=False Founding", "{code}");
        scene.reconcile().await.unwrap();
        assert!(scene.kubernetes.get(SET).is_some());
    }
}

#[tokio::test]
async fn persistent_error_of_an_eviction_is_reported() {
    let scene = Scene::running_on("old").await;
    scene.pod_returns(2, &template_name(&desired()));
    let failed = failure(500, "This pod has more than one PodDisruptionBudget");
    let path = "POST /api/v1/namespaces/shop/pods/edge-1/eviction";
    scene.kubernetes.respond_once(path, 500, failed.clone());
    scene.reconcile().await.unwrap_err();
    assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
    let error =
        Error::api("evicting pod shop/edge-1")(kube::Error::Api(Box::new(serde_json::from_value(failed).unwrap())));
    let later = Instant::now() + Duration::from_secs(31);
    let report = |record: &mut Record| record.errors.failed(&error, Some(1), later);
    assert!(scene.reconciler.records.with(&ClusterKey::of(&*scene.cluster()), report).is_some());
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=True Refused");
    assert!(scene.message("Degraded").contains("evicting pod shop/edge-1: This pod has more"));
}

#[tokio::test]
async fn missing_permission_to_observe_is_reported() {
    let scene = Scene::running().await;
    scene.kubernetes.respond_once("GET /api/v1/namespaces/shop/pods?", 403, failure(403, "pods is forbidden"));
    scene.reconcile().await.unwrap_err();
    assert_eq!(scene.condition("Degraded"), "Degraded=True Refused");
    assert!(scene.message("Degraded").contains("listing pods in shop: pods is forbidden"));
    assert_eq!(scene.condition("Ready"), "Ready=True Serving", "the known state is kept");
}
