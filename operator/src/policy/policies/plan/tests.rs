use quorate_api::http::policy_ref;
use quorate_crds::{QuotaPolicy, RateLimitCluster};
use serde_json::{Value, json};

use super::*;
use crate::testing::policies::{at, cluster, large_spec, name, policy, summary};

/// The cluster `shop/edge`, which admits all namespaces, at revision 7.
struct Scene {
    cluster: RateLimitCluster,
    stored: StoredPolicies,
}

impl Scene {
    fn new() -> Self {
        Self { cluster: cluster("shop/edge", &["*"]), stored: StoredPolicies::new("c", 7) }
    }

    fn store(&mut self, owner: &str, policy: &Value) {
        let row = json!({ "metadata": policy["metadata"], "spec": policy["spec"], "owner": owner, "revision": 3 });
        self.stored.add(&serde_json::from_str(&row.to_string()).unwrap());
    }

    fn with<T>(&self, read: impl FnOnce(&PolicyPlanner<'_>) -> T) -> T {
        read(&PolicyPlanner {
            home: "shop",
            admission: &Admission::of(&self.cluster),
            labels: &NamespaceLabels::default(),
            stored: &self.stored,
            retained: &RetainedPolicies::default(),
            refusals: &Refusals::new(),
            disabled: &HashMap::new(),
            now: at(0).0,
        })
    }

    fn plan(&self, policies: &[PolicySummary]) -> Changes {
        self.with(|planner| planner.plan(policies.iter().map(|policy| (&policy.name, present(policy))).collect()))
    }

    fn decide(&self, policy: &PolicySummary) -> (bool, Option<Reason>) {
        let decision = self.with(|planner| planner.decide(&policy.name, &present(policy)));
        (decision.change.is_some(), decision.rejection.map(|rejection| rejection.reason))
    }
}

fn present(policy: &PolicySummary) -> PolicyLookup {
    PolicyLookup::Present(Arc::new(policy.clone()))
}

fn small(name: &str, limit: i64) -> Value {
    serde_json::to_value(policy(name, "shop/edge", limit)).unwrap()
}

/// `count` large policies of a namespace, the oldest first.
fn large(namespace: &str, count: i64) -> Vec<PolicySummary> {
    let mut object = small(&format!("{namespace}/p"), 1);
    object["spec"] = large_spec();
    let one = PolicySummary::of(&serde_json::from_value::<QuotaPolicy>(object).unwrap().into());
    let numbered = |number| PolicySummary {
        name: name(&format!("{namespace}/p{number}")),
        created: Some(at(number).0),
        ..one.clone()
    };
    (0..count).map(numbered).collect()
}

#[test]
fn policies_that_expand_on_the_nodes_are_limited_by_that_size() {
    let mut policies = large("greedy", 120);
    let bytes = policies[0].content.as_ref().unwrap().size.encoded_bytes();
    assert!(120 * bytes > quorate_limits::Policy::TABLE_BYTES_MAX, "nodes would refuse them all");
    policies.push(PolicySummary { created: Some(at(999).0), ..summary("modest/a", "shop/edge", 1) });
    let changes = Scene::new().plan(&policies);
    let fit = usize::try_from(quorate_limits::Policy::TABLE_BYTES_MAX / 2 / bytes).unwrap();
    assert_eq!(changes.len(), fit + 1);
    assert!(policies[..fit].iter().chain(policies.last()).all(|policy| changes.contains_key(&policy.name)));
}

#[test]
fn old_policies_that_grow_displace_no_newer_one() {
    let mut scene = Scene::new();
    let grown = large("shop", 120);
    for policy in &grown {
        scene.store("operator", &small(&policy_ref(&policy.name), 1));
    }
    scene.store("operator", &small("modest/a", 1));
    let newer = PolicySummary { created: Some(at(999).0), ..summary("modest/a", "shop/edge", 1) };
    let changes = scene.plan(&[&grown[..], std::slice::from_ref(&newer)].concat());
    assert!(changes.values().all(|change| matches!(change, Change::Put(..))) && !changes.contains_key(&newer.name));
    scene.stored = scene.stored.after(&changes, 8).unwrap();
    assert_eq!(scene.decide(&grown[0]), (false, None));
    assert_eq!(scene.decide(&grown[119]), (false, Some(Reason::TooMany)), "its small version stays");
    assert_eq!(scene.decide(&summary("modest/a", "shop/edge", 2)), (true, None));
}

#[test]
fn only_a_policy_of_the_files_or_the_api_is_in_the_way() {
    let elsewhere = (false, Some(Reason::OwnedElsewhere));
    for (owner, expected) in [("files", elsewhere), ("api", elsewhere), ("builtin", (true, None))] {
        let mut scene = Scene::new();
        scene.store(owner, &small("shop/a", 1));
        assert_eq!(scene.decide(&summary("shop/a", "edge", 1)), expected, "{owner}");
        assert_eq!(scene.with(|planner| planner.decide(&name("shop/a"), &PolicyLookup::Absent)), Decision::default());
    }
}

#[test]
fn kept_version_stays_in_force_only_while_its_domain_is_admitted() {
    let mut scene = Scene::new();
    let mut stored = small("site/a", 1);
    stored["spec"]["domain"] = "web".into();
    scene.store("operator", &stored);
    let mut invalid = summary("site/a", "shop/edge", -1);
    invalid.domain = Some("site".to_owned());
    for (domain, expected) in [("web", None), ("other", Some(Change::Disable))] {
        scene.cluster.spec.tenants =
            serde_json::from_value(json!([{ "namespaceSelector": {}, "domains": [domain] }])).unwrap();
        for resource in [PolicyLookup::Unknown, present(&invalid)] {
            assert_eq!(scene.with(|planner| planner.decide(&invalid.name, &resource)).change, expected, "{domain}");
        }
    }
}

#[test]
fn result_of_a_push_is_known_unless_others_changed_policies() {
    let mut scene = Scene::new();
    for name in ["shop/same", "shop/changed", "shop/gone"] {
        scene.store("operator", &small(name, 1));
    }
    let policies = [("shop/same", 1), ("shop/changed", 2), ("shop/new", 1)].map(|(name, n)| summary(name, "edge", n));
    let mut changes = scene.plan(&policies);
    changes.insert(name("shop/gone"), Change::Delete);
    assert!([7, 9].iter().all(|revision| scene.stored.clone().after(&changes, *revision).is_none()));
    scene.stored = scene.stored.after(&changes, 8).unwrap();
    let revision = |text| scene.stored.own(&name(text)).map(|policy| policy.revision);
    assert_eq!(["shop/same", "shop/changed", "shop/new", "shop/gone"].map(revision), [Some(3), Some(8), Some(8), None]);
    assert_eq!(scene.plan(&policies), Changes::new());
}

#[test]
fn push_without_effect_confirms_a_policy_with_unknown_fields() {
    let mut scene = Scene::new();
    let mut newer = small("shop/a", 1);
    newer["spec"]["newer"] = true.into();
    scene.store("operator", &newer);
    let policies = [summary("shop/a", "edge", 1)];
    let changes = scene.plan(&policies);
    assert!(scene.stored.clone().after(&changes, 8).is_none(), "the change may be by this push or by another client");
    scene.stored = scene.stored.after(&changes, 7).unwrap();
    assert_eq!((scene.plan(&policies).len(), scene.stored.own(&name("shop/a")).unwrap().revision), (0, 3));
}
