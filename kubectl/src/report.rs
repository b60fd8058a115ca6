//! `kubectl quorate report`: all that a bug report needs, in one file. It reads no Secrets, and leaves out the values of
//! variables, because people sometimes put secrets there.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use quorate_crds::cluster::ANY_CLUSTER;
use serde_json::Value;

use crate::check;
use crate::failure::{Failure, failure};
use crate::kubectl::{Kubectl, MANAGED, OPERATORS, has_condition};

/// Lines of each pod's log.
const LOG_TAIL: &str = "--tail=2000";
/// Maximum number of overrides in a report.
const OVERRIDES_MAX: usize = 100;

/// The objects in the report, by kind and labels.
const OBJECTS: [(&str, &str); 14] = [
    ("ratelimitclusters", ""),
    ("quotapolicies", ""),
    ("quotaoverrides", ""),
    ("quotabindings", ""),
    ("envoyextensionpolicies", MANAGED),
    ("referencegrants", MANAGED),
    ("networkpolicies", MANAGED),
    ("deployments", OPERATORS),
    ("pods", OPERATORS),
    ("pods", ANY_CLUSTER),
    ("statefulsets", ANY_CLUSTER),
    ("persistentvolumeclaims", ANY_CLUSTER),
    ("services", ANY_CLUSTER),
    ("poddisruptionbudgets", ANY_CLUSTER),
];

/// Writes the report to a new file.
///
/// # Errors
/// The file exists or cannot be written. What cannot be read is noted in the report.
pub fn write(kubectl: &Kubectl, output: &Path) -> Result<(), Failure> {
    let failed =
        |error: std::io::Error| failure!("cannot write {}: {error}; name another file with -o", output.display());
    let mut file = File::create_new(output).map_err(failed)?;
    let mut missing = 0;
    let mut section = |title: &str, text: Result<String, Failure>| {
        missing += usize::from(text.is_err());
        let text = text.unwrap_or_else(|error| format!("not available: {error}"));
        write!(file, "===== {title}\n{}\n\n", text.trim_end()).map_err(failed)
    };
    let findings: Vec<_> = check::findings(kubectl, false).iter().map(ToString::to_string).collect();
    section("version", kubectl.text(&["version"]))?;
    section("kubectl quorate check", Ok(findings.join("\n")))?;
    let anywhere = kubectl.anywhere();
    let scope = |selector| if selector == OPERATORS { &anywhere } else { kubectl };
    let mut namespaces = BTreeSet::new();
    for (kind, selector) in OBJECTS {
        let objects = scope(selector).list_if_defined(kind, selector).map(|mut objects| {
            let left_out = (kind == "quotaoverrides").then(|| shorten(&mut objects)).flatten();
            let objects = objects.into_iter().map(|mut object| {
                namespaces.extend(object["metadata"]["namespace"].as_str().map(str::to_owned));
                redact(&mut object);
                serde_json::to_string_pretty(&object).unwrap_or_default()
            });
            objects.chain(left_out).collect::<Vec<_>>().join("\n")
        });
        section(&format!("{kind} {selector}"), objects)?;
    }
    // The Events of other namespaces are about other people's applications.
    if let Some(namespace) = kubectl.namespace() {
        namespaces = BTreeSet::from([namespace.to_owned()]);
    }
    for namespace in namespaces {
        let events = kubectl.in_namespace(&namespace).text(&["get", "events", "--sort-by=.lastTimestamp"]);
        section(&format!("events in {namespace}"), events)?;
    }
    for (title, selector) in [("operator", OPERATORS), ("limiter", ANY_CLUSTER)] {
        for pod in scope(selector).list("pods", selector).unwrap_or_default() {
            let [namespace, name] =
                ["namespace", "name"].map(|field| pod["metadata"][field].as_str().unwrap_or_default());
            section(
                &format!("log of {title} {name}"),
                kubectl.in_namespace(namespace).text(&["logs", name, LOG_TAIL]),
            )?;
        }
    }
    if missing > 0 {
        eprintln!("{missing} of its sections could not be read; the report says why");
    }
    println!("wrote {}; read it before you share it, because it contains names and log lines", output.display());
    Ok(())
}

/// Keeps [`OVERRIDES_MAX`] overrides, preferably those that are not enforced. Returns a line about the others.
fn shorten(overrides: &mut Vec<Value>) -> Option<String> {
    let left_out = overrides.len().checked_sub(OVERRIDES_MAX).filter(|count| *count > 0)?;
    overrides.sort_by_key(|object| has_condition(object, "Enforced", "True"));
    overrides.truncate(OVERRIDES_MAX);
    Some(format!("{left_out} more are left out"))
}

/// Removes the values of variables, and annotations that repeat the whole object.
fn redact(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("managedFields");
            fields.remove("kubectl.kubernetes.io/last-applied-configuration");
            for (name, field) in fields {
                if name == "env" {
                    for variable in field.as_array_mut().into_iter().flatten() {
                        if let Some(value) = variable.get_mut("value") {
                            *value = "(left out)".into();
                        }
                    }
                }
                redact(field);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn report_of_many_overrides_keeps_those_that_are_not_enforced() {
        let with = |status: &str| json!({"status": {"conditions": [{"type": "Enforced", "status": status}]}});
        let mut overrides = vec![with("True"); 150];
        overrides.push(with("False"));
        assert_eq!(shorten(&mut overrides).unwrap(), "51 more are left out");
        assert_eq!((overrides.len(), &overrides[0]), (OVERRIDES_MAX, &with("False")));
        assert_eq!(shorten(&mut overrides), None);
    }

    #[test]
    fn values_of_variables_are_left_out() {
        let mut pod = json!({
            "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "secret", "a": "b"}},
            "spec": {"containers": [{"env": [
                {"name": "TOKEN", "value": "secret"},
                {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            ]}]},
        });
        redact(&mut pod);
        assert!(!pod.to_string().contains("secret") && pod.to_string().contains("metadata.name"), "{pod}");
    }
}
