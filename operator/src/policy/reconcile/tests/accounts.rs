//! The warnings about edits that retire accounts, and about overrides of balances.

use std::future::poll_fn;
use std::task::Poll;

use super::*;
use crate::testing::overrides::{create_override, override_path};

const RETIRED: &str = "spec.limits: clients start from zero in wallet unless this undoes an earlier edit, a Balance without \
                       their grants can lock them out, and the accounts of minute are retired; undo the edit within 35 days \
                       to continue them";

impl PolicyScene {
    /// Writes `shop/p` with one balance, as a new generation.
    fn edit_balance(&self, name: &str, limit: u64) {
        apply(&self.kubernetes, "shop/p", "edge", 1);
        let limits = json!([{ "name": name, "algorithm": "Balance", "limit": limit }]);
        self.kubernetes.change(&path("shop/p"), &json!({ "spec": { "limits": limits, "accounts": {} } }));
    }

    async fn set_balance(&mut self, name: &str, limit: u64) {
        self.edit_balance(name, limit);
        assert!(self.reconcile_overrides().await);
    }

    /// Reconciles, and stops like a crash when this many writes have arrived. Returns false if there were fewer.
    async fn crashes_after(&mut self, writes: usize) -> bool {
        let kubernetes = self.kubernetes.clone();
        let mut arrived = 0;
        kubernetes.writes();
        let crash = poll_fn(|_| {
            arrived += kubernetes.writes().len();
            let events = kubernetes.list("/apis/events.k8s.io/v1/namespaces/shop/events").len();
            if arrived + events >= writes { Poll::Ready(()) } else { Poll::Pending }
        });
        tokio::select! {
            biased;
            () = crash => true,
            _ = self.reconcile() => false,
        }
    }

    /// A crash may repeat an Event.
    fn distinct_events(&self) -> Vec<String> {
        BTreeSet::from_iter(self.events()).into_iter().collect()
    }

    fn stored_balance(&self) -> Value {
        self.kubernetes.policy_spec("shop/p")["limits"][0]["name"].clone()
    }

    fn status_warnings(&self, path: &str) -> Value {
        self.kubernetes.get(path).unwrap()["status"]["warnings"].clone()
    }
}

/// The balance has the name that `create_override` sets.
async fn scene() -> PolicyScene {
    let mut scene = PolicyScene::new().await;
    scene.kubernetes.set_versions(["0.5.0"; 3]);
    scene.set_balance("minute", 0).await;
    scene
}

#[tokio::test]
async fn renamed_balance_gets_an_event_and_a_warning_until_the_next_edit() {
    let mut scene = scene().await;
    assert_eq!((scene.status_warnings(&path("shop/p")), scene.events()), (Value::Null, vec![]));
    scene.set_balance("wallet", 0).await;
    let expected = json!([{ "reason": "AccountsRetired", "message": RETIRED }]);
    assert_eq!((scene.status_warnings(&path("shop/p")), scene.conditions("shop/p")), (expected, ENFORCED.to_owned()));
    assert!(scene.message("shop/p").ends_with(&format!(". Warning: {RETIRED}")), "{}", scene.message("shop/p"));

    scene.writes();
    scene = scene.restarted();
    assert!(scene.reconcile_overrides().await);
    assert_eq!(scene.writes(), [""; 0]);
    scene.set_balance("wallet", 5).await;
    assert_eq!(scene.status_warnings(&path("shop/p")), Value::Null);
    assert_eq!(scene.events(), [format!("p Warning AccountsRetired {RETIRED}")]);
}

#[tokio::test]
async fn edit_keeps_its_warning_and_its_event_after_a_crash_at_any_write() {
    for writes in 1.. {
        let mut scene = scene().await;
        scene.edit_balance("wallet", 0);
        if !scene.crashes_after(writes).await {
            assert!(writes > 4, "an Event, a status, the policy and a status are written, not {}", writes - 1);
            break;
        }
        scene = scene.restarted();
        // The status that says so must not replace the warning.
        (0..3).for_each(|ordinal| scene.kubernetes.respond_once(&format!("GET node {ordinal}"), 503, json!({})));
        scene.reconcile().await;
        scene = scene.restarted();
        assert!(scene.reconcile().await);
        assert_eq!((scene.stored_balance(), scene.conditions("shop/p")), (json!("wallet"), ENFORCED.to_owned()));
        let expected = json!([{ "reason": "AccountsRetired", "message": RETIRED }]);
        assert_eq!(scene.status_warnings(&path("shop/p")), expected, "after {writes} writes");
        assert_eq!(scene.distinct_events(), [format!("p Warning AccountsRetired {RETIRED}")], "after {writes} writes");
    }
}

#[tokio::test]
async fn deletions_keep_their_events_after_a_crash_at_any_write() {
    for writes in 1.. {
        let mut scene = scene().await;
        apply(&scene.kubernetes, "shop/plain", "edge", 1);
        assert!(scene.reconcile().await);
        scene.kubernetes.remove(&path("shop/p"));
        scene.kubernetes.remove(&path("shop/plain"));
        if !scene.crashes_after(writes).await {
            assert!(writes > 3, "two Events and the set are written, not {}", writes - 1);
            break;
        }
        scene = scene.restarted();
        assert!(scene.reconcile().await);
        let events = scene.distinct_events();
        let reasons: Vec<_> = events.iter().filter_map(|event| event.split(' ').nth(2)).collect();
        assert_eq!(
            (scene.policies(), reasons),
            (vec![], vec!["UseDeleted", "AccountsRetired"]),
            "after {writes} writes"
        );
    }
}

#[tokio::test]
async fn edit_waits_until_its_status_is_written_and_holds_up_no_other() {
    let mut scene = scene().await;
    scene.edit_balance("wallet", 0);
    apply(&scene.kubernetes, "shop/q", "edge", 1);
    scene.kubernetes.respond_once(&format!("PATCH {}/status", path("shop/p")), 500, failure(500, "InternalError"));
    assert!(!scene.reconcile().await);
    assert_eq!((scene.stored_balance(), scene.conditions("shop/q")), (json!("minute"), ENFORCED.to_owned()));
    assert!(scene.message("shop/p").ends_with(&format!(". Warning: {RETIRED}")), "{}", scene.message("shop/p"));
    scene.writes();
    assert!(scene.reconcile().await);
    assert_eq!(scene.stored_balance(), "wallet");
    assert_eq!((scene.writes().len(), scene.events().len()), (2, 1), "only the policy and its last status are new");
}

#[tokio::test]
async fn restarted_operator_with_an_older_crd_still_warns_of_an_edit() {
    let mut scene = scene().await.restarted();
    scene.kubernetes.undeclare("warnings");
    scene.set_balance("wallet", 0).await;
    scene.writes();
    // Any change of the resource has its status computed again.
    scene.kubernetes.change(&path("shop/p"), &json!({ "metadata": { "labels": { "a": "b" } } }));
    scene.assert_at_rest().await;
    assert!(scene.message("shop/p").contains(RETIRED), "{}", scene.message("shop/p"));
    assert_eq!(scene.events().len(), 1);
}

#[tokio::test]
async fn override_of_a_balance_is_enforced_with_a_warning() {
    let mut scene = scene().await;
    create_override(&scene.kubernetes, "shop/acme", "p", 500);
    assert!(scene.reconcile_overrides().await);
    let warnings = scene.status_warnings(&override_path("shop/acme"));
    assert_eq!(warnings[0]["reason"], "LikelyMistake");
    assert!(warnings[0]["message"].as_str().unwrap().contains("changes no existing balance"), "{warnings}");
}

#[tokio::test]
async fn renamed_limit_names_the_overrides_that_stop_applying() {
    let mut scene = PolicyScene::enforcing(&[("shop/p", 1)]).await;
    scene.kubernetes.set_versions(["0.5.0"; 3]);
    create_override(&scene.kubernetes, "shop/acme", "p", 500);
    assert!(scene.reconcile_overrides().await);
    apply(&scene.kubernetes, "shop/p", "edge", 1);
    let limits = json!([{ "name": "other", "algorithm": "FixedWindow", "limit": 1, "window": "1m" }]);
    scene.kubernetes.change(&path("shop/p"), &json!({ "spec": { "limits": limits } }));
    scene.reconcile_overrides().await;
    scene = scene.restarted();
    scene.reconcile_overrides().await;
    let warnings = scene.status_warnings(&path("shop/p"));
    let message = warnings[0]["message"].as_str().unwrap();
    assert!(message.contains("stop applying, with all their limits: shop/acme."), "{warnings}");
    assert_eq!(scene.events(), [format!("p Warning OverridesStopApplying {message}")]);
}

#[tokio::test]
async fn renamed_policy_of_a_tenant_is_reported_in_its_namespace() {
    let mut scene = scene().await;
    scene.change_cluster(&json!({ "spec": { "allowedNamespaces": ["web"] } }));
    let retired = json!("AccountsRetired");
    for (name, balance, reason) in
        [("web/old", "minute", Value::Null), ("web/other", "gifts", Value::Null), ("web/new", "minute", retired)]
    {
        apply(&scene.kubernetes, name, "edge", 1);
        let limits = json!([{ "name": balance, "algorithm": "Balance", "limit": 0 }]);
        let spec = json!({ "clusterRef": { "namespace": "shop" }, "limits": limits, "accounts": {} });
        scene.kubernetes.change(&path(name), &json!({ "spec": spec }));
        assert!(scene.reconcile().await);
        assert_eq!(scene.status_warnings(&path(name))[0]["reason"], reason, "{name}");
    }
    scene.kubernetes.remove(&path("web/old"));
    scene.kubernetes.remove(&path("shop/p"));
    assert!(scene.reconcile().await);
    assert_eq!(scene.status_warnings(&path("web/new"))[0]["reason"], "AccountsRetired");
    let events = scene.kubernetes.list("/apis/events.k8s.io/v1/namespaces/web/events");
    let deletion = events.iter().find(|event| event["regarding"]["name"] == "old").unwrap();
    let note = "web/old: the deletion retires the policy's accounts; create it again within 35 days to continue them";
    assert_eq!((events.len(), deletion["note"].as_str()), (2, Some(note)));
}

#[tokio::test]
async fn status_warns_of_credit_that_stays_and_of_a_plan_that_is_lost() {
    let mut scene = scene().await;
    apply(&scene.kubernetes, "shop/p", "edge", 1);
    let spec = json!({
        "accounts": {},
        "limits": [{ "name": "minute", "algorithm": "Balance", "limit": 0 }],
        "overrides": [{ "match": [{ "key": "plan", "prefix": "pro" }], "limits": [{ "name": "minute", "soft": true }] }],
    });
    scene.kubernetes.change(&path("shop/p"), &json!({ "spec": spec }));
    create_override(&scene.kubernetes, "shop/acme", "p", 0);
    assert!(scene.reconcile_overrides().await);
    let warnings = scene.status_warnings(&override_path("shop/acme")).to_string();
    assert!(warnings.contains("its credit in minute") && warnings.contains("for minute (soft); repeat"), "{warnings}");
}
