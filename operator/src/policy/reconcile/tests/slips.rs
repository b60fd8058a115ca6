//! Mistakes that must not delete a policy or an override from its cluster, and what a deletion reports.

use quorate_limits::Owner;

use super::*;
use crate::testing::overrides::{create_override, override_path, quota_override};
use crate::testing::policies::{name, policy};

const DISCOVERY: &str = "GET /apis/quorate.dev/v1alpha1?";

impl PolicyScene {
    /// The number of the operator's policies and of its overrides in the cluster.
    fn stored(&self) -> (usize, usize) {
        (self.policies().len(), self.kubernetes.overrides().len())
    }

    /// Changes the cluster's `shop/p` as a watch would, which notifies only the task of the cluster that it names.
    async fn reconcile_unnotified(&mut self) -> bool {
        self.cache.refresh(&self.kubernetes);
        self.recheck().await
    }

    pub(super) fn events(&self) -> Vec<String> {
        let events = self.kubernetes.list("/apis/events.k8s.io/v1/namespaces/shop/events");
        let text = |it: &Value| {
            [&it["regarding"]["name"], &it["type"], &it["reason"], &it["note"]].map(|it| it.as_str().unwrap()).join(" ")
        };
        events.iter().map(text).collect()
    }

    /// `shop/p` with one override names a cluster that does not exist.
    async fn misspelt() -> Self {
        let mut scene = Self::with_overrides(1).await;
        apply(&scene.kubernetes, "shop/p", "egde", 1);
        assert!(scene.reconcile_overrides().await);
        assert_eq!(
            (scene.stored(), &scene.kubernetes.policy_spec("shop/p")["enforcement"]),
            ((1, 1), &json!("Disabled"))
        );
        scene
    }
}

#[tokio::test]
async fn misspelt_cluster_ref_keeps_policy_and_overrides_until_it_is_corrected() {
    let mut scene = Box::pin(PolicyScene::misspelt()).await;
    scene.assert_at_rest().await;
    scene = scene.restarted();
    assert!(scene.recheck().await);
    assert_eq!((scene.stored(), scene.reconciler.disabled.len()), ((1, 1), 0), "no time is running");
    apply(&scene.kubernetes, "shop/p", "edge", 1);
    assert!(scene.reconcile_overrides().await);
    assert_eq!(scene.kubernetes.policy_spec("shop/p")["enforcement"], "Enforce");
    assert_eq!((scene.conditions("shop/p"), scene.events()), (ENFORCED.to_owned(), vec![]));
    assert_eq!(
        (sent(&scene.kubernetes), scene.kubernetes.batches()),
        (vec![1, 1, 1], vec![1]),
        "nothing was ever deleted"
    );
}

#[tokio::test]
async fn moved_policy_goes_a_day_after_the_other_cluster_has_accepted_it() {
    let mut scene = Box::pin(PolicyScene::misspelt()).await;
    scene.kubernetes.change(&path("shop/p"), &json!({ "status": { "observedGeneration": 2 } }));
    assert!(scene.reconcile_unnotified().await);
    for (hours, stored) in [(23, (1, 1)), (1, (0, 0))] {
        *scene.reconciler.disabled.get_mut(&name("shop/p")).unwrap() -= Duration::from_hours(hours);
        assert!(scene.recheck().await);
        assert_eq!(scene.stored(), stored);
    }
}

#[tokio::test]
async fn policy_that_is_deleted_while_it_names_another_cluster_goes() {
    let mut scene = Box::pin(PolicyScene::misspelt()).await;
    scene.kubernetes.remove(&path("shop/p"));
    assert!(scene.reconcile_unnotified().await);
    assert_eq!(scene.policies(), []);
}

#[tokio::test]
async fn namespace_that_is_not_admitted_holds_no_capacity_by_naming_another_cluster() {
    let mut scene = PolicyScene::new().await;
    scene.change_cluster(&json!({ "spec": { "allowedNamespaces": ["bank"] } }));
    for cluster in ["shop/edge", "shop/egde"] {
        apply(&scene.kubernetes, "bank/p", cluster, 1);
        assert!(scene.reconcile().await);
    }
    scene.change_cluster(&json!({ "spec": { "allowedNamespaces": [] } }));
    assert!(scene.reconcile().await);
    *scene.reconciler.disabled.get_mut(&name("bank/p")).unwrap() -= Duration::from_hours(24);
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), []);
}

#[tokio::test]
async fn copy_next_to_the_original_keeps_the_overrides_of_its_backup() {
    let mut scene = PolicyScene::new().await;
    scene.kubernetes.set_versions(["0.3.0"; 3]);
    scene.kubernetes.set_policies("operator", &[json!(policy("live/p", "edge", 1))]);
    scene.kubernetes.set_override(Owner::Operator, &quota_override("live/acme", "p", 5));
    apply(&scene.kubernetes, "live/p", "live/edge", 2);
    create_override(&scene.kubernetes, "live/acme", "p", 6);
    for is_deleted in [false, true] {
        if is_deleted {
            scene.kubernetes.remove(&override_path("live/acme"));
        }
        scene.cache.refresh_overrides(&scene.kubernetes);
        assert!(scene.reconcile_unnotified().await);
        assert_eq!(
            (scene.policies(), scene.kubernetes.overrides()),
            (limits(&[("live/p", 1)]), vec!["live/acme=5".to_owned()])
        );
        assert_eq!(scene.summary()["overrides"]["retainedCount"], 1);
    }
}

#[tokio::test]
async fn resources_that_go_with_their_definitions_stay_until_they_are_applied_again() {
    for terminating in [&["quotaoverrides", "quotapolicies"][..], &["ratelimitclusters"], &[]] {
        let mut scene = PolicyScene::with_overrides(1).await;
        scene.kubernetes.set_terminating(terminating);
        for _ in 0..if terminating.is_empty() { 2 } else { 0 } {
            scene.kubernetes.respond_once(DISCOVERY, 404, failure(404, "NotFound"));
        }
        scene.kubernetes.remove(&override_path("shop/o0"));
        scene.kubernetes.remove(&path("shop/p"));
        assert!(scene.reconcile_overrides().await);
        assert_eq!((scene.stored(), &scene.summary()["retained"]), ((1, 1), &json!(["shop/p"])));
        scene.kubernetes.set_terminating(&[]);
        assert!(scene.recheck().await);
        scene = scene.restarted();
        assert!(scene.recheck().await);
        apply(&scene.kubernetes, "shop/p", "edge", 1);
        scene.create_overrides("shop", 1);
        assert!(scene.reconcile_overrides().await);
        assert_eq!((scene.conditions("shop/p"), &scene.summary()["retained"]), (ENFORCED.to_owned(), &Value::Null));
        assert_eq!((sent(&scene.kubernetes), scene.kubernetes.batches()), (vec![1], vec![1]), "{terminating:?}");
    }
}

#[tokio::test]
async fn deletions_wait_while_the_api_server_refuses_the_operator_and_hold_up_nothing() {
    let mut scene = PolicyScene::with_overrides(1).await;
    (0..2).for_each(|_| scene.kubernetes.respond_once(DISCOVERY, 401, failure(401, "Unauthorized")));
    scene.kubernetes.remove(&override_path("shop/o0"));
    scene.kubernetes.remove(&path("shop/p"));
    apply(&scene.kubernetes, "shop/q", "edge", 1);
    assert!(!scene.reconcile_overrides().await);
    assert_eq!((scene.stored(), scene.conditions("shop/q")), ((2, 1), ENFORCED.to_owned()));
    assert!(scene.reconcile_overrides().await);
    assert_eq!(scene.stored(), (1, 0));
}

#[tokio::test]
async fn deletion_without_keep_use_for_says_what_was_lost() {
    let month = json!([{ "name": "m", "algorithm": "CalendarWindow", "limit": 10_000, "period": "Month" }]);
    let lost = "UseDeleted Policies without spec.keepUseFor were deleted, so their clients start from zero if they are \
                created again; only a backup has their use. shop/p:";
    let retired = "edge Warning AccountsRetired shop/p: the deletion retires the policy's accounts; create it again within \
                   35 days to continue them";
    for (spec, warns, events) in [
        (json!({ "limits": month }), true, vec![format!("edge Warning {lost} 10000/Month")]),
        (json!({}), false, vec![format!("edge Normal {lost} 1/1m")]),
        (json!({ "limits": month, "keepUseFor": "35d" }), false, vec![]),
        (json!({ "limits": month, "accounts": {} }), false, vec![retired.to_owned()]),
    ] {
        let mut scene = PolicyScene::new().await;
        scene.kubernetes.set_versions(["0.4.0"; 3]);
        apply(&scene.kubernetes, "shop/p", "edge", 1);
        scene.kubernetes.change(&path("shop/p"), &json!({ "spec": spec }));
        assert!(scene.reconcile().await);
        assert_eq!(scene.message("shop/p").contains("Warning: spec.keepUseFor: is not set"), warns);
        scene.kubernetes.remove(&path("shop/p"));
        assert!(scene.reconcile().await);
        assert_eq!((scene.policies(), scene.events()), (vec![], events));
    }
}

#[tokio::test]
async fn keep_use_for_is_refused_until_all_members_know_it() {
    let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
    scene.kubernetes.set_versions(["0.4.0", "0.3.0", "0.4.0"]);
    apply(&scene.kubernetes, "shop/p", "edge", 2);
    scene.kubernetes.change(&path("shop/p"), &json!({ "spec": { "keepUseFor": "35d" } }));
    assert!(scene.reconcile().await);
    assert_eq!(
        scene.message("shop/p"),
        "a member of the cluster runs version 0.3.0, and keepUseFor, accounts, Balance, unit, soft and priority need 0.4; \
         raise the cluster's spec.version, or remove that part. The previous version stays in force"
    );
    scene.kubernetes.set_versions(["0.4.0"; 3]);
    assert!(scene.reconcile().await);
    assert_eq!(scene.kubernetes.policy_spec("shop/p")["keepUseFor"], "840h");
}

#[tokio::test]
async fn overflow_waits_for_all_members_and_its_removal_gets_a_warning() {
    let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
    scene.kubernetes.set_versions(["0.5.0", "0.4.0", "0.5.0"]);
    let spec = |balance: Option<&str>| {
        let month =
            json!({ "name": "m", "algorithm": "CalendarWindow", "limit": 5, "period": "Month", "overflowTo": balance });
        json!({ "spec": { "limits": [month, { "name": "packs", "algorithm": "Balance", "limit": 0 }], "accounts": {} } })
    };
    apply(&scene.kubernetes, "shop/p", "edge", 2);
    scene.kubernetes.change(&path("shop/p"), &spec(Some("packs")));
    assert!(scene.reconcile().await);
    assert!(
        scene.message("shop/p").contains("0.4.0, and overflowTo and grace need 0.5"),
        "{}",
        scene.message("shop/p")
    );
    scene.kubernetes.set_versions(["0.5.0"; 3]);
    assert!(scene.reconcile().await);
    assert_eq!(scene.kubernetes.policy_spec("shop/p")["limits"][0]["overflowTo"], "packs");
    let status = scene.kubernetes.get(&path("shop/p")).unwrap()["status"].to_string();
    assert!(status.contains("5/Month then packs"), "{status}");
    apply(&scene.kubernetes, "shop/p", "edge", 3);
    scene.kubernetes.change(&path("shop/p"), &spec(None));
    assert!(scene.reconcile().await);
    assert!(scene.message("shop/p").contains("overflowTo: is removed"), "{}", scene.message("shop/p"));
}

#[tokio::test]
async fn accounts_wait_for_all_members_and_keep_the_default_of_keep_use_for() {
    let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
    scene.kubernetes.set_versions(["0.4.0", "0.3.0", "0.4.0"]);
    apply(&scene.kubernetes, "shop/p", "edge", 2);
    let credit = json!([{ "name": "credit", "algorithm": "Balance", "limit": 0, "unit": "usd" }]);
    scene.kubernetes.change(&path("shop/p"), &json!({ "spec": { "limits": credit, "accounts": {} } }));
    assert!(scene.reconcile().await);
    assert!(scene.message("shop/p").contains("0.3.0, and keepUseFor, accounts,"), "{}", scene.message("shop/p"));
    scene.kubernetes.set_versions(["0.4.0"; 3]);
    assert!(scene.reconcile().await);
    let spec = scene.kubernetes.policy_spec("shop/p");
    assert_eq!((&spec["limits"], &spec["accounts"], spec.get("keepUseFor")), (&credit, &json!({}), None));
}

#[tokio::test]
async fn lockouts_templates_and_shared_counters_wait_for_all_members() {
    let lockout = json!([{ "name": "a", "algorithm": "FixedWindow", "limit": 5, "window": "1m", "blockFor": "15m" }]);
    let template = json!([{ "key": "path", "template": "/users/{id}" }]);
    for (field, value, shown) in
        [("limits", lockout, "5/1m block 15m"), ("match", template, ""), ("countBy", json!([]), "(shared)")]
    {
        let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
        scene.kubernetes.set_versions(["0.6.0", "0.5.0", "0.6.0"]);
        let before = scene.kubernetes.policy_spec("shop/p");
        apply(&scene.kubernetes, "shop/p", "edge", 2);
        scene.kubernetes.change(&path("shop/p"), &json!({ "spec": { field: value } }));
        assert!(scene.reconcile().await);
        let message = scene.message("shop/p");
        assert!(message.contains("0.5.0, and blockFor, template and countBy: [] need 0.6; raise"), "{message}");
        assert_eq!(scene.kubernetes.policy_spec("shop/p"), before);
        scene.kubernetes.set_versions(["0.6.0"; 3]);
        assert!(scene.reconcile().await);
        assert_eq!(scene.kubernetes.policy_spec("shop/p")[field], value);
        let limits = scene.kubernetes.get(&path("shop/p")).unwrap()["status"]["limits"].to_string();
        assert!(limits.contains(shown), "{limits}");
    }
}

#[tokio::test]
async fn short_policy_reaches_older_members_with_its_defaults() {
    let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
    scene.kubernetes.set_versions(["0.5.0"; 3]);
    apply(&scene.kubernetes, "shop/p", "edge", 2);
    let inline = json!({ "match": [{ "key": "path", "exact": "/a" }], "limits": [{ "limit": 1 }] });
    let spec = json!({ "limits": [{ "limit": 5, "window": "1m" }], "overrides": [inline] });
    scene.kubernetes.change(&path("shop/p"), &json!({ "spec": spec }));
    assert!(scene.reconcile().await);
    let sent = scene.kubernetes.policy_spec("shop/p");
    assert_eq!(
        sent["limits"],
        json!([{ "name": "default", "algorithm": "SlidingWindow", "limit": 5, "window": "1m" }])
    );
    assert_eq!(sent["overrides"][0]["limits"], json!([{ "name": "default", "limit": 1 }]));
    assert!(scene.message("shop/p").contains(r#""path" is not in countBy"#), "{}", scene.message("shop/p"));
}
