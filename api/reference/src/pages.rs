//! Renders the pages of routes and errors.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::fields::{Direction, Fields, alternatives, cell, row, table, values, variants};
use crate::json::{entries, items, resolve, schema_name, text};
use crate::routes::{Group, Operation};

/// The name and the text of each group's page.
pub fn of_groups<'a>(groups: &'a [Group], document: &Value) -> Vec<(&'a str, String)> {
    let mut fields = Fields::of_routes(document);
    let page = |group: &'a Group| {
        let (name, tag) = (group.name.as_str(), &group.fragment["tag"]);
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
        for operation in &group.operations {
            fields.section = format!("{name}.md#{}", anchor(operation));
            blocks.extend(section(document, operation, &mut fields));
        }
        (name, join(&blocks).replace(&format!("]({name}.md#"), "](#"))
    };
    groups.iter().map(page).collect()
}

pub fn of_errors(document: &Value) -> String {
    let schemas = &document["components"]["schemas"];
    let codes = values(&schemas["ErrorCode"]).map(|(code, meaning)| format!("| {code} | {} |", cell(meaning)));
    join(&[
        "# Errors".to_owned(),
        "<!-- `make generate` writes this page from api/src/error_body.rs and api/src/error_code.rs. -->".to_owned(),
        "An error of the [HTTP API](http.md#errors) has this body. [Messages](messages.md) explains the texts."
            .to_owned(),
        Fields::new(document).table(&schemas["Error"], Direction::Response).unwrap_or_default(),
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
fn section<'a>(document: &'a Value, route: &Operation, fields: &mut Fields<'a>) -> Vec<String> {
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
    let parameters = items(&item["parameters"]).iter().chain(items(&operation["parameters"]));
    // The heading already shows the parameters of the path.
    let is_worth_a_row = |it: &&Value| it["in"] != "path" || it["description"].is_string();
    let parameters = parameters.map(|it| resolve(document, it)).filter(is_worth_a_row);
    let parameters: Vec<_> = parameters.map(|it| parameter(it, fields)).collect();
    blocks.extend((!parameters.is_empty()).then(|| table("| parameter | type | meaning |", &parameters)));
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

fn responses<'a>(document: &'a Value, operation: &'a Value, fields: &mut Fields<'a>) -> Vec<String> {
    let responses: Vec<_> =
        entries(&operation["responses"]).map(|(status, it)| (status, resolve(document, it))).collect();
    // A description next to a reference replaces that of its target.
    let meaning = |status: &str, response: &'a Value| {
        cell(text(operation["responses"][status].get("description").unwrap_or(&response["description"])))
    };
    let statuses = responses.iter().map(|(status, response)| format!("| {status} | {} |", meaning(status, response)));
    let mut blocks = vec![table("| status | meaning |", &statuses.collect::<Vec<_>>())];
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
