//! Renders the pages of routes and errors.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::fields::{Direction, Fields, alternatives, cell, row, table, values, variants};
use crate::json::{entries, items, resolve, schema_name, text};
use crate::routes::{Group, Operation};

/// The responses in `common.yaml` that only the page of errors describes, with their labels there.
const COMMON_ERRORS: [(&str, &str); 4] = [
    ("Invalid", "400"),
    ("InvalidPath", "400"),
    ("ReadTimedOut", "503 for a read"),
    ("OutcomeUnknown", "503 for a write"),
];

/// The parameters in `common.yaml` that the heading of a route explains.
const OBVIOUS_PARAMETERS: [&str; 2] = ["Namespace", "Name"];

/// For each row of a parameter that a page has so far, the anchor of its section.
type ParameterRows = BTreeMap<String, String>;

/// The name and the text of each group's page.
pub fn of_groups<'a>(groups: &'a [Group], document: &Value) -> Vec<(&'a str, String)> {
    let mut fields = Fields::of_routes(document);
    let page = |group: &'a Group| {
        let name = group.name.as_str();
        let tag = &group.fragment["tag"];
        let listed = |it: &Operation| {
            let summary = cell(text(&document["paths"][&it.path][&it.method]["summary"]));
            format!("| [`{}`](#{}) | {summary} |", title(it), anchor(it))
        };
        let (introduction, sections) = split_before(text(&tag["description"]), "\n## ");
        let mut blocks = vec![
            format!("# {}", text(&tag["x-title"])),
            format!(
                "<!-- `make generate` writes this page from api/reference/routes/{name}.yaml and the types in api/src. -->"
            ),
            introduction.to_owned(),
            table("| route | purpose |", &group.operations.iter().map(listed).collect::<Vec<_>>()),
            "[HTTP API](../http.md) has the conventions, and the errors that any route can return.".to_owned(),
            sections.to_owned(),
        ];
        let mut shown = ParameterRows::new();
        for operation in &group.operations {
            fields.section = format!("{name}.md#{}", anchor(operation));
            blocks.extend(section(document, operation, &mut fields, &mut shown));
        }
        (name, join(&blocks).replace(&format!("]({name}.md#"), "](#"))
    };
    groups.iter().map(page).collect()
}

pub fn of_errors(document: &Value) -> String {
    let schemas = &document["components"]["schemas"];
    let codes = values(&schemas["ErrorCode"]).map(|(code, meaning)| format!("| {code} | {} |", cell(meaning)));
    let common = COMMON_ERRORS.map(|(name, label)| {
        format!("| {label} | {} |", cell(text(&document["components"]["responses"][name]["description"])))
    });
    join(&[
        "# Errors".to_owned(),
        "<!-- `make generate` writes this page from api/src/error_body.rs and api/src/error_code.rs. -->".to_owned(),
        "An error of the [HTTP API](http.md#errors) has this body.".to_owned(),
        Fields::new(document).table(&schemas["Error"], Direction::Response).unwrap_or_default(),
        "## Common errors".to_owned(),
        "Many routes share these responses.".to_owned(),
        table("| status | meaning |", &common),
        "## Codes".to_owned(),
        text(&schemas["ErrorCode"]["description"]).to_owned(),
        table("| code | meaning |", &codes.collect::<Vec<_>>()),
    ])
    // Links in descriptions are relative to the pages of routes.
    .replace("](../", "](")
}

fn join(blocks: &[String]) -> String {
    blocks.iter().map(|block| block.trim()).filter(|block| !block.is_empty()).collect::<Vec<_>>().join("\n\n") + "\n"
}

fn split_before<'a>(markdown: &'a str, heading: &str) -> (&'a str, &'a str) {
    let at = if markdown.starts_with(heading.trim_start()) { Some(0) } else { markdown.find(heading) };
    markdown.split_at(at.unwrap_or(markdown.len()))
}

fn title(Operation { method, path }: &Operation) -> String {
    format!("{} {path}", method.to_uppercase())
}

fn anchor(Operation { method, path }: &Operation) -> String {
    format!("{method}-{}", path.to_lowercase().replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', ""))
}

/// The blocks that describe an operation.
fn section<'a>(
    document: &'a Value,
    route: &Operation,
    fields: &mut Fields<'a>,
    shown: &mut ParameterRows,
) -> Vec<String> {
    let item = &document["paths"][&route.path];
    let operation = &item[&route.method];
    // Subsections follow the tables, which would otherwise seem to belong to the last of them.
    let (description, subsections) = split_before(text(&operation["description"]), "\n### ");
    let mut blocks = vec![
        format!("## `{}`", title(route)),
        text(&operation["summary"]).to_owned(),
        access(document, operation),
        description.to_owned(),
    ];
    blocks.extend(parameters(document, route, fields, shown));
    let request = resolve(document, &operation["requestBody"]);
    for (index, schema) in bodies(request).into_iter().enumerate() {
        blocks.extend(body(if index == 0 { "Request" } else { "Or" }, schema, Direction::Request, fields));
    }
    let example = request["content"]["application/json"].get("example").filter(|_| !description.contains("```"));
    blocks.extend(example.map(|example| format!("Example: `{example}`")));
    blocks.extend(responses(document, operation, fields));
    blocks.push(subsections.to_owned());
    blocks
}

/// Who can call an operation, and where.
fn access(document: &Value, operation: &Value) -> String {
    let servers = items(operation.get("servers").unwrap_or(&document["servers"]));
    let ports = servers.iter().map(|server| text(&server["description"]).trim_end_matches(" port").to_lowercase());
    let roles = items(&operation["security"]).iter().flat_map(entries).flat_map(|(_, roles)| items(roles));
    let roles: BTreeSet<_> = roles.map(|role| format!("`{}`", text(role))).collect();
    let roles = if roles.is_empty() { "none".to_owned() } else { alternatives(roles.into_iter().collect()) };
    format!("**Port:** {}. **Role:** {roles}.", alternatives(ports.collect()))
}

/// The name of the component to which a parameter or response refers. Empty if it is not a reference.
fn component(reference: &Value) -> &str {
    text(&reference["$ref"]).rsplit('/').next().unwrap_or_default()
}

/// The table of an operation's parameters. Those that the page has already described are links.
fn parameters(document: &Value, route: &Operation, fields: &Fields<'_>, shown: &mut ParameterRows) -> Vec<String> {
    let item = &document["paths"][&route.path];
    let mut rows = vec![];
    let mut links = vec![];
    for reference in items(&item["parameters"]).iter().chain(items(&item[&route.method]["parameters"])) {
        if OBVIOUS_PARAMETERS.contains(&component(reference)) {
            continue;
        }
        let definition = resolve(document, reference);
        let rendered = parameter(definition, fields);
        if let Some(target) = shown.get(&rendered) {
            links.push(format!("[`{}`](#{target})", text(&definition["name"])));
        } else {
            shown.insert(rendered.clone(), anchor(route));
            rows.push(rendered);
        }
    }
    let label = if rows.is_empty() { "Parameters" } else { "More parameters" };
    let described = (!rows.is_empty()).then(|| table("| parameter | type | meaning |", &rows));
    described.into_iter().chain((!links.is_empty()).then(|| format!("**{label}:** {}", links.join(", ")))).collect()
}

fn parameter(parameter: &Value, fields: &Fields<'_>) -> String {
    let name = format!("`{}`", text(&parameter["name"]));
    let (name, presence) = match (text(&parameter["in"]), parameter["required"] == true) {
        ("path", _) => (name + " (path)", ""),
        ("header", is_required) => (name + " (header)", if is_required { "; required" } else { "" }),
        (_, is_required) => (name, if is_required { "; required" } else { "" }),
    };
    row(&name, &(fields.kind(&parameter["schema"]) + presence), text(&parameter["description"]))
}

/// The named schemas that the body of a request or response can have.
fn bodies(message: &Value) -> Vec<&Value> {
    let schemas = entries(&message["content"]).map(|(_, content)| &content["schema"]);
    let mut bodies: Vec<_> = schemas.flat_map(|schema| variants(schema).chain([schema])).collect();
    bodies.retain(|schema| schema_name(schema).is_some());
    bodies.dedup();
    bodies
}

fn body<'a>(label: &str, schema: &'a Value, direction: Direction, fields: &mut Fields<'a>) -> Vec<String> {
    let name = fields.name(schema_name(schema).unwrap_or_default());
    [format!("**{label}:** {name}")].into_iter().chain(fields.table(schema, direction)).collect()
}

/// The common errors of an operation share the last row.
fn status_table(document: &Value, operation: &Value) -> String {
    let mut rows = vec![];
    let mut common = vec![];
    for (status, response) in entries(&operation["responses"]) {
        // A description next to a reference replaces that of its target.
        let own = response.get("description");
        if own.is_none() && COMMON_ERRORS.iter().any(|(name, _)| *name == component(response)) {
            common.push(status.as_str());
        } else {
            let target = resolve(document, response);
            rows.push(format!("| {status} | {} |", cell(text(own.unwrap_or(&target["description"])))));
        }
    }
    if !common.is_empty() {
        rows.push(format!("| {} | [Common errors](../errors.md#common-errors). |", common.join(", ")));
    }
    table("| status | meaning |", &rows)
}

fn responses<'a>(document: &'a Value, operation: &'a Value, fields: &mut Fields<'a>) -> Vec<String> {
    let responses: Vec<_> =
        entries(&operation["responses"]).map(|(status, it)| (status, resolve(document, it))).collect();
    let mut blocks = vec![status_table(document, operation)];
    let headers = responses.iter().flat_map(|(_, response)| entries(&response["headers"]));
    let headers: Vec<_> = headers.map(|(name, _)| format!("`{name}`")).collect::<BTreeSet<_>>().into_iter().collect();
    if !headers.is_empty() {
        blocks.push(format!("**[Response headers](../http.md#response-headers):** {}", headers.join(", ")));
    }
    let mut described = BTreeSet::from([Some("Error")]);
    for schema in responses.iter().flat_map(|(_, response)| bodies(response)) {
        if described.insert(schema_name(schema)) {
            let has_it = |response| bodies(response).into_iter().any(|it| schema_name(it) == schema_name(schema));
            let statuses = responses.iter().filter(|(_, response)| has_it(response)).map(|(status, _)| status.as_str());
            let label = format!("Response ({})", statuses.collect::<Vec<_>>().join(", "));
            blocks.extend(body(&label, schema, Direction::Response, fields));
        }
    }
    blocks
}
