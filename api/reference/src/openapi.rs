//! Joins routes and schemas into the `OpenAPI` document.

use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};

use crate::error::Error;
use crate::json::{entries, text, visit_objects};
use crate::routes::{Operation, Routes};

const SHARED_RESPONSES: &str = "x-shared-responses";

/// Operations that were released with another tag than their group has. Generated clients have a class for each tag.
const RELEASED_TAGS: [(&str, &[&str]); 3] = [
    ("simple", &["authorize", "createBucket", "deleteBucket", "example", "listBuckets"]),
    ("bindings", &["authorizeByBinding"]),
    ("policies", &["explain", "explainClient", "getDenied", "getPolicyUsage", "getUsage"]),
];

/// The document from which pages are rendered. It has the links of the pages, and not the responses that all routes share.
pub fn document(routes: &Routes, schemas: Value) -> Result<Value, Error> {
    let common = entries(&routes.common).filter(|(key, _)| *key != SHARED_RESPONSES);
    let mut document: Value = common.map(|(key, value)| (key.clone(), value.clone())).collect();
    document["openapi"] = "3.1.0".into();
    document["components"]["schemas"] = schemas;
    let mut tags = vec![];
    for group in &routes.groups {
        add_new(&mut document["paths"], &group.fragment["paths"])?;
        for (kind, components) in entries(&group.fragment["components"]) {
            add_new(&mut document["components"][kind], components)?;
        }
        for Operation { method, path } in &group.operations {
            let operation = &mut document["paths"][path][method];
            let tag = &group.fragment["tag"];
            let released = RELEASED_TAGS.iter().find(|(_, ids)| ids.contains(&text(&operation["operationId"])));
            operation["tags"] = json!([released.map_or(text(&tag["name"]), |(name, _)| *name)]);
            tags.extend(released.is_none().then(|| json!({ "name": tag["name"], "description": tag["x-summary"] })));
        }
    }
    tags.dedup();
    document["tags"] = tags.into();
    let mut references = vec![];
    visit_objects(&mut document, &mut |object| references.extend(object.get("$ref").cloned()));
    match references.iter().map(text).find(|target| document.pointer(target.trim_start_matches('#')).is_none()) {
        Some(target) => Err(Error::UnknownReference(target.to_owned())),
        None => Ok(document),
    }
}

fn add_new(all: &mut Value, new: &Value) -> Result<(), Error> {
    for (name, value) in entries(new) {
        if !std::mem::replace(&mut all[name], value.clone()).is_null() {
            return Err(Error::Duplicate(name.clone()));
        }
    }
    Ok(())
}

/// The text of `openapi.json`.
pub fn published(mut document: Value, routes: &Routes) -> String {
    for (kind, condition) in [("withRequestBody", "requestBody"), ("withSecurity", "security"), ("always", "responses")]
    {
        for (status, response) in entries(&routes.common[SHARED_RESPONSES][kind]) {
            let name = format!("Shared{status}");
            document["components"]["responses"][&name] = response.clone();
            for Operation { method, path } in routes.groups.iter().flat_map(|group| &group.operations) {
                let operation = &mut document["paths"][path][method];
                if operation.get(condition).is_some() && operation["responses"].get(status).is_none() {
                    operation["responses"][status] = json!({ "$ref": format!("#/components/responses/{name}") });
                }
            }
        }
    }
    visit_objects(&mut document, &mut |object| {
        for (key, value) in object {
            match (key.as_str(), value) {
                ("description" | "summary", value) => rewrite_links(value),
                ("x-enum-descriptions", Value::Array(values)) => values.iter_mut().for_each(rewrite_links),
                _ => {}
            }
        }
    });
    format!("{document:#}\n")
}

fn rewrite_links(value: &mut Value) {
    if let Value::String(markdown) = value {
        *markdown = without_relative_links(markdown.trim_end());
    }
}

/// A node serves no documentation, so a relative link would lead nowhere. A link to another route becomes its text. A link to
/// another page also names that page in the repository.
fn without_relative_links(markdown: &str) -> String {
    let mut plain = String::new();
    let mut rest = markdown;
    while let Some((before, after)) = rest.split_once("](")
        && let Some((start, label)) = split_at_label(before)
        && let Some((target, after)) = after.split_once(')')
    {
        let link = match target {
            _ if target.contains("://") => format!("[{label}]({target})"),
            _ if target.starts_with("../") => format!("{label} (`{}`)", repository_path(target).display()),
            _ => label.to_owned(),
        };
        plain.extend([start, &link]);
        rest = after;
    }
    plain + rest
}

/// Splits at the last bracket that is not closed.
fn split_at_label(before: &str) -> Option<(&str, &str)> {
    let is_open = |at: &usize| before[*at..].matches('[').count() > before[*at..].matches(']').count();
    let at = before.rmatch_indices('[').map(|(at, _)| at).find(is_open)?;
    Some((&before[..at], &before[at + 1..]))
}

fn repository_path(target: &str) -> PathBuf {
    let mut path = PathBuf::from("docs/reference/routes");
    for component in Path::new(target).components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::Group;

    fn routes(operations: &[Value]) -> Routes {
        let group = |operation| Group {
            name: "group".to_owned(),
            fragment: json!({ "tag": { "name": "tag" }, "paths": { "/a": { "get": operation } } }),
            operations: vec![Operation { method: "get".to_owned(), path: "/a".to_owned() }],
        };
        let shared = json!({ "always": { "500": "shared", "503": "shared" }, "withRequestBody": { "408": "shared" } });
        Routes { common: json!({ SHARED_RESPONSES: shared }), groups: operations.iter().map(group).collect() }
    }

    #[test]
    fn operation_gets_the_shared_responses_that_it_lacks() {
        let routes = routes(&[json!({ "responses": { "503": "own" } })]);
        let text = published(document(&routes, json!({})).unwrap(), &routes);
        let published: Value = serde_json::from_str(&text).unwrap();
        let expected = json!({ "500": { "$ref": "#/components/responses/Shared500" }, "503": "own" });
        assert_eq!(published["paths"]["/a"]["get"]["responses"], expected);
        assert_eq!(published["components"]["responses"]["Shared500"], "shared");
    }

    #[test]
    fn repeated_path_and_unknown_reference_are_errors() {
        let twice = document(&routes(&[json!({}), json!({})]), json!({}));
        assert!(matches!(twice, Err(Error::Duplicate(path)) if path == "/a"));
        let unknown = document(&routes(&[json!({ "requestBody": { "$ref": "#/none" } })]), json!({}));
        assert!(matches!(unknown, Err(Error::UnknownReference(target)) if target == "#/none"));
    }

    #[test]
    fn only_absolute_links_are_published() {
        let markdown = "[a](#b), [`c[]`](checks.md), `[]` [d](../../guides/e.md#f), [g](https://example.org).";
        let expected = "a, `c[]`, `[]` d (`docs/guides/e.md#f`), [g](https://example.org).";
        assert_eq!(without_relative_links(markdown), expected);
    }
}
