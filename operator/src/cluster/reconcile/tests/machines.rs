//! What the operator reads about Kubernetes Nodes, with and without the permission.

use super::*;

const NODES: &str = "/api/v1/nodes";

impl Scene {
    async fn on_machines(machines: [&str; 3]) -> Self {
        let scene = Self::running().await;
        for (ordinal, name) in (0..).zip(machines) {
            scene.add_machine(name, &json!({}));
            scene.kubernetes.change(&pod(ordinal), &json!({"spec": {"containers": [], "nodeName": name}}));
        }
        scene
    }

    fn add_machine(&self, name: &str, change: &Value) {
        let path = format!("{NODES}/{name}");
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        self.kubernetes.put(&path, json!({"metadata": {"name": name}, "status": status}));
        self.kubernetes.change(&path, change);
    }

    async fn next_health(&self) -> String {
        self.reconcile().await.unwrap();
        self.condition("Degraded")
    }
}

#[tokio::test]
async fn pods_on_one_machine_are_reported_once_another_fits_them() {
    let scene = Scene::on_machines(["a", "a", "a"]).await;
    scene.add_machine("control", &json!({"spec": {"taints": [{"key": "control-plane", "effect": "NoSchedule"}]}}));
    assert_eq!(scene.next_health().await, "Degraded=False AsWanted");
    scene.add_machine("b", &json!({}));
    assert_eq!(scene.next_health().await, "Degraded=True MajorityOnOneNode");
    scene.kubernetes.writes();
    assert_eq!(scene.reconcile().await.unwrap(), steady());
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
}

#[tokio::test]
async fn zones_without_a_pod_are_found() {
    let scene = Scene::on_machines(["a", "b", "c"]).await;
    for (name, zone) in [("a", "x"), ("b", "x"), ("c", "y"), ("d", "z")] {
        scene.add_machine(name, &json!({"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}}));
    }
    assert_eq!(scene.next_health().await, "Degraded=True MajorityInOneZone");
}

#[tokio::test]
async fn machine_that_is_not_ready_is_down_once_its_pod_is_silent() {
    let scene = Scene::on_machines(["a", "b", "c"]).await;
    scene.add_machine("c", &json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}));
    assert_eq!(scene.next_health().await, "Degraded=False AsWanted");
    scene.kubernetes.set_node(2, None);
    assert_eq!(scene.next_health().await, "Degraded=True NodeDown");
}

#[tokio::test]
async fn operator_that_may_not_read_nodes_reports_what_the_pods_show() {
    let mut scene = Scene::on_machines(["a", "b", "a"]).await;
    for _ in 0..2 {
        scene.kubernetes.respond_once(&format!("GET {NODES}"), 403, failure(403, "Forbidden"));
    }
    assert_eq!(scene.next_health().await, "Degraded=True MajorityOnOneNode");
    let context = Context { namespaces: vec![NAMESPACE.to_owned()], ..scene.reconciler.context.clone() };
    scene.reconciler = Arc::new(Reconciler::new(context));
    scene.kubernetes.reads();
    assert_eq!(scene.next_health().await, "Degraded=True MajorityOnOneNode");
    assert!(!scene.kubernetes.reads().contains(&NODES.to_owned()));
}
