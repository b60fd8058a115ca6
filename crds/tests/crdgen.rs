//! The output of `crdgen` is valid for an API server and matches the files in the repository.
#![allow(clippy::unwrap_used, reason = "a test may")]

use std::fs::read_to_string;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use serde_yaml::Value;

fn printed(words: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_crdgen")).args(words).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn definition(plural: &str) -> Value {
    serde_yaml::from_str(&printed(&[plural])).unwrap()
}

#[test]
fn generated_files_in_the_repository_are_up_to_date() {
    for (what, file) in [
        ("ratelimitclusters", "manifests/crds/ratelimitclusters.yaml"),
        ("quotapolicies", "manifests/crds/quotapolicies.yaml"),
        ("quotaoverrides", "manifests/crds/quotaoverrides.yaml"),
        ("quotabindings", "manifests/crds/quotabindings.yaml"),
        ("resources", "docs/reference/resources.md"),
        ("conditions", "docs/reference/conditions.md"),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file);
        let committed = read_to_string(&path).unwrap_or_default();
        assert!(committed == printed(&[what]), "{file} is not what `crdgen {what}` prints; run `make generate`");
    }
}

#[test]
fn all_definitions_are_printed_without_an_argument() {
    let documents: Vec<Value> = serde_yaml::Deserializer::from_str(&printed(&[]))
        .map(|document| Value::deserialize(document).unwrap())
        .collect();
    assert_eq!(documents, ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings"].map(definition));
}

#[test]
fn unknown_argument_is_refused_with_the_valid_ones() {
    let output = Command::new(env!("CARGO_BIN_EXE_crdgen")).arg("quota").output().unwrap();
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
    assert!(String::from_utf8(output.stderr).unwrap().contains("quotapolicies"));
}

#[test]
fn definitions_have_the_stable_names() {
    for (plural, kind, short, columns) in [
        (
            "ratelimitclusters",
            "RateLimitCluster",
            "rlc",
            vec!["Ready", "Leader", "Version", "Policies", "Health", "Operation", "Retained", "Age", "Term", "Next"],
        ),
        (
            "quotapolicies",
            "QuotaPolicy",
            "qp",
            vec!["Limits", "Cluster", "Accepted", "Enforced", "Denied", "Warnings", "Age", "Message"],
        ),
        (
            "quotaoverrides",
            "QuotaOverride",
            "qo",
            vec!["Policy", "Client", "Limits", "Expires", "Enforced", "Reason", "Warnings", "Age", "Message"],
        ),
        (
            "quotabindings",
            "QuotaBinding",
            "qb",
            vec!["Routes", "Domain", "Cluster", "Enforced", "Reason", "Warnings", "Age", "Message"],
        ),
    ] {
        let crd = definition(plural);
        assert_eq!(crd["metadata"]["name"], Value::from(format!("{plural}.quorate.dev")));
        let spec = &crd["spec"];
        assert_eq!((&spec["group"], &spec["scope"]), (&"quorate.dev".into(), &"Namespaced".into()));
        let version = &spec["versions"][0];
        assert_eq!(version["name"], "v1alpha1");
        assert!(version["subresources"]["status"].is_mapping());
        assert_eq!(version["subresources"]["scale"].is_mapping(), kind == "RateLimitCluster");
        let names = &spec["names"];
        assert_eq!((&names["kind"], &names["plural"]), (&kind.into(), &plural.into()));
        assert_eq!(names["shortNames"], Value::from(vec![short]));
        assert_eq!(names["categories"], Value::from(vec!["quorate"]));
        let printed = version["additionalPrinterColumns"].as_sequence().unwrap();
        assert_eq!(printed.iter().map(|column| column["name"].as_str().unwrap()).collect::<Vec<_>>(), columns);
    }
}

/// Tools for Gateway API find a policy by its label, and read these fields.
#[test]
fn binding_is_a_policy_of_gateway_api() {
    let crd = definition("quotabindings");
    assert_eq!(crd["metadata"]["labels"]["gateway.networking.k8s.io/policy"], "Direct");
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
    let has = |object: &Value, fields: [&str; 3]| fields.iter().all(|field| object["properties"][field].is_mapping());
    assert!(has(&schema["spec"]["properties"]["targetRefs"]["items"], ["group", "kind", "name"]));
    let ancestor = &schema["status"]["properties"]["ancestors"]["items"];
    assert!(has(ancestor, ["ancestorRef", "controllerName", "conditions"]));
    assert!(has(&ancestor["properties"]["ancestorRef"], ["kind", "namespace", "name"]));
}

#[test]
fn kubectl_explain_describes_every_field_without_noise() {
    fn check(path: &str, node: &Value) {
        let object = node.get("items").unwrap_or(node);
        for (name, field) in object["properties"].as_mapping().into_iter().flatten() {
            let path = format!("{path}.{}", name.as_str().unwrap());
            let text = field["description"].as_str().unwrap_or_default();
            assert!(!text.is_empty(), "{path} has no description");
            for noise in ["\n", "eeds feature level", "version 0.", "before 0.", "Auto-generated"] {
                assert!(!text.replace("\n\n", " ").contains(noise), "{path} has {noise:?}: {text}");
            }
            assert!(field["enum"].as_sequence().is_none_or(|values| !values.contains(&Value::Null)), "{path}");
            assert!(field.get("type").is_some() || text.contains("A quantity"), "{path} looks like an object");
            check(&path, field);
        }
    }
    for plural in ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings"] {
        check(plural, &definition(plural)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]);
    }
}

/// The reference shows no validation rules, so a bound that only a rule enforces must be in the description.
#[test]
fn descriptions_state_the_bounds_of_validation_rules() {
    fn check(node: &Value) {
        let text = node["description"].as_str().unwrap_or_default();
        for rule in node["x-kubernetes-validations"].as_sequence().into_iter().flatten() {
            let message = rule["message"].as_str().unwrap_or_default();
            if let Some(("is out of bounds" | "is too long" | "is too small", bounds)) = message.split_once("; give ") {
                assert!(text.contains(bounds), "{text:?} lacks {bounds:?}");
            }
        }
        let object = node.get("items").unwrap_or(node);
        for (_, field) in object["properties"].as_mapping().into_iter().flatten() {
            check(field);
        }
    }
    for plural in ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings"] {
        check(&definition(plural)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]);
    }
}

#[test]
fn printed_schemas_are_structural() {
    for (plural, nodes) in
        [("ratelimitclusters", 60), ("quotapolicies", 40), ("quotaoverrides", 25), ("quotabindings", 40)]
    {
        let schema = &definition(plural)["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        assert!(check_structural("", schema) > nodes, "the schema is incomplete");
    }
}

/// Checks that every node except a quantity has one type, that objects list their fields, and that there are no references. Returns the
/// number of nodes.
fn check_structural(path: &str, node: &Value) -> usize {
    if node.get("type").is_none() {
        let is_quantity = node["x-kubernetes-int-or-string"] == true || path.rsplit('.').next() == Some("cpu");
        assert!(is_quantity && node["pattern"].is_string(), "{path} has a type: {node:?}");
        return 1;
    }
    assert!(node["type"].is_string(), "{path} has a type: {node:?}");
    for key in ["$ref", "oneOf", "anyOf", "allOf", "not", "uniqueItems"] {
        assert!(node.get(key).is_none(), "{path} has no {key}");
    }
    let mut nodes = 1;
    if node["type"] == "array" {
        nodes += check_structural(&format!("{path}[]"), &node["items"]);
    }
    // A map has fields of any name, all of one type.
    if let Some(values) = node.get("additionalProperties") {
        assert!(node.get("properties").is_none(), "{path} is a map or an object, not both");
        nodes += check_structural(&format!("{path}{{}}"), values);
    } else if node["type"] == "object" {
        for (name, field) in node["properties"].as_mapping().unwrap() {
            nodes += check_structural(&format!("{path}.{}", name.as_str().unwrap()), field);
        }
    }
    nodes
}
