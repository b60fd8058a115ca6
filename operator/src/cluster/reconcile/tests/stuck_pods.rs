//! Pods that Kubernetes cannot create or start.

use super::*;
use crate::cluster::stuck_pods::PATIENCE;

const EVENTS: &str = "/api/v1/namespaces/shop/events";
const NO_SECRET: &str = r#"MountVolume.SetUp failed for volume "tokens" : secret "tokns" not found"#;

impl Scene {
    fn warn(&self, (kind, path): (&str, &str), reason: &str, message: &str) {
        let metadata = self.kubernetes.get(path).unwrap()["metadata"].take();
        let event = json!({
            "metadata": {"name": reason}, "type": "Warning", "reason": reason, "message": message,
            "involvedObject": {"kind": kind, "name": metadata["name"], "uid": metadata["uid"]},
        });
        self.kubernetes.put(&format!("{EVENTS}/{reason}"), event);
    }

    fn pod_is_pending(&self, ordinal: u8, status: &Value) {
        self.kubernetes.set_node(ordinal, None);
        self.pod_starts(ordinal, &template_name(&desired()));
        self.kubernetes.change(&pod(ordinal), &json!({"status": {"phase": "Pending", "conditions": []}}));
        self.kubernetes.change(&pod(ordinal), &json!({ "status": status }));
    }

    /// Returns the condition `Degraded` with its message, once the pods have had their time.
    async fn degraded_later(&self) -> String {
        self.reconcile().await.unwrap();
        self.reconciler.records.with(&desired().key(), |record| record.silent_pods.age(PATIENCE));
        self.reconcile().await.unwrap();
        format!("{} {}", self.condition("Degraded"), self.message("Degraded"))
    }

    fn has_read_events(&self) -> bool {
        self.kubernetes.reads().iter().any(|read| read == EVENTS)
    }
}

fn assert_cannot_start(degraded: &str, cause: &str) {
    assert_eq!(degraded, format!("Degraded=True PodCannotStart edge: {cause}. {}", Reason::PodCannotStart.remedy()));
}

fn container(state: &Value, last: &Value) -> Value {
    json!({"containerStatuses": [{
        "name": "limiter", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state, "lastState": last,
    }]})
}

#[tokio::test]
async fn quota_that_refuses_the_pods_is_named_once_they_are_overdue() {
    let scene = Scene::new_cluster().await;
    scene.reconcile().await.unwrap();
    scene.warn(("StatefulSet", SET), "FailedCreate", "failed quota: compute: must specify limits.cpu");
    scene.reconcile().await.unwrap();
    assert_eq!((scene.condition("Degraded").as_str(), scene.has_read_events()), ("Degraded=False Founding", false));
    let cause = "pod edge-0 is not created: FailedCreate: failed quota: compute: must specify limits.cpu";
    assert_cannot_start(&scene.degraded_later().await, cause);
    assert_eq!(scene.warnings("PodCannotStart"), 1);

    scene.kubernetes.writes();
    let restarted = Arc::new(Reconciler::new(scene.reconciler.context.clone()));
    reconcile(scene.cluster(), restarted).await.unwrap();
    assert!(!scene.kubernetes.writes().contains(&STATUS.to_owned()), "a restarted operator reports the same");

    scene.kubernetes.respond_once(&format!("GET {EVENTS}"), 403, failure(403, "Forbidden"));
    scene.reconcile().await.unwrap();
    assert!(scene.message("Degraded").contains("is not created: see `kubectl describe statefulset edge`"));
}

#[tokio::test]
async fn missing_secret_is_named_in_a_new_and_in_a_running_cluster() {
    for scene in [Scene::started().await, Scene::running().await] {
        scene.pod_is_pending(2, &container(&json!({"waiting": {"reason": "ContainerCreating"}}), &json!({})));
        scene.warn(("Pod", &pod(2)), "FailedMount", NO_SECRET);
        assert_cannot_start(
            &scene.degraded_later().await,
            &format!("pod edge-2 cannot start: FailedMount: {NO_SECRET}"),
        );
    }
}

#[tokio::test]
async fn claim_without_a_volume_is_explained_by_its_event_or_by_the_scheduler() {
    let scene = Scene::started().await;
    let unschedulable =
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no volumes"});
    scene.pod_is_pending(0, &json!({ "conditions": [unschedulable] }));
    scene.kubernetes.change(&claim(0), &json!({"status": {"phase": "Pending"}}));
    assert_cannot_start(&scene.degraded_later().await, "pod edge-0 cannot start: Unschedulable: no volumes");
    scene.warn(("PersistentVolumeClaim", &claim(0)), "FailedBinding", "no storage class is set");
    let cause = "claim data-edge-0 has no volume: FailedBinding: no storage class is set";
    assert_cannot_start(&scene.degraded_later().await, cause);
}

#[tokio::test]
async fn missing_image_and_crash_are_named_without_reading_events() {
    let scene = Scene::started().await;
    let waiting = |reason: &str| json!({"waiting": {"reason": reason, "message": "back-off"}});
    scene.pod_is_pending(1, &container(&waiting("ImagePullBackOff"), &json!({})));
    assert_cannot_start(&scene.degraded_later().await, "pod edge-1 cannot start: ImagePullBackOff: back-off");
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    scene.pod_is_pending(1, &container(&waiting("CrashLoopBackOff"), &killed));
    assert!(scene.degraded_later().await.contains("container limiter exits with code 137 (OOMKilled)"));
    assert!(!scene.has_read_events());
}

#[tokio::test]
async fn healthy_cluster_and_slow_start_are_not_reported() {
    let scene = Scene::running().await;
    assert!(scene.degraded_later().await.starts_with("Degraded=False AsWanted"));
    assert!(!scene.has_read_events());
    let scene = Scene::started().await;
    scene.pod_is_pending(0, &json!({}));
    scene.warn(("Pod", &pod(0)), "FailedScheduling", "before it got a node");
    assert!(scene.degraded_later().await.starts_with("Degraded=False Founding"));
}

#[tokio::test]
async fn lost_quorum_keeps_its_reason_and_names_the_cause() {
    let scene = Scene::running().await;
    let mut survivor = member(0);
    survivor["leader"] = Value::Null;
    scene.kubernetes.set_node(0, Some(survivor));
    scene.kubernetes.remove(&pod(1));
    scene.kubernetes.remove(&pod(2));
    scene.warn(("StatefulSet", SET), "FailedCreate", "exceeded quota");
    let degraded = scene.degraded_later().await;
    assert!(degraded.starts_with("Degraded=True QuorumLost"), "{degraded}");
    assert!(degraded.contains("edge-2; pod edge-1 is not created: FailedCreate: exceeded quota"), "{degraded}");
}

#[tokio::test]
async fn member_whose_pod_stays_unready_is_reported() {
    let scene = Scene::running().await;
    scene.kubernetes.change(&pod(1), &json!({"status": {"conditions": []}}));
    assert!(scene.degraded_later().await.starts_with("Degraded=True PodNotReady edge: pod edge-1"));
}

#[tokio::test]
async fn unschedulable_member_with_a_bound_claim_names_the_replacement() {
    let scene = Scene::running().await;
    scene
        .pod_is_pending(2, &json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "no node"}]}));
    assert!(scene.degraded_later().await.contains("`kubectl quorate replace edge edge-2`"));
}
