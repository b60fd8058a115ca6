//! The warning about a limit that a more general policy makes unreachable.

use super::*;
use crate::testing::overrides::{create_override, override_path};

const WARNING: &str = "can never be reached: policy shop/all";

/// All clients get 10 a minute, and `acme` is meant to get 1,000.
async fn scene() -> PolicyScene {
    let mut scene = PolicyScene::new().await;
    scene.kubernetes.set_versions(["0.3.0"; 3]);
    scene.kubernetes.set_policies("builtin", &[]);
    apply(&scene.kubernetes, "shop/all", "edge", 10);
    apply(&scene.kubernetes, "shop/acme", "edge", 1000);
    scene
        .kubernetes
        .change(&path("shop/acme"), &json!({ "spec": { "match": [{ "key": "client_id", "exact": "acme" }] } }));
    assert!(scene.reconcile_overrides().await);
    scene
}

#[tokio::test]
async fn warning_follows_the_general_policy_and_survives_a_restart() {
    let mut scene = scene().await;
    assert!(scene.message("shop/acme").contains(WARNING), "{}", scene.message("shop/acme"));
    assert_eq!(
        (scene.conditions("shop/acme"), scene.message("shop/all").contains("Warning")),
        (ENFORCED.to_owned(), false)
    );
    scene.writes();
    scene = scene.restarted();
    assert!(scene.reconcile_overrides().await);
    assert_eq!(scene.writes(), [""; 0]);
    for (limit, is_warned) in [(5000, false), (20, true)] {
        apply(&scene.kubernetes, "shop/all", "edge", limit);
        assert!(scene.reconcile_overrides().await);
        assert_eq!(scene.message("shop/acme").contains(WARNING), is_warned, "{limit}");
    }
    scene.kubernetes.remove(&path("shop/all"));
    assert!(scene.reconcile_overrides().await);
    assert!(!scene.message("shop/acme").contains(WARNING));
}

#[tokio::test]
async fn only_an_override_for_the_same_client_ends_the_warning() {
    let mut scene = scene().await;
    for (name, is_warned) in [("shop/other", true), ("shop/acme", false)] {
        create_override(&scene.kubernetes, name, "all", 1000);
        assert!(scene.reconcile_overrides().await);
        assert_eq!(scene.message("shop/acme").contains(WARNING), is_warned, "{name}");
    }
    scene.kubernetes.remove(&override_path("shop/acme"));
    assert!(scene.reconcile_overrides().await);
    assert!(scene.message("shop/acme").contains(WARNING));
}

#[tokio::test]
async fn status_without_the_list_gets_it_unless_the_crd_lacks_it() {
    for (is_declared, reason) in [(true, json!("LikelyMistake")), (false, json!(null))] {
        let mut scene = scene().await;
        scene.kubernetes.change(&path("shop/acme"), &json!({ "status": { "warnings": [] } }));
        if !is_declared {
            scene.kubernetes.undeclare("warnings");
        }
        scene = scene.restarted();
        assert!(scene.reconcile_overrides().await);
        assert_eq!(scene.kubernetes.get(&path("shop/acme")).unwrap()["status"]["warnings"][0]["reason"], reason);
        assert!(scene.message("shop/acme").contains(WARNING));
        scene.writes();
        // Any change of the resource has its status computed again.
        scene.kubernetes.change(&path("shop/acme"), &json!({ "metadata": { "labels": { "a": "b" } } }));
        scene.assert_at_rest().await;
    }
}
