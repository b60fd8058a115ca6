use serde_json::{Value, json};

use super::*;
use crate::testing::policies::{large_spec, listing, name, policy};

fn object(name: &str, cluster: &str, version: u64) -> Value {
    let mut object = serde_json::to_value(policy(name, cluster, 1)).unwrap();
    object["metadata"]["resourceVersion"] = version.to_string().into();
    object
}

fn watched(object: Value) -> SummarizedResource<PolicySummary> {
    serde_json::from_value(object).unwrap()
}

fn edge() -> ClusterKey {
    ClusterKey { namespace: "shop".to_owned(), name: "edge".to_owned() }
}

fn texts(touched: &[TouchedResource]) -> Vec<String> {
    touched.iter().map(|it| format!("{} {}", it.name.name, it.group.as_ref().unwrap().name)).collect()
}

fn list(index: &mut PolicyIndex, objects: Vec<Value>) -> Vec<String> {
    texts(&listing(objects).flat_map(|event| index.apply(None, event)).collect::<Vec<_>>())
}

#[test]
fn new_list_reports_only_differences_and_copies_nothing() {
    let mut index = PolicyIndex::default();
    assert!(matches!(index.lookup(&edge(), &name("shop/gone")), PolicyLookup::Unknown));
    list(&mut index, ["shop/same", "shop/moved", "shop/gone"].map(|name| object(name, "edge", 1)).into());
    let same = Arc::clone(index.get(&name("shop/same")).unwrap());
    let touched = list(&mut index, vec![object("shop/same", "edge", 1), object("shop/moved", "other", 2)]);
    assert_eq!(touched, ["moved edge", "moved other", "gone edge"]);
    assert!(Arc::ptr_eq(&same, index.get(&name("shop/same")).unwrap()));
    assert_eq!(index.names(&edge()).collect::<Vec<_>>(), [&name("shop/same")]);
    assert!(matches!(index.lookup(&edge(), &name("shop/moved")), PolicyLookup::Elsewhere { is_accepted: false }));
    assert!(matches!(index.lookup(&edge(), &name("shop/gone")), PolicyLookup::Absent));
}

#[test]
fn own_write_is_not_undone_by_an_older_event_nor_undoes_a_deletion() {
    let mut index = PolicyIndex::default();
    list(&mut index, vec![object("shop/a", "edge", 1)]);
    index.record_write(watched(object("shop/a", "edge", 3)).summary);
    assert_eq!(index.apply(None, Event::Apply(watched(object("shop/a", "edge", 2)))), []);
    assert!(index.apply(None, Event::Apply(watched(object("shop/a", "edge", 3))))[0].is_echo);
    let mut deleting = object("shop/a", "edge", 4);
    deleting["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    assert_eq!(texts(&index.apply(None, Event::Apply(watched(deleting)))), ["a edge"]);
    index.record_write(watched(object("shop/a", "edge", 5)).summary);
    assert!(index.get(&name("shop/a")).is_none());
}

#[test]
fn huge_policy_takes_no_more_memory_than_a_small_one() {
    let mut huge = object("shop/a", "edge", 1);
    huge["spec"] = large_spec();
    huge["metadata"]["annotations"] = json!({ "note": "x".repeat(200_000) });
    let huge = watched(huge);
    assert!(huge.summary.content.is_ok() && huge.summary.document.is_none());
    assert!(format!("{huge:?}").len() < 2000, "{huge:?}");
    let usual = watched(object("shop/a", "edge", 1)).summary;
    assert!(
        usual.bytes() * quorate_limits::Policy::COUNT_MAX as usize <= PolicySummary::NAMESPACE_BYTES_MAX,
        "{}",
        usual.bytes()
    );
}

#[test]
fn namespace_with_too_many_policies_is_cut_off_until_they_fit_again() {
    let mut index = PolicyIndex::default();
    list(&mut index, Vec::new());
    let mut flood = watched(object("flood/p", "shop/edge", 1));
    flood.summary.warnings = vec![quorate_crds::StatusWarning { reason: String::new(), message: "x".repeat(1 << 20) }];
    for number in 0..12 {
        flood.summary.name.name = format!("p{number}");
        index.apply(None, Event::Apply(flood.clone()));
    }
    index.apply(None, Event::Apply(watched(object("shop/a", "edge", 1))));
    assert_eq!((index.names(&edge()).count(), index.incomplete_namespaces()), (9 + 1, vec!["flood".to_owned()]));
    assert!(matches!(index.lookup(&edge(), &name("flood/p11")), PolicyLookup::Unknown), "it is not taken for deleted");
    list(&mut index, vec![object("flood/p0", "shop/edge", 1)]);
    assert!(matches!(index.lookup(&edge(), &name("flood/p11")), PolicyLookup::Absent));
}
