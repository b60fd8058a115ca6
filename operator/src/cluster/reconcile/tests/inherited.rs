//! `spec.inheritedMetadata` reaches every object.

use super::*;

#[tokio::test]
async fn every_object_follows_inherited_metadata_and_then_rests() {
    let scene = Scene::running().await;
    let cron_job = "/apis/batch/v1/namespaces/shop/cronjobs/edge-backup";
    let own_keys = format!("/api/v1/namespaces/{}/secrets/shop.edge.keys", scene.reconciler.context.own_namespace);
    for team in ["search", "checkout"] {
        let spec = json!({
            "version": "0.3.0", "rollout": {"strategy": "Manual"}, "service": {"headless": true},
            "backup": {"schedule": "@hourly", "claimName": "backups"},
            "inheritedMetadata": {"labels": {"team": team}, "annotations": {"owner": team}},
        });
        scene.kubernetes.change(CLUSTER, &json!({ "spec": spec }));
        for _ in 0..6 {
            scene.reconcile().await.unwrap();
        }
        for (path, part) in [
            (SET, ""),
            (SET, "/spec/template"),
            (BOOTSTRAP_RECORD, ""),
            (&claim(0), ""),
            (&claim(2), ""),
            (&own_keys, ""),
            (cron_job, ""),
            (cron_job, "/spec/jobTemplate"),
            (cron_job, "/spec/jobTemplate/spec/template"),
            ("/api/v1/namespaces/shop/services/edge", ""),
            ("/api/v1/namespaces/shop/services/edge-peers", ""),
            ("/api/v1/namespaces/shop/services/edge-ready--peers", ""),
            ("/api/v1/namespaces/shop/secrets/edge-node-keys", ""),
            ("/api/v1/namespaces/shop/secrets/edge-backup-keys", ""),
            ("/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/edge", ""),
            ("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/edge", ""),
        ] {
            let object = scene.kubernetes.get(path).expect(path);
            let metadata = &object.pointer(part).unwrap()["metadata"];
            assert_eq!([&metadata["labels"]["team"], &metadata["annotations"]["owner"]], [team; 2], "{path} {part}");
        }
    }
    scene.kubernetes.writes();
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
}
