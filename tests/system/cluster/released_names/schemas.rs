//! Names in JSON schemas: the routes in `openapi.json`, the custom resources and the chart's values.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::{Names, indentation, read, read_all};

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Follows `$ref` within a document.
fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().map_or(value, |target| resolve(document, document.pointer(&target[1..]).unwrap()))
}

/// Adds the fields of a JSON schema as `path: type`, and their allowed values as `path = value`.
fn add_schema(names: &mut BTreeSet<String>, document: &Value, path: &str, schema: &Value) {
    add_within(names, document, path, schema, &[]);
}

/// The same for a schema that was reached through these references.
fn add_within(names: &mut BTreeSet<String>, document: &Value, path: &str, schema: &Value, references: &[&str]) {
    // The keywords next to a reference apply too. A schema that contains itself is listed twice.
    if let Some(target) = schema["$ref"].as_str()
        && references.iter().filter(|followed| **followed == target).count() < 2
    {
        add_within(names, document, path, document.pointer(&target[1..]).unwrap(), &[references, &[target]].concat());
    }
    let types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    names.extend(types.filter(|kind| *kind != "null").map(|kind| format!("{path}: {kind}")));
    // These have no type, and accept strings among others.
    names.extend((schema["x-kubernetes-int-or-string"] == "true").then(|| format!("{path}: string")));
    let has_any_field = schema["type"] == "object" && schema["x-kubernetes-preserve-unknown-fields"] == "true";
    names.extend(has_any_field.then(|| format!("{path}.*: string")));
    let values = items(&schema["enum"]).chain([&schema["const"]]).filter(|value| !value.is_null());
    names.extend(values.map(|value| format!("{path} = {value}")));
    for (name, field) in entries(&schema["properties"]) {
        let (path, count) = (format!("{path}.{name}"), names.len());
        add_within(names, document, &path, field, references);
        if names.len() == count && !names.iter().any(|known| known.starts_with(&path)) {
            names.insert(path);
        }
    }
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[keyword].is_object() {
            add_within(names, document, &format!("{path}{suffix}"), &schema[keyword], references);
        }
    }
    for variant in ["oneOf", "anyOf", "allOf"].into_iter().flat_map(|keyword| items(&schema[keyword])) {
        add_within(names, document, path, variant, references);
    }
}

/// Adds each route with its parameters, request fields, statuses, response headers and response fields.
pub fn add_routes(names: &mut Names, openapi: &Value) {
    for (path, methods) in entries(&openapi["paths"]) {
        for (method, route) in entries(methods).filter(|(method, _)| *method != "parameters") {
            let names = names.section(format!("route {} {path}", method.to_uppercase()));
            for parameter in items(&methods["parameters"]).chain(items(&route["parameters"])) {
                let parameter = resolve(openapi, parameter);
                let name = format!("{} {}", parameter["in"].as_str().unwrap(), parameter["name"].as_str().unwrap());
                add_schema(names, openapi, &name, &parameter["schema"]);
            }
            let responses = entries(&route["responses"]).map(|(status, response)| (status.as_str(), response));
            for (name, message) in responses.chain(route.get("requestBody").map(|body| ("body", body))) {
                let message = resolve(openapi, message);
                names.insert(name.to_owned());
                names.extend(entries(&message["headers"]).map(|(header, _)| format!("{name} header {header}")));
                for (_, content) in entries(&message["content"]) {
                    add_schema(names, openapi, name, &content["schema"]);
                }
                names.remove(&format!("{name}: object"));
            }
        }
    }
}

/// Parses the block style that `crdgen` writes. All scalars become strings, and texts of several lines are dropped.
fn parse_generated_yaml(lines: &[String]) -> Value {
    let depth = lines.first().map_or(0, |line| indentation(line));
    let is_item = |line: &String| line[depth..].starts_with("- ");
    if lines.first().is_some_and(is_item) {
        let parse_item = |item: &[String]| {
            let mut item = item.to_vec();
            item[0].replace_range(depth..=depth, " ");
            parse_generated_yaml(&item)
        };
        return lines.chunk_by(|_, next| indentation(next) > depth).map(parse_item).collect();
    }
    let mut fields = Map::new();
    for field in lines.chunk_by(|_, next| indentation(next) > depth || is_item(next)) {
        let line = field[0].trim();
        match (line.split_once(": "), line.strip_suffix(':')) {
            (Some((key, scalar)), _) => fields.insert(key.to_owned(), scalar.into()),
            (None, Some(key)) => fields.insert(key.to_owned(), parse_generated_yaml(&field[1..])),
            (None, None) => return if line == "null" { Value::Null } else { line.trim_matches('\'').into() },
        };
    }
    fields.into()
}

/// Adds the names, columns, subresources and fields of each custom resource.
pub fn add_resources(names: &mut Names, source: &Path) {
    for text in read_all(&source.join("manifests/crds"), "yaml") {
        let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with(['#', '-']));
        let crd = parse_generated_yaml(&lines.map(str::to_owned).collect::<Vec<_>>());
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        for version in items(&crd["spec"]["versions"]) {
            let names =
                names.section(format!("resource {} {}", text(&crd["metadata"]["name"]), text(&version["name"])));
            let aliases = ["shortNames", "categories"].into_iter().flat_map(|list| items(&crd["spec"]["names"][list]));
            names.extend(aliases.chain([&crd["spec"]["names"]["kind"]]).map(|name| format!("name {}", text(name))));
            names.extend(items(&version["additionalPrinterColumns"]).map(|it| format!("column {}", text(&it["name"]))));
            names.extend(entries(&version["subresources"]).map(|(name, _)| format!("subresource {name}")));
            for (name, schema) in entries(&version["schema"]["openAPIV3Schema"]["properties"]) {
                add_schema(names, &crd, name, schema);
            }
        }
    }
}

pub fn add_chart_values(names: &mut Names, source: &Path) {
    let schema: Value = serde_json::from_str(&read(&source.join("helm/quorate/values.schema.json"))).unwrap();
    add_schema(names.section("chart values"), &schema, "Values", &schema);
}

#[test]
fn generated_schema_has_the_names_of_the_same_schema_written_by_hand() {
    let names_of = |document: Value| {
        let mut names = BTreeSet::new();
        add_schema(&mut names, &document, "body", &document);
        Vec::from_iter(names)
    };
    let mode = json!({"type": "string", "enum": ["a", "b"]});
    let by_hand = json!({"properties": {"hits": {"type": "integer"}, "mode": mode, "id": {"type": "string"}}});
    let generated = json!({
        "$ref": "#/$defs/Check",
        "properties": {"id": {"type": ["string", "null"]}},
        "$defs": {
            "Check": {"properties": {
                "hits": {"type": "integer"},
                "mode": {"anyOf": [{"$ref": "#/$defs/Mode"}, {"type": "null"}]},
            }},
            "Mode": {"oneOf": [{"type": "string", "const": "a"}, {"type": "string", "const": "b"}]},
        },
    });
    let expected =
        ["body.hits: integer", "body.id: string", "body.mode = \"a\"", "body.mode = \"b\"", "body.mode: string"];
    assert_eq!(names_of(by_hand), expected);
    assert_eq!(names_of(generated), expected);

    let list = json!({"$ref": "#/$defs/List", "$defs": {"List": {"type": "array", "items": {"$ref": "#/$defs/List"}}}});
    assert_eq!(names_of(list), ["body: array", "body[]: array"]);
}
