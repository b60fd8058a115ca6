use serde_json::json;

use super::*;
use crate::testing::policies::cluster;

const REFUSED: Option<Reason> = Some(Reason::NamespaceNotAllowed);

fn with_tenants(allowed: &[&str]) -> Admission {
    let mut edge = cluster("infra/edge", allowed);
    edge.spec.tenants = serde_json::from_value(json!([
        {"namespaceSelector": {"matchLabels": {"team": "web"}}, "domains": ["web", "public"]},
        {"namespaceSelector": {"matchExpressions": [{"key": "team", "operator": "Exists"}]}, "domains": ["shared"]},
    ]))
    .unwrap();
    Admission::of(&edge)
}

fn reason(admission: &Admission, namespace: &str, team: Option<&str>, domain: &str) -> Option<Reason> {
    let labels = team.map(|team| ("team".to_owned(), team.to_owned())).into_iter().collect();
    admission.check(namespace, Some(&labels), Some(domain)).err().map(|rejection| rejection.reason)
}

#[test]
fn namespace_is_admitted_if_it_is_the_clusters_or_allowed() {
    for (allowed, namespace, expected) in [
        (&[][..], "infra", None),
        (&[], "shop", REFUSED),
        (&["shop"], "shop", None),
        (&["shop"], "shopping", REFUSED),
        (&["*"], "anything", None),
    ] {
        let admission = Admission::of(&cluster("infra/edge", allowed));
        assert_eq!(reason(&admission, namespace, None, "default"), expected, "{allowed:?} {namespace}");
    }
}

#[test]
fn with_tenants_a_namespace_may_only_set_quotas_for_its_domains() {
    for (namespace, team, domain, expected) in [
        ("infra", None, "anything", None),
        ("site", Some("web"), "public", None),
        ("site", Some("web"), "shared", None),
        ("site", Some("web"), "site", REFUSED),
        ("batch", Some("data"), "shared", None),
        ("batch", Some("data"), "web", REFUSED),
        ("shop", None, "shop", None),
        ("shop", None, "shared", REFUSED),
    ] {
        assert_eq!(reason(&with_tenants(&["shop"]), namespace, team, domain), expected, "{namespace} {domain}");
    }
}

#[test]
fn namespace_does_not_get_a_tenants_or_a_shared_domain_by_its_name() {
    let admission = with_tenants(&["*"]);
    for (namespace, expected) in [("web", REFUSED), ("default", REFUSED), ("shop", None)] {
        assert_eq!(reason(&admission, namespace, None, namespace), expected, "{namespace}");
    }
    assert_eq!(reason(&admission, "web", Some("web"), "web"), None);
}

#[test]
fn unknown_labels_matter_only_for_the_domains_of_tenants() {
    let reason = |domain| with_tenants(&["shop"]).check("shop", None, Some(domain)).err().map(|it| it.reason);
    assert_eq!(["web", "shop", "other"].map(reason), [Some(Reason::NotSent), None, REFUSED]);
}
