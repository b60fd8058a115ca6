//! Compares responses with `openapi.json`, more strictly than the published schemas do: those allow the fields of later
//! releases, but a field that this release sends must be described.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::{Value, json};

use super::HttpResponse;
use crate::files::repository_text;

const DOCUMENT: &str = "node/server/src/http/openapi.json";
/// The name by which the compiler knows the schemas. Nothing is fetched.
const RESOURCE: &str = "urn:openapi";

/// Read at run time, so that a new document does not compile all tests again.
pub(super) static OPENAPI: LazyLock<OpenApi> =
    LazyLock::new(|| OpenApi::new(serde_json::from_str(&repository_text(DOCUMENT)).expect("the document is JSON")));

pub(super) struct OpenApi {
    pub operations: Vec<Operation>,
    schemas: Schemas,
    error: SchemaIndex,
}

pub(super) struct Operation {
    pub id: String,
    method: String,
    /// The segments of its path.
    template: Vec<String>,
    /// Whether it also serves other methods and longer paths, as the routes for gateways do.
    is_open_ended: bool,
    /// For each status, the schema of each media type.
    responses: BTreeMap<u16, BTreeMap<String, SchemaIndex>>,
}

impl Operation {
    fn serves(&self, method: &str, path: &str) -> bool {
        let mut segments = path.split('/');
        let fits = |template: &String| match (segments.next(), template.split_once('}')) {
            (Some(segment), Some((_, suffix))) => segment.len() > suffix.len() && segment.ends_with(suffix),
            (segment, _) => segment == Some(template),
        };
        (self.is_open_ended || self.method == method)
            && self.template.iter().all(fits)
            && (self.is_open_ended || segments.next().is_none())
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Forbids the fields that a schema does not list.
fn close(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(close),
        Value::Object(schema) => {
            schema.values_mut().for_each(close);
            if schema.contains_key("properties") {
                schema.entry("additionalProperties").or_insert(false.into());
            }
        }
        _ => {}
    }
}

impl OpenApi {
    fn new(mut document: Value) -> Self {
        close(&mut document["components"]["schemas"]);
        let mut compiler = Compiler::new();
        compiler.enable_format_assertions();
        compiler.add_resource(RESOURCE, json!({ "components": document["components"] })).expect("a new resource");
        let (mut schemas, mut known) = (Schemas::new(), BTreeMap::new());
        // Most responses share their schema with others.
        let mut compile = |schema: &Value| {
            let (number, schema) = (known.len(), schema.to_string().replace("\"#/", &format!("\"{RESOURCE}#/")));
            *known.entry(schema).or_insert_with_key(|schema| {
                let name = format!("{RESOURCE}:{number}");
                compiler.add_resource(&name, serde_json::from_str(schema).expect("JSON")).expect("a new resource");
                compiler.compile(&name, &mut schemas).unwrap_or_else(|error| panic!("{DOCUMENT}: {error:#}"))
            })
        };
        let mut operations = vec![];
        for (path, item) in entries(&document["paths"]) {
            for (method, operation) in entries(item).filter(|(_, it)| it.get("responses").is_some()) {
                let mut responses = BTreeMap::new();
                for (status, response) in entries(&operation["responses"]) {
                    let target = response["$ref"].as_str().and_then(|target| document.pointer(&target[1..]));
                    let content = entries(&target.unwrap_or(response)["content"]);
                    let content = content.map(|(kind, content)| (kind.clone(), compile(&content["schema"])));
                    responses.insert(status.parse().expect("a status is a number"), content.collect());
                }
                operations.push(Operation {
                    id: operation["operationId"].as_str().expect("an operation has an id").to_owned(),
                    method: method.to_uppercase(),
                    template: path.split('/').map(str::to_owned).collect(),
                    is_open_ended: operation["x-path-suffix"] == true,
                    responses,
                });
            }
        }
        let error = compile(&json!({ "$ref": "#/components/schemas/Error" }));
        Self { operations, schemas, error }
    }

    /// The operation of a request. `path` has no query.
    pub fn operation(&self, method: &str, path: &str) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.serves(method, path))
    }

    /// Returns how a response differs from its description.
    pub fn compare(&self, operation: Option<&Operation>, response: &HttpResponse) -> Result<(), String> {
        let kind = response.header("content-type").split(';').next().unwrap_or_default();
        let body = kind.ends_with("json").then(|| serde_json::from_slice::<Value>(&response.body));
        let body = body.transpose().map_err(|error| format!("the body is not JSON: {error}"))?;
        // A route is also unknown on the wrong port, or if a setting disables it.
        let is_unknown = body.as_ref().is_some_and(|body| response.status == 404 && body["code"] == "unknown_route");
        let schema = match operation.filter(|_| !is_unknown) {
            // Only the files of the web UI are not described.
            None if body.is_none() => return Ok(()),
            None => self.error,
            Some(operation) => {
                let content = operation.responses.get(&response.status).ok_or("the status is not described")?;
                if response.body.is_empty() && (content.is_empty() || response.status >= 400) {
                    // The HTTP library rejects some requests itself, without a body.
                    return Ok(());
                }
                *content.get(kind).ok_or_else(|| format!("a body of the type {kind:?} is not described"))?
            }
        };
        body.map_or(Ok(()), |body| self.schemas.validate(&body, schema).map_err(|error| format!("{error:#}")))
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::{CONTENT_TYPE, HeaderValue};

    use super::*;

    fn compare(request: &str, status: u16, body: &Value) -> Result<(), String> {
        let (method, path) = request.split_once(' ').unwrap();
        let headers = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))].into_iter().collect();
        let response = HttpResponse { status, headers, body: body.to_string().into() };
        OPENAPI.compare(OPENAPI.operation(method, path), &response)
    }

    #[test]
    fn request_finds_its_operation() {
        for (method, path, id) in [
            ("GET", "/v1/holds", Some("listHolds")),
            ("GET", "/v1/holds/1", Some("findHold")),
            ("GET", "/v1/holds/1/2", None),
            ("POST", "/v1/accounts/a/b:adjust", Some("adjustAccount")),
            ("POST", "/v1/accounts/a/b", None),
            ("PATCH", "/v1/authorize/any/path", Some("authorize")),
        ] {
            assert_eq!(OPENAPI.operation(method, path).map(|it| it.id.as_str()), id, "{method} {path}");
        }
    }

    #[test]
    fn undescribed_field_status_code_or_route_is_a_difference() {
        let limit = json!({ "policy": "a/b", "name": "c", "limit": 1, "remaining": 0, "resetSeconds": 1 });
        let decision = json!({ "admitted": true, "limits": [limit], "revision": 1 });
        let error = |code| json!({ "error": "text", "code": code });
        assert_eq!(compare("POST /v1/check", 200, &decision), Ok(()));
        assert_eq!(compare("POST /v1/check", 400, &error("invalid")), Ok(()));
        assert_eq!(compare("POST /v1/check", 404, &error("unknown_route")), Ok(()));
        let mut misspelt = decision.clone();
        misspelt["limits"][0]["usde"] = 1.into();
        for (request, status, body, word) in [
            ("POST /v1/check", 200, misspelt, "usde"),
            ("POST /v1/check", 201, decision.clone(), "status"),
            ("POST /v1/check", 400, error("new_code"), "/code"),
            ("POST /v1/check", 400, json!({ "error": "text" }), "code"),
            ("POST /v1/new", 200, decision, "admitted"),
        ] {
            let difference = compare(request, status, &body).unwrap_err();
            assert!(difference.contains(word), "{difference}");
        }
    }
}
