use serde_json::{Value, json};

use super::*;
use crate::policy::cache::watched::Summary as _;
use crate::testing::bindings::{binding, with};
use crate::testing::policies::{cluster, name};

#[derive(Default)]
struct Case {
    resources: Vec<Value>,
    /// With their owners.
    stored: Vec<(&'static str, Value)>,
    departed: Vec<&'static str>,
    older_version: Option<&'static str>,
}

impl Case {
    fn plan(&self) -> BindingPlan {
        let summary = |it: &Value| Arc::new(BindingSummary::new(&serde_json::from_value(it.clone()).unwrap()));
        let bindings: Vec<_> = self.resources.iter().map(summary).collect();
        let row = |(owner, it): &(&str, Value)| {
            let metadata = json!({ "name": it["metadata"]["name"], "namespace": it["metadata"]["namespace"] });
            let row = json!({ "metadata": metadata, "spec": it["spec"], "owner": owner, "revision": 1 });
            serde_json::from_str(&row.to_string()).unwrap()
        };
        let planner = BindingPlanner {
            admission: &Admission::of(&cluster("shop/edge", &["web"])),
            labels: &NamespaceLabels::default(),
            stored: &StoredBindings::new("c1", 1, self.stored.iter().map(row).collect()),
            owners: &RouteOwners::of(&bindings),
            refusals: &BindingRefusals::new(),
            older_version: self.older_version,
        };
        planner.plan(&bindings, self.departed.iter().copied().map(name).collect())
    }

    /// The changes, then what is rejected or left out.
    fn text(&self) -> String {
        let plan = self.plan();
        let put = plan.put.iter().map(|it| format!("put {}[{}]", it.name.name, it.routes.join(",")));
        let delete = plan.delete.iter().map(|it| format!("delete {}", it.name));
        let verdicts = plan.verdicts.iter().flat_map(|(name, verdict)| match verdict {
            Ok(conflicts) => conflicts.keys().map(|route| format!("{} lacks {route}", name.name)).collect(),
            Err(rejection) => vec![format!("{} {}", name.name, rejection.reason)],
        });
        put.chain(delete).chain(verdicts).collect::<Vec<_>>().join(", ")
    }
}

fn invalid(binding: Value) -> Value {
    with(binding, &json!({ "spec": { "keys": [] } }))
}

#[test]
fn each_situation_has_its_plan() {
    let a = |routes| binding("shop/a", routes, 1);
    let b = |routes| binding("shop/b", routes, 2);
    let own = |binding| vec![("operator", binding)];
    let case = |resources, stored| Case { resources, stored, ..Case::default() };
    let stranger = || binding("other/a", &["r"], 1);
    let newer = with(a(&["r"]), &json!({ "spec": { "future": 1 } }));
    let table = [
        ("new", case(vec![a(&["r"])], vec![]), "put a[r]"),
        ("unchanged", case(vec![a(&["r"])], own(a(&["r"]))), ""),
        ("stored by a newer operator", case(vec![a(&["r"])], own(newer)), "put a[r]"),
        ("route left", case(vec![a(&["r"])], own(a(&["r", "s"]))), "put a[r]"),
        ("allowed namespace", case(vec![binding("web/a", &[], 1)], vec![]), "put a[]"),
        ("other namespace", case(vec![stranger()], vec![]), "a NamespaceNotAllowed"),
        ("no longer allowed", case(vec![stranger()], own(stranger())), "delete a, a NamespaceNotAllowed"),
        ("invalid keeps its version", case(vec![invalid(a(&["r"]))], own(a(&["r"]))), "a Invalid"),
        ("name of another owner", case(vec![a(&["r"])], vec![("files", a(&[]))]), "a OwnedElsewhere"),
        ("route of another owner", case(vec![a(&["r", "s"])], vec![("api", b(&["r"]))]), "put a[s], a lacks r"),
        ("older wins", case(vec![b(&["r", "s"]), a(&["r"])], vec![]), "put a[r], put b[s], b lacks r"),
        ("handed over at once", case(vec![a(&["r"]), b(&["r"])], own(b(&["r"]))), "put a[r], put b[], b lacks r"),
        (
            "kept by a version in force",
            case(vec![invalid(a(&[])), b(&["r"])], own(a(&["r"]))),
            "put b[], a Invalid, b lacks r",
        ),
        ("retained gives way", case(vec![b(&["r"])], own(a(&["r"]))), "put a[], put b[r]"),
        (
            "deleted frees its route",
            Case { departed: vec!["shop/a"], ..case(vec![b(&["r"])], own(a(&["r"]))) },
            "put b[r], delete a",
        ),
        ("old nodes", Case { older_version: Some("0.3.0"), ..case(vec![a(&["r"])], vec![]) }, "a Unsupported"),
    ];
    for (what, case, expected) in table {
        assert_eq!(case.text(), expected, "{what}");
    }
}

#[test]
fn namespace_gets_half_of_the_capacity_and_others_still_fit() {
    let half = usize::try_from(Binding::COUNT_MAX / 2).unwrap();
    let mut resources: Vec<_> = (0..half).map(|number| binding(&format!("web/b{number}"), &[], 1)).collect();
    resources.extend([binding("web/last", &[], 2), binding("shop/a", &[], 3)]);
    let plan = Case { resources, ..Case::default() }.plan();
    let rejected =
        plan.verdicts.iter().filter_map(|(name, verdict)| Some((name.clone(), verdict.clone().err()?.reason)));
    assert_eq!(rejected.collect::<Vec<_>>(), [(name("web/last"), Reason::TooMany)]);
    assert_eq!(plan.put.len(), half + 1);
}
