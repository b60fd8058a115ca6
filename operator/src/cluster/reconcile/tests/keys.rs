//! Certificates and keys of clusters whose pods can use them.

use super::*;

pub(super) const STORED: &str = "/api/v1/namespaces/quorate-system/secrets/shop.edge.keys";
pub(super) const MOUNTED: &str = "/api/v1/namespaces/shop/secrets/edge-node-keys";

pub(super) async fn secured() -> Scene {
    let scene = Scene::new_cluster().await;
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"version": "0.2.0"}}));
    scene.reconcile().await.unwrap();
    scene
}

#[tokio::test]
async fn keys_are_stored_before_nodes_get_them_and_pods_are_created_last() {
    let scene = secured().await;
    let writes = scene.kubernetes.writes();
    let at = |write: &str| writes.iter().position(|other| other.starts_with(write)).unwrap();
    let stored = at("POST /api/v1/namespaces/quorate-system/secrets");
    assert!(at(STATUS) < stored && stored < at(&format!("PATCH {MOUNTED}")), "{writes:#?}");
    assert!(at(&format!("PATCH {MOUNTED}")) < at(&format!("PATCH {SET}")), "{writes:#?}");
    assert_eq!(scene.condition("Encrypted"), "Encrypted=True KeysInUse");
    let mounted = scene.kubernetes.get(MOUNTED).unwrap();
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.get(MOUNTED).unwrap()["data"], mounted["data"], "the keys stay");
}

#[tokio::test]
async fn lost_keys_are_replaced_while_nodes_keep_theirs() {
    let scene = secured().await;
    let certificate = |scene: &Scene| scene.kubernetes.get(MOUNTED).unwrap()["data"]["tls.crt"].clone();
    let before = certificate(&scene);
    scene.kubernetes.remove(STORED);
    scene.reconcile().await.unwrap();
    assert_eq!(certificate(&scene), before);
    assert_eq!(scene.condition("Encrypted"), "Encrypted=True ReplacingKeys");
    assert!(scene.kubernetes.get(STORED).is_some());
}

#[tokio::test]
async fn keys_of_a_deleted_cluster_are_deleted_and_those_of_a_new_one_are_not() {
    let scene = secured().await;
    let context = &scene.reconciler.context;
    let key = desired().key();
    key_store::forget(context, &key).await.unwrap();
    assert!(scene.kubernetes.get(STORED).is_some(), "the cluster exists");
    scene.kubernetes.remove(CLUSTER);
    key_store::forget(context, &key).await.unwrap();
    assert!(scene.kubernetes.get(STORED).is_none());
}

#[tokio::test]
async fn keys_changed_by_another_operator_are_not_overwritten() {
    let scene = secured().await;
    let mounted = scene.kubernetes.get(MOUNTED);
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"tls": {"rotate": "1"}}}));
    scene.kubernetes.respond_once(&format!("PUT {STORED}"), 409, failure(409, "Conflict"));
    assert_eq!(scene.reconcile().await.unwrap_err().label(), "Conflict");
    assert_eq!(scene.kubernetes.get(MOUNTED), mounted, "nodes get only what is stored");
}

#[tokio::test]
async fn keys_that_another_operator_keeps_are_left_alone() {
    let scene = secured().await;
    let annotation = json!({"metadata": {"annotations": {"quorate.dev/keys-kept-in": "other-system"}}});
    scene.kubernetes.change(MOUNTED, &annotation);
    scene.kubernetes.remove(STORED);
    let mounted = scene.kubernetes.get(MOUNTED);
    let error = scene.reconcile().await.unwrap_err();
    assert_eq!(error.label(), "Keys");
    assert!(error.to_string().contains("the operator in namespace other-system keeps the keys"), "{error}");
    assert_eq!((scene.kubernetes.get(MOUNTED), scene.kubernetes.get(STORED)), (mounted, None));
    assert_eq!(scene.condition("Degraded"), "Degraded=True Refused");
}

/// Rotates all keys. There are no pods to wait for, so each reconciliation completes a phase.
async fn rotate(scene: &Scene) {
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"tls": {"rotate": "1"}}}));
    for _ in 0..4 {
        scene.reconcile().await.unwrap();
    }
    assert_eq!(scene.condition("Encrypted"), "Encrypted=True KeysInUse");
}

pub(super) fn file(scene: &Scene, path: &str, name: &str) -> String {
    let bytes: k8s_openapi::ByteString =
        serde_json::from_value(scene.kubernetes.get(path).unwrap()["data"][name].take()).unwrap();
    String::from_utf8(bytes.0).unwrap()
}

#[tokio::test]
async fn restored_older_keys_do_not_replace_those_of_the_nodes() {
    let scene = secured().await;
    let backup = scene.kubernetes.get(STORED).unwrap();
    let retired = file(&scene, MOUNTED, "ca.crt");
    rotate(&scene).await;
    let certificate = file(&scene, MOUNTED, "tls.crt");
    scene.kubernetes.put(STORED, backup);
    scene.reconcile().await.unwrap();
    assert_eq!(file(&scene, MOUNTED, "tls.crt"), certificate, "nothing is replaced without phases");
    for _ in 0..4 {
        assert!(!file(&scene, MOUNTED, "ca.crt").contains(retired.trim()));
        scene.reconcile().await.unwrap();
    }
    assert_eq!(scene.condition("Encrypted"), "Encrypted=True KeysInUse");
}

#[tokio::test]
async fn restored_older_files_of_the_nodes_are_reverted() {
    let scene = secured().await;
    let backup = scene.kubernetes.get(MOUNTED).unwrap();
    rotate(&scene).await;
    let current = scene.kubernetes.get(MOUNTED).unwrap();
    scene.kubernetes.put(MOUNTED, backup);
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.get(MOUNTED).unwrap()["data"], current["data"]);
}

#[tokio::test]
async fn keys_of_operator_0_2_get_a_serial_number_and_stay() {
    let scene = secured().await;
    let files = scene.kubernetes.get(MOUNTED).unwrap()["data"].take();
    for path in [STORED, MOUNTED] {
        scene.kubernetes.change(path, &json!({"metadata": {"annotations": null}}));
    }
    scene.reconcile().await.unwrap();
    let mounted = scene.kubernetes.get(MOUNTED).unwrap();
    assert_eq!(mounted["data"], files);
    assert_eq!(mounted["metadata"]["annotations"]["quorate.dev/keys-serial"], "1");
}
