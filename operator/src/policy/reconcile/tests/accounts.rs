//! The warnings about edits that retire accounts, and about overrides of balances.

use super::*;
use crate::testing::overrides::{create_override, override_path};

const RETIRED: &str = "spec.limits: clients start from zero in wallet, a Balance without their grants can lock them out, \
                       and the accounts of minute are retired; undo the edit within 840h to continue them";

impl PolicyScene {
    /// Writes `shop/p` with one balance, as a new generation.
    async fn set_balance(&mut self, name: &str, limit: u64) {
        apply(&self.kubernetes, "shop/p", "edge", 1);
        let limits = json!([{ "name": name, "algorithm": "Balance", "limit": limit }]);
        self.kubernetes.change(&path("shop/p"), &json!({ "spec": { "limits": limits, "accounts": {} } }));
        assert!(self.reconcile_overrides().await);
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
