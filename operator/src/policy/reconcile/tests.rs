//! Reconciliations with an API server and nodes in memory.

use serde_json::{Value, json};

use super::super::inbox::{Notifier, inbox};
use super::super::policies::push::OTHERS_AFTER;
use super::super::status_writer::WRITES_IN_A_ROW;
use super::*;
use crate::testing::policies::{
    CLUSTER, ENFORCED, ManualCache, apply, bootstrapped, conditions, large_spec, node, path, sent, serving,
};
use crate::testing::{FakeKubernetes, failure, within};

mod absence;
mod accounts;
mod cost;
mod grace_time;
mod overrides;
mod slips;
mod unreachable;
mod use_events;

/// The reconciler of `shop/edge` and its Kubernetes.
struct PolicyScene {
    kubernetes: FakeKubernetes,
    reconciler: PolicyReconciler,
    cache: ManualCache,
    notifier: Notifier,
    inbox: Inbox,
}

fn edge() -> ClusterKey {
    ClusterKey { namespace: "shop".to_owned(), name: "edge".to_owned() }
}

impl PolicyScene {
    async fn new() -> Self {
        let (kubernetes, context) = serving().await;
        Self::of(kubernetes, context)
    }

    fn of(kubernetes: FakeKubernetes, context: Context) -> Self {
        let cache = ManualCache::new();
        let (notifier, inbox) = inbox();
        let reconciler = PolicyReconciler::new(edge(), context, Arc::clone(&cache.cache));
        Self { kubernetes, reconciler, cache, notifier, inbox }
    }

    /// These policies are in force, with these limits.
    async fn enforcing(policies: &[(&str, i64)]) -> Self {
        let mut scene = Self::new().await;
        for (name, limit) in policies {
            apply(&scene.kubernetes, name, "edge", *limit);
        }
        assert!(scene.reconcile().await);
        scene.kubernetes.writes();
        scene
    }

    /// The operator restarts, and knows only what the objects contain.
    fn restarted(self) -> Self {
        Self::of(self.kubernetes, self.reconciler.context)
    }

    /// Reconciles once with the current objects.
    async fn reconcile(&mut self) -> bool {
        self.notifier.add(self.cache.refresh(&self.kubernetes));
        self.reconcile_with_a_late_watch().await
    }

    /// Reconciles once with the objects from before the last reconciliation.
    async fn reconcile_with_a_late_watch(&mut self) -> bool {
        within("a reconciliation", Box::pin(self.reconciler.reconcile(&mut self.inbox))).await
    }

    fn change_cluster(&self, change: &Value) {
        self.kubernetes.change(CLUSTER, change);
        self.notifier.wake_for_all();
    }

    /// Changes the response of all nodes.
    fn change_nodes(&self, change: impl Fn(&mut Value)) {
        for ordinal in 0..3 {
            let mut answer = node(ordinal);
            change(&mut answer);
            self.kubernetes.set_node(ordinal, Some(answer));
        }
    }

    /// `status.policies` of the cluster.
    fn summary(&self) -> Value {
        self.kubernetes.get(CLUSTER).unwrap()["status"]["policies"].clone()
    }

    /// The operator's policies in the cluster.
    fn policies(&self) -> Vec<(String, i64)> {
        let mut policies = self.kubernetes.policies().1;
        policies.retain(|(name, _)| name != "quorate/default");
        policies
    }

    /// The writes to policies and nodes.
    fn writes(&self) -> Vec<String> {
        let mut writes = self.kubernetes.writes();
        writes.retain(|write| !write.contains("ratelimitclusters"));
        writes
    }

    fn conditions(&self, name: &str) -> String {
        conditions(&self.kubernetes, name)
    }

    fn message(&self, name: &str) -> String {
        let policy = self.kubernetes.get(&path(name)).unwrap();
        policy["status"]["conditions"][0]["message"].as_str().unwrap().to_owned()
    }

    fn pushes(writes: &[String]) -> usize {
        writes.iter().filter(|write| write.ends_with("/v1/policies:apply")).count()
    }
}

fn limits(policies: &[(&str, i64)]) -> Vec<(String, i64)> {
    policies.iter().map(|(name, limit)| ((*name).to_owned(), *limit)).collect()
}

#[tokio::test]
async fn new_policies_are_sent_as_one_set_and_each_is_reported_once() {
    let mut scene = PolicyScene::new().await;
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/a", 1), ("shop/b", 2)]));
    assert_eq!([scene.conditions("shop/a"), scene.conditions("shop/b")], [ENFORCED, ENFORCED]);
    let writes = scene.writes();
    assert_eq!((PolicyScene::pushes(&writes), writes.len()), (1, 3), "{writes:#?}");
    let cluster = scene.kubernetes.get(CLUSTER).unwrap();
    assert_eq!(cluster["status"]["policies"], json!({ "enforced": "2/2", "revision": 2, "clusterId": "c1" }));
}

#[tokio::test]
async fn unchanged_policies_cause_no_writes_even_with_a_late_watch() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    assert!(scene.reconcile_with_a_late_watch().await);
    assert_eq!(scene.kubernetes.writes(), [""; 0], "the watch has not returned the written status yet");
    assert!(scene.reconcile().await);
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
}

#[tokio::test]
async fn restarted_operator_sends_and_writes_nothing() {
    let mut restarted = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await.restarted();
    assert!(restarted.reconcile().await);
    assert_eq!(restarted.kubernetes.writes(), [""; 0]);
}

#[tokio::test]
async fn denied_requests_of_all_nodes_are_summed_and_rounded() {
    let mut scene = PolicyScene::new().await;
    for (ordinal, count) in [(0, 4), (1, 0), (2, 3)] {
        scene.kubernetes.set_denied(ordinal, &[("shop/a", count)]);
    }
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    apply(&scene.kubernetes, "shop/b", "edge", 1);
    assert!(scene.reconcile().await);
    let denied = |name| scene.kubernetes.get(&path(name)).unwrap()["status"]["deniedRequests"].clone();
    assert_eq!((denied("shop/a"), denied("shop/b")), (5.into(), 0.into()));
    let text = |name| scene.kubernetes.get(&path(name)).unwrap()["status"]["denied"].clone();
    assert_eq!((text("shop/a"), text("shop/b")), ("5+".into(), "0".into()));
}

#[tokio::test]
async fn restarted_operator_without_responses_reports_only_changes() {
    let mut restarted = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await.restarted();
    apply(&restarted.kubernetes, "shop/b", "edge", 3);
    for ordinal in 0..3 {
        restarted.kubernetes.set_node(ordinal, None);
    }
    assert!(!restarted.reconcile().await);
    assert_eq!(restarted.conditions("shop/a"), ENFORCED, "no node has reported a change");
    assert_eq!(restarted.conditions("shop/b"), "Accepted=Unknown NotSent, Enforced=False NotSent");
    assert_eq!(restarted.writes(), [format!("PATCH {}/status", path("shop/b"))]);
}

#[tokio::test]
async fn deleted_policy_is_removed_from_the_cluster() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.remove(&path("shop/a"));
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/b", 2)]));
    assert_eq!(PolicyScene::pushes(&scene.writes()), 1);
    scene.kubernetes.remove(&path("shop/b"));
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), []);
}

#[tokio::test]
async fn changed_policy_is_reported_with_its_new_generation() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 3), ("shop/b", 2)]).await;
    apply(&scene.kubernetes, "shop/a", "edge", 9);
    assert!(scene.reconcile().await);
    assert_eq!(
        (scene.policies(), scene.conditions("shop/a")),
        (limits(&[("shop/a", 9), ("shop/b", 2)]), ENFORCED.to_owned())
    );
    assert_eq!(scene.writes().len(), 2, "the other policy is unchanged");
}

#[tokio::test]
async fn policies_removed_or_changed_by_others_are_restored() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.set_policies("operator", &[]);
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/a", 1), ("shop/b", 2)]));
    let mut other = scene.kubernetes.get(&path("shop/a")).unwrap();
    other["spec"]["limits"][0]["limit"] = 99.into();
    scene.kubernetes.set_policies("operator", &[other]);
    assert!(scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/a", 1), ("shop/b", 2)]));
}

#[tokio::test]
async fn policy_with_the_name_of_another_owners_policy_waits() {
    let mut scene = PolicyScene::new().await;
    let mut theirs = scene.kubernetes.get(CLUSTER).unwrap();
    theirs["metadata"] = json!({ "name": "a", "namespace": "shop" });
    theirs["spec"] = json!({ "limits": [{ "name": "l", "algorithm": "FixedWindow", "limit": 7, "window": "1s" }] });
    scene.kubernetes.set_policies("api", &[theirs]);
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    scene.reconcile().await;
    assert_eq!(scene.policies(), limits(&[("shop/a", 7), ("shop/b", 2)]));
    assert_eq!(scene.conditions("shop/a"), "Accepted=False OwnedElsewhere, Enforced=False OwnedElsewhere");
    assert_eq!(scene.conditions("shop/b"), ENFORCED);
    scene.kubernetes.set_policies("api", &[]);
    assert!(scene.reconcile().await);
    assert_eq!((scene.policies()[0].1, scene.conditions("shop/a")), (1, ENFORCED.to_owned()));
}

#[tokio::test]
async fn policy_of_a_paused_cluster_is_not_sent_and_reports_it() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    scene.kubernetes.change(CLUSTER, &json!({ "spec": { "paused": true } }));
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    assert!(!scene.reconcile().await);
    assert_eq!((scene.policies(), scene.conditions("shop/a")), (limits(&[("shop/a", 1)]), ENFORCED.to_owned()));
    assert_eq!(scene.conditions("shop/b"), "Accepted=Unknown NotSent, Enforced=False NotSent");
    assert!(scene.message("shop/b").contains("spec.paused"), "{}", scene.message("shop/b"));
}

#[tokio::test]
async fn policy_rejected_by_nodes_is_sent_again_to_a_new_version() {
    let mut scene = PolicyScene::new().await;
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    let words = json!({ "error": "no", "faults": [{ "path": "policies[1].spec.limits[0]", "message": "is unknown" }] });
    scene.kubernetes.respond_once("POST node", 400, words);
    scene.reconcile().await;
    assert_eq!((scene.policies(), scene.conditions("shop/a")), (limits(&[("shop/a", 1)]), ENFORCED.to_owned()));
    assert_eq!(scene.conditions("shop/b"), "Accepted=False Unsupported, Enforced=False Unsupported");
    assert!(scene.message("shop/b").contains("spec.limits[0]: is unknown"), "{}", scene.message("shop/b"));
    scene.writes();
    scene.reconcile().await;
    assert_eq!(PolicyScene::pushes(&scene.writes()), 0, "the nodes would reject it again");
    for ordinal in 0..3 {
        let mut newer = node(ordinal);
        for member in newer["members"].as_array_mut().unwrap() {
            member["version"] = "0.2.0".into();
        }
        scene.kubernetes.set_node(ordinal, Some(newer));
    }
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/b"), ENFORCED);
}

#[tokio::test]
async fn policy_is_enforced_only_after_a_lagging_member_applied_it() {
    let mut scene = PolicyScene::new().await;
    let lags = |revision: u64| {
        for ordinal in 0..3 {
            let mut answer = node(ordinal);
            answer["members"][2]["appliedRevision"] = revision.into();
            scene.kubernetes.set_node(ordinal, Some(answer));
        }
    };
    lags(1);
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    lags(1);
    assert!(!scene.reconcile().await);
    assert_eq!(scene.conditions("shop/a"), "Accepted=True Valid, Enforced=False Spreading, 2/3");
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, Some(node(ordinal)));
    }
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/a"), ENFORCED);
}

#[tokio::test]
async fn enforced_policy_keeps_its_status_while_no_pod_responds() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    for ordinal in 0..3 {
        scene.kubernetes.set_node(ordinal, None);
    }
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    assert!(!scene.reconcile().await);
    assert_eq!(scene.conditions("shop/a"), ENFORCED);
    assert_eq!(scene.conditions("shop/b"), "Accepted=Unknown NotSent, Enforced=False NotSent");
}

#[tokio::test]
async fn status_that_could_not_be_written_is_retried() {
    let mut scene = PolicyScene::new().await;
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    scene.kubernetes.respond_once(&format!("PATCH {}/status", path("shop/a")), 500, failure(500, "InternalError"));
    assert!(!scene.reconcile().await);
    assert_eq!(scene.conditions("shop/a"), "nothing");
    assert!(scene.reconcile().await);
    assert_eq!((scene.conditions("shop/a"), scene.kubernetes.policies().0), (ENFORCED.to_owned(), 2));
}

#[tokio::test]
async fn cluster_recreated_unnoticed_gets_its_summary_again() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    scene.kubernetes.put(CLUSTER, bootstrapped("another"));
    assert!(scene.reconcile().await);
    assert_eq!(scene.kubernetes.get(CLUSTER).unwrap()["status"]["policies"]["enforced"], "1/1");
}

#[tokio::test]
async fn pods_of_another_cluster_at_the_same_addresses_get_nothing() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    for ordinal in 0..3 {
        let mut other = node(ordinal);
        other["clusterId"] = "c2".into();
        scene.kubernetes.set_node(ordinal, Some(other));
    }
    apply(&scene.kubernetes, "shop/b", "edge", 2);
    assert!(!scene.reconcile().await);
    assert_eq!(scene.policies(), limits(&[("shop/a", 1)]));
    assert!(scene.message("shop/b").contains("belongs to another cluster"), "{}", scene.message("shop/b"));
}

#[tokio::test]
async fn policy_of_a_cluster_without_bootstrap_waits_and_reports_it() {
    let mut scene = PolicyScene::new().await;
    let mut cluster = bootstrapped("u");
    cluster["status"] = json!({});
    scene.kubernetes.put(CLUSTER, cluster);
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    assert!(!scene.reconcile().await);
    assert!(scene.message("shop/a").contains("not bootstrapped yet"), "{}", scene.message("shop/a"));
    scene.kubernetes.put(CLUSTER, bootstrapped("u"));
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/a"), ENFORCED);
}

#[tokio::test]
async fn enforced_policy_that_becomes_invalid_stays_in_force() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.change(&path("shop/a"), &json!({ "spec": { "onUnavailable": "Perhaps" } }));
    apply(&scene.kubernetes, "shop/b", "edge", 3);
    scene.reconcile().await;
    assert_eq!(scene.policies(), limits(&[("shop/a", 1), ("shop/b", 3)]));
}

#[tokio::test]
async fn policy_with_unknown_fields_stays_in_force_unchanged() {
    let scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.change(&path("shop/a"), &json!({ "spec": { "newer": true } }));
    scene
        .kubernetes
        .set_policies("operator", &["shop/a", "shop/b"].map(|name| scene.kubernetes.get(&path(name)).unwrap()));
    let before = scene.kubernetes.policy_spec("shop/a");
    assert_eq!(before["newer"], true);
    let mut older = scene.restarted();
    apply(&older.kubernetes, "shop/b", "edge", 3);
    older.reconcile().await;
    assert_eq!(older.policies(), limits(&[("shop/a", 1), ("shop/b", 3)]));
    assert_eq!(older.kubernetes.policy_spec("shop/a"), before);
    older.kubernetes.remove(&path("shop/a"));
    older.reconcile().await;
    assert_eq!(older.policies(), limits(&[("shop/b", 3)]), "a deleted policy is removed");
}

#[tokio::test]
async fn newer_limiters_that_return_more_fields_are_sent_the_set_once() {
    let scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.add_to_policies(json!({ "newer": true }));
    let revision = scene.kubernetes.policies().0;
    let mut older = scene.restarted();
    assert!(older.reconcile().await);
    assert_eq!(
        (PolicyScene::pushes(&older.kubernetes.writes()), older.kubernetes.policies().0),
        (1, revision),
        "the unchanged revision confirms all policies"
    );
    assert!(older.reconcile().await);
    assert_eq!(older.kubernetes.writes(), [""; 0]);
    apply(&older.kubernetes, "shop/b", "edge", 3);
    assert!(older.reconcile().await);
    assert_eq!((older.conditions("shop/a"), older.conditions("shop/b")), (ENFORCED.to_owned(), ENFORCED.to_owned()));
    assert_eq!(older.policies(), limits(&[("shop/a", 1), ("shop/b", 3)]));
}

#[tokio::test]
async fn kept_policy_that_nodes_reject_stops_the_update_and_is_not_lost() {
    let scene = PolicyScene::enforcing(&[("shop/a", 1), ("shop/b", 2)]).await;
    scene.kubernetes.change(&path("shop/a"), &json!({ "spec": { "newer": true } }));
    scene
        .kubernetes
        .set_policies("operator", &["shop/a", "shop/b"].map(|name| scene.kubernetes.get(&path(name)).unwrap()));
    let mut older = scene.restarted();
    apply(&older.kubernetes, "shop/b", "edge", 3);
    let words = json!({ "error": "no", "faults": [{ "path": "policies[0].spec.newer", "message": "is unknown" }] });
    older.kubernetes.respond_once("POST node", 400, words);
    assert!(!older.reconcile().await);
    assert_eq!(older.policies(), limits(&[("shop/a", 1), ("shop/b", 2)]));
    assert_eq!(PolicyScene::pushes(&older.kubernetes.writes()), 1, "the same set would be rejected again");
    older.reconcile().await;
    assert_eq!(older.policies(), limits(&[("shop/a", 1), ("shop/b", 3)]));
}

#[tokio::test]
async fn other_pods_are_called_when_the_last_responder_is_silent() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    let answered = scene.reconciler.pusher.responder.as_ref().unwrap().pod.clone();
    let others = (0..3_u8).filter(|ordinal| format!("edge-{ordinal}") != answered);
    let [first, second] = others.collect::<Vec<_>>()[..] else { panic!("three pods") };
    for ordinal in [first, second] {
        scene.kubernetes.set_node(ordinal, None);
    }
    assert!(scene.reconcile().await);
    assert_eq!(scene.reconciler.pusher.responder.as_ref().unwrap().pod, answered);
    scene.kubernetes.set_node(answered.as_bytes()[5] - b'0', None);
    scene.kubernetes.set_node(second, Some(node(second)));
    assert!(scene.reconcile().await);
    assert_eq!(scene.reconciler.pusher.responder.as_ref().unwrap().pod, format!("edge-{second}"));
}

#[tokio::test]
async fn policies_are_not_reported_as_enforced_once_a_lost_quorum_lasts() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    let columns = |kubernetes: &FakeKubernetes| {
        let [policy, cluster] = [&path("shop/a"), CLUSTER].map(|path| kubernetes.get(path).unwrap()["status"].take());
        json!([policy["enforcedOn"], cluster["policies"]["enforced"]])
    };
    (0..3).for_each(|ordinal| scene.kubernetes.set_node(ordinal, None));
    scene.reconcile().await;
    assert_eq!(columns(&scene.kubernetes), json!(["3/3", "1/1"]), "an election causes no writes");
    tokio::time::pause();
    tokio::time::advance(SETTLED).await;
    tokio::time::resume();
    scene.reconcile().await;
    assert_eq!(columns(&scene.kubernetes), json!([null, "0/1"]));
    (0..3).for_each(|ordinal| scene.kubernetes.set_node(ordinal, Some(node(ordinal))));
    scene.reconcile().await;
    assert_eq!(columns(&scene.kubernetes), json!(["3/3", "1/1"]));
}

#[tokio::test]
async fn last_responder_is_called_alone() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    let mut reads = None;
    for _ in 0..20 {
        scene.kubernetes.reads();
        let begun = Instant::now();
        assert!(scene.reconcile().await);
        // If the machine was slow, the reconciler may also have called the other pods.
        if begun.elapsed() < OTHERS_AFTER {
            reads = Some(scene.kubernetes.reads());
            break;
        }
    }
    let reads = reads.expect("one of twenty reconciliations is fast");
    let answered = &scene.reconciler.pusher.responder.as_ref().unwrap().pod;
    assert_eq!(reads, [format!("{} /v1/cluster", answered.replace("edge-", "node "))]);
}

#[tokio::test]
async fn new_changes_interrupt_the_writing_of_many_statuses() {
    let mut scene = PolicyScene::new().await;
    for number in 0..(WRITES_IN_A_ROW + 20) {
        apply(&scene.kubernetes, &format!("shop/p{number}"), "edge", 1);
    }
    scene.cache.refresh(&scene.kubernetes);
    // A task that has to stop is interrupted like one with new changes.
    let (_, mut interrupting) = inbox();
    assert!(!scene.reconciler.reconcile(&mut interrupting).await);
    let statuses = scene.writes().iter().filter(|write| write.starts_with("PATCH")).count();
    assert_eq!(statuses, WRITES_IN_A_ROW);
    assert!(scene.reconcile().await);
    assert_eq!(scene.writes().len(), 20, "nothing is sent or written twice");
}

#[tokio::test]
async fn summary_of_changing_policies_is_written_occasionally() {
    let mut scene = PolicyScene::new().await;
    let enforced = |text: &str| PoliciesStatus { enforced: Some(text.to_owned()), ..PoliciesStatus::default() };
    let shown = |scene: &PolicyScene| scene.kubernetes.get(CLUSTER).unwrap()["status"]["policies"]["enforced"].clone();
    for (text, is_steady, expected) in [("1/9", false, "1/9"), ("2/9", false, "1/9"), ("9/9", true, "9/9")] {
        let cluster = serde_json::from_value(scene.kubernetes.get(CLUSTER).unwrap()).unwrap();
        scene.reconciler.cluster_status.write(&scene.reconciler.context, &cluster, enforced(text), is_steady).await;
        assert_eq!(shown(&scene), expected);
    }
}

#[tokio::test]
async fn set_that_is_too_large_for_the_nodes_is_sent_without_the_largest() {
    let mut scene = PolicyScene::enforcing(&[("shop/a", 1)]).await;
    apply(&scene.kubernetes, "shop/a", "edge", 20);
    apply(&scene.kubernetes, "shop/large", "edge", 1);
    scene.kubernetes.change(&path("shop/large"), &json!({ "spec": large_spec() }));
    scene.kubernetes.respond_once("POST node", 413, json!({ "error": "too many bytes" }));
    assert!(scene.reconcile().await);
    assert_eq!((scene.policies(), scene.conditions("shop/a")), (limits(&[("shop/a", 20)]), ENFORCED.to_owned()));
    assert_eq!(scene.conditions("shop/large"), "Accepted=False TooMany, Enforced=False TooMany");
    scene.kubernetes.remove(&path("shop/a"));
    assert!(!scene.reconcile().await, "the deletion has freed capacity");
    assert!(scene.reconcile().await);
    assert_eq!(scene.conditions("shop/large"), ENFORCED);
}

#[tokio::test]
async fn policy_that_waits_for_an_upgrade_holds_up_no_other() {
    let mut scene = PolicyScene::new().await;
    apply(&scene.kubernetes, "shop/a", "edge", 1);
    apply(&scene.kubernetes, "shop/leased", "edge", 1);
    scene.kubernetes.change(&path("shop/leased"), &json!({ "spec": { "consistency": "Leased" } }));
    for _ in 0..2 {
        scene.kubernetes.respond_once("POST node", 503, json!({ "error": "older members" }));
        assert!(!scene.reconcile().await);
    }
    assert_eq!((scene.policies(), scene.conditions("shop/a")), (limits(&[("shop/a", 1)]), ENFORCED.to_owned()));
    assert!(scene.message("shop/leased").contains("older members"), "{}", scene.message("shop/leased"));
}

#[tokio::test]
async fn policies_that_need_version_0_3_are_refused_alone_until_the_upgrade() {
    let mut scene = PolicyScene::new().await;
    scene.kubernetes.set_versions(["0.2.0", "0.3.0", "0.3.0"]);
    let month = json!({ "limits": [{ "name": "m", "algorithm": "CalendarWindow", "limit": 2, "period": "Month" }] });
    let suffix = json!({ "match": [{ "key": "host", "suffix": ".example.com" }] });
    for (name, spec) in
        [("shop/leased", json!({ "consistency": "Leased" })), ("shop/month", month), ("shop/suffix", suffix)]
    {
        apply(&scene.kubernetes, name, "edge", 1);
        scene.kubernetes.change(&path(name), &json!({ "spec": spec }));
    }
    assert!(scene.reconcile().await);
    assert_eq!(
        (scene.policies(), scene.conditions("shop/leased")),
        (limits(&[("shop/leased", 1)]), ENFORCED.to_owned())
    );
    for name in ["shop/month", "shop/suffix"] {
        assert_eq!(scene.conditions(name), "Accepted=False Unsupported, Enforced=False Unsupported");
        assert!(scene.message(name).contains("runs version 0.2.0"), "{}", scene.message(name));
    }
    scene.kubernetes.set_versions(["0.3.0"; 3]);
    assert!(scene.reconcile().await);
    assert_eq!([scene.conditions("shop/month"), scene.conditions("shop/suffix")], [ENFORCED; 2]);
}
