//! Events about the use of a policy.

use super::*;
use crate::policy::policies::denials::REFRESH;

impl PolicyScene {
    /// Reconciles when the next poll is due, and a node reports these counts for both policies. Returns all Events so far.
    async fn events_after(&mut self, near_limit: u64, denied: u64) -> Vec<String> {
        let both = |count| json!({"shop/asks": count, "shop/silent": count});
        let counts = json!({"policies": both(denied), "nearLimit": both(near_limit), "isComplete": true});
        self.kubernetes.respond_once("GET node 0 /v1/denied", 200, counts);
        tokio::time::pause();
        tokio::time::advance(REFRESH).await;
        tokio::time::resume();
        assert!(self.reconcile().await);
        self.reconciler.use_events.until_published().await;
        let events = self.kubernetes.list("/apis/events.k8s.io/v1/namespaces/shop/events");
        let text = |event: &serde_json::Value| {
            [&event["regarding"]["name"], &event["type"], &event["reason"]].map(|it| it.as_str().unwrap()).join(" ")
        };
        let mut events: Vec<_> = events.iter().map(text).collect();
        events.sort();
        events
    }
}

#[tokio::test]
async fn only_a_policy_that_asks_gets_events_near_and_at_its_limit() {
    let mut scene = PolicyScene::enforcing(&[("shop/asks", 5), ("shop/silent", 5)]).await;
    let annotation = json!({"metadata": {"annotations": {"quorate.dev/use-events": "true"}}});
    scene.kubernetes.change(&path("shop/asks"), &annotation);
    assert_eq!(scene.events_after(0, 0).await, [""; 0]);
    assert_eq!(scene.events_after(1, 0).await, ["asks Normal LimitNear"]);
    assert_eq!(scene.events_after(2, 1).await, ["asks Normal LimitNear", "asks Warning LimitReached"]);
}

#[tokio::test]
async fn event_that_the_api_server_does_not_answer_delays_no_change() {
    let mut scene = PolicyScene::enforcing(&[("shop/asks", 5)]).await;
    let annotation = json!({"metadata": {"annotations": {"quorate.dev/use-events": "true"}}});
    scene.kubernetes.change(&path("shop/asks"), &annotation);
    scene.kubernetes.set_denied(0, &[("shop/asks", 1)]);
    scene.kubernetes.respond_once("POST /apis/events.k8s.io/", 0, Value::Null);
    tokio::time::pause();
    tokio::time::advance(REFRESH).await;
    tokio::time::resume();
    assert!(scene.reconcile().await);
    apply(&scene.kubernetes, "shop/b", "edge", 1);
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/b"), ENFORCED);
    let published = tokio::time::timeout(Duration::ZERO, scene.reconciler.use_events.until_published());
    assert!(published.await.is_err(), "the Event is still in progress");
}
