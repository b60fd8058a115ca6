//! The requests that changes cause.

use super::*;

impl PolicyScene {
    /// 20 policies are in force on nodes of this version.
    async fn with_many(version: &str) -> Self {
        let mut scene = Self::new().await;
        scene.change_nodes(|answer| (0..3).for_each(|member| answer["members"][member]["version"] = version.into()));
        for number in 0..20 {
            apply(&scene.kubernetes, &format!("shop/p{number}"), "edge", 1);
        }
        assert!(scene.reconcile().await);
        assert_eq!(sent(&scene.kubernetes), [20]);
        scene.kubernetes.writes();
        scene.kubernetes.reads();
        scene
    }

    /// Reconciles now, and again when the members count as settled.
    async fn settle(&mut self) {
        assert!(self.reconcile().await);
        tokio::time::pause();
        tokio::time::advance(SETTLED).await;
        tokio::time::resume();
        assert!(self.reconcile().await);
    }
}

#[tokio::test]
async fn one_edit_sends_one_policy_and_reads_none() {
    let mut scene = PolicyScene::with_many("0.3.0").await;
    apply(&scene.kubernetes, "shop/p7", "edge", 2);
    assert!(scene.reconcile().await);
    assert_eq!((sent(&scene.kubernetes), scene.writes().len(), scene.policies().len()), (vec![1], 2, 20));
    let reads = scene.kubernetes.reads();
    assert!(reads.iter().all(|read| read.ends_with("/v1/cluster")), "{reads:?}");
    assert_eq!((scene.conditions("shop/p7"), &scene.summary()["enforced"]), (ENFORCED.to_owned(), &json!("20/20")));
    scene.kubernetes.remove(&path("shop/p7"));
    assert!(scene.reconcile().await);
    assert_eq!((sent(&scene.kubernetes), &scene.summary()["enforced"]), (vec![19], &json!("19/19")));
}

#[tokio::test]
async fn one_edit_checks_no_other_policy() {
    let mut scene = PolicyScene::with_many("0.3.0").await;
    // The reconciler is not notified of this one, so only a pass over all policies would find it.
    apply(&scene.kubernetes, "shop/p1", "edge", 2);
    scene.cache.refresh(&scene.kubernetes);
    apply(&scene.kubernetes, "shop/p2", "edge", 2);
    assert!(scene.reconcile().await);
    assert_eq!([scene.conditions("shop/p1"), scene.conditions("shop/p2")], ["nothing", ENFORCED]);
}

#[tokio::test]
async fn older_nodes_get_the_complete_set() {
    let mut scene = PolicyScene::with_many("0.2.0").await;
    apply(&scene.kubernetes, "shop/p7", "edge", 2);
    assert!(scene.reconcile().await);
    assert_eq!((sent(&scene.kubernetes), scene.policies().len()), (vec![20], 20));
}

#[tokio::test]
async fn policies_at_rest_cause_no_request_to_the_api_server() {
    let mut scene = PolicyScene::with_many("0.3.0").await;
    scene.settle().await;
    let reads = scene.kubernetes.reads();
    assert!(reads.iter().all(|read| read.starts_with("node") && !read.ends_with("/v1/policies")), "{reads:?}");
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
}

#[tokio::test]
async fn member_that_is_down_rewrites_no_status_but_scaling_does() {
    let mut scene = PolicyScene::with_many("0.1.0").await;
    scene.change_nodes(|answer| answer["members"][2]["reachable"] = false.into());
    scene.settle().await;
    scene.change_nodes(|_| {});
    scene.settle().await;
    assert_eq!(scene.writes(), [""; 0]);
    scene.change_nodes(|answer| drop(answer["members"].as_array_mut().unwrap().pop()));
    scene.settle().await;
    assert_eq!(scene.conditions("shop/p0"), ENFORCED.replace("3/3", "2/2"));
}

#[tokio::test]
async fn large_policy_that_cannot_be_read_holds_up_no_other() {
    let mut scene = PolicyScene::with_many("0.3.0").await;
    apply(&scene.kubernetes, "shop/small", "edge", 1);
    apply(&scene.kubernetes, "shop/large", "edge", 1);
    scene.kubernetes.change(&path("shop/large"), &json!({ "spec": large_spec() }));
    let list = "GET /apis/quorate.dev/v1alpha1/namespaces/shop/quotapolicies?";
    scene.kubernetes.respond_once(list, 500, failure(500, "InternalError"));
    assert!(!scene.reconcile().await);
    assert_eq!([scene.conditions("shop/small"), scene.conditions("shop/large")], [ENFORCED, "nothing"]);
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/large"), ENFORCED);
    assert_eq!(scene.kubernetes.policy_spec("shop/large")["overrides"], large_spec()["overrides"]);
}

#[tokio::test]
async fn changes_that_exceed_a_log_entry_are_sent_as_the_complete_set() {
    let mut scene = PolicyScene::with_many("0.3.0").await;
    for name in ["shop/p0", "shop/p1", "shop/p2", "shop/p3"] {
        scene.kubernetes.change(&path(name), &json!({ "spec": large_spec() }));
    }
    assert!(scene.reconcile().await);
    assert_eq!(sent(&scene.kubernetes), [20]);
}
