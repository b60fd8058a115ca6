//! The headless Service of ready pods.

use super::*;

const READY: &str = "/api/v1/namespaces/shop/services/edge-ready--peers";

#[tokio::test]
async fn headless_service_exists_only_while_the_spec_asks_for_it() {
    let scene = Scene::running().await;
    assert!(!scene.kubernetes.reads().contains(&READY.to_owned()), "a cluster without it pays no request");
    for headless in [true, false] {
        scene.kubernetes.change(CLUSTER, &json!({"spec": {"service": {"headless": headless}}}));
        scene.reconcile().await.unwrap();
        assert_eq!(scene.kubernetes.get(READY).is_some(), headless);
        assert_eq!(scene.condition("Progressing"), "Progressing=False Steady");
    }
}

#[tokio::test]
async fn foreign_service_of_that_name_matters_only_if_the_spec_asks_for_it() {
    let scene = Scene::running().await;
    scene.kubernetes.put(READY, json!({"metadata": {"name": "edge-ready--peers"}}));
    let foreign = scene.kubernetes.get(READY);
    for (headless, degraded) in [(true, "Degraded=True NotOurs"), (false, "Degraded=False AsWanted")] {
        scene.kubernetes.change(CLUSTER, &json!({"spec": {"service": {"headless": headless}}}));
        scene.reconcile().await.unwrap();
        assert_eq!((scene.condition("Degraded").as_str(), &scene.kubernetes.get(READY)), (degraded, &foreign));
    }
}
