//! Objects that belong to someone else, or did before.

use super::*;

/// Every object that the operator applies: its path and kind.
const APPLIED: [(&str, &str); 5] = [
    (SET, "StatefulSet shop/edge"),
    ("/api/v1/namespaces/shop/services/edge", "Service shop/edge"),
    ("/api/v1/namespaces/shop/services/edge-peers", "Service shop/edge-peers"),
    ("/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/edge", "NetworkPolicy shop/edge"),
    (BUDGET, "PodDisruptionBudget shop/edge"),
];
const BUDGET: &str = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/edge";

/// An object that someone else has created.
fn foreign(path: &str) -> Value {
    json!({
        "metadata": {"name": path.rsplit('/').next(), "namespace": NAMESPACE, "uid": "theirs"},
        "spec": {"selector": {"matchLabels": {"app": "theirs"}}, "serviceName": "theirs", "template": {}},
    })
}

#[tokio::test]
async fn foreign_object_with_a_needed_name_is_reported_and_kept() {
    for (path, what) in APPLIED {
        let scene = Scene::new_cluster().await;
        scene.kubernetes.put(path, foreign(path));
        let before = scene.kubernetes.get(path);
        scene.reconcile().await.unwrap();
        assert_eq!(scene.kubernetes.writes(), [STATUS], "{what}");
        assert_eq!(scene.kubernetes.get(path), before, "{what}");
        assert_eq!(scene.condition("Ready"), "Ready=False NotOurs");
        assert_eq!(scene.condition("Degraded"), "Degraded=True NotOurs");
        assert!(scene.message("Degraded").contains(&format!("{what} to be deleted")), "{}", scene.message("Degraded"));
        scene.reconcile().await.unwrap();
        assert_eq!(scene.kubernetes.writes(), [""; 0], "the conflict is reported once");
        scene.kubernetes.remove(path);
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Degraded"), "Degraded=False Founding", "{what}");
        assert!(scene.kubernetes.get(path).is_some_and(|own| own["metadata"]["uid"] != "theirs"), "{what}");
    }
}

#[tokio::test]
async fn cluster_with_a_foreign_service_still_reports_its_state() {
    let scene = Scene::running().await;
    let (path, _) = APPLIED[1];
    scene.kubernetes.put(path, foreign(path));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=True NotOurs");
    assert_eq!(scene.condition("Ready"), "Ready=True Serving");
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, None);
    }
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Ready"), "Ready=Unknown Unreachable");
    assert_eq!(scene.kubernetes.get(path).unwrap()["metadata"]["uid"], "theirs");
}

#[tokio::test]
async fn single_pod_deletes_its_own_budget_and_keeps_a_foreign_one() {
    for (budget, left) in [(foreign(BUDGET), true), (Value::Null, false)] {
        let scene = Scene::running().await;
        assert!(scene.kubernetes.get(BUDGET).is_some());
        if left {
            scene.kubernetes.put(BUDGET, budget);
        }
        scene.kubernetes.change(CLUSTER, &json!({"spec": {"replicas": 1}}));
        scene.kubernetes.change(SET, &json!({"spec": {"replicas": 1}}));
        let mut alone = member(0);
        alone["members"].as_array_mut().unwrap().truncate(1);
        scene.kubernetes.set_node(0, Some(alone));
        for ordinal in 1..3 {
            scene.kubernetes.remove(&pod(ordinal));
            scene.kubernetes.remove(&claim(ordinal));
        }
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
        assert_eq!(scene.kubernetes.get(BUDGET).is_some(), left);
    }
}

#[tokio::test]
async fn own_object_changed_by_hand_is_restored_in_place() {
    let scene = Scene::running().await;
    let (service, _) = APPLIED[1];
    let uid = scene.kubernetes.get(service).unwrap()["metadata"]["uid"].clone();
    assert!(uid.is_string());
    scene.kubernetes.change(service, &json!({"spec": {"selector": {"app.kubernetes.io/instance": "theirs"}}}));
    scene.reconcile().await.unwrap();
    let right = scene.kubernetes.get(service).unwrap();
    assert_eq!(right["spec"]["selector"]["app.kubernetes.io/instance"], "edge");
    assert_eq!(right["metadata"]["uid"], uid);
}

#[tokio::test]
async fn orphaned_objects_are_kept_until_the_user_assigns_them() {
    let scene = Scene::running().await;
    let paths = || APPLIED.iter().map(|(path, _)| *path).chain([BOOTSTRAP_RECORD]);
    let labels = Value::from_iter(desired().names.labels());
    for path in paths() {
        // The state after the garbage collector has removed the owner references.
        scene.kubernetes.change(path, &json!({"metadata": {"ownerReferences": [], "labels": labels}}));
    }
    scene.kubernetes.change(CLUSTER, &json!({"metadata": {"uid": "another"}, "status": null}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [STATUS]);
    assert_eq!(scene.condition("Degraded"), "Degraded=True NotOurs");
    assert!(scene.message("Degraded").contains("StatefulSet shop/edge to be assigned to this cluster"));
    let owner = json!([{
        "apiVersion": API_VERSION, "kind": CLUSTER_KIND, "name": "edge", "uid": "another", "controller": true,
    }]);
    for path in paths() {
        scene.kubernetes.change(path, &json!({"metadata": {"ownerReferences": owner}}));
    }
    scene.reconcile().await.unwrap();
    assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
    assert_eq!(scene.condition("Ready"), "Ready=True Serving");
    assert!((0..3).all(|ordinal| scene.kubernetes.get(&pod(ordinal)).is_some()), "no pod is restarted");
}

/// Velero restores objects with new uids, and without owners and status. It may restore the operator's keys, too.
#[tokio::test]
async fn cluster_restored_by_velero_is_adopted_and_its_nodes_keep_their_keys() {
    use super::keys::{MOUNTED, STORED, file};
    for has_stored_keys in [true, false] {
        let scene = Scene::running().await;
        scene
            .kubernetes
            .change(CLUSTER, &json!({"spec": {"version": "0.2.0", "tls": {}, "rollout": {"strategy": "Manual"}}}));
        scene.reconcile().await.unwrap();
        let certificate = file(&scene, MOUNTED, "tls.crt");
        let template = scene.kubernetes.get(SET).unwrap()["spec"].take();
        let paths = || APPLIED.iter().map(|(path, _)| *path).chain([BOOTSTRAP_RECORD, MOUNTED]);
        let labels = Value::from_iter(desired().names.labels());
        for path in paths() {
            scene
                .kubernetes
                .change(path, &json!({"metadata": {"uid": null, "ownerReferences": null, "labels": labels}}));
        }
        scene.kubernetes.change(CLUSTER, &json!({"metadata": {"uid": "restored"}, "status": null}));
        if !has_stored_keys {
            scene.kubernetes.remove(STORED);
        }
        scene.kubernetes.writes();
        scene.reconcile().await.unwrap();
        assert_eq!(scene.kubernetes.writes(), [STATUS]);
        let message = scene.message("Degraded");
        assert!(message.contains("Velero") && message.contains("`kubectl quorate adopt edge`"), "{message}");

        let owner = json!([{
            "apiVersion": API_VERSION, "kind": CLUSTER_KIND, "name": "edge", "uid": "restored", "controller": true,
        }]);
        // The operator also runs between the patches.
        for path in paths() {
            scene.kubernetes.change(path, &json!({"metadata": {"ownerReferences": owner}}));
            scene.reconcile().await.unwrap();
        }
        assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
        assert_eq!(scene.status()["clusterId"], "c1");
        assert_eq!(file(&scene, MOUNTED, "tls.crt"), certificate);
        assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"], template, "no pod is restarted");
        let keys: Keys = serde_json::from_str(&file(&scene, STORED, "keys")).unwrap();
        assert_eq!(keys.cluster_uid, "restored");
        assert_eq!(keys.authorities(), file(&scene, MOUNTED, "ca.crt"), "nodes and operator trust each other");
    }
}
