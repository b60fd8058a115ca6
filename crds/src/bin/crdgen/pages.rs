//! Generates pages of the documentation from the resource definitions and the reasons of conditions.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use quorate_crds::{ConditionType, Reason};
use serde_json::Value;

/// For each set of fields that the page has so far, as JSON, a link to its rows.
type Shown = BTreeMap<String, String>;

/// docs/reference/resources.md: every field of all resources.
///
/// It omits the messages of validation rules, which say what is wrong. A field's description says what is allowed.
pub fn resources(definitions: &[CustomResourceDefinition]) -> Result<String, Box<dyn Error>> {
    let mut page = "# Resources\n\n\
        <!-- `make generate` writes this page from the types in api/src/spec and crds/src. -->\n\n\
        Every field of [RateLimitCluster](#ratelimitcluster), [QuotaPolicy](#quotapolicy), \
        [QuotaOverride](#quotaoverride) and [QuotaBinding](#quotabinding). `kubectl explain` shows the same texts.\n\n\
        * The API server validates an object when you apply it. It rejects or drops unknown fields, depending on \
        `kubectl --validate`.\n\
        * Write durations like `90s`, `1h30m`, `500ms`, `7d` or `2w`.\n\
        * A field without a description has the same meaning and syntax as in Kubernetes.\n\
        * The key of a label or annotation has up to 63 letters, digits, `-`, `_` and `.`, after an optional DNS name \
        and `/`.\n\
        * The operator reserves the keys `quorate.dev/*` and `app.kubernetes.io/{name,instance,component,managed-by}`. \
        You cannot use them for labels or annotations in the spec of a RateLimitCluster.\n\
        * The name of a RateLimitCluster has at most 40 lower case letters, digits and `-`, and starts with a letter. \
        It must not end in `-peers`, which is the suffix of the Service through which nodes find each other.\n"
        .to_owned();
    let mut shown = Shown::new();
    for definition in definitions {
        let names = &definition.spec.names;
        let version = definition.spec.versions.first().ok_or("a definition without a version")?;
        let schema = serde_json::to_value(version.schema.as_ref().ok_or("a version without a schema")?)?;
        let schema = &schema["openAPIV3Schema"];
        let short = names.short_names.iter().flatten().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        write!(
            page,
            "\n## {}\n\n{} Its short name is {short}",
            names.kind,
            schema["description"].as_str().unwrap_or_default()
        )?;
        if version.subresources.as_ref().is_some_and(|subresources| subresources.scale.is_some()) {
            write!(page, "; `kubectl scale` works")?;
        }
        writeln!(page, ".")?;
        for part in ["spec", "status"] {
            writeln!(page, "\n### {}: {part}\n", names.kind)?;
            writeln!(page, "| field | type | default | |\n|---|---|---|---|")?;
            let anchor = format!("{}-{part}", names.kind.to_lowercase());
            fields("", &schema["properties"][part], &anchor, &mut shown, &mut page)?;
        }
    }
    Ok(page)
}

/// Writes a row for each field below `parent`, in the order of the paths. `anchor` is that of the table.
fn fields(
    parent: &str,
    schema: &Value,
    anchor: &str,
    shown: &mut Shown,
    page: &mut String,
) -> Result<(), Box<dyn Error>> {
    let required: Vec<&str> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = if parent.is_empty() { name.clone() } else { format!("{parent}.{name}") };
        let default = match &field["default"] {
            Value::Null if required.contains(&name.as_str()) => "required".to_owned(),
            // The defaults of an object's fields have rows of their own.
            Value::Null | Value::Object(_) => String::new(),
            Value::String(text) if !text.is_empty() => format!("`{text}`"),
            default => format!("`{default}`"),
        };
        let description = field["description"].as_str().unwrap_or_default();
        let words = description.replace("\n\n", "<br>").replace('\n', " ").replace('|', "\\|");
        write!(page, "| `{path}` | {} | {default} | {words}", kind(field))?;
        let object = field.get("items").unwrap_or(field);
        let children = object["properties"].to_string();
        // The many levels of `affinity` are those of a pod, and have no descriptions.
        if object["properties"].is_null() || name == "affinity" {
            writeln!(page, " |")?;
        } else if let Some(link) = shown.get(&children) {
            writeln!(page, " Same fields as {link}. |")?;
        } else {
            writeln!(page, " |")?;
            shown.insert(children, format!("[`{path}`](#{anchor})"));
            let brackets = if field["type"] == "array" { "[]" } else { "" };
            fields(&format!("{path}{brackets}"), object, anchor, shown, page)?;
        }
    }
    Ok(())
}

/// The type of a field, with its bounds.
fn kind(field: &Value) -> String {
    if let Some(values) = field["enum"].as_array() {
        return values.iter().filter_map(Value::as_str).map(|v| format!("`{v}`")).collect::<Vec<_>>().join(", ");
    }
    let most = |key: &str| field[key].as_u64().map_or_default(|max| format!(", at most {max}"));
    match field["type"].as_str().unwrap_or_default() {
        "array" => format!("list{}", most("maxItems")),
        "object" if field.get("additionalProperties").is_some() => format!("map{}", most("maxProperties")),
        "string" if field["format"] == "date-time" => "time".to_owned(),
        "string" => format!("text{}", most("maxLength")),
        name @ ("integer" | "number") => match (field["minimum"].as_f64(), field["maximum"].as_f64()) {
            (Some(low), Some(high)) => format!("{low} to {high}").replace(" 1000000000000000", " 10^15"),
            _ => name.to_owned(),
        },
        // Only quantities have no type.
        "" => "quantity".to_owned(),
        other => other.to_owned(),
    }
}

/// docs/reference/conditions.md: every condition, and one table with every reason.
pub fn conditions() -> Result<String, Box<dyn Error>> {
    let mut page = "# Conditions\n\n\
        The operator reports the state of each resource in `status.conditions`. A condition has a status and a *reason*. \
        Events and metrics use the same reasons.\n\n\
        <!-- `make generate` writes this page from crds/src/reason.rs. -->\n\n\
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
         act. Flux, Argo CD and `kubectl` plugins [read these two conditions](../guides/gitops.md) to wait for a \
         rollout. Their reason is copied from one of the conditions in the table.\n\n\
         Some problems can be fixed by a change to another object: for example, a policy names a cluster that does not \
         exist yet. For such a problem, `Stalled` appears only after 60 s.\n\n\
         A QuotaBinding also reports `Accepted` and `Enforced` for each Gateway of its routes. These conditions are in \
         `status.ancestors`, as Gateway API specifies. Most reasons of a QuotaPolicy also apply to a QuotaBinding.\n",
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
