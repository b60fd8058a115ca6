//! Policies that are no longer admitted, or whose resources come later than their cluster.

use k8s_openapi::api::core::v1::Namespace;
use kube::runtime::watcher::Event;
use quorate_crds::cluster_status::RETAINED_LISTED_MAX;

use super::*;
use crate::policy::policies::retained::PRUNE_ANNOTATION;
use crate::testing::policies::{name, policy};

const REFUSED: &str = "Accepted=False NamespaceNotAllowed, Enforced=False NamespaceNotAllowed";

impl PolicyScene {
    /// The policy `site/a` of a tenant is in force.
    async fn with_a_tenant() -> Self {
        let mut scene = Self::new().await;
        let tenant = json!({ "namespaceSelector": { "matchLabels": { "team": "web" } }, "domains": ["default"] });
        scene.change_cluster(&json!({ "spec": { "tenants": [tenant] } }));
        apply(&scene.kubernetes, "site/a", "shop/edge", 1);
        scene.label("web").await;
        assert_eq!(scene.conditions("site/a"), ENFORCED);
        scene
    }

    async fn label(&mut self, team: &str) {
        let site = json!({ "metadata": { "name": "site", "labels": { "team": team } } });
        self.cache.cache.labels.apply(Event::Apply(serde_json::from_value::<Namespace>(site).unwrap()));
        self.notifier.add([name("site/a")]);
        assert!(self.reconcile().await);
    }

    fn disabled_since(&self) -> Value {
        self.kubernetes.get(&path("site/a")).unwrap()["status"]["disabledSince"].clone()
    }

    /// A new resource whose nodes already have the policies `shop/p0`, `shop/p1` and so on.
    async fn adopting(count: usize) -> Self {
        let mut scene = Self::new().await;
        let stored = |number| serde_json::to_value(policy(&format!("shop/p{number}"), "edge", 1)).unwrap();
        scene.kubernetes.set_policies("operator", &(0..count).map(stored).collect::<Vec<_>>());
        assert!(scene.reconcile().await);
        scene
    }
}

#[tokio::test]
async fn policy_is_disabled_while_its_namespace_lacks_the_label() {
    let mut scene = PolicyScene::with_a_tenant().await;
    scene.label("none").await;
    assert_eq!(scene.kubernetes.policy_spec("site/a")["enforcement"], "Disabled");
    assert_eq!(scene.conditions("site/a"), REFUSED);
    assert!(scene.disabled_since().is_string() && scene.message("site/a").contains("keeps its counters until"));
    scene.label("web").await;
    assert_eq!(scene.kubernetes.policy_spec("site/a")["enforcement"], "Enforce");
    assert_eq!((scene.conditions("site/a"), scene.disabled_since()), (ENFORCED.to_owned(), Value::Null));
    assert_eq!(sent(&scene.kubernetes), [1, 1, 1], "no set was without the policy");
}

#[tokio::test]
async fn disabled_policy_is_deleted_after_a_day_despite_restarts() {
    let mut scene = PolicyScene::with_a_tenant().await;
    scene.label("none").await;
    for (hours, count) in [(23, 1), (24, 0)] {
        let since = json!(Time(Timestamp::now() - Duration::from_hours(hours)));
        scene.kubernetes.change(&path("site/a"), &json!({ "status": { "disabledSince": since } }));
        scene = scene.restarted();
        scene.reconcile().await;
        assert_eq!(scene.disabled_since(), since, "nothing changes while the labels are unknown");
        scene.label("none").await;
        assert_eq!((scene.policies().len(), scene.conditions("site/a")), (count, REFUSED.to_owned()));
        assert_eq!(scene.disabled_since(), if count == 0 { Value::Null } else { since });
    }
}

#[tokio::test]
async fn disabled_policy_expires_without_any_change() {
    let mut scene = PolicyScene::with_a_tenant().await;
    scene.label("none").await;
    *scene.reconciler.disabled.get_mut(&name("site/a")).unwrap() -= Duration::from_hours(24);
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), []);
}

#[tokio::test]
async fn adopted_policy_stays_until_its_resource_was_seen_once() {
    let mut scene = PolicyScene::adopting(2).await;
    assert_eq!((scene.policies().len(), &scene.summary()["retained"]), (2, &json!(["shop/p0", "shop/p1"])));
    apply(&scene.kubernetes, "shop/p0", "edge", 1);
    assert!(scene.reconcile().await);
    assert_eq!((scene.conditions("shop/p0"), sent(&scene.kubernetes)), (ENFORCED.to_owned(), vec![]));
    scene.kubernetes.remove(&path("shop/p0"));
    let mut scene = scene.restarted();
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/p1", 1)]));
    assert_eq!((&scene.summary()["retained"], &scene.summary()["retainedCount"]), (&json!(["shop/p1"]), &json!(1)));
}

#[tokio::test]
async fn more_retained_policies_than_are_listed_survive_a_restart() {
    let count = RETAINED_LISTED_MAX + 1;
    let mut scene = PolicyScene::adopting(count).await.restarted();
    assert!(scene.reconcile().await);
    assert_eq!((scene.policies().len(), &scene.summary()["retainedCount"]), (count, &json!(count)));
    assert_eq!(scene.summary()["retained"].as_array().unwrap().len(), RETAINED_LISTED_MAX);
}

#[tokio::test]
async fn annotation_with_the_clusters_id_prunes_retained_policies() {
    let mut scene = PolicyScene::adopting(2).await;
    for (id, count) in [("earlier", 2), ("c1", 0)] {
        scene.kubernetes.change(CLUSTER, &json!({ "metadata": { "annotations": { PRUNE_ANNOTATION: id } } }));
        assert!(scene.reconcile().await);
        assert_eq!(scene.policies().len(), count, "{id}");
    }
    assert_eq!(scene.summary(), json!({ "enforced": "0/0", "revision": 3, "clusterId": "c1" }));
}

#[tokio::test]
async fn new_cluster_id_of_the_same_resource_is_a_restore() {
    for is_restarted in [false, true] {
        let mut scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
        scene.kubernetes.remove(&path("shop/b"));
        scene.change_nodes(|answer| answer["clusterId"] = "c2".into());
        scene.change_cluster(&json!({ "status": { "clusterId": "c2" } }));
        if is_restarted {
            scene = scene.restarted();
        }
        assert!(scene.reconcile().await);
        assert_eq!((scene.policies().len(), &scene.summary()["retained"]), (2, &json!(["shop/b"])));
    }
}

#[tokio::test]
async fn cluster_that_an_older_operator_managed_retains_nothing() {
    let scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    scene.kubernetes.change(CLUSTER, &json!({ "status": { "policies": { "clusterId": null } } }));
    scene.kubernetes.remove(&path("shop/a"));
    let mut scene = scene.restarted();
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), []);
}
