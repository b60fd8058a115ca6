//! Policies are enforced within a second, confirmed by every node, and restored when another client changes them.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _};
use kube::api::{DeleteParams, ListParams};
use quorate_api::http::{Owner, PolicySet};
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{documented_duration, figure, pause, poll_every};
use quorate_kubernetes_tests::admin::administrator;
use quorate_kubernetes_tests::commands::{kubectl, operator_metric};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{HTTP_PORT, cluster, has_condition, policy};
use serde_json::json;

/// How often a policy is created, changed and deleted.
const ROUNDS: usize = 20;
/// The number of policies on one cluster.
const MANY: usize = 2000;
/// The maximum number of writes to a policy's status if nothing else happens to it.
const STATUS_WRITES_MAX: usize = 2;

pub async fn policy_created_changed_and_deleted_is_in_force_within_a_second(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("policies").await;
    namespace.create_cluster(TIMEOUT, 3).await;
    let mut client = Client::new(namespace.service("edge").await);
    let (mut created, mut changed, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        let (name, id) = (format!("round{round}"), format!("r{round}-client"));
        let started = Instant::now();
        namespace.apply(&policy(&name, "edge", &format!("r{round}-"), 3, "1h")).await;
        namespace.wait_until_enforced(TIMEOUT, &name).await;
        created.push(started.elapsed());
        for expected in [Outcome::Admitted, Outcome::Admitted, Outcome::Admitted, Outcome::Denied] {
            assert_eq!(client.increment(&id).await, expected, "round {round}");
        }

        let started = Instant::now();
        namespace.apply(&policy(&name, "edge", &format!("r{round}-"), 5, "1h")).await;
        namespace.wait_until_enforced(TIMEOUT, &name).await;
        changed.push(started.elapsed());
        let left = client.check(&id).await.unwrap().remaining_quota;
        assert_eq!(left, Some(2), "of 5 hits 3 were used before the limit was raised; round {round}");

        if round == ROUNDS - 1 {
            println!("$ kubectl get quotapolicies\n{}", namespace.kubectl("get quotapolicies").trim_end());
            println!(
                "$ kubectl get quotapolicies -o wide\n{}",
                namespace.kubectl("get quotapolicies --output wide").trim_end()
            );
        }
        let started = Instant::now();
        namespace.delete("QuotaPolicy", &name).await;
        eventually(TIMEOUT, "the policy is no longer enforced", async || {
            let left = client.check(&id).await?.remaining_quota;
            if left == Some(2) { Err("still enforced".to_owned()) } else { Ok(()) }
        })
        .await;
        deleted.push(started.elapsed());
    }
    for (what, outcome, times) in [
        ("created", "enforced", &mut created),
        ("changed", "enforced", &mut changed),
        ("deleted", "no longer enforced", &mut deleted),
    ] {
        times.sort_unstable();
        let p50 = times[ROUNDS / 2].as_millis();
        figure(&format!("QuotaPolicy {what} {ROUNDS} times: {outcome} after {p50} ms (p50)"));
        documented_duration(&format!("QuotaPolicy {what}, p95"), times[ROUNDS * 95 / 100], Duration::from_secs(1));
    }
    let status = namespace.status("edge").await;
    eprintln!("status.policies of the cluster: {}", status["policies"]);
}

pub async fn policies_of_other_namespaces_need_permission_of_the_cluster(lab: &Lab) {
    lab.install_operator().await;
    let (owning, allowed, forbidden) = (
        lab.create_namespace("policies-home").await,
        lab.create_namespace("policies-guest").await,
        lab.create_namespace("policies-stranger").await,
    );
    let mut edge = cluster("edge", 3);
    edge["spec"]["allowedNamespaces"] = json!([allowed.name()]);
    owning.apply(&edge).await;
    owning.wait_until_reconciled(TIMEOUT, "edge").await;
    let mut visitor = policy("visitor", "edge", "v-", 2, "1h");
    visitor["spec"]["clusterRef"]["namespace"] = owning.name().into();
    for namespace in [&allowed, &forbidden] {
        namespace.apply(&visitor).await;
    }
    allowed.wait_until_enforced(TIMEOUT, "visitor").await;
    let message = wait_until_rejected(&forbidden, "visitor", "NamespaceNotAllowed").await;
    assert!(message.contains("allowedNamespaces"), "{message}");

    // The cluster now allows the other namespace, and no longer the first one.
    edge["spec"]["allowedNamespaces"] = json!([forbidden.name()]);
    owning.apply(&edge).await;
    forbidden.wait_until_enforced(TIMEOUT, "visitor").await;
    wait_until_rejected(&allowed, "visitor", "NamespaceNotAllowed").await;

    // Without a cluster, no limiter can enforce a policy.
    let mut orphan = policy("nowhere", "none", "n-", 2, "1h");
    owning.apply(&orphan).await;
    wait_until_rejected(&owning, "nowhere", "ClusterNotFound").await;
    orphan["spec"]["clusterRef"]["name"] = "edge".into();
    owning.apply(&orphan).await;
    owning.wait_until_enforced(TIMEOUT, "nowhere").await;
    owning.delete("RateLimitCluster", "edge").await;
    wait_until_rejected(&owning, "nowhere", "ClusterDeleted").await;
    wait_until_rejected(&forbidden, "visitor", "ClusterDeleted").await;
}

/// A tenant's label is removed and returns. Then the cluster is created again over its claim, before the policy is.
pub async fn counters_survive_a_lost_label_and_a_late_policy(lab: &Lab) {
    lab.install_operator().await;
    let (home, tenant) = (lab.create_namespace("policies-label").await, lab.create_namespace("policies-tenant").await);
    let label = |label: &str| kubectl(&format!("label namespace {} {label}", tenant.name()));
    label("team=paid");
    let mut edge = cluster("edge", 1);
    edge["spec"]["storage"]["retention"]["onDelete"] = "Retain".into();
    edge["spec"]["tenants"] = json!([{"namespaceSelector": {"matchLabels": {"team": "paid"}}, "domains": ["default"]}]);
    home.apply(&edge).await;
    home.wait_until_reconciled(TIMEOUT, "edge").await;
    let mut daily = policy("daily", "edge", "paid-", 1000, "24h");
    daily["spec"]["clusterRef"]["namespace"] = home.name().into();
    tenant.apply(&daily).await;
    tenant.wait_until_enforced(TIMEOUT, "daily").await;
    let mut client = Client::new(home.service("edge").await);
    assert_eq!(client.increment("paid-client").await, Outcome::Admitted);

    label("team-");
    let message = wait_until_rejected(&tenant, "daily", "NamespaceNotAllowed").await;
    assert!(message.contains("keeps its counters until"), "{message}");
    assert!(tenant.get("QuotaPolicy", "daily").await.unwrap()["status"]["disabledSince"].is_string());
    assert_ne!(client.check("paid-client").await.unwrap().remaining_quota, Some(999), "the policy has no effect");
    label("team=paid");
    tenant.wait_until_enforced(TIMEOUT, "daily").await;
    assert_eq!(client.check("paid-client").await.unwrap().remaining_quota, Some(999));

    home.delete("RateLimitCluster", "edge").await;
    wait_until_rejected(&tenant, "daily", "ClusterDeleted").await;
    tenant.delete("QuotaPolicy", "daily").await;
    eventually(TIMEOUT, "the pod is deleted", async || match home.pods("edge").await.len() {
        0 => Ok(()),
        pods => Err(format!("{pods} pods")),
    })
    .await;
    home.apply(&edge).await;
    home.wait_until_reconciled(TIMEOUT, "edge").await;
    home.wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "lists the retained policy", |edge| {
        let status = &edge["status"]["policies"];
        if status["retained"] == json!([format!("{}/daily", tenant.name())]) { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    tenant.apply(&daily).await;
    tenant.wait_until_enforced(TIMEOUT, "daily").await;
    let mut client = Client::new(home.service("edge").await);
    assert_eq!(client.check("paid-client").await.unwrap().remaining_quota, Some(999));
}

pub async fn policies_changed_through_the_admin_api_are_restored(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("policies-drift").await;
    namespace.create_cluster(TIMEOUT, 3).await;
    for name in ["kept", "other"] {
        namespace.apply(&policy(name, "edge", name, 2, "1h")).await;
        namespace.wait_until_enforced(TIMEOUT, name).await;
    }
    let (limiters, pod) = administrator(&namespace, "edge").await;
    let mut data = Client::new((pod.ip, HTTP_PORT).into());
    let replace = async |owner, policies: &[serde_json::Value]| {
        let set = PolicySet { prune: None, owner: Some(owner), cluster_id: None, policies: policies.to_vec() };
        limiters.apply_policies(&pod, &set).await.unwrap();
    };

    // Deletes all of the operator's policies through the limiter's API.
    let started = Instant::now();
    replace(Owner::Operator, &[]).await;
    let path = format!("/v1/policies/{}/kept", namespace.name());
    eventually(TIMEOUT, "the policies are restored", async || match data.get(&path).await {
        Ok(response) if response.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    figure(&format!("policies deleted through the admin API: restored after {:.1} s", started.elapsed().as_secs_f64()));

    // Another owner's policy of the same name conflicts only with this one, until it is deleted.
    let mut theirs = policy("theirs", "edge", "t-", 9, "1h");
    theirs["metadata"]["namespace"] = namespace.name().into();
    replace(Owner::Api, &[theirs]).await;
    for name in ["theirs", "after"] {
        namespace.apply(&policy(name, "edge", name, 2, "1h")).await;
    }
    namespace.wait_until_enforced(TIMEOUT, "after").await;
    let message = wait_until_rejected(&namespace, "theirs", "OwnedElsewhere").await;
    assert!(message.contains("delete it there"), "{message}");
    // The Event is created after the status was updated.
    eventually(TIMEOUT, "the Event exists", async || {
        let events = namespace.kubectl("get events --field-selector reason=OwnedElsewhere");
        if events.contains("theirs") { Ok(()) } else { Err(events) }
    })
    .await;
    replace(Owner::Api, &[]).await;
    namespace.wait_until_enforced(TIMEOUT, "theirs").await;
}

pub async fn restarted_operator_writes_nothing_if_nothing_changed(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("policies-restart").await;
    namespace.create_cluster(TIMEOUT, 3).await;
    for number in 0..5 {
        namespace.apply(&policy(&format!("p{number}"), "edge", &format!("p{number}-"), 2, "1h")).await;
    }
    for number in 0..5 {
        namespace.wait_until_enforced(TIMEOUT, &format!("p{number}")).await;
    }
    let before = versions(&namespace).await;
    // The status reports it slightly later than the policies themselves.
    let revision_before = namespace
        .wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "reports that its policies are enforced", |edge| {
            let status = &edge["status"]["policies"];
            if status["enforced"] == "5/5" { Ok(status["revision"].clone()) } else { Err(status.to_string()) }
        })
        .await;
    lab.restart_operator().await;
    // Once the new operator acts on this, it has reconciled the cluster.
    namespace.apply(&policy("later", "edge", "later-", 2, "1h")).await;
    namespace.wait_until_enforced(TIMEOUT, "later").await;
    let mut after = versions(&namespace).await;
    after.retain(|(name, _)| name != "later");
    assert_eq!(after, before, "no policy was written again");
    let later = namespace.get("QuotaPolicy", "later").await.unwrap()["status"]["revision"].clone();
    assert_eq!(later.as_i64(), revision_before.as_i64().map(|before| before + 1), "exactly one change");
}

pub async fn two_thousand_policies_on_one_cluster_are_enforced(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("policies-many").await;
    namespace.create_cluster(TIMEOUT, 3).await;
    let started = Instant::now();
    let many: Vec<_> =
        (0..MANY).map(|number| policy(&format!("m{number}"), "edge", &format!("m{number}-"), 10, "1h")).collect();
    futures::stream::iter(&many)
        .map(|one| namespace.try_apply(one))
        .buffer_unordered(16)
        .try_collect::<()>()
        .await
        .unwrap();
    let applied = started.elapsed();
    let all = ListParams::default();
    // Each poll lists and parses all policies, with CPU time that the operator needs.
    poll_every(Duration::from_secs(1), TIMEOUT, "all policies are enforced", async || {
        let listed = namespace.resources("QuotaPolicy").list(&all).await.map_err(|error| error.to_string())?;
        let pending = listed
            .items
            .iter()
            .filter(|one| has_condition(&serde_json::to_value(one).expect("JSON"), "Enforced", "True").is_err());
        match pending.count() {
            0 => Ok(()),
            pending => Err(format!("{pending} are pending")),
        }
    })
    .await;
    let enforced_after = started.elapsed();
    // Longer than the intervals at which denials are counted and changes of the members are reported.
    pause(Duration::from_secs(35)).await;
    let writes = operator_metric("quorate_operator_policy_status_writes_total");
    let pushes = operator_metric("quorate_operator_policy_pushes_total");
    let most = lab.most_status_writes("quotapolicies", namespace.name());
    figure(&format!(
        "{MANY} QuotaPolicies: applied in {:.1} s, all enforced {:.1} s later; {writes} status writes and {pushes} \
         pushes by this operator so far, at most {most} writes of one status",
        applied.as_secs_f64(),
        enforced_after.saturating_sub(applied).as_secs_f64()
    ));
    assert!(most <= STATUS_WRITES_MAX, "{most} writes of one status");

    let started = Instant::now();
    namespace.apply(&policy("one-more", "edge", "one-more-", 2, "1h")).await;
    namespace.wait_until_enforced(TIMEOUT, "one-more").await;
    figure(&format!("one more policy in addition to {MANY}: enforced after {} ms", started.elapsed().as_millis()));
    println!("{}", namespace.kubectl("get ratelimitclusters"));

    let started = Instant::now();
    namespace.resources("QuotaPolicy").delete_collection(&DeleteParams::default(), &all).await.unwrap();
    namespace
        .wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "reports no policies", |edge| {
            let status = &edge["status"]["policies"]["enforced"];
            if *status == "0/0" { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    figure(&format!(
        "{MANY} QuotaPolicies deleted: removed from the cluster after {:.1} s",
        started.elapsed().as_secs_f64()
    ));
}

/// Waits until a policy is not accepted for this reason, and returns the message.
async fn wait_until_rejected(namespace: &TestNamespace<'_>, name: &str, reason: &str) -> String {
    namespace.wait_for_reason(TIMEOUT, ("QuotaPolicy", name), "Accepted", ("False", reason)).await
}

async fn versions(namespace: &TestNamespace<'_>) -> Vec<(String, Option<String>)> {
    let listed = namespace.resources("QuotaPolicy").list(&ListParams::default()).await.unwrap();
    listed.items.into_iter().map(|one| (one.metadata.name.unwrap(), one.metadata.resource_version)).collect()
}
