//! Reads JSON whose parts may be absent.

use serde_json::{Map, Value};

pub const SCHEMAS: &str = "#/components/schemas/";

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The target of a `$ref` within the document, or else the value itself.
pub fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let target = text(&value["$ref"]).strip_prefix('#').and_then(|pointer| document.pointer(pointer));
    target.map_or(value, |target| resolve(document, target))
}

/// The name of the component that a schema refers to.
pub fn schema_name(schema: &Value) -> Option<&str> {
    text(&schema["$ref"]).strip_prefix(SCHEMAS)
}

/// Calls `visit` for every object in a value, the inner ones first.
pub fn visit_objects(value: &mut Value, visit: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit_objects(item, visit)),
        Value::Object(object) => {
            object.values_mut().for_each(|field| visit_objects(field, visit));
            visit(object);
        }
        _ => {}
    }
}
