//! The whole controller of policies, with an API server and nodes in memory.

use serde_json::json;

use super::*;
use crate::testing::overrides::{create_override, enforced, override_path, quota_override};
use crate::testing::policies::{CLUSTER, ENFORCED, apply, bootstrapped, conditions, kstatus, path, serving};
use crate::testing::{FakeKubernetes, failure, within};

const POLICIES: &str = "GET /apis/quorate.dev/v1alpha1/quotapolicies?";

/// A running operator, which stops when this is dropped.
struct Running {
    kubernetes: FakeKubernetes,
    _stop: watch::Sender<bool>,
}

impl Running {
    fn start(kubernetes: FakeKubernetes, context: Context) -> Self {
        let (stop, stopping) = watch::channel(false);
        tokio::spawn(run(context, stopping));
        Self { kubernetes, _stop: stop }
    }

    async fn until_reported(&self, name: &str, expected: &str) {
        self.kubernetes
            .until(&format!("{name}: {expected}"), |kubernetes| {
                (conditions(kubernetes, name) == expected).then_some(())
            })
            .await;
    }

    async fn until_override_is(&self, name: &str, reason: &str) {
        self.kubernetes.until(&format!("{name}: {reason}"), |it| (enforced(it, name).0 == reason).then_some(())).await;
    }

    /// Waits until this number of policies is counted as enforced.
    async fn until_counted(&self, context: &Context, count: usize) {
        let line =
            format!(r#"quorate_operator_objects{{condition="Enforced",kind="QuotaPolicy",status="True"}} {count}"#);
        let text = || String::from_utf8(context.metrics.text().unwrap()).unwrap();
        self.kubernetes.until(&line, |_| text().lines().any(|other| other == line).then_some(())).await;
    }

    async fn until_policies_are(&self, expected: &[(&str, i64)]) {
        let expected: Vec<_> = expected.iter().map(|(name, limit)| ((*name).to_owned(), *limit)).collect();
        let policies = |kubernetes: &FakeKubernetes| {
            let mut policies = kubernetes.policies().1;
            policies.retain(|(name, _)| name != "quorate/default");
            (policies == expected).then_some(())
        };
        self.kubernetes.until(&format!("the policies {expected:?}"), policies).await;
    }
}

#[tokio::test]
async fn policy_is_created_changed_and_deleted_in_the_cluster() {
    let (kubernetes, context) = serving().await;
    let running = Running::start(kubernetes, context);
    apply(&running.kubernetes, "shop/a", "edge", 1);
    running.until_reported("shop/a", ENFORCED).await;
    apply(&running.kubernetes, "shop/a", "edge", 2);
    running.until_reported("shop/a", ENFORCED).await;
    running.until_policies_are(&[("shop/a", 2)]).await;
    running.kubernetes.remove(&path("shop/a"));
    running.until_policies_are(&[]).await;
}

#[tokio::test]
async fn override_follows_its_policy_and_its_cluster() {
    let (kubernetes, context) = serving().await;
    kubernetes.set_versions(["0.3.0"; 3]);
    let running = Running::start(kubernetes, context);
    let kubernetes = &running.kubernetes;
    create_override(kubernetes, "shop/acme", "a", 5);
    running.until_override_is("shop/acme", "PolicyNotFound").await;
    apply(kubernetes, "shop/a", "other", 1);
    running.until_override_is("shop/acme", "ClusterNotFound").await;
    apply(kubernetes, "shop/a", "edge", 1);
    running.until_override_is("shop/acme", "OnEveryMember").await;
    kubernetes.remove(&path("shop/a"));
    running.until_override_is("shop/acme", "PolicyNotFound").await;
    running.until_policies_are(&[]).await;
    assert_eq!(kubernetes.overrides(), ["shop/acme=5"]);
    apply(kubernetes, "shop/a", "edge", 1);
    running.until_override_is("shop/acme", "OnEveryMember").await;
    kubernetes.remove(&override_path("shop/acme"));
    kubernetes.until("its deletion", |kubernetes| kubernetes.overrides().is_empty().then_some(())).await;
}

#[tokio::test]
async fn policies_work_without_the_crd_of_overrides_or_its_permissions() {
    for status in [404, 403] {
        let (kubernetes, context) = serving().await;
        kubernetes.set_versions(["0.3.0"; 3]);
        kubernetes.set_override(quorate_limits::Owner::Operator, &quota_override("shop/acme", "a", 5));
        let recorded = json!({ "clusterId": "c1", "overrides": { "clusterId": "c1", "count": 1, "retainedCount": 0 } });
        kubernetes.change(CLUSTER, &json!({ "status": { "policies": recorded } }));
        // More than the watch asks for until the test gives up.
        for _ in 0..20 {
            kubernetes.respond_once("GET /apis/quorate.dev/v1alpha1/quotaoverrides?", status, failure(status, "No"));
        }
        apply(&kubernetes, "shop/a", "edge", 1);
        let running = Running::start(kubernetes, context);
        running.until_reported("shop/a", ENFORCED).await;
        assert_eq!(running.kubernetes.overrides(), ["shop/acme=5"], "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn list_without_its_crd_backs_off_to_30_s_and_notices_the_crd() {
    let (kubernetes, context) = serving().await;
    for _ in 0..9 {
        kubernetes.respond_once("GET /apis/quorate.dev/v1alpha1/quotaoverrides?", 404, failure(404, "NotFound"));
    }
    let mut watch = watch_summaries(&context, WatchEvent::Override);
    let mut last = Instant::now();
    let mut delays_ms = vec![];
    loop {
        match watch.next().await.unwrap() {
            Ok(WatchEvent::Override(_, Event::InitDone)) => break,
            Ok(_) => delays_ms.push(std::mem::replace(&mut last, Instant::now()).elapsed().as_millis() / 100 * 100),
            Err(failed) => assert!(failed.is_not_installed()),
        }
    }
    assert_eq!(delays_ms, [0, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000, 30_000]);
}

#[tokio::test]
async fn operator_that_cannot_list_policies_yet_removes_none() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    kubernetes.set_policies("operator", &[kubernetes.get(&path("shop/a")).unwrap()]);
    let before = kubernetes.policies();
    kubernetes.respond_once(POLICIES, 500, failure(500, "InternalError"));
    let running = Running::start(kubernetes, context);
    running.until_reported("shop/a", ENFORCED).await;
    assert_eq!(running.kubernetes.policies(), before, "nothing was sent in the meantime");
}

#[tokio::test]
async fn expired_watch_lists_again_and_misses_nothing() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    apply(&kubernetes, "shop/b", "edge", 1);
    let running = Running::start(kubernetes, context.clone());
    running.until_reported("shop/b", ENFORCED).await;
    running.until_counted(&context, 2).await;
    running.kubernetes.respond_once(POLICIES, 410, failure(410, "Expired"));
    running.kubernetes.remove(&path("shop/a"));
    running.until_counted(&context, 1).await;
    apply(&running.kubernetes, "shop/c", "edge", 3);
    running.until_reported("shop/c", ENFORCED).await;
    running.until_policies_are(&[("shop/b", 1), ("shop/c", 3)]).await;
}

#[tokio::test]
async fn policy_of_a_missing_cluster_is_enforced_once_it_is_created() {
    let (kubernetes, context) = serving().await;
    kubernetes.remove(CLUSTER);
    apply(&kubernetes, "shop/a", "edge", 1);
    let running = Running::start(kubernetes, context);
    running.until_reported("shop/a", "Accepted=False ClusterNotFound, Enforced=False ClusterNotFound").await;
    running.kubernetes.put(CLUSTER, bootstrapped("u"));
    running.until_reported("shop/a", ENFORCED).await;
    running.kubernetes.remove(CLUSTER);
    running.until_reported("shop/a", "Accepted=False ClusterDeleted, Enforced=False ClusterDeleted").await;
    running.until_policies_are(&[("shop/a", 1)]).await;
    running.kubernetes.put(CLUSTER, bootstrapped("another"));
    running.until_reported("shop/a", ENFORCED).await;
}

#[tokio::test(start_paused = true)]
async fn objects_that_stay_without_a_cluster_or_policy_stall_without_an_event() {
    let (kubernetes, context) = serving().await;
    kubernetes.remove(CLUSTER);
    apply(&kubernetes, "shop/a", "edge", 1);
    create_override(&kubernetes, "shop/acme", "a", 5);
    create_override(&kubernetes, "shop/orphan", "none", 5);
    let seen = || {
        [path("shop/a"), override_path("shop/acme"), override_path("shop/orphan")].map(|it| kstatus(&kubernetes, &it))
    };
    let all = |type_: &str| ["ClusterNotFound", "ClusterNotFound", "PolicyNotFound"].map(|it| format!("{type_} {it}"));
    let status_writes_in = async |seconds| {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        kubernetes.writes().iter().filter(|write| write.ends_with("/status")).count()
    };
    let first = Running::start(kubernetes.clone(), context.clone());
    assert_eq!((status_writes_in(30).await, seen()), (3, all("Reconciling")));
    drop(first);
    let _restarted = Running::start(kubernetes.clone(), context);
    assert_eq!((status_writes_in(28).await, seen()), (0, all("Reconciling")));
    assert_eq!((status_writes_in(9).await, seen()), (3, all("Stalled")));
    assert_eq!(status_writes_in(120).await, 0);
}

#[tokio::test]
async fn policy_that_names_another_cluster_is_disabled_in_the_first() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    let running = Running::start(kubernetes, context);
    running.until_reported("shop/a", ENFORCED).await;
    apply(&running.kubernetes, "shop/a", "other", 1);
    running.until_reported("shop/a", "Accepted=False ClusterNotFound, Enforced=False ClusterNotFound").await;
    let is_disabled = |it: &FakeKubernetes| (it.policy_spec("shop/a")["enforcement"] == "Disabled").then_some(());
    running.kubernetes.until("the policy to be disabled", is_disabled).await;
}

#[tokio::test]
async fn policies_of_any_number_of_missing_clusters_share_one_task() {
    let (kubernetes, context) = serving().await;
    let names: Vec<_> = (0..50).map(|number| format!("shop/p{number}")).collect();
    for (number, name) in names.iter().enumerate() {
        apply(&kubernetes, name, &format!("wrong{number}"), 1);
    }
    let (mut controller, changes) = PolicyController::new(context);
    let is_reported = |kubernetes: &FakeKubernetes| {
        names.iter().all(|name| conditions(kubernetes, name).contains("ClusterNotFound")).then_some(())
    };
    tokio::select! {
        ended = controller.follow(changes) => panic!("{ended:?}"),
        () = kubernetes.until("all to be reported", is_reported) => {}
    }
    assert_eq!(controller.tasks.len(), 3, "one for the cluster that exists, one for all others, and one for gateways");
}

#[tokio::test]
async fn cluster_whose_request_hangs_delays_no_other() {
    let (kubernetes, context) = serving().await;
    let mut silent = bootstrapped("s");
    silent["metadata"]["name"] = "silent".into();
    kubernetes.put(&CLUSTER.replace("edge", "silent"), silent);
    let status = format!("PATCH {}/status", path("shop/waits"));
    kubernetes.respond_once(&status, 0, serde_json::Value::Null);
    apply(&kubernetes, "shop/waits", "silent", 1);
    let running = Running::start(kubernetes, context);
    running.kubernetes.until("the request", |kubernetes| kubernetes.writes().contains(&status).then_some(())).await;
    apply(&running.kubernetes, "shop/a", "edge", 1);
    running.until_reported("shop/a", ENFORCED).await;
    assert_eq!(conditions(&running.kubernetes, "shop/waits"), "nothing");
}

#[tokio::test]
async fn operator_of_some_namespaces_reads_the_labels_of_tenants() {
    let (kubernetes, context) = serving().await;
    let tenant = json!({ "namespaceSelector": { "matchLabels": { "team": "web" } }, "domains": ["default"] });
    kubernetes.change(CLUSTER, &json!({ "spec": { "tenants": [tenant] } }));
    let site = json!({ "metadata": { "name": "site", "labels": { "team": "web" } } });
    kubernetes.respond_once("GET /api/v1/namespaces/site?", 200, site);
    apply(&kubernetes, "site/a", "shop/edge", 1);
    let namespaces = vec!["shop".to_owned(), "site".to_owned()];
    Running::start(kubernetes, Context { namespaces, ..context }).until_reported("site/a", ENFORCED).await;
}

const UNSUPPORTED: &str = "Accepted=False Unsupported, Enforced=False Unsupported";

fn message(kubernetes: &FakeKubernetes, name: &str) -> String {
    kubernetes.get(&path(name)).unwrap()["status"]["conditions"][0]["message"].to_string()
}

#[tokio::test]
async fn policy_with_unknown_fields_is_reported_once_until_corrected() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    kubernetes.change(&path("shop/a"), &json!({ "spec": { "onUnavailable": "Perhaps", "newer": true } }));
    let running = Running::start(kubernetes, context);
    running.until_reported("shop/a", UNSUPPORTED).await;
    let message = message(&running.kubernetes, "shop/a");
    assert!(message.contains("Perhaps") && message.contains("spec.newer") && message.contains("upgrade"), "{message}");
    running.kubernetes.writes();
    apply(&running.kubernetes, "shop/b", "edge", 1);
    running.until_reported("shop/b", ENFORCED).await;
    assert!(!running.kubernetes.writes().contains(&format!("PATCH {}/status", path("shop/a"))), "it is reported once");
    apply(&running.kubernetes, "shop/a", "edge", 1);
    running.until_reported("shop/a", ENFORCED).await;
}

#[tokio::test]
async fn policy_with_an_invalid_cluster_ref_stays_in_force() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    kubernetes.set_policies("operator", &[kubernetes.get(&path("shop/a")).unwrap()]);
    kubernetes.change(&path("shop/a"), &json!({ "spec": { "clusterRef": "edge" } }));
    let running = Running::start(kubernetes, context);
    running.until_reported("shop/a", "Accepted=False Invalid, Enforced=False Invalid").await;
    let message = message(&running.kubernetes, "shop/a");
    assert!(message.contains("spec.clusterRef"), "{message}");
    apply(&running.kubernetes, "shop/b", "edge", 2);
    running.until_reported("shop/b", ENFORCED).await;
    running.until_policies_are(&[("shop/a", 1), ("shop/b", 2)]).await;
}

#[tokio::test]
async fn defaults_of_a_newer_crd_change_no_policies_and_cost_no_requests() {
    let (kubernetes, context) = serving().await;
    let names: Vec<_> = (0..100).map(|number| format!("shop/p{number:03}")).collect();
    for name in &names {
        apply(&kubernetes, name, "edge", 1);
    }
    let first = Running::start(kubernetes.clone(), context.clone());
    for name in &names {
        first.until_reported(name, ENFORCED).await;
    }
    drop(first);
    let policies = kubernetes.policies();
    // The API server adds a default for a new field to unchanged objects, while the operator is still the old one.
    kubernetes.defaults("quotapolicies", json!({ "newer": { "mode": "Off" } }));
    kubernetes.defaults("ratelimitclusters", json!({ "newer": true }));
    kubernetes.writes();
    kubernetes.reads();
    let _second = Running::start(kubernetes.clone(), context);
    apply(&kubernetes, "shop/q", "edge", 1);
    kubernetes
        .until("the new policy to be reported", |kubernetes| {
            (conditions(kubernetes, "shop/q") == UNSUPPORTED).then_some(())
        })
        .await;
    assert_eq!(kubernetes.policies(), policies, "the existing policies are unchanged");
    assert!(names.iter().all(|name| conditions(&kubernetes, name) == ENFORCED));
    let of_policies = |requests: Vec<String>| -> Vec<String> {
        requests.into_iter().filter(|request| request.contains("/quotapolicies/")).collect()
    };
    assert_eq!(of_policies(kubernetes.writes()), [format!("PATCH {}/status", path("shop/q"))]);
    assert_eq!(of_policies(kubernetes.reads()), [""; 0]);
    // If the policy is deleted, the cluster removes it. If it changes, it waits for an operator that supports it.
    kubernetes.remove(&path("shop/p000"));
    kubernetes
        .until("the policy to be removed", |kubernetes| {
            (kubernetes.policies().1.len() == policies.1.len() - 1).then_some(())
        })
        .await;
    apply(&kubernetes, "shop/p001", "edge", 9);
    kubernetes
        .until("the policy to be rejected", |kubernetes| {
            (conditions(kubernetes, "shop/p001") == UNSUPPORTED).then_some(())
        })
        .await;
    assert!(message(&kubernetes, "shop/p001").contains("The previous version stays in force"));
}

#[tokio::test]
async fn controller_stops_on_request() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "edge", 1);
    let (stop, stopping) = watch::channel(false);
    let running = tokio::spawn(run(context, stopping));
    kubernetes
        .until("the policy to be enforced", |kubernetes| (conditions(kubernetes, "shop/a") == ENFORCED).then_some(()))
        .await;
    stop.send_replace(true);
    within("the operator to end", running).await.unwrap().unwrap();
}

/// Of two namespaces, `gone` cannot be listed this many times.
async fn one_forbidden(times: usize) -> (FakeKubernetes, Context) {
    let (kubernetes, context) = serving().await;
    for _ in 0..times {
        for list in [
            "apis/quorate.dev/v1alpha1/namespaces/gone/quotapolicies",
            "apis/quorate.dev/v1alpha1/namespaces/gone/ratelimitclusters",
            "api/v1/namespaces/gone/pods",
        ] {
            kubernetes.respond_once(&format!("GET /{list}?"), 403, failure(403, "Forbidden"));
        }
    }
    kubernetes.change(CLUSTER, &json!({ "spec": { "allowedNamespaces": ["gone"] } }));
    apply(&kubernetes, "gone/b", "shop/edge", 2);
    kubernetes.set_policies("operator", &[kubernetes.get(&path("gone/b")).unwrap()]);
    (kubernetes, Context { namespaces: vec!["gone".to_owned(), "shop".to_owned()], ..context })
}

#[tokio::test]
async fn policies_of_a_forbidden_namespace_stay_in_force() {
    let (kubernetes, context) = one_forbidden(100).await;
    apply(&kubernetes, "shop/c", "gone/other", 1);
    let running = Running::start(kubernetes, context);
    apply(&running.kubernetes, "shop/a", "edge", 1);
    running.until_reported("shop/a", ENFORCED).await;
    running.until_policies_are(&[("gone/b", 2), ("shop/a", 1)]).await;
    let other = running.kubernetes.get(&path("shop/c")).unwrap();
    assert!(other["status"].is_null(), "it is unknown whether that cluster exists: {other}");
}

#[tokio::test]
async fn namespace_that_can_be_listed_again_is_reconciled_again() {
    let (kubernetes, context) = one_forbidden(1).await;
    let running = Running::start(kubernetes, context);
    running.until_reported("gone/b", ENFORCED).await;
    running.kubernetes.remove(&path("gone/b"));
    running.until_policies_are(&[]).await;
}

#[tokio::test]
async fn policies_of_an_unwatched_namespace_are_kept_while_admitted() {
    let (kubernetes, context) = serving().await;
    kubernetes.change(CLUSTER, &json!({ "spec": { "allowedNamespaces": ["old"] } }));
    kubernetes.change(CLUSTER, &json!({ "status": { "policies": { "clusterId": "c1" } } }));
    apply(&kubernetes, "old/b", "shop/edge", 2);
    kubernetes.set_policies("operator", &[kubernetes.get(&path("old/b")).unwrap()]);
    let running = Running::start(kubernetes, Context { namespaces: vec!["shop".to_owned()], ..context });
    apply(&running.kubernetes, "shop/a", "edge", 1);
    running.until_reported("shop/a", ENFORCED).await;
    running.until_policies_are(&[("old/b", 2), ("shop/a", 1)]).await;
    running
        .kubernetes
        .change(CLUSTER, &json!({ "metadata": { "generation": 2 }, "spec": { "allowedNamespaces": [] } }));
    let is_disabled = |it: &FakeKubernetes| (it.policy_spec("old/b")["enforcement"] == "Disabled").then_some(());
    running.kubernetes.until("the policy to be disabled", is_disabled).await;
}

#[tokio::test]
async fn policy_of_an_unwatched_cluster_is_reported_as_not_managed() {
    let (kubernetes, context) = serving().await;
    apply(&kubernetes, "shop/a", "old/edge", 1);
    let accepted = json!({
        "type": "Accepted", "status": "True", "reason": "Valid", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"
    });
    kubernetes.change(&path("shop/a"), &json!({ "status": { "observedGeneration": 1, "conditions": [accepted] } }));
    let running = Running::start(kubernetes, Context { namespaces: vec!["shop".to_owned()], ..context });
    running.until_reported("shop/a", "Accepted=Unknown NotManaged, Enforced=Unknown NotManaged").await;
}

#[tokio::test]
async fn panic_in_a_reconciler_stops_the_controller_with_a_reason() {
    let (_kubernetes, context) = serving().await;
    let (mut controller, changes) = PolicyController::new(context);
    controller.tasks.spawn(async { panic!("out of bounds") });
    let why = within("the operator to stop", controller.follow(changes)).await.unwrap_err();
    assert!(why.contains("QuotaPolicies") && why.contains("out of bounds"), "{why}");
}
