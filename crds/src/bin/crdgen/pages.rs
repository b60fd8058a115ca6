//! Generates pages of the documentation from the resource definitions and the reasons of conditions.

use std::error::Error;
use std::fmt::Write;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use quorate_crds::{ConditionType, Reason};
use serde_json::Value;

/// docs/reference/resources.md: every field of all resources.
pub fn resources(definitions: &[CustomResourceDefinition]) -> Result<String, Box<dyn Error>> {
    let mut page = "# Resources\n\n\
        Every field of `RateLimitCluster`, `QuotaPolicy`, `QuotaOverride` and `QuotaBinding`. `make generate` prints this \
        page from their definitions in `manifests/crds`.\n\n\
        The API server validates all of it when you apply an object: types, bounds, patterns and the rules below. \
        It rejects or drops unknown fields, depending on `kubectl --validate`. Durations are written like \
        `90s`, `1h30m`, `500ms`, `7d` or `2w`.\n"
        .to_owned();
    for definition in definitions {
        let names = &definition.spec.names;
        let version = definition.spec.versions.first().ok_or("a definition without a version")?;
        let schema = serde_json::to_value(version.schema.as_ref().ok_or("a version without a schema")?)?;
        let schema = &schema["openAPIV3Schema"];
        let short = names.short_names.iter().flatten().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        write!(page, "\n## {}\n\n{} Short {short}", names.kind, schema["description"].as_str().unwrap_or_default())?;
        if version.subresources.as_ref().is_some_and(|subresources| subresources.scale.is_some()) {
            write!(page, "; `kubectl scale` works")?;
        }
        writeln!(page, ".")?;
        let rules = rule_messages(schema);
        if !rules.is_empty() {
            writeln!(page, "\n* {}", rules.join("\n* "))?;
        }
        for part in ["spec", "status"] {
            writeln!(page, "\n### {}: {part}\n", names.kind)?;
            let rules = rule_messages(&schema["properties"][part]);
            if !rules.is_empty() {
                writeln!(page, "* {}\n", rules.join("\n* "))?;
            }
            writeln!(page, "| field | type | default | |\n|---|---|---|---|")?;
            fields("", &schema["properties"][part], &mut page)?;
        }
    }
    Ok(page)
}

/// Writes a row for each field below `parent`, in the order of the paths.
fn fields(parent: &str, schema: &Value, page: &mut String) -> Result<(), Box<dyn Error>> {
    let required: Vec<&str> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = if parent.is_empty() { name.clone() } else { format!("{parent}.{name}") };
        let default = match &field["default"] {
            Value::Null if required.contains(&name.as_str()) => "required".to_owned(),
            // The defaults of an object's fields have rows of their own.
            Value::Null | Value::Object(_) => String::new(),
            default => format!("`{default}`"),
        };
        let mut words = vec![field["description"].as_str().unwrap_or_default().replace('\n', " ")];
        words.extend(rule_messages(field).iter().map(|rule| format!("Rule: {rule}.")));
        let words = words.join(" ").trim().replace('|', "\\|");
        writeln!(page, "| `{path}` | {} | {default} | {words} |", kind(field))?;
        // Its many levels are those of a pod, and have no descriptions.
        if name == "affinity" {
            continue;
        }
        fields(&path, field, page)?;
        if let Some(items) = field.get("items").filter(|items| items.get("properties").is_some()) {
            fields(&format!("{path}[]"), items, page)?;
        }
    }
    Ok(())
}

/// The type of a field, with its bounds.
fn kind(field: &Value) -> String {
    if let Some(values) = field["enum"].as_array() {
        return values.iter().filter_map(Value::as_str).map(|v| format!("`{v}`")).collect::<Vec<_>>().join(", ");
    }
    let most = |key: &str| field[key].as_u64().map(|max| format!(", at most {max}")).unwrap_or_default();
    match field["type"].as_str().unwrap_or_default() {
        "array" => format!("list{}", most("maxItems")),
        "object" if field.get("additionalProperties").is_some() => format!("map{}", most("maxProperties")),
        "string" if field["format"] == "date-time" => "time".to_owned(),
        "string" => format!("text{}", most("maxLength")),
        name @ ("integer" | "number") => match (field["minimum"].as_f64(), field["maximum"].as_f64()) {
            (Some(low), Some(high)) => format!("{low} to {high}"),
            _ => name.to_owned(),
        },
        // Only quantities have no type.
        "" => "quantity".to_owned(),
        other => other.to_owned(),
    }
}

fn rule_messages(schema: &Value) -> Vec<String> {
    let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    rules.filter_map(|rule| rule["message"].as_str()).map(ToOwned::to_owned).collect()
}

/// docs/reference/conditions.md: every condition, and one table with every reason.
pub fn conditions() -> Result<String, Box<dyn Error>> {
    let mut page = "# Conditions\n\n\
        The operator reports the state of each resource in `status.conditions`. A condition has a status and a *reason*. \
        Events and metrics use the same reasons. `make generate` prints this page from the code.\n\n\
        `kubectl describe` shows the conditions of an object, with a message that names the affected objects.\n\n\
        | condition | resource | `True` means |\n|---|---|---|\n"
        .to_owned();
    for condition in ConditionType::ALL {
        let resource = match condition {
            ConditionType::Accepted | ConditionType::Enforced => "QuotaPolicy, QuotaOverride, QuotaBinding",
            ConditionType::Verified => "QuotaBinding",
            _ => "RateLimitCluster",
        };
        writeln!(page, "| `{condition}` | {resource} | {} |", condition.meaning())?;
    }
    page.push_str(
        "\nWhile an object does not match its spec, it also has `Reconciling=True`, or `Stalled=True` if somebody must \
         act. Flux, Argo CD and `kubectl` plugins [wait by these](../guides/gitops.md). Each repeats the reason of \
         another condition. A problem that another object can end is `Stalled` only after 60 s.\n\n\
         A QuotaBinding also has `Accepted` and `Enforced` for each entry of `status.ancestors`, like other policies of \
         Gateway API. It shares most reasons with QuotaPolicy.\n",
    );
    page.push_str("\n## Reasons\n\n| reason | reported as | meaning | what to do |\n|---|---|---|---|\n");
    let mut reasons = Reason::ALL.to_vec();
    reasons.sort_by_key(|reason| reason.as_str());
    for reason in reasons {
        let reported = reason.conditions().iter();
        let reported: Vec<_> =
            reported.map(|(condition, status)| format!("`{condition}={}`", status.as_str())).collect();
        writeln!(page, "| `{reason}` | {} | {} | {} |", reported.join(", "), reason.meaning(), reason.remedy())?;
    }
    Ok(page)
}
